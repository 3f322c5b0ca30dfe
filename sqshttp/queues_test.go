package sqshttp

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestCreateQueueRefuses(t *testing.T) {
	s := newServer(t, Options{})
	create := func(name string, attributes, tags in) any {
		return in{"QueueName": name, "Attributes": attributes, "tags": tags}
	}
	const badName = "Can only include alphanumeric characters, hyphens, or underscores. 1 to 80 in length"
	const badFIFOName = "The name of a FIFO queue can only include alphanumeric characters, hyphens, or underscores, must end with .fifo suffix and be 1 to 80 in length."
	manyTags := in{}
	for i := range 51 {
		manyTags[fmt.Sprint(i)] = ""
	}
	fifo := in{"FifoQueue": "true"}
	requireRefused(t, s, map[string]refused{
		"no name":                 {"CreateQueue", in{}, "InvalidParameterValue", badName},
		"slash":                   {"CreateQueue", create("a/b", nil, nil), "InvalidParameterValue", badName}, // rule 19.1
		"not ASCII":               {"CreateQueue", create("bücher", nil, nil), "InvalidParameterValue", badName},
		"81 characters":           {"CreateQueue", create(strings.Repeat("n", 81), nil, nil), "InvalidParameterValue", badName},
		"FIFO without suffix":     {"CreateQueue", create("new", fifo, nil), "InvalidParameterValue", badFIFOName}, // rule 18.10
		"suffix without FIFO":     {"CreateQueue", create("new.fifo", nil, nil), "InvalidParameterValue", badName}, // rule 19.2
		"only a suffix":           {"CreateQueue", create(".fifo", fifo, nil), "InvalidParameterValue", badFIFOName},
		"81 with the suffix":      {"CreateQueue", create(strings.Repeat("n", 76)+".fifo", fifo, nil), "InvalidParameterValue", badFIFOName},
		"51 tags":                 {"CreateQueue", create("new", nil, manyTags), "InvalidParameterValue", "Too many tags added for queue new."}, // rule 21.2
		"reserved tag":            {"CreateQueue", create("new", nil, in{"AWS:x": ""}), "InvalidParameterValue", "Caller is an end user and not allowed to mutate system tags. Tag keys that begin with aws: are reserved."},
		"bad attribute":           {"CreateQueue", create("new", in{"DelaySeconds": "901"}, nil), "InvalidAttributeValue", "DelaySeconds"},
		"no name to find":         {"GetQueueUrl", in{}, "InvalidParameterValue", "Must specify a queue name."}, // rule 19.9
		"name of another case":    {"GetQueueUrl", in{"QueueName": "Q"}, "AWS.SimpleQueueService.NonExistentQueue", "The specified queue does not exist."},
		"delete an unknown queue": {"DeleteQueue", in{"QueueUrl": "none"}, "AWS.SimpleQueueService.NonExistentQueue", "The specified queue does not exist."}, // rule 19.8
	})
}

func TestCreateQueueTakesLongNames(t *testing.T) {
	s := newServer(t, Options{})
	for _, name := range []string{"a", "Az-_09", strings.Repeat("n", 80)} {
		mustCall[any](t, s, "CreateQueue", in{"QueueName": name})
	}
	mustCall[any](t, s, "CreateQueue", in{"QueueName": strings.Repeat("n", 75) + ".fifo", "Attributes": in{"FifoQueue": "True"}})
}

// The labels of a policy's statements do not count, and do not change (rule 19.3).
func TestCreateQueueIgnoresTheSidOfAPolicy(t *testing.T) {
	s := newServer(t, Options{})
	create := func(queue, policy string) in { return in{"QueueName": queue, "Attributes": in{"Policy": policy}} }
	const policy = `{"Statement":[{"Sid":"old","Action":"sqs:SendMessage"}]}`
	mustCall[any](t, s, "CreateQueue", create("new", policy))
	mustCall[any](t, s, "CreateQueue", create("new", strings.Replace(policy, "old", "other", 1)))
	require.Equal(t, policy, attributesOf(t, s, "new")["Policy"])

	const text = "a different value for attribute Policy"
	requireRefused(t, s, map[string]refused{
		"other action":         {"CreateQueue", create("new", strings.Replace(policy, "Send", "Delete", 1)), "QueueAlreadyExists", text},
		"no policy":            {"CreateQueue", create("new", ""), "QueueAlreadyExists", text},
		"queue without policy": {"CreateQueue", create("q", "{}"), "QueueAlreadyExists", text},
	})
}

