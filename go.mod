module github.com/memsqs/memsqs

go 1.26

require github.com/google/btree v1.1.3

// Only the tests use testify. Keep it old, or go get upgrades the testify of users.
require github.com/stretchr/testify v1.10.0

require (
	github.com/davecgh/go-spew v1.1.1 // indirect
	github.com/pmezard/go-difflib v1.0.0 // indirect
	gopkg.in/yaml.v3 v3.0.1 // indirect
)
