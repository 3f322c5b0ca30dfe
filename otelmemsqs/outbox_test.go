package otelmemsqs

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
)

// A fakeOutbox has rows for one queue. It ignores its context.
type fakeOutbox struct {
	queue                 string
	waiting, due, refused int
	oldestDue             time.Time
	takes                 time.Duration
	err                   error
}

func (o *fakeOutbox) Report(_ context.Context, report func(string, int, int, int, time.Time)) error {
	time.Sleep(o.takes)
	report(o.queue, o.waiting, o.due, o.refused, o.oldestDue)
	return o.err
}

// An outbox that fails or hangs shows no old numbers, and leaves other metrics alone.
func TestObserveOutbox(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRecorder()
		collect := func() map[string]float64 {
			var data metricdata.ResourceMetrics
			require.NoError(t, r.reader.Collect(t.Context(), &data))
			values := make(map[string]float64)
			for _, m := range data.ScopeMetrics[0].Metrics {
				for _, p := range m.Data.(metricdata.Gauge[float64]).DataPoints {
					values[m.Name+" "+p.Attributes.Encoded(attribute.DefaultEncoder())] = p.Value
				}
			}
			return values
		}
		a, b := &fakeOutbox{queue: "mail", waiting: 5, due: 2, refused: 1, oldestDue: time.Now()}, &fakeOutbox{queue: "mail", waiting: 7}
		require.NoError(t, r.ObserveOutbox("a", a))
		require.NoError(t, r.ObserveOutbox("b", b))
		require.ErrorContains(t, r.ObserveOutbox("c", nil), "is nil")
		time.Sleep(time.Minute)
		values := collect()
		for name, want := range map[string][]float64{"waiting": {5, 7}, "due": {2, 0}, "refused": {1, 0}, "oldest_due.age": {60, 0}} {
			for i, box := range []string{"a", "b"} {
				require.Equal(t, want[i], values["memsqs.outbox."+name+" memsqs.outbox.name="+box+",messaging.destination.name=mail"], name)
			}
		}
		for _, *a = range []fakeOutbox{{err: errors.New("no database")}, {takes: time.Hour}} {
			values := collect()
			require.Len(t, values, 6)
			require.Subset(t, values, map[string]float64{"memsqs.outbox.up memsqs.outbox.name=a": 0, "memsqs.outbox.up memsqs.outbox.name=b": 1})
		}
		time.Sleep(time.Hour) // the bubble checks that all goroutines end
	})
}
