module github.com/memsqs/memsqs/outbox

go 1.26.0
