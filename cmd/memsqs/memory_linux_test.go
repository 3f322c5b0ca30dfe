package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// A smallServer is the program in a process of its own, with -max-memory 64 and the queue q.
type smallServer struct {
	command
	t      *testing.T
	client http.Client
}

// startSmall starts a smallServer. At the end of the test, it checks the peak of resident memory.
func startSmall(t *testing.T, program string, args ...string) *smallServer {
	cmd := exec.Command(program, append(args, "-addr", "127.0.0.1:0", "-max-memory", "64M", "-queue", "q", "-relaxed")...)
	stdout, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	t.Cleanup(func() {
		status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", cmd.Process.Pid))
		cmd.Process.Kill()
		cmd.Wait()
		_, peak, _ := strings.Cut(string(status), "VmHWM:")
		var kiB int
		_, err := fmt.Sscan(peak, &kiB)
		require.NoError(t, err)
		t.Logf("peak of resident memory: %d MiB", kiB>>10)
		require.Less(t, kiB>>10, 96)
	})
	s := &smallServer{t: t, client: http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 32}}}
	s.read(t, stdout)
	return s
}

// post returns the reply to a call, or the text of its error. Without an operation, input is a form.
func (s *smallServer) post(ctx context.Context, operation, input string) string {
	r, _ := http.NewRequestWithContext(ctx, "POST", s.endpoint+"/q", strings.NewReader(input))
	if operation != "" {
		r.Header.Set("X-Amz-Target", "AmazonSQS."+operation)
	}
	resp, err := s.client.Do(r)
	if err != nil {
		return err.Error()
	}
	defer resp.Body.Close()
	text, _ := io.ReadAll(resp.Body)
	return string(text)
}

// repeat makes n calls from 16 clients, and returns how many replies contain a text.
func (s *smallServer) repeat(n int, operation string, input func(i int) string, want string) int {
	var clients sync.WaitGroup
	var found atomic.Int64
	for first := range 16 {
		clients.Go(func() {
			for i := first; i < n; i += 16 {
				if strings.Contains(s.post(s.t.Context(), operation, input(i)), want) {
					found.Add(1)
				}
			}
		})
	}
	clients.Wait()
	return int(found.Load())
}

func same(input string) func(int) string { return func(int) string { return input } }

// send sends n messages of a size, and returns how many the server has accepted.
func (s *smallServer) send(n, size int) int {
	return s.repeat(n, "SendMessage", same(`{"MessageBody":"`+strings.Repeat("m", size)+`"}`), "MessageId")
}

// drain receives and deletes all messages with 16 clients, and returns their number.
func (s *smallServer) drain() int {
	var clients sync.WaitGroup
	var deleted atomic.Int64
	for range 16 {
		clients.Go(func() {
			for {
				var out struct {
					Messages []struct{ ReceiptHandle string }
				}
				json.Unmarshal([]byte(s.post(s.t.Context(), "ReceiveMessage", `{"MaxNumberOfMessages":10,"VisibilityTimeout":900}`)), &out)
				if len(out.Messages) == 0 {
					return
				}
				for _, m := range out.Messages {
					if s.post(s.t.Context(), "DeleteMessage", `{"ReceiptHandle":"`+m.ReceiptHandle+`"}`) == "" {
						deleted.Add(1)
					}
				}
			}
		})
	}
	clients.Wait()
	return int(deleted.Load())
}

