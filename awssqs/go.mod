module github.com/memsqs/memsqs/awssqs

go 1.26.0

// The AWS SDK and testify are old on purpose: go get must not upgrade them in a user's program.
require (
	github.com/aws/aws-sdk-go-v2 v1.30.3
	github.com/aws/aws-sdk-go-v2/service/sqs v1.34.3
	github.com/aws/smithy-go v1.20.3
	github.com/memsqs/memsqs v0.0.0-20261230222947-d00aeb0ef7e1
	github.com/stretchr/testify v1.10.0
)

require (
	github.com/aws/aws-sdk-go-v2/internal/configsources v1.3.15 // indirect
	github.com/aws/aws-sdk-go-v2/internal/endpoints/v2 v2.6.15 // indirect
	github.com/davecgh/go-spew v1.1.1 // indirect
	github.com/google/btree v1.1.3 // indirect
	github.com/pmezard/go-difflib v1.0.0 // indirect
	gopkg.in/yaml.v3 v3.0.1 // indirect
)
