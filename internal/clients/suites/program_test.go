package suites_test

import (
	"context"
	"errors"
	"os"
	"strconv"

	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
)

// This file has the program under test, and its mock.

// bug makes process wrong. TestBackoffFindsBugs sets it for a child process.
var bug = os.Getenv("PROCESS_BUG")

type sqsAPI interface {
	ChangeMessageVisibility(context.Context, *sqs.ChangeMessageVisibilityInput, ...func(*sqs.Options)) (*sqs.ChangeMessageVisibilityOutput, error)
	DeleteMessage(context.Context, *sqs.DeleteMessageInput, ...func(*sqs.Options)) (*sqs.DeleteMessageOutput, error)
}

func ship(_ context.Context, body string) error {
	if body == "poison" {
		return errors.New("no such order")
	}
	return nil
}

// process ships an order. After a failure, it waits ten seconds for each attempt.
func process(ctx context.Context, client sqsAPI, url string, m types.Message) {
	switch bug {
	case "wrong handle":
		m.ReceiptHandle = m.MessageId
	case "wrong URL":
		url += "-old"
	case "no call":
		return
	}
	if ship(ctx, *m.Body) == nil || bug == "delete" {
		client.DeleteMessage(ctx, &sqs.DeleteMessageInput{QueueUrl: &url, ReceiptHandle: m.ReceiptHandle})
		return
	}
	attempts, _ := strconv.Atoi(m.Attributes["ApproximateReceiveCount"])
	client.ChangeMessageVisibility(ctx, &sqs.ChangeMessageVisibilityInput{QueueUrl: &url, ReceiptHandle: m.ReceiptHandle, VisibilityTimeout: int32(10 * attempts)})
}

// runProgram builds its client inside.
func runProgram(ctx context.Context, url string, handle func(context.Context, string) error) error {
	cfg, err := config.LoadDefaultConfig(ctx)
	if err != nil {
		return err
	}
	if cfg.BaseEndpoint == nil {
		return errors.New("the environment has no endpoint")
	}
	client := sqs.NewFromConfig(cfg)
	for {
		out, err := client.ReceiveMessage(ctx, &sqs.ReceiveMessageInput{QueueUrl: &url, WaitTimeSeconds: 20})
		if err != nil {
			return err
		}
		for _, m := range out.Messages {
			if handle(ctx, *m.Body) == nil {
				client.DeleteMessage(ctx, &sqs.DeleteMessageInput{QueueUrl: &url, ReceiptHandle: m.ReceiptHandle})
			}
		}
	}
}

type mockSQS struct {
	changes []*sqs.ChangeMessageVisibilityInput
	deletes []string
}

func (m *mockSQS) ChangeMessageVisibility(_ context.Context, in *sqs.ChangeMessageVisibilityInput, _ ...func(*sqs.Options)) (*sqs.ChangeMessageVisibilityOutput, error) {
	m.changes = append(m.changes, in)
	return new(sqs.ChangeMessageVisibilityOutput), nil
}

func (m *mockSQS) DeleteMessage(_ context.Context, in *sqs.DeleteMessageInput, _ ...func(*sqs.Options)) (*sqs.DeleteMessageOutput, error) {
	m.deletes = append(m.deletes, *in.ReceiptHandle)
	return new(sqs.DeleteMessageOutput), nil
}
