package sqshttp

import (
	"maps"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
)

// A new queue has exactly these attributes (rule 18.2).
func TestAttributesOfANewQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer(t, Options{})
		now := strconv.FormatInt(time.Now().Unix(), 10)
		want := map[string]string{
			"ApproximateNumberOfMessages":           "0",
			"ApproximateNumberOfMessagesDelayed":    "0",
			"ApproximateNumberOfMessagesNotVisible": "0",
			"CreatedTimestamp":                      now,
			"DelaySeconds":                          "0",
			"LastModifiedTimestamp":                 now,
			"MaximumMessageSize":                    "1048576",
			"MessageRetentionPeriod":                "345600",
			"QueueArn":                              arn("q"),
			"ReceiveMessageWaitTimeSeconds":         "0",
			"SqsManagedSseEnabled":                  "true",
			"VisibilityTimeout":                     "30",
		}
		require.Equal(t, want, attributesOf(t, s, "q"))
		want["QueueArn"] = arn("q.fifo")
		maps.Copy(want, map[string]string{
			"ContentBasedDeduplication": "false",
			"DeduplicationScope":        "queue",
			"FifoQueue":                 "true",
			"FifoThroughputLimit":       "perQueue",
		})
		require.Equal(t, want, attributesOf(t, s, "q.fifo"))
	})
}

// GetQueueAttributes returns only the attributes that the client names (rule 18.1).
func TestGetQueueAttributes(t *testing.T) {
	s := newServer(t, Options{})
	require.Empty(t, attributesOf(t, s, "q", []string{}...))
	require.Equal(t, map[string]string{"DelaySeconds": "0", "VisibilityTimeout": "30"}, attributesOf(t, s, "q", "VisibilityTimeout", "DelaySeconds", "Policy", "FifoQueue"))
	code, text := refusal(t, s, "GetQueueAttributes", in{"QueueUrl": "q", "AttributeNames": []string{"All", "Foobar"}})
	require.Equal(t, "InvalidAttributeName", code)
	require.Equal(t, "Unknown Attribute Foobar.", text)
}

// Messages that wait behind others of their group count as visible (rules 18.15, 18.16).
func TestNumbersOfMessages(t *testing.T) {
	s := newServer(t, Options{})
	send(t, s, "q.fifo", "a", "b", "c")
	receive(t, s, "q.fifo", in{"MaxNumberOfMessages": 1})
	send(t, s, "q", "a")
	mustCall[any](t, s, "SendMessage", in{"QueueUrl": "q", "MessageBody": "b", "DelaySeconds": 60})
	names := []string{"ApproximateNumberOfMessages", "ApproximateNumberOfMessagesDelayed", "ApproximateNumberOfMessagesNotVisible"}
	require.Equal(t, map[string]string{names[0]: "2", names[1]: "0", names[2]: "1"}, attributesOf(t, s, "q.fifo", names...))
	require.Equal(t, map[string]string{names[0]: "1", names[1]: "1", names[2]: "0"}, attributesOf(t, s, "q", names...))
}

// Attributes that are not named keep their values (rule 18.4). Booleans are read in any case (rule 18.12).
func TestSetQueueAttributes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer(t, Options{})
		want := attributesOf(t, s, "q.fifo")
		time.Sleep(time.Second)
		setAttributes(t, s, "q.fifo", in{
			"ContentBasedDeduplication": "True", "DeduplicationScope": "messageGroup", "FifoQueue": "true", "FifoThroughputLimit": "perMessageGroupId",
			"MaximumMessageSize": "01024",
		})
		maps.Copy(want, map[string]string{
			"ContentBasedDeduplication": "true", "DeduplicationScope": "messageGroup", "FifoThroughputLimit": "perMessageGroupId",
			"MaximumMessageSize": "1024", "LastModifiedTimestamp": strconv.FormatInt(time.Now().Unix(), 10),
		})
		require.Equal(t, want, attributesOf(t, s, "q.fifo"))
	})
}

