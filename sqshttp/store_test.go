package sqshttp

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
)

// A memoryStore is a Store without messages.
type memoryStore struct {
	metadata map[string]string
	failure  error // of Remove
}

func (s *memoryStore) Write(*memsqs.Change) error { return nil }
func (s *memoryStore) Sync() error                { return nil }

func (s *memoryStore) Queue(cfg memsqs.Config) (*memsqs.Queue, error) {
	cfg.Journals = []memsqs.Journal{s}
	return memsqs.NewQueue(cfg)
}

func (s *memoryStore) FIFOQueue(cfg memsqs.Config) (*memsqs.FIFOQueue, error) {
	cfg.Journals = []memsqs.Journal{s}
	return memsqs.NewFIFOQueue(cfg)
}

func (s *memoryStore) Remove(name string) error {
	delete(s.metadata, name)
	return s.failure
}

func (s *memoryStore) SetMetadata(queue, text string) error {
	s.metadata[queue] = text
	return nil
}

func (s *memoryStore) Metadata() map[string]string { return s.metadata }
func (s *memoryStore) Err() error                  { return s.failure }

// Go code can add queues before Restore. Such a queue cannot get dead letters from the store, or replace a queue of the store.
func TestRestoreAfterAdd(t *testing.T) {
	store := &memoryStore{metadata: make(map[string]string)}
	restore := func(added ...string) (*Server, error) {
		s := NewServer(Options{Relaxed: true})
		for _, name := range added {
			q, err := memsqs.NewQueue(memsqs.Config{Name: name})
			require.NoError(t, err)
			require.NoError(t, s.Add(q))
		}
		return s, s.Restore(store)
	}
	s, err := restore()
	require.NoError(t, err)
	mustCall[any](t, s, "CreateQueue", in{"QueueName": "dead"})
	policy := `{"deadLetterTargetArn":"arn:aws:sqs:us-east-1:000000000000:dead","maxReceiveCount":3}`
	mustCall[any](t, s, "CreateQueue", in{"QueueName": "orders", "Attributes": in{"RedrivePolicy": policy}})
	mustCall[any](t, s, "DeleteQueue", in{"QueueUrl": "dead"})

	s, err = restore("dead")
	require.NoError(t, err)
	cfg := s.Queue("orders").Config()
	require.Equal(t, 3, cfg.MaxReceiveCount)
	require.Equal(t, "dead", cfg.DeadLetterQueue.Config().Name)
	require.Error(t, cfg.DeadLetterQueue.Err())

	_, err = restore("orders")
	require.ErrorContains(t, err, "another queue")
}

// If the store cannot remove the last queue, there is no queue that reports the failure.
func TestHealthAfterAFailedDelete(t *testing.T) {
	store := &memoryStore{metadata: make(map[string]string), failure: errors.New("no space left on device")}
	s := NewServer(Options{})
	require.NoError(t, s.Restore(store))
	mustCall[any](t, s, "CreateQueue", in{"QueueName": "orders"})
	w := httptest.NewRecorder()
	s.ServeHTTP(w, newRequest(t, "DeleteQueue", in{"QueueUrl": "orders"}))
	require.Equal(t, http.StatusServiceUnavailable, w.Code)
	status, body := control(t, s, "GET", "health")
	require.Equal(t, http.StatusServiceUnavailable, status)
	require.Contains(t, body, "no space left on device")
}

// storeWithPairs returns a store with n queues, half of which are the dead-letter queues of the others.
func storeWithPairs(t testing.TB, n int) *memoryStore {
	store := &memoryStore{metadata: make(map[string]string)}
	s := NewServer(Options{})
	require.NoError(t, s.Restore(store))
	for i := range n / 2 {
		dead := fmt.Sprint("dead-", i)
		mustCall[any](t, s, "CreateQueue", in{"QueueName": dead})
		mustCall[any](t, s, "CreateQueue", in{"QueueName": fmt.Sprint("q-", i), "Attributes": in{"RedrivePolicy": redrivePolicy(dead, "5")}})
	}
	return store
}

// The test counts allocations, because their number does not depend on the machine's load.
func TestRestoreIsLinearInDeadLetterQueues(t *testing.T) {
	cost := func(n int) float64 {
		store := storeWithPairs(t, n)
		var s *Server
		allocations := testing.AllocsPerRun(1, func() {
			s = NewServer(Options{})
			require.NoError(t, s.Restore(store))
		})
		for i := range n / 2 {
			require.Same(t, s.Queue(fmt.Sprint("dead-", i)), s.Queue(fmt.Sprint("q-", i)).Config().DeadLetterQueue)
		}
		return allocations
	}
	require.Less(t, cost(600), 15*cost(60))
}

func BenchmarkRestore(b *testing.B) {
	for _, n := range []int{400, 4000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			store := storeWithPairs(b, n)
			for b.Loop() {
				require.NoError(b, NewServer(Options{}).Restore(store))
			}
		})
	}
}
