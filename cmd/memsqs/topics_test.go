package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// publish publishes a message in the group g.
func (c *command) publish(topic, message string) error {
	return c.publishContext(context.Background(), topic, message)
}

func (c *command) publishContext(ctx context.Context, topic, message string) error {
	form := url.Values{
		"Action": {"Publish"}, "TopicArn": {"arn:aws:sns:us-east-1:000000000000:" + topic},
		"Message": {message}, "MessageGroupId": {"g"},
	}
	r, err := http.NewRequestWithContext(ctx, "POST", c.endpoint, strings.NewReader(form.Encode()))
	if err != nil {
		return err
	}
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if text, _ := io.ReadAll(resp.Body); resp.StatusCode != http.StatusOK {
		return refusal(text)
	}
	return nil
}

// delivered returns the bodies in a queue. It needs -control.
func (c *command) delivered(t *testing.T, queue string) (bodies []string) {
	resp, err := http.Get(c.endpoint + "/_memsqs/peek?max=10000&queue=" + queue)
	require.NoError(t, err)
	defer resp.Body.Close()
	var reply struct{ Messages []struct{ Body string } }
	require.NoError(t, json.NewDecoder(resp.Body).Decode(&reply))
	for _, m := range reply.Messages {
		bodies = append(bodies, m.Body)
	}
	return bodies
}

func TestTopicsInTheConfiguration(t *testing.T) {
	c := start(t, "-control", "-queue", "dead", "-config", writeConfig(t, `{
		"topic:orders": {"DisplayName": "Orders", "Tags": {"team": "shop"}, "Subscriptions": {
			"orders": {"RawMessageDelivery": true, "FilterPolicy": {"a": {"b": [1]}}, "FilterPolicyScope": "MessageBody"},
			"later": {"RawMessageDelivery": "true", "RedrivePolicy": {"deadLetterTargetArn": "dead"}}
		}},
		"orders": {}, "Topics": {}
	}`), "-config", writeConfig(t, `{"topic:orders": {"Subscriptions": {"arn:aws:sqs:us-east-1:1:Topics": {}}}}`))
	assert.Contains(t, c.output, `:4: topic orders: queue "later" does not exist`)
	assert.NotContains(t, c.output, "keeps")
	bodies := []string{`{"a": {"b": 1}}`, "other"}
	for _, body := range bodies {
		require.NoError(t, c.publish("orders", body))
	}
	assert.Equal(t, bodies[:1], c.delivered(t, "orders"))
	assert.Equal(t, bodies, c.delivered(t, "dead"))
	assert.Len(t, c.delivered(t, "Topics"), 2)
}

func TestQueueURLInTheConfiguration(t *testing.T) {
	path := writeConfig(t, `{"q": {}, "topic:t": {"Subscriptions": {"http://localhost:9324/000000000000/q": {}}}}`)
	assert.Contains(t, fail(t, 2, "-addr", "127.0.0.1:0", "-config", path), "Use arn:aws:sqs:us-east-1:000000000000:q,")
	c := start(t, "-control", "-relaxed", "-config", path)
	assert.NotContains(t, c.output, "warning")
	require.NoError(t, c.publish("t", "a"))
	assert.Len(t, c.delivered(t, "q"), 1)
}

func TestMistakesInTopics(t *testing.T) {
	const subscription = `"topic:t": {"Subscriptions": {"q": {` + "\n"
	for text, want := range map[string]string{ // each is on line 2
		"\n" + `"topic:a b": {}`:                                                                   "1 to 256 letters",
		`"topic:t": {` + "\n" + `"Queues": {}}`:                                                    `"Queues" is not an attribute`,
		`"topic:t": {` + "\n" + `"FifoTopic": true}`:                                               "ends in .fifo",
		`"topic:t": {` + "\n" + `"Subscriptions": ["q"]}`:                                          "must be an object",
		`"topic:t": {"Tags": {` + "\n" + `"aws:a": "b"}}`:                                          "reserved",
		`"topic:t": {"Subscriptions": {` + "\n" + `"a b": {}}}`:                                    "name or the ARN of a queue",
		`"topic:t": {"Subscriptions": {` + "\n" + `"arn:aws:sns:us-east-1:1:q": {}}}`:              "Use arn:aws:sqs:us-east-1:000000000000:q,",
		`"topic:t": {"Subscriptions": {` + "\n" + `"q.fifo": {}}}`:                                 "FIFO SQS Queues can not",
		subscription + `"Raw": true}}}`:                                                            "Unknown attribute Raw",
		subscription + `"RawMessageDelivery": 1}}}`:                                                "true or false",
		subscription + `"FilterPolicy": {"a": "b"}}}}`:                                             "must be an object or an array",
		subscription + `"FilterPolicy": {"a": {"b": [1]}}}}}`:                                      `add "FilterPolicyScope": "MessageBody"`,
		subscription + `"RedrivePolicy": {"queue": "dead"}}}}`:                                     "deadLetterTargetArn",
		subscription + `"RedrivePolicy": {"deadLetterTargetArn": "dead", "maxReceiveCount": 3}}}}`: "belongs to the queue",
	} {
		path := writeConfig(t, "{"+text+"}")
		got := fail(t, 2, "-addr", "127.0.0.1:0", "-config", path)
		for _, part := range []string{path + ":2: topic", want, topicExample} {
			assert.Contains(t, got, part)
		}
	}
}

