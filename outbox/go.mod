module github.com/memsqs/memsqs/outbox

go 1.26.0

require github.com/memsqs/memsqs v0.0.0-20261225032640-d9159aab85af

require github.com/google/btree v1.1.3 // indirect
