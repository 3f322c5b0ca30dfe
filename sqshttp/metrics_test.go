package sqshttp

import (
	"net/http/httptest"
	"os"
	"regexp"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
)

// newMetrics returns what Prometheus gets for a queue with two messages.
func newMetrics(t *testing.T) string {
	q, err := memsqs.NewQueue(memsqs.Config{Name: "orders"})
	require.NoError(t, err)
	s := NewServer(Options{Control: true})
	require.NoError(t, s.Add(q))
	for range 2 {
		_, err = q.Send(t.Context(), memsqs.SendInput{Body: "17"})
		require.NoError(t, err)
	}
	_, err = q.Receive(t.Context(), memsqs.ReceiveInput{})
	require.NoError(t, err)
	time.Sleep(1500 * time.Millisecond)
	w := httptest.NewRecorder()
	s.ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
	return w.Body.String()
}

func TestMetrics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		text := newMetrics(t)
		require.Contains(t, text, `# HELP memsqs_queue_messages Messages in the queue.
# TYPE memsqs_queue_messages gauge
memsqs_queue_messages{memsqs_state="visible",messaging_destination_name="orders"} 1
memsqs_queue_messages{memsqs_state="in_flight",messaging_destination_name="orders"} 1
memsqs_queue_messages{memsqs_state="delayed",messaging_destination_name="orders"} 0
# HELP memsqs_queue_oldest_message_age_seconds Time since the oldest message was sent; 0 if there is none.
# TYPE memsqs_queue_oldest_message_age_seconds gauge
memsqs_queue_oldest_message_age_seconds{messaging_destination_name="orders"} 1.5
`)
		require.Contains(t, text, `# TYPE memsqs_queue_sent_total counter
memsqs_queue_sent_total{messaging_destination_name="orders"} 2
`)
	})
}

// docs/monitoring.md has all metrics of queues, and only these.
func TestDocumentedMetrics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		text, err := os.ReadFile("../docs/monitoring.md")
		require.NoError(t, err)
		names := func(pattern, text string) (names []string) {
			for _, m := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
				names = append(names, m[1])
			}
			return names
		}
		have := names(`# TYPE (\S+)`, newMetrics(t))
		require.Equal(t, have, names("(?m)^\\| `(memsqs_queue_\\S+)`", string(text)))
		require.Subset(t, have, names(`(memsqs_queue_\w+)`, string(text)))
	})
}