func TestConfigurationChangesAStoredTopic(t *testing.T) {
	file := filepath.Join(t.TempDir(), "queues.db")
	var c *command
	for _, subscriptions := range []string{
		`"q": {"RawMessageDelivery": true, "FilterPolicy": {"a": [1]}}, "old": {}`,
		`"q": {"FilterPolicy": {"a": {"b": [1]}}, "FilterPolicyScope": "MessageBody"}`,
		`"q": {"FilterPolicy": {"a": [1]}, "FilterPolicyScope": "MessageAttributes"}`,
		`"q": {"FilterPolicy": {}}`,
	} {
		if c != nil {
			c.stop()
			require.Zero(t, <-c.status)
		}
		c = start(t, "-control", "-data", file, "-config", writeConfig(t, `{"q": {}, "old": {}, "topic:t": {"Subscriptions": {`+subscriptions+`}}}`))
		require.NoError(t, c.publish("t", `{"a": {"b": 1}}`))
	}
	assert.Len(t, c.delivered(t, "q"), 2)
	assert.Contains(t, c.output, "not in the configuration: RawMessageDelivery of q, the subscription of old\n")
}

func TestConfigurationRemovesAStoredRedrivePolicy(t *testing.T) {
	file := filepath.Join(t.TempDir(), "queues.db")
	startWith := func(policy string) *command {
		config := writeConfig(t, `{"dead": {}, "topic:t": {"Subscriptions": {"missing": {"RedrivePolicy": `+policy+`}}}}`)
		c := start(t, "-control", "-data", file, "-config", config)
		require.NoError(t, c.publish("t", "a"))
		return c
	}
	c := startWith(`{"deadLetterTargetArn": "dead"}`)
	c.stop()
	require.Zero(t, <-c.status)
	c = startWith(`""`)
	assert.NotContains(t, c.output, "would refuse")
	assert.Len(t, c.delivered(t, "dead"), 1)
}

func TestRelaxedConfigurationStillRefusesAMaxReceiveCount(t *testing.T) {
	path := writeConfig(t, `{"topic:t": {"Subscriptions": {"q": {"RedrivePolicy": {"deadLetterTargetArn": "dead", "maxReceiveCount": 3}}}}}`)
	assert.Contains(t, fail(t, 2, "-addr", "127.0.0.1:0", "-relaxed", "-config", path), "belongs to the queue")
}

func TestAcknowledgedPublishesSurviveAKill(t *testing.T) {
	file := filepath.Join(t.TempDir(), "queues.db")
	cmd := exec.CommandContext(t.Context(), build(t), "-addr", "127.0.0.1:0", "-data", file, "-config", writeConfig(t, `{
		"a": {}, "b": {}, "a.fifo": {}, "b.fifo": {},
		"topic:t": {"Subscriptions": {"a": {"RawMessageDelivery": true}, "b": {"RawMessageDelivery": true}}},
		"topic:t.fifo": {"ContentBasedDeduplication": true,
			"Subscriptions": {"a.fifo": {"RawMessageDelivery": true}, "b.fifo": {"RawMessageDelivery": true}}}
	}`))
	stdout, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	c := new(command)
	c.read(t, stdout)

	kinds := []string{".fifo", "", ".fifo", ""} // of the topic of each publisher
	acknowledged := make([][]string, len(kinds))
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var wg sync.WaitGroup
	for p, kind := range kinds {
		wg.Go(func() {
			defer cancel() // under wine, a call to a killed process can hang
			defer cmd.Process.Kill()
			for i := 0; i < 50 && c.publishContext(ctx, "t"+kind, fmt.Sprint(p, i)) == nil; i++ {
				acknowledged[p] = append(acknowledged[p], fmt.Sprint(p, i))
			}
		})
	}
	wg.Wait()
	require.Error(t, cmd.Wait())

	c = start(t, "-control", "-data", file)
	most := 0
	for p, kind := range kinds {
		next := fmt.Sprint(p, len(acknowledged[p])) // repeats the interrupted publish
		require.NoError(t, c.publish("t"+kind, next))
		for _, queue := range []string{"a", "b"} {
			assert.Subset(t, c.delivered(t, queue+kind), append(acknowledged[p], next))
		}
		most = max(most, len(acknowledged[p]))
	}
	assert.Equal(t, 50, most)
	assert.Len(t, c.delivered(t, "a.fifo"), len(acknowledged[0])+len(acknowledged[2])+2)
}
