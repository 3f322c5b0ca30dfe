package awssqstest_test

import (
	"context"
	"net/http"
	"reflect"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	awsmiddleware "github.com/aws/aws-sdk-go-v2/aws/middleware"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	"github.com/aws/smithy-go/middleware"
	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/awssqs/awssqstest"
	"github.com/memsqs/memsqs/memsqstest"
	"github.com/memsqs/memsqs/sqshttp"
)

func createQueue(t *testing.T, client *sqs.Client, name string, attributes map[string]string) (url *string) {
	t.Helper()
	out, err := client.CreateQueue(t.Context(), &sqs.CreateQueueInput{QueueName: &name, Attributes: attributes})
	require.NoError(t, err)
	return out.QueueUrl
}

// The SDK understands the answers to all of its operations.
func TestClientCallsEveryOperation(t *testing.T) {
	called := make(map[string]bool)
	note := middleware.InitializeMiddlewareFunc("note", func(ctx context.Context, in middleware.InitializeInput, next middleware.InitializeHandler) (
		middleware.InitializeOutput, middleware.Metadata, error,
	) {
		called[awsmiddleware.GetOperationName(ctx)] = true
		return next.HandleInitialize(ctx, in)
	})
	ctx := t.Context()
	server := sqshttp.NewServer(sqshttp.Options{Region: "eu-north-1", Account: "123456789012", Relaxed: true})
	c := awssqstest.NewClient(server, sqs.WithAPIOptions(func(stack *middleware.Stack) error { return stack.Initialize.Add(note, middleware.After) }))

	// Queues.
	const deadARN = "arn:aws:sqs:eu-north-1:123456789012:dead"
	dead := createQueue(t, c, "dead", nil)
	url := createQueue(t, c, "orders", map[string]string{"RedrivePolicy": `{"deadLetterTargetArn":"` + deadARN + `","maxReceiveCount":"1"}`})
	require.Equal(t, "https://sqs.eu-north-1.amazonaws.com/123456789012/orders", *url)
	found, err := c.GetQueueUrl(ctx, &sqs.GetQueueUrlInput{QueueName: aws.String("orders")})
	require.NoError(t, err)
	require.Equal(t, url, found.QueueUrl)
	var urls []string
	for pages := sqs.NewListQueuesPaginator(c, &sqs.ListQueuesInput{MaxResults: aws.Int32(1)}); pages.HasMorePages(); {
		page, err := pages.NextPage(ctx)
		require.NoError(t, err)
		urls = append(urls, page.QueueUrls...)
	}
	require.Equal(t, []string{*dead, *url}, urls)
	sources, err := c.ListDeadLetterSourceQueues(ctx, &sqs.ListDeadLetterSourceQueuesInput{QueueUrl: dead})
	require.NoError(t, err)
	require.Equal(t, []string{*url}, sources.QueueUrls)

	// Attributes, permissions and tags.
	_, err = c.SetQueueAttributes(ctx, &sqs.SetQueueAttributesInput{QueueUrl: url, Attributes: map[string]string{"VisibilityTimeout": "5"}})
	require.NoError(t, err)
	_, err = c.AddPermission(ctx, &sqs.AddPermissionInput{QueueUrl: url, Label: aws.String("mine"), AWSAccountIds: []string{"210987654321"}, Actions: []string{"SendMessage"}})
	require.NoError(t, err)
	attributes, err := c.GetQueueAttributes(ctx, &sqs.GetQueueAttributesInput{QueueUrl: url, AttributeNames: []types.QueueAttributeName{"VisibilityTimeout", "Policy"}})
	require.NoError(t, err)
	require.Equal(t, "5", attributes.Attributes["VisibilityTimeout"])
	require.Contains(t, attributes.Attributes["Policy"], "210987654321")
	_, err = c.RemovePermission(ctx, &sqs.RemovePermissionInput{QueueUrl: url, Label: aws.String("mine")})
	require.NoError(t, err)
	_, err = c.TagQueue(ctx, &sqs.TagQueueInput{QueueUrl: url, Tags: map[string]string{"team": "a", "cost": "b"}})
	require.NoError(t, err)
	_, err = c.UntagQueue(ctx, &sqs.UntagQueueInput{QueueUrl: url, TagKeys: []string{"cost"}})
	require.NoError(t, err)
	tags, err := c.ListQueueTags(ctx, &sqs.ListQueueTagsInput{QueueUrl: url})
	require.NoError(t, err)
	require.Equal(t, map[string]string{"team": "a"}, tags.Tags)

	// Messages.
	values := map[string]types.MessageAttributeValue{
		"text":  {DataType: aws.String("String"), StringValue: aws.String("é")},
		"bytes": {DataType: aws.String("Binary"), BinaryValue: []byte{0, 0xff}},
	}
	sent, err := c.SendMessage(ctx, &sqs.SendMessageInput{QueueUrl: url, MessageBody: aws.String("hello"), MessageAttributes: values})
	require.NoError(t, err)
	received, err := c.ReceiveMessage(ctx, &sqs.ReceiveMessageInput{QueueUrl: url, MessageAttributeNames: []string{"All"}})
	require.NoError(t, err)
	require.Equal(t, sent.MessageId, received.Messages[0].MessageId)
	require.Equal(t, values, received.Messages[0].MessageAttributes)
	handle := received.Messages[0].ReceiptHandle
	_, err = c.ChangeMessageVisibility(ctx, &sqs.ChangeMessageVisibilityInput{QueueUrl: url, ReceiptHandle: handle, VisibilityTimeout: 60})
	require.NoError(t, err)
	_, err = c.DeleteMessage(ctx, &sqs.DeleteMessageInput{QueueUrl: url, ReceiptHandle: handle})
	require.NoError(t, err)

	// Batches, in which the second entry fails.
	sentBatch, err := c.SendMessageBatch(ctx, &sqs.SendMessageBatchInput{QueueUrl: url, Entries: []types.SendMessageBatchRequestEntry{
		{Id: aws.String("0"), MessageBody: aws.String("hello")}, {Id: aws.String("1"), MessageBody: aws.String("")},
	}})
	require.NoError(t, err)
	require.Equal(t, "0", *sentBatch.Successful[0].Id)
	require.Equal(t, "1", *sentBatch.Failed[0].Id)
	changed, err := c.ChangeMessageVisibilityBatch(ctx, &sqs.ChangeMessageVisibilityBatchInput{QueueUrl: url, Entries: []types.ChangeMessageVisibilityBatchRequestEntry{
		{Id: aws.String("1"), ReceiptHandle: aws.String("garbage"), VisibilityTimeout: 1},
	}})
	require.NoError(t, err)
	require.Equal(t, "ReceiptHandleIsInvalid", *changed.Failed[0].Code)
	deleted, err := c.DeleteMessageBatch(ctx, &sqs.DeleteMessageBatchInput{QueueUrl: url, Entries: []types.DeleteMessageBatchRequestEntry{
		{Id: aws.String("0"), ReceiptHandle: handle}, {Id: aws.String("1"), ReceiptHandle: aws.String("garbage")},
	}})
	require.NoError(t, err)
	require.Equal(t, "0", *deleted.Successful[0].Id)
	require.True(t, deleted.Failed[0].SenderFault)

	// Moves.
	for range 2 {
		_, err = c.SendMessage(ctx, &sqs.SendMessageInput{QueueUrl: dead, MessageBody: aws.String("hello")})
		require.NoError(t, err)
	}
	task, err := c.StartMessageMoveTask(ctx, &sqs.StartMessageMoveTaskInput{
		SourceArn: aws.String(deadARN), DestinationArn: aws.String("arn:aws:sqs:eu-north-1:123456789012:orders"), MaxNumberOfMessagesPerSecond: aws.Int32(1),
	})
	require.NoError(t, err)
	tasks, err := c.ListMessageMoveTasks(ctx, &sqs.ListMessageMoveTasksInput{SourceArn: aws.String(deadARN)})
	require.NoError(t, err)
	require.Equal(t, "RUNNING", *tasks.Results[0].Status)
	_, err = c.CancelMessageMoveTask(ctx, &sqs.CancelMessageMoveTaskInput{TaskHandle: task.TaskHandle})
	require.NoError(t, err)

	_, err = c.PurgeQueue(ctx, &sqs.PurgeQueueInput{QueueUrl: url})
	require.NoError(t, err)
	_, err = c.DeleteQueue(ctx, &sqs.DeleteQueueInput{QueueUrl: url})
	require.NoError(t, err)
	_, err = c.GetQueueUrl(ctx, &sqs.GetQueueUrlInput{QueueName: aws.String("orders")})
	var missing *types.QueueDoesNotExist
	require.ErrorAs(t, err, &missing)

	for method := range reflect.TypeFor[*sqs.Client]().Methods() {
		if method.Name != "Options" {
			require.True(t, called[method.Name], method.Name)
		}
	}
}

