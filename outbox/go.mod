module github.com/memsqs/memsqs/outbox

go 1.26.0

require github.com/memsqs/memsqs v0.1.0

require github.com/google/btree v1.1.3 // indirect
