module github.com/memsqs/memsqs/internal/simulation

go 1.26.0