// A call runs in the goroutine that makes it, even while it waits. So a client works
// in a bubble.
func TestClientStartsNoGoroutine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := sqshttp.NewServer(sqshttp.Options{})
		client := awssqstest.NewClient(server)
		url := createQueue(t, client, "orders", nil)
		goroutines := func() int {
			stacks := make([]byte, 1<<20)
			return strings.Count(string(stacks[:runtime.Stack(stacks, true)]), ", synctest bubble ")
		}
		before := goroutines()
		received := make(chan error)
		go func() {
			_, err := client.ReceiveMessage(t.Context(), &sqs.ReceiveMessageInput{QueueUrl: url, WaitTimeSeconds: 20})
			received <- err
		}()
		synctest.Wait()
		require.Equal(t, 1, server.Queue("orders").Stats().Waiting)
		require.Equal(t, before+1, goroutines())

		start := time.Now()
		require.NoError(t, <-received)
		require.Equal(t, 20*time.Second, time.Since(start))
	})
}

// unavailable answers its first requests with 503.
type unavailable struct {
	sqs.HTTPClient
	times int
}

func (u *unavailable) Do(r *http.Request) (*http.Response, error) {
	if u.times--; u.times >= 0 {
		return &http.Response{StatusCode: http.StatusServiceUnavailable, Header: http.Header{}, Body: http.NoBody}, nil
	}
	return u.HTTPClient.Do(r)
}