// CreateQueue returns an existing queue if the given attributes have their current values (rule
// 19.3).
func TestCreateQueueThatExists(t *testing.T) {
	s := newServer(t, Options{})
	create := func(attributes in) any { return in{"QueueName": "orders", "Attributes": attributes} }
	given := in{
		"VisibilityTimeout":            "45",
		"RedrivePolicy":                redrivePolicy("q", "3"),
		"RedriveAllowPolicy":           `{"redrivePermission":"denyAll"}`,
		"Policy":                       `{"Version": "2012-10-17", "Statement": []}`,
		"KmsDataKeyReusePeriodSeconds": "600", // without a key
		"SqsManagedSseEnabled":         "true",
	}
	url := mustCall[queueURLOutput](t, s, "CreateQueue", create(given)).QueueUrl
	send(t, s, "orders", "m") // rule 19.4
	for _, same := range []in{
		nil,
		given,
		{"VisibilityTimeout": "045", "SqsManagedSseEnabled": "TRUE", "DelaySeconds": "0"},
		{"RedrivePolicy": `{ "maxReceiveCount" : "3" , "deadLetterTargetArn": "` + arn("q") + `" }`},
	} {
		require.Equal(t, url, mustCall[queueURLOutput](t, s, "CreateQueue", create(same)).QueueUrl)
	}
	calls := make(map[string]refused)
	for name, value := range map[string]string{
		"VisibilityTimeout": "46", "RedrivePolicy": redrivePolicy("q", "4"), "RedriveAllowPolicy": `{"redrivePermission":"allowAll"}`,
		"Policy": "", "KmsMasterKeyId": "key", "SqsManagedSseEnabled": "false",
	} {
		calls[name] = refused{"CreateQueue", create(in{"DelaySeconds": "0", name: value}), "QueueAlreadyExists",
			"A queue already exists with the same name and a different value for attribute " + name}
	}
	requireRefused(t, s, calls)

	setAttributes(t, s, "orders", in{"VisibilityTimeout": "60"})
	code, _ := refusal(t, s, "CreateQueue", create(given))
	require.Equal(t, "QueueAlreadyExists", code)
	mustCall[any](t, s, "CreateQueue", create(in{"VisibilityTimeout": "60"}))
}

// The name of a deleted queue cannot be used for 60 seconds (rule 19.5), unless the server is relaxed.
func TestNameOfADeletedQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer(t, Options{})
		for range 2 {
			mustCall[any](t, s, "DeleteQueue", in{"QueueUrl": "q"})
			time.Sleep(time.Minute - time.Nanosecond)
			code, text := refusal(t, s, "CreateQueue", in{"QueueName": "q"})
			require.Equal(t, "AWS.SimpleQueueService.QueueDeletedRecently", code)
			require.Equal(t, "You must wait 60 seconds after deleting a queue before you can create another with the same name.", text)
			time.Sleep(time.Nanosecond)
			mustCall[any](t, s, "CreateQueue", in{"QueueName": "q"})
		}
		s = newServer(t, Options{Relaxed: true})
		mustCall[any](t, s, "DeleteQueue", in{"QueueUrl": "q"})
		mustCall[any](t, s, "CreateQueue", in{"QueueName": "q"})
	})
}

// A receive that waits on a deleted queue ends.
func TestDeleteQueueEndsReceives(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer(t, Options{})
		time.AfterFunc(time.Second, func() { mustCall[any](t, s, "DeleteQueue", in{"QueueUrl": "q"}) })
		start := time.Now()
		code, _ := refusal(t, s, "ReceiveMessage", in{"QueueUrl": "q", "WaitTimeSeconds": 20})
		require.Equal(t, "AWS.SimpleQueueService.NonExistentQueue", code)
		require.Equal(t, time.Second, time.Since(start))
	})
}

// When a dead-letter queue is deleted, its messages stay in the source queue. A new queue with the
// same name takes its place.
func TestDeadLetterQueueIsReplaced(t *testing.T) {
	for _, suffix := range []string{"", ".fifo"} {
		s := newServer(t, Options{Relaxed: true})
		dead := in{"QueueName": "dead" + suffix}
		if suffix != "" {
			dead["Attributes"] = in{"FifoQueue": "true"}
		}
		mustCall[any](t, s, "CreateQueue", dead)
		q := "q" + suffix
		setAttributes(t, s, q, in{"VisibilityTimeout": "0", "RedrivePolicy": redrivePolicy("dead"+suffix, "1")})
		send(t, s, q, "poison")
		require.Len(t, receive(t, s, q), 1)

		mustCall[any](t, s, "DeleteQueue", in{"QueueUrl": "dead" + suffix})
		require.Equal(t, redrivePolicy("dead"+suffix, "1"), attributesOf(t, s, q)["RedrivePolicy"])
		require.Len(t, receive(t, s, q), 1)

		mustCall[any](t, s, "CreateQueue", dead)
		require.Empty(t, receive(t, s, q))
		require.Equal(t, []string{"poison"}, bodies(receive(t, s, "dead"+suffix)))
	}
}

