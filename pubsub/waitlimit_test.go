package pubsub_test

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/pubsub"
)

// An impatient client gives up each try of a receive after a time. The queue goes on with the poll,
// as Amazon SQS does.
type impatient struct {
	pubsub.Receiver
	tries int
	err   error

	mu        sync.Mutex // guards the fields below
	timeout   time.Duration
	abandoned int
	lastWait  time.Duration
}

func (q *impatient) FIFO() bool { return pubsub.Describe(q.Receiver).FIFO }

func (q *impatient) Receive(ctx context.Context, in memsqs.ReceiveInput) ([]memsqs.Message, error) {
	q.mu.Lock()
	timeout := q.timeout
	q.lastWait = *in.WaitTime
	q.mu.Unlock()
	in.WaitTime = new(*in.WaitTime) // an abandoned poll outlives the input
	for range q.tries {
		answer := make(chan []memsqs.Message, 1)
		go func() {
			time.Sleep(time.Millisecond)
			msgs, _ := q.Receiver.Receive(context.Background(), in)
			answer <- msgs
		}()
		select {
		case msgs := <-answer:
			return msgs, nil
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(timeout):
			q.mu.Lock()
			q.abandoned++
			q.mu.Unlock()
		}
	}
	return nil, q.err
}

// change sets a new timeout, and returns the abandoned polls since the last call.
func (q *impatient) change(timeout time.Duration) (abandoned int, lastWait time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	abandoned, q.abandoned = q.abandoned, 0
	q.timeout = timeout
	return abandoned, q.lastWait
}

const cutWarning = "set WaitTime below the timeout"

func TestConsumerPollsForLessWhileLongPollsAreCut(t *testing.T) {
	errReset := errors.New("connection reset")
	for name, tt := range map[string]struct {
		timeout time.Duration
		tries   int
		err     error
		fifo    bool
	}{
		"client":                 {10 * time.Second, 3, os.ErrDeadlineExceeded, false},
		"client without retries": {19 * time.Second, 1, os.ErrDeadlineExceeded, false},
		"hasty client":           {2500 * time.Millisecond, 3, os.ErrDeadlineExceeded, false},
		"FIFO":                   {10 * time.Second, 3, os.ErrDeadlineExceeded, true},
		"proxy":                  {15 * time.Second, 3, errReset, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var q memsqs.AnyQueue = newQueue(t, memsqs.Config{})
				body := "a"
				if tt.fifo {
					q, body = newFIFOQueue(t, memsqs.Config{}), "g:a"
				}
				client := &impatient{Receiver: q, timeout: tt.timeout, tries: tt.tries, err: tt.err}
				var log strings.Builder
				stop := start(t, &pubsub.Consumer{Queue: client, Handler: newJournal().sleeper(0), Logger: slog.New(slog.NewTextHandler(&log, nil))})

				time.Sleep(5 * time.Minute)
				client.change(tt.timeout)
				for range 40 {
					time.Sleep(73 * time.Second)
					send(t, q, body)
				}
				time.Sleep(time.Second)
				abandoned, _ := client.change(tt.timeout)
				if !tt.fifo { // there, the next try gets the answer of a poll that was just too long
					require.Zero(t, abandoned)
				}
				require.EqualValues(t, 40, q.Stats().Deleted)
				require.EqualValues(t, 40, q.Stats().Received)

				time.Sleep(time.Hour)
				abandoned, _ = client.change(time.Minute)
				if !tt.fifo {
					require.LessOrEqual(t, abandoned, tt.tries, "one longer poll in an hour")
				}

				time.Sleep(70 * time.Minute)
				_, wait := client.change(time.Minute)
				require.Equal(t, 20*time.Second, wait, "after the repair")
				require.NoError(t, stop())
				require.Equal(t, 1, strings.Count(log.String(), cutWarning))
				time.Sleep(time.Minute) // for the last poll
			})
		})
	}
}

func TestConsumerNoticesTimeoutsThatTheClientHides(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue(t, memsqs.Config{})
		client := &impatient{Receiver: q, timeout: 12 * time.Second, tries: 3}
		stop := start(t, &pubsub.Consumer{Queue: client, Handler: newJournal().sleeper(0)})
		time.Sleep(23 * time.Second)
		send(t, q, "for the second try")
		time.Sleep(time.Second)
		_, wait := client.change(time.Minute)
		require.Less(t, wait, 12*time.Second)
		require.NoError(t, stop())
		time.Sleep(time.Minute)
	})
}

func TestOutageShortensPollsOnlyForMinutes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newJournal()
		var waits []time.Duration
		q := &tap{Receiver: newQueue(t, memsqs.Config{}), onReceive: func(in memsqs.ReceiveInput) error {
			waits = append(waits, *in.WaitTime)
			if since := time.Since(j.start); time.Minute <= since && since < 2*time.Minute {
				time.Sleep(3 * time.Second)
				return errThrottled
			}
			return nil
		}}
		var log strings.Builder
		runFor(t, &pubsub.Consumer{Queue: q, Handler: j.sleeper(0), Logger: slog.New(slog.NewTextHandler(&log, nil))}, 7*time.Minute)
		require.Equal(t, 20*time.Second, waits[len(waits)-1])
		require.NotContains(t, log.String(), cutWarning)
	})
}