func TestClientRetriesOnlyWithARetryer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fail := func(o *sqs.Options) { o.HTTPClient = &unavailable{o.HTTPClient, 2} }
		server := sqshttp.NewServer(sqshttp.Options{})
		_, err := awssqstest.NewClient(server, fail).ListQueues(t.Context(), nil)
		require.ErrorContains(t, err, "503")
		_, err = awssqstest.NewClient(server, fail, func(o *sqs.Options) { o.Retryer = retry.NewStandard() }).ListQueues(t.Context(), nil)
		require.NoError(t, err)
	})
}

// A failure on demand arrives as the SDK's own error type. After a lost answer, the SDK tries again.
func TestClientFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := sqshttp.NewServer(sqshttp.Options{})
		client := awssqstest.NewClient(server)
		url := createQueue(t, client, "orders", nil)
		for _, failure := range []error{&types.RequestThrottled{}, memsqstest.Code("RequestThrottled")} {
			server.Fail(1, "SendMessage", failure)
			_, err := client.SendMessage(t.Context(), &sqs.SendMessageInput{QueueUrl: url, MessageBody: aws.String("a")})
			var throttled *types.RequestThrottled
			require.ErrorAs(t, err, &throttled)
		}

		q := memsqstest.Watch(t, server.Queue("orders"))
		q.Fail(1, "SendMessage", memsqstest.LostAnswer)
		client = awssqstest.ClientOf(t, q)
		_, err := client.SendMessage(t.Context(), &sqs.SendMessageInput{QueueUrl: url, MessageBody: aws.String("a")}, func(o *sqs.Options) {
			o.Retryer = retry.NewStandard()
		})
		require.NoError(t, err)
		require.Equal(t, 2, q.Count("a", memsqs.EventSent))
	})
}

func TestClientSigns(t *testing.T) {
	server := sqshttp.NewServer(sqshttp.Options{Verify: map[string]string{"key": "secret"}})
	for secret, want := range map[string]string{"wrong": "SignatureDoesNotMatch", "secret": ""} {
		_, err := awssqstest.NewClient(server, func(o *sqs.Options) {
			o.Credentials = aws.CredentialsProviderFunc(func(context.Context) (aws.Credentials, error) {
				return aws.Credentials{AccessKeyID: "key", SecretAccessKey: secret}, nil
			})
		}).ListQueues(t.Context(), nil)
		if want == "" {
			require.NoError(t, err)
		} else {
			require.ErrorContains(t, err, want)
		}
	}
}

// BenchmarkClient is a message sent, received and deleted by the SDK's client.
func BenchmarkClient(b *testing.B) {
	client := awssqstest.NewClient(sqshttp.NewServer(sqshttp.Options{}))
	out, err := client.CreateQueue(b.Context(), &sqs.CreateQueueInput{QueueName: aws.String("orders")})
	require.NoError(b, err)
	for b.Loop() {
		_, err := client.SendMessage(b.Context(), &sqs.SendMessageInput{QueueUrl: out.QueueUrl, MessageBody: aws.String("hello")})
		require.NoError(b, err)
		received, err := client.ReceiveMessage(b.Context(), &sqs.ReceiveMessageInput{QueueUrl: out.QueueUrl})
		require.NoError(b, err)
		_, err = client.DeleteMessage(b.Context(), &sqs.DeleteMessageInput{QueueUrl: out.QueueUrl, ReceiptHandle: received.Messages[0].ReceiptHandle})
		require.NoError(b, err)
	}
}

func TestDuplicateReachesAPollOfTheSDK(t *testing.T) {
	memsqstest.Test(t, func(t *testing.T) {
		q := memsqstest.NewQueue(t, memsqs.Config{Name: "orders"})
		client := awssqstest.ClientOf(t, q)
		time.AfterFunc(time.Second, func() {
			q.Fail(1, "ReceiveMessage", memsqstest.Duplicate)
			q.Put("charge 17")
		})
		for delivery, want := range []int{1, 1, 0} {
			out, err := client.ReceiveMessage(t.Context(), &sqs.ReceiveMessageInput{QueueUrl: new("orders"), WaitTimeSeconds: 20})
			require.NoError(t, err)
			require.Len(t, out.Messages, want, "receive %d", delivery)
		}
	})
}