// A queue can be purged once in 60 seconds (rule 20.2), unless the server is relaxed.
func TestPurgeQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer(t, Options{})
		send(t, s, "q", "a", "b")
		receive(t, s, "q", in{"MaxNumberOfMessages": 1})
		mustCall[any](t, s, "PurgeQueue", in{"QueueUrl": "q"})
		mustCall[any](t, s, "PurgeQueue", in{"QueueUrl": "q.fifo"})
		require.Zero(t, s.Queue("q").Stats().Messages) // rule 20.1
		send(t, s, "q", "c")
		time.Sleep(time.Minute - time.Nanosecond)
		code, text := refusal(t, s, "PurgeQueue", in{"QueueUrl": "q"})
		require.Equal(t, "AWS.SimpleQueueService.PurgeQueueInProgress", code)
		require.Equal(t, "Only one PurgeQueue operation on q is allowed every 60 seconds.", text)
		require.Equal(t, 1, s.Queue("q").Stats().Messages)
		time.Sleep(time.Nanosecond)
		mustCall[any](t, s, "PurgeQueue", in{"QueueUrl": "q"})

		s = newServer(t, Options{Relaxed: true})
		mustCall[any](t, s, "PurgeQueue", in{"QueueUrl": "q"})
		mustCall[any](t, s, "PurgeQueue", in{"QueueUrl": "q"})
	})
}

// A list has pages if the client asks for them (rule 19.10). Queues can be created and deleted between
// two pages.
func TestListQueues(t *testing.T) {
	s := NewServer(Options{Relaxed: true})
	list := func(input in) (names []string, next string) {
		out := mustCall[listQueuesOutput](t, s, "ListQueues", input)
		for _, url := range out.QueueUrls {
			names = append(names, nameInURL(url))
		}
		return names, out.NextToken
	}
	names, _ := list(in{})
	require.Empty(t, names)
	for _, name := range []string{"b", "d", "c", "a", "x"} {
		mustCall[any](t, s, "CreateQueue", in{"QueueName": name})
	}
	names, next := list(in{})
	require.Equal(t, []string{"a", "b", "c", "d", "x"}, names)
	require.Empty(t, next)
	names, _ = list(in{"QueueNamePrefix": "x"})
	require.Equal(t, []string{"x"}, names)

	names, next = list(in{"MaxResults": 2})
	require.Equal(t, []string{"a", "b"}, names)
	mustCall[any](t, s, "DeleteQueue", in{"QueueUrl": "b"})
	mustCall[any](t, s, "CreateQueue", in{"QueueName": "aa"})
	names, next = list(in{"MaxResults": 2, "NextToken": next})
	require.Equal(t, []string{"c", "d"}, names)
	names, next = list(in{"MaxResults": 2, "NextToken": next})
	require.Equal(t, []string{"x"}, names)
	require.Empty(t, next)

	const badMaximum = "Value for parameter MaxResults is invalid. Reason: MaxResults must be an integer between 1 and 1000."
	requireRefused(t, s, map[string]refused{
		"no results":     {"ListQueues", in{"MaxResults": 0}, "InvalidParameterValue", badMaximum},
		"1001 results":   {"ListDeadLetterSourceQueues", in{"QueueUrl": "a", "MaxResults": 1001}, "InvalidParameterValue", badMaximum},
		"bad token":      {"ListQueues", in{"NextToken": "!"}, "InvalidParameterValue", "Invalid or expired next token."},
		"invented token": {"ListQueues", in{"NextToken": "this-is-valid-base64"}, "InvalidParameterValue", "Invalid or expired next token."},
	})

	mustCall[any](t, s, "CreateQueue", in{"QueueName": "a.fifo", "Attributes": in{"FifoQueue": "true"}})
	_, next = list(in{"MaxResults": 2})
	names, _ = list(in{"MaxResults": 1, "NextToken": next})
	require.Equal(t, []string{"aa"}, names, "the token after a FIFO queue is valid")
}

func TestListDeadLetterSourceQueues(t *testing.T) {
	s := newServer(t, Options{})
	list := func() (names []string) {
		for _, url := range mustCall[listSourceQueuesOutput](t, s, "ListDeadLetterSourceQueues", in{"QueueUrl": "q"}).QueueUrls {
			names = append(names, nameInURL(url))
		}
		return names
	}
	require.Empty(t, list())
	mustCall[any](t, s, "CreateQueue", in{"QueueName": "a", "Attributes": in{"RedrivePolicy": redrivePolicy("q", "1")}})
	mustCall[any](t, s, "CreateQueue", in{"QueueName": "b", "Attributes": in{"RedrivePolicy": redrivePolicy("a", "1")}})
	setAttributes(t, s, "q", in{"RedrivePolicy": redrivePolicy("q", "1")}) // rule 15.12
	require.Equal(t, []string{"a", "q"}, list())
}