func TestMessagesPollsForLessWhileLongPollsAreCut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := &impatient{Receiver: newQueue(t, memsqs.Config{}), timeout: 10 * time.Second, tries: 3, err: os.ErrDeadlineExceeded}
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Minute)
		defer cancel()
		var errs []error
		for _, err := range pubsub.Messages(ctx, client) {
			errs = append(errs, err)
		}
		require.Equal(t, []error{os.ErrDeadlineExceeded}, errs)
		time.Sleep(time.Minute)
	})
}

// A failingPolls is a remote queue whose next long polls fail after a time.
type failingPolls struct {
	pubsub.Receiver

	mu    sync.Mutex // guards the fields below
	next  []time.Duration
	waits []time.Duration // of all polls
}

func (q *failingPolls) Receive(ctx context.Context, in memsqs.ReceiveInput) ([]memsqs.Message, error) {
	q.mu.Lock()
	q.waits = append(q.waits, *in.WaitTime)
	var after time.Duration
	if len(q.next) > 0 && *in.WaitTime > q.next[0] {
		after, q.next = q.next[0], q.next[1:]
	}
	q.mu.Unlock()
	if after > 0 {
		time.Sleep(after)
		return nil, os.ErrDeadlineExceeded
	}
	time.Sleep(10 * time.Millisecond)
	return q.Receiver.Receive(ctx, in)
}

// failAfter makes the next poll that waits for longer than d fail after d.
func (q *failingPolls) failAfter(d time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.next = append(q.next, d)
}

// waitsOfNext returns the wait times of the polls that begin within d.
func (q *failingPolls) waitsOfNext(d time.Duration) []time.Duration {
	q.mu.Lock()
	q.waits = nil
	q.mu.Unlock()
	time.Sleep(d)
	q.mu.Lock()
	defer q.mu.Unlock()
	return slices.Clone(q.waits)
}

func TestSingleFailuresOfABusyQueueAreNoCutPolls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue(t, memsqs.Config{})
		client := &failingPolls{Receiver: q}
		send(t, q, slices.Repeat([]string{"backlog"}, 100)...)
		time.Sleep(time.Second)
		var log strings.Builder
		stop := start(t, &pubsub.Consumer{
			Queue: client, Concurrency: 50, Handler: newJournal().sleeper(0), Logger: slog.New(slog.NewTextHandler(&log, nil)),
		})
		for _, after := range []time.Duration{2500 * time.Millisecond, 1500 * time.Millisecond} {
			for i := range 20 {
				if i == 10 {
					client.failAfter(after)
				}
				time.Sleep(4 * time.Second)
				send(t, q, "job")
			}
		}
		time.Sleep(4 * time.Minute)
		require.Equal(t, 20*time.Second, slices.Min(client.waitsOfNext(time.Minute)))
		require.NoError(t, stop())
		require.Empty(t, log.String())
	})
}

func TestOneFailureDoesNotShortenPollsThatHaveGotThrough(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := &failingPolls{Receiver: newQueue(t, memsqs.Config{})}
		stop := start(t, &pubsub.Consumer{Queue: client, Handler: newJournal().sleeper(0)})
		time.Sleep(time.Minute)
		client.failAfter(12 * time.Second)
		require.Equal(t, 20*time.Second, slices.Min(client.waitsOfNext(2*time.Minute)))

		client.failAfter(12 * time.Second) // a new proxy
		client.failAfter(12 * time.Second)
		require.Equal(t, 3*time.Second, slices.Min(client.waitsOfNext(2*time.Minute)))
		require.NoError(t, stop())
	})
}

func TestPollsReturnToTheirCeilingAfterAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := &failingPolls{Receiver: newQueue(t, memsqs.Config{})}
		client.failAfter(10500 * time.Millisecond)
		client.failAfter(10500 * time.Millisecond)
		stop := start(t, &pubsub.Consumer{Queue: client, Handler: newJournal().sleeper(0)})
		time.Sleep(5 * time.Minute)
		client.failAfter(3 * time.Second)
		client.failAfter(3 * time.Second)
		require.Equal(t, time.Second, slices.Min(client.waitsOfNext(2*time.Minute)))
		require.Equal(t, []time.Duration{10 * time.Second}, slices.Compact(client.waitsOfNext(10*time.Minute)))
		require.NoError(t, stop())
	})
}

func TestTimeoutGetsTheBlameEvenIfAnEqualWaitGetsThrough(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := &failingPolls{Receiver: newQueue(t, memsqs.Config{})}
		client.failAfter(10 * time.Second)
		client.failAfter(10 * time.Second)
		var log strings.Builder
		runFor(t, &pubsub.Consumer{Queue: client, Handler: newJournal().sleeper(0), Logger: slog.New(slog.NewTextHandler(&log, nil))}, 2*time.Minute)
		require.Contains(t, log.String(), "may be cutting long polls")
	})
}
