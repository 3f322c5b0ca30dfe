package memsqstest_test

import (
	"context"
	"os"
	"os/exec"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/memsqstest"
)

// inProcess runs the test again in a process of its own, which calls f. It returns the output.
func inProcess(t *testing.T, passes bool, f func()) string {
	if os.Getenv("MEMSQSTEST_CHILD") != "" {
		f()
		t.SkipNow()
	}
	t.Parallel()
	cmd := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$", "-test.timeout=5m")
	if passes { // a failure must explain itself without this flag
		cmd.Args = append(cmd.Args, "-test.v")
	}
	cmd.Env = append(os.Environ(), "MEMSQSTEST_CHILD=1")
	output, err := cmd.CombinedOutput()
	require.Equal(t, passes, err == nil, "%s", output)
	return string(output)
}

func TestWorkerSleepsAfterTheEnd(t *testing.T) {
	for _, pause := range []time.Duration{time.Second, time.Hour} {
		ended := false
		synctest.Test(t, func(t *testing.T) {
			memsqstest.NewQueue(t, memsqs.Config{})
			go func() {
				<-t.Context().Done()
				time.Sleep(pause)
				ended = true
			}()
		})
		require.True(t, ended)
	}
}

func TestWorkerCollectsGarbageAtTheEnd(t *testing.T) {
	for range 50 {
		var garbage []byte
		synctest.Test(t, func(t *testing.T) {
			memsqstest.NewQueue(t, memsqs.Config{})
			go func() {
				go func() { // its creator is gone
					<-t.Context().Done()
					for range 20 {
						garbage = make([]byte, 100_000)
					}
					time.Sleep(time.Second)
					garbage = nil
				}()
			}()
		})
		require.Nil(t, garbage)
	}
}

func TestWorkerNeverStops(t *testing.T) {
	output := inProcess(t, false, func() {
		synctest.Test(t, func(t *testing.T) {
			q := memsqstest.NewQueue(t, memsqs.Config{})
			go func() {
				for {
					q.Receive(t.Context(), longPoll)
				}
			}()
		})
	})
	require.Regexp(t, `(?s)1 of its goroutines do not stop.*memsqstest.Serve.*panic: deadlock`, output)
}

func TestLaterCleanups(t *testing.T) {
	t.Run("see the same time if nothing runs", inBubble(func(t *testing.T) {
		start := time.Now()
		t.Cleanup(func() { require.Zero(t, time.Since(start)) })
		go memsqstest.NewQueue(t, memsqs.Config{}).Receive(t.Context(), longPoll)
	}))
	t.Run("stop a consumer before its message comes again", inBubble(func(t *testing.T) {
		start, deliveries := time.Now(), make(chan []memsqs.Message, 1000)
		ctx, cancel := context.WithCancel(context.Background())
		t.Cleanup(func() {
			cancel()
			require.Zero(t, len(deliveries))
			require.Zero(t, time.Since(start))
		})
		q := memsqstest.NewQueue(t, memsqs.Config{})
		memsqstest.HTTPClient(t, q, memsqstest.NewFIFOQueue(t, memsqs.Config{}))
		q.Put("order")
		go func() {
			for ctx.Err() == nil {
				if msgs, _ := q.Receive(ctx, longPoll); len(msgs) > 0 {
					deliveries <- msgs
				}
			}
			time.Sleep(time.Second)
		}()
		<-deliveries
	}))
	type wrapped struct{ testing.TB } // hides the list of cleanups
	t.Run("can stop a consumer that polls quickly", inBubble(func(t *testing.T) {
		start := time.Now()
		ctx, cancel := context.WithCancel(context.Background())
		t.Cleanup(func() {
			cancel()
			require.Less(t, time.Since(start), 2*time.Minute)
		})
		q := memsqstest.NewQueue(wrapped{t}, memsqs.Config{WaitTime: 10 * time.Millisecond})
		go func() {
			for ctx.Err() == nil {
				q.Receive(ctx, memsqs.ReceiveInput{})
			}
		}()
	}))
	outside, cancel := context.WithCancel(t.Context())
	done := outside.Done()
	t.Run("can stop a goroutine that holds the clock", inBubble(func(t *testing.T) {
		t.Cleanup(cancel)
		memsqstest.NewQueue(&wrapped{t}, memsqs.Config{})
		go func() { <-done }()
	}))
	require.Error(t, outside.Err())
}

func TestTestWaitsAfterAllCleanups(t *testing.T) {
	type wrapped struct{ testing.TB } // hides the list of cleanups
	ended := false
	memsqstest.Test(t, func(t *testing.T) {
		start, stop := time.Now(), make(chan struct{})
		t.Cleanup(func() {
			close(stop)
			require.Zero(t, time.Since(start))
		})
		memsqstest.NewQueue(wrapped{t}, memsqs.Config{})
		go func() {
			<-stop
			time.Sleep(time.Hour)
			ended = true
		}()
	})
	require.True(t, ended)
}
