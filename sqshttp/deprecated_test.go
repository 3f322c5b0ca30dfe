package sqshttp

import (
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
)

func TestDeprecatedNames(t *testing.T) {
	start := time.Now()
	clock := memsqs.NewManualClock(start)
	s := newServer(t, Options{Clock: clock, Control: true})
	require.NoError(t, s.Add(Queue(newQueue(t, "added"))))
	require.Same(t, s.Queue("q.fifo"), s.FIFOQueue("q.fifo"))
	require.Nil(t, s.FIFOQueue("q"))
	require.Nil(t, s.FIFOQueue("none"))

	do(t, s, httptest.NewRequest("POST", "/_memsqs/advance?seconds=90", nil))
	require.Equal(t, 90*time.Second, clock.Now().Sub(start))

	send(t, s, "q", "m")
	s.Drain()
	require.Empty(t, receive(t, s, "q"))
}