// The bounds of numbers (rule 18.9).
func TestBoundsOfAttributes(t *testing.T) {
	s := newServer(t, Options{})
	calls := make(map[string]refused)
	for name, bounds := range map[string][2]int{
		"DelaySeconds":                  {0, 900},
		"KmsDataKeyReusePeriodSeconds":  {60, 86_400},
		"MaximumMessageSize":            {1024, 1_048_576},
		"MessageRetentionPeriod":        {60, 1_209_600},
		"ReceiveMessageWaitTimeSeconds": {0, 20},
		"VisibilityTimeout":             {0, 43_200},
	} {
		for i, bound := range bounds {
			setAttributes(t, s, "q", in{"KmsMasterKeyId": "key", name: strconv.Itoa(bound)})
			require.Equal(t, strconv.Itoa(bound), attributesOf(t, s, "q")[name])
			bad := strconv.Itoa(bound - 1 + 2*i)
			calls[name+" "+bad] = refused{"SetQueueAttributes", in{"QueueUrl": "q", "Attributes": in{name: bad}}, "InvalidAttributeValue", "Invalid value for the parameter " + name + "."}
		}
	}
	requireRefused(t, s, calls)
}

// If one attribute is refused, none is changed. CreateQueue refuses the same ones.
func TestRefusedAttributes(t *testing.T) {
	s := newServer(t, Options{})
	mustCall[any](t, s, "CreateQueue", in{"QueueName": "closed", "Attributes": in{"RedriveAllowPolicy": `{"redrivePermission":"denyAll"}`}})
	calls := map[string]refused{
		"none": {"SetQueueAttributes", in{"QueueUrl": "q"}, "MissingParameter", "The request must contain the parameter Attribute.Name."},
	}
	for _, c := range []struct{ queue, name, value, code, text string }{
		{"q", "Foobar", "1", "InvalidAttributeName", "Unknown Attribute Foobar."}, // rule 18.8
		{"q", "QueueArn", "1", "InvalidAttributeName", "Unknown Attribute QueueArn."},
		{"q", "VisibilityTimeout", "x", "InvalidAttributeValue", "Invalid value for the parameter VisibilityTimeout."},
		{"q", "SqsManagedSseEnabled", "1", "InvalidAttributeValue", "Invalid value for the parameter SqsManagedSseEnabled."},
		{"q", "Policy", "x", "InvalidAttributeValue", "Invalid value for the parameter Policy."},
		{"q", "Policy", `"{}"`, "InvalidAttributeValue", "Invalid value for the parameter Policy."},

		{"q", "FifoQueue", "false", "InvalidAttributeName", "Unknown Attribute FifoQueue."}, // rule 18.10
		{"q", "ContentBasedDeduplication", "true", "InvalidAttributeName", "Unknown Attribute ContentBasedDeduplication."},
		{"q", "DeduplicationScope", "queue", "InvalidAttributeName", "You can specify the DeduplicationScope only when FifoQueue is set to true."},
		{"q", "FifoThroughputLimit", "perQueue", "InvalidAttributeName", "You can specify the FifoThroughputLimit only when FifoQueue is set to true."},
		{"q.fifo", "DeduplicationScope", "Queue", "InvalidAttributeValue", "Invalid value for the parameter DeduplicationScope."},
		{"q.fifo", "FifoThroughputLimit", "none", "InvalidAttributeValue", "Invalid value for the parameter FifoThroughputLimit."},
		{"q.fifo", "FifoThroughputLimit", "perMessageGroupId", "InvalidAttributeValue", "the DeduplicationScope must be messageGroup."}, // rule 18.13

		{"q", "RedrivePolicy", `{"deadLetterTargetArn"`, "InvalidAttributeValue", "Reason: Redrive policy is not a valid JSON map."}, // rule 15.10
		{"q", "RedrivePolicy", `"{}"`, "InvalidAttributeValue", "Reason: Redrive policy is not a valid JSON map."},
		{"q", "RedrivePolicy", `null`, "InvalidAttributeValue", "Reason: Redrive policy is not a valid JSON map."},
		{"q", "RedrivePolicy", `{}`, "InvalidParameterValue", "Redrive policy does not contain mandatory attribute: maxReceiveCount."}, // rule 15.10
		{"q", "RedrivePolicy", `{"maxReceiveCount":1}`, "InvalidParameterValue", "Redrive policy does not contain mandatory attribute: deadLetterTargetArn."},
		{"q", "RedrivePolicy", redrivePolicy("q", "0"), "InvalidParameterValue", "Invalid value for maxReceiveCount: 0, valid values are from 1 to 1000 both inclusive."},
		{"q", "RedrivePolicy", redrivePolicy("q", "1001"), "InvalidParameterValue", "Invalid value for maxReceiveCount: 1001"},
		{"q", "RedrivePolicy", redrivePolicy("q", `"many"`), "InvalidParameterValue", "Invalid value for maxReceiveCount: many"},
		{"q", "RedrivePolicy", `{"deadLetterTargetArn":"q","maxReceiveCount":1}`, "InvalidParameterValue", "Invalid value for deadLetterTargetArn."},
		{"q", "RedrivePolicy", redrivePolicy("none", "1"), "InvalidParameterValue", "Dead letter target does not exist."},                             // rule 15.10
		{"q", "RedrivePolicy", redrivePolicy("q.fifo", "1"), "InvalidParameterValue", "Dead-letter queue must be same type of queue as the source.."}, // rule 15.9
		{"q", "RedrivePolicy", redrivePolicy("closed", "1"), "InvalidParameterValue", "Value RedrivePolicy(maxReceiveCount=1, deadLetterTargetArn=" + arn("closed") + // rule 15.13
			") for parameter RedrivePolicy is invalid. Reason: The value for the dead-letter queue's RedriveAllowPolicy attribute prevents you from completing this request."},

		{"q", "RedriveAllowPolicy", `x`, "InvalidAttributeValue", "Redrive allow policy is not a valid JSON map."},
		{"q", "RedriveAllowPolicy", `{"redrivePermission":"some"}`, "InvalidAttributeValue",
			"Reason: Amazon SQS can't create the redrive allow policy, as it’s in an unsupported format. redrivePermission must be"},
		{"q", "RedriveAllowPolicy", `{"redrivePermission":"byQueue"}`, "InvalidParameterValue",
			"Reason: Amazon SQS can't create the redrive allow policy. When you specify the byQueue permission type, you must also specify one or more sourceQueueArns values."},
		{"q", "RedriveAllowPolicy", `{"redrivePermission":"byQueue","sourceQueueArns":[` + strings.Repeat(`"a",`, 10) + `"a"]}`, "InvalidParameterValue",
			"The maximum number of source queue ARNs you can specify is 10."},
		{"q", "RedriveAllowPolicy", `{"redrivePermission":"allowAll","sourceQueueArns":["` + arn("q") + `"]}`, "InvalidParameterValue",
			"To specify one or more source queue ARNs, you must set redrivePermission to byQueue."},
	} {
		attributes := in{"DelaySeconds": "1", "VisibilityTimeout": "1", c.name: c.value}
		name := c.queue + " " + c.name + " " + c.value
		calls["set "+name] = refused{"SetQueueAttributes", in{"QueueUrl": c.queue, "Attributes": attributes}, c.code, c.text}
		if c.queue == "q" {
			calls["create "+name] = refused{"CreateQueue", in{"QueueName": "new", "Attributes": attributes}, c.code, c.text}
		}
	}
	calls["a standard queue forever"] = refused{"SetQueueAttributes", in{"QueueUrl": "q.fifo", "Attributes": in{"FifoQueue": "False"}}, // rule 18.11
		"InvalidAttributeValue", "Invalid value for the parameter FifoQueue. Reason: Modifying queue type is not supported."}
	requireRefused(t, s, calls)
}

