// Package inprocess makes clients of the AWS SDK whose calls stay in the process. It lets package
// awssqs share them with awssqstest without importing package testing.
package inprocess

import (
	"context"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"

	"github.com/memsqs/memsqs/sqshttp"
)

// NewClient returns a client of a server. See awssqstest.NewClient.
func NewClient(server *sqshttp.Server, optFns ...func(*sqs.Options)) *sqs.Client {
	return sqs.New(sqs.Options{
		Region:      server.Region(),
		Credentials: aws.CredentialsProviderFunc(Credentials),
		HTTPClient:  server,
		Retryer:     aws.NopRetryer{},
	}, optFns...)
}

// Credentials returns made-up credentials.
func Credentials(context.Context) (aws.Credentials, error) {
	return aws.Credentials{AccessKeyID: "memsqs", SecretAccessKey: "memsqs"}, nil
}