// Resident memory stays below 1.5 times -max-memory, and clients can always empty the queues.
func TestMaxMemoryIsABound(t *testing.T) {
	if testing.Short() {
		t.Skip("sends hundreds of megabytes")
	}
	program := build(t)
	long := func(name string, trial func(*testing.T)) {
		t.Run(name, func(t *testing.T) {
			if os.Getenv("MEMSQS_CI") == "" {
				t.Skip("a smaller trial would not reach the limit; set MEMSQS_CI=1")
			}
			trial(t)
		})
	}
	long("huge batches", func(t *testing.T) {
		s := startSmall(t, program)
		sent := s.send(500, 100<<10)
		require.InDelta(t, 400, sent, 99)
		batch := `{"Entries":[{}` + strings.Repeat(",{}", 2_699_999) + "]}"
		require.Equal(t, 8, s.repeat(8, "SendMessageBatch", same(batch), "You have sent 2700000."))
		form := []byte("Action=SendMessageBatch")
		for i := range 200_000 {
			form = fmt.Appendf(form, "&SendMessageBatchRequestEntry.%d.Id=", i+1)
		}
		require.Equal(t, 8, s.repeat(8, "", same(string(form)), "You have sent 200000."))
		require.Equal(t, sent, s.drain())
	})
	long("queues", func(t *testing.T) {
		s := startSmall(t, program, "-control")
		name := func(i int) string { return fmt.Sprintf(`{"QueueName":"%d"}`, i) }
		require.Equal(t, 50_000-2729, s.repeat(50_000, "CreateQueue", name, "The server has 2730 queues"))
		require.Equal(t, 10, s.send(10, 1))
		require.Equal(t, 10, s.drain())
	})
	t.Run("topics", func(t *testing.T) {
		s := startSmall(t, program)
		name := func(i int) string { return fmt.Sprint("Action=CreateTopic&Name=", i) }
		require.Equal(t, 5000-2730, s.repeat(5000, "", name, "TopicLimitExceeded"))
		require.Equal(t, 10, s.send(10, 1))
		require.Equal(t, 10, s.drain())
	})
	t.Run("many subscribers", func(t *testing.T) {
		s := startSmall(t, program)
		const topic = "&TopicArn=arn:aws:sns:us-east-1:000000000000:t"
		s.post(t.Context(), "", "Action=CreateTopic&Name=t")
		for i := range 50 {
			s.post(t.Context(), "CreateQueue", fmt.Sprintf(`{"QueueName":"%d"}`, i))
			s.post(t.Context(), "", fmt.Sprint("Action=Subscribe&Protocol=sqs", topic, "&Endpoint=arn:aws:sqs:us-east-1:000000000000:", i))
		}
		publish := same("Action=Publish" + topic + "&Message=" + strings.Repeat("m", 200_000))
		require.InDelta(t, 3, s.repeat(100, "", publish, "MessageId"), 2)
	})
	long("long polls", func(t *testing.T) {
		s := startSmall(t, program, "-queue", "empty", "-manual-clock")
		sent := s.send(500, 100<<10)
		replies := make(chan string, 3000)
		for range cap(replies) {
			go func() { replies <- s.post(t.Context(), "ReceiveMessage", `{"QueueUrl":"empty","WaitTimeSeconds":20}`) }()
		}
		for range cap(replies) - 341 {
			require.Contains(t, <-replies, "The server has 341 waiting receives")
		}
		require.Equal(t, sent, s.drain())
	})
	long("large messages", func(t *testing.T) {
		s := startSmall(t, program)
		sent := s.send(100, 1<<20)
		require.InDelta(t, 35, sent, 15)
		require.Equal(t, sent, s.drain())
		require.Eventually(t, func() bool { return s.send(1, 1<<20) == 1 }, time.Minute, 100*time.Millisecond)
	})
	long("stored bodies for many waiting receives", func(t *testing.T) {
		s := startSmall(t, program, "-data", filepath.Join(t.TempDir(), "queues.db"))
		require.Equal(t, 1, s.send(1, 1)) // earlier receives say nothing about the next sizes
		require.Equal(t, 1, s.drain())
		require.Equal(t, 160, s.send(160, 1<<20))
		receive := same(`{"MaxNumberOfMessages":10,"VisibilityTimeout":2,"WaitTimeSeconds":20}`)
		require.Equal(t, 32, s.repeat(32, "ReceiveMessage", receive, "MessageId"))
	})
	file := filepath.Join(t.TempDir(), "queues.db")
	long("filling a file", func(t *testing.T) {
		require.Equal(t, 150, startSmall(t, program, "-data", file, "-control").send(150, 1<<20))
	})
	long("draining it after a kill", func(t *testing.T) {
		require.Equal(t, 150, startSmall(t, program, "-data", file, "-control").drain())
	})
}