// A policy reads back without spaces and with the count as a number (rule 15.8). The empty string removes
// it (rule 18.3).
func TestRedrivePolicy(t *testing.T) {
	s := newServer(t, Options{})
	elsewhere := strings.ReplaceAll(redrivePolicy("q", "5"), "us-east-1:000000000000", "eu-west-1:123456789012")
	for given, want := range map[string]string{
		redrivePolicy("q", "5"):                    redrivePolicy("q", "5"),
		redrivePolicy("q", `"7"`):                  redrivePolicy("q", "7"),
		" " + elsewhere[:1] + "\n" + elsewhere[1:]: redrivePolicy("q", "5"),
	} {
		setAttributes(t, s, "q", in{"RedrivePolicy": given})
		require.Equal(t, want, attributesOf(t, s, "q")["RedrivePolicy"])
	}
	setAttributes(t, s, "q", in{"RedrivePolicy": ""})
	require.NotContains(t, attributesOf(t, s, "q"), "RedrivePolicy")
	require.Nil(t, s.Queue("q").Config().DeadLetterQueue)
}

// The policy says which queues can use the queue for their dead letters (rule 15.13).
func TestRedriveAllowPolicy(t *testing.T) {
	s := newServer(t, Options{})
	mustCall[any](t, s, "CreateQueue", in{"QueueName": "dead"})
	for _, value := range []string{
		`{"redrivePermission":"byQueue","sourceQueueArns":["` + arn("x") + `","` + arn("q") + `"]}`,
		`{"redrivePermission":"allowAll"}`,
		"",
	} {
		setAttributes(t, s, "dead", in{"RedriveAllowPolicy": value})
		require.Equal(t, value, attributesOf(t, s, "dead")["RedriveAllowPolicy"])
		setAttributes(t, s, "q", in{"RedrivePolicy": redrivePolicy("dead", "2")})
	}
	setAttributes(t, s, "dead", in{"RedriveAllowPolicy": `{"redrivePermission":"byQueue","sourceQueueArns":["` + arn("x") + `"]}`})
	code, _ := refusal(t, s, "SetQueueAttributes", in{"QueueUrl": "q", "Attributes": in{"RedrivePolicy": redrivePolicy("dead", "2")}})
	require.Equal(t, "InvalidParameterValue", code)
}

