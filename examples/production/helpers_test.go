package main

import (
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/durable"
)

// A logBuffer collects a log while a test reads it.
type logBuffer struct {
	mu   sync.Mutex
	text strings.Builder
}

func (b *logBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *logBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}

// captureLog collects the log of this process until the test ends. The test must not be parallel.
func captureLog(t *testing.T) *logBuffer {
	b := new(logBuffer)
	log.SetOutput(b)
	t.Cleanup(func() { log.SetOutput(os.Stderr) })
	return b
}

// openStore opens the store in dir with the queues of the service, until the test ends.
func openStore(t *testing.T, dir string) (store *durable.Store, jobs, dead *memsqs.Queue) {
	store, err := durable.Open(filepath.Join(dir, "queues.db"), durable.Options{})
	require.NoError(t, err)
	t.Cleanup(func() { store.Close() })
	jobs, dead, err = openQueues(store.Queue)
	require.NoError(t, err)
	return store, jobs, dead
}

// call makes a request without a network.
func call(h http.Handler, method, target string) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequest(method, target, nil))
	return w
}
