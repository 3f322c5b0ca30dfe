module github.com/memsqs/memsqs/internal/clients

go 1.26.0