// A queue has one kind of encryption. Removing the key does not bring back the other one (rule 18.14).
func TestEncryption(t *testing.T) {
	s := newServer(t, Options{})
	for _, step := range []struct {
		set  in
		want map[string]string
	}{
		{in{"KmsMasterKeyId": "key"}, map[string]string{"KmsMasterKeyId": "key", "KmsDataKeyReusePeriodSeconds": "300", "SqsManagedSseEnabled": "false"}}, // rule 18.3
		{in{"KmsMasterKeyId": "key", "KmsDataKeyReusePeriodSeconds": "600"}, map[string]string{"KmsMasterKeyId": "key", "KmsDataKeyReusePeriodSeconds": "600", "SqsManagedSseEnabled": "false"}},
		{in{"KmsMasterKeyId": "", "KmsDataKeyReusePeriodSeconds": "300"}, map[string]string{"SqsManagedSseEnabled": "false"}},
		{in{"KmsMasterKeyId": "", "SqsManagedSseEnabled": "True"}, map[string]string{"SqsManagedSseEnabled": "true"}},
		{in{"KmsMasterKeyId": "key"}, map[string]string{"KmsMasterKeyId": "key", "KmsDataKeyReusePeriodSeconds": "300", "SqsManagedSseEnabled": "false"}},
		{in{"SqsManagedSseEnabled": "true"}, map[string]string{"SqsManagedSseEnabled": "true"}},
	} {
		setAttributes(t, s, "q", step.set)
		require.Equal(t, step.want, attributesOf(t, s, "q", "KmsMasterKeyId", "KmsDataKeyReusePeriodSeconds", "SqsManagedSseEnabled"), step.set)
	}
	code, text := refusal(t, s, "SetQueueAttributes", in{"QueueUrl": "q", "Attributes": in{"KmsMasterKeyId": "key", "SqsManagedSseEnabled": "TRUE"}})
	require.Equal(t, "InvalidAttributeName", code)
	require.Equal(t, "You can use one type of server-side encryption (SSE) at one time. You can either enable KMS SSE or SQS SSE.", text)
}

// Clients see the configuration that Go code sets, and the reverse. Concurrent changes are not lost.
func TestAttributesAndConfig(t *testing.T) {
	s := newServer(t, Options{})
	q := s.Queue("q")
	var wg sync.WaitGroup
	for name, value := range map[string]string{"VisibilityTimeout": "2", "ReceiveMessageWaitTimeSeconds": "3", "KmsMasterKeyId": "key"} {
		wg.Go(func() { setAttributes(t, s, "q", in{name: value}) })
	}
	wg.Go(func() {
		if err := q.Configure(func(cfg *memsqs.Config) { cfg.Delay = 1500 * time.Millisecond }); err != nil {
			t.Error(err)
		}
	})
	wg.Wait()
	require.Equal(t, map[string]string{"VisibilityTimeout": "2", "ReceiveMessageWaitTimeSeconds": "3", "KmsMasterKeyId": "key", "DelaySeconds": "2"},
		attributesOf(t, s, "q", "VisibilityTimeout", "ReceiveMessageWaitTimeSeconds", "KmsMasterKeyId", "DelaySeconds"))
	require.Equal(t, 2*time.Second, *q.Config().VisibilityTimeout)
	require.Equal(t, 3*time.Second, q.Config().WaitTime)
}
