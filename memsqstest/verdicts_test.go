package memsqstest_test

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/memsqstest"
)

// These tests tell correct consumers from wrong ones that look much the same to the checker.

// requireReport plays a scenario, and requires one report that matches a pattern. An empty pattern
// stands for no report.
func requireReport(t *testing.T, pattern, scenario string, opts options, run func(context.Context, *memsqstest.Env) error) {
	t.Helper()
	opts.RequireHandle = true
	reports := memsqstest.Reports(t, scenario, opts, run)
	if pattern == "" {
		require.Empty(t, reports)
		return
	}
	require.Len(t, reports, 1)
	require.Regexp(t, pattern, reports[0])
}

// oneByOne returns a consumer that receives single messages, and passes them to f.
func oneByOne(f func(context.Context, *memsqstest.Env, memsqs.Message)) func(context.Context, *memsqstest.Env) error {
	return inBatchesOf(1, func(ctx context.Context, env *memsqstest.Env, msgs []memsqs.Message) {
		for _, m := range msgs {
			f(ctx, env, m)
		}
	})
}

func TestOnlyADeleteThatCameTooLateIsExcusedAtAStop(t *testing.T) {
	type remover func(env *memsqstest.Env, m memsqs.Message, graceIsOver bool)
	direct := func(env *memsqstest.Env, m memsqs.Message, _ bool) { remove(env, m) }
	throughServer := func(query string) remover {
		return func(env *memsqstest.Env, m memsqs.Message, _ bool) {
			get(context.Background(), env.HTTPClient, env.QueueURL+query+url.QueryEscape(m.ReceiptHandle))
		}
	}
	delayed := func(d time.Duration) remover {
		return func(env *memsqstest.Env, m memsqs.Message, graceIsOver bool) {
			if graceIsOver {
				time.Sleep(d)
			}
			remove(env, m)
		}
	}
	const (
		entry   = "&DeleteMessageBatchRequestEntry.1."
		forgets = "^warning: stop forgets finished work"
	)
	for name, tt := range map[string]struct {
		grace  time.Duration
		remove remover
		report string
	}{
		"as long as the timeout":       {30 * time.Second, direct, ""},
		"longer than the timeout":      {time.Hour, direct, ""},
		"through a server":             {time.Hour, throughServer("?Action=DeleteMessage&ReceiptHandle="), ""},
		"in a batch, through a server": {time.Hour, throughServer("?Action=DeleteMessageBatch" + entry + "Id=a" + entry + "ReceiptHandle="), ""},
		"in a batch": {time.Hour, func(env *memsqstest.Env, m memsqs.Message, _ bool) {
			env.Queue.DeleteBatch(context.Background(), []string{m.ReceiptHandle})
		}, ""},
		"never made": {40 * time.Second, func(env *memsqstest.Env, m memsqs.Message, graceIsOver bool) {
			if !graceIsOver {
				remove(env, m)
			}
		}, forgets},
		"made with a cancelled context": {40 * time.Second, func(env *memsqstest.Env, m memsqs.Message, graceIsOver bool) {
			ctx, cancel := context.WithCancel(context.Background())
			defer cancel()
			if graceIsOver {
				cancel()
			}
			env.Queue.Delete(ctx, m.ReceiptHandle)
		}, forgets},
		"refused after the consumer's own delay": {10 * time.Second, delayed(30 * time.Second), forgets},
		"made under 5s after the timeout":        {29 * time.Second, delayed(5 * time.Second), ""},
		"handled under 5s before the timeout":    {25 * time.Second, delayed(5 * time.Second), ""},
		"handled over 5s before the timeout":     {24 * time.Second, delayed(6 * time.Second), forgets},
		"refused after the consumer's own release": {20 * time.Second, func(env *memsqstest.Env, m memsqs.Message, graceIsOver bool) {
			if graceIsOver {
				hide(context.Background(), env, m, 0)
			}
			remove(env, m)
		}, forgets},
	} {
		t.Run(name, func(t *testing.T) {
			run := oneByOne(func(ctx context.Context, env *memsqstest.Env, m memsqs.Message) {
				work, cancel := withGrace(ctx, tt.grace)
				defer cancel()
				if env.Handle(work, m.Body) == nil {
					tt.remove(env, m, work.Err() != nil)
				}
			})
			requireReport(t, tt.report, "stop after work", options{QueueName: "a.fifo", GracefulStop: true}, run)
		})
	}
}

func TestExpiredDeleteIsNotExcusedIfHeartbeatsArePromised(t *testing.T) {
	for name, tt := range map[string]struct {
		endsAtStop, promised bool
		report               string
	}{
		"a broken promise": {true, true, "^warning: stop forgets finished work"},
		"a kept promise":   {false, true, ""},
		"no promise":       {true, false, ""},
	} {
		t.Run(name, func(t *testing.T) {
			run := oneByOne(func(ctx context.Context, env *memsqstest.Env, m memsqs.Message) {
				work, cancel := withGrace(ctx, time.Minute)
				defer cancel()
				go func() {
					for pause(work, 10*time.Second) {
						if tt.endsAtStop && ctx.Err() != nil {
							return
						}
						hide(work, env, m, 30*time.Second)
					}
				}()
				handle(work, env, m)
			})
			opts := options{QueueName: "a.fifo", GracefulStop: true, Heartbeats: tt.promised}
			requireReport(t, tt.report, "stop after work", opts, run)
		})
	}
}

// A pollers is a consumer with several receive loops, which share one count of failed receives.
type pollers struct {
	loops       int
	stagger     time.Duration // the time between the starts of the loops
	addsLoops   int           // it starts a further loop for each of this many messages
	pauses      []int         // the seconds to pause after each failure; the last value repeats
	finishes    bool          // a stop waits for the long polls
	ignoresStop bool          // a bug: a stop waits for the pauses
	cleanUp     time.Duration // how long it takes to return after its loops
}

func (p pollers) run(ctx context.Context, env *memsqstest.Env) error {
	polls, pauses := ctx, ctx
	if p.finishes {
		polls = context.WithoutCancel(ctx)
	}
	if p.ignoresStop {
		pauses = context.WithoutCancel(ctx)
	}
	var (
		loops              sync.WaitGroup
		failures, messages atomic.Int64
		poll               func()
	)
	poll = func() {
		for ctx.Err() == nil {
			msgs, err := env.Queue.Receive(polls, memsqs.ReceiveInput{WaitTime: longPoll.WaitTime})
			if err != nil && ctx.Err() == nil {
				n := min(int(failures.Add(1)), len(p.pauses))
				pause(pauses, time.Duration(p.pauses[n-1])*time.Second)
			}
			for _, m := range msgs {
				if int(messages.Add(1)) <= p.addsLoops {
					loops.Go(poll)
				}
				handle(ctx, env, m)
			}
		}
	}
	for i := range p.loops {
		loops.Go(func() {
			pause(ctx, time.Duration(i)*p.stagger)
			poll()
		})
	}
	loops.Wait()
	time.Sleep(p.cleanUp)
	return nil
}

func TestFixedPauseOfSeveralLoopsDoesNotGrow(t *testing.T) {
	for _, loops := range []int{2, 4} {
		for _, stagger := range []time.Duration{0, 100 * time.Millisecond, time.Second} {
			for _, seconds := range []int{3, 5, 10, 15} {
				t.Run(fmt.Sprintf("%d loops %v apart pause for %ds", loops, stagger, seconds), func(t *testing.T) {
					requireReport(t, "", "many errors", options{}, pollers{loops: loops, stagger: stagger, pauses: []int{seconds}}.run)
				})
			}
		}
	}
}

func TestPauseThatIsNeverResetGrows(t *testing.T) {
	doubling := []int{1, 2, 4, 8, 16, 30}
	for name, p := range map[string]pollers{
		"one loop":        {loops: 1, pauses: []int{1, 2, 5, 10}},
		"staggered loops": {loops: 4, stagger: time.Second, pauses: doubling},
		"added loops":     {loops: 1, addsLoops: 3, pauses: doubling},
	} {
		t.Run(name, func(t *testing.T) {
			requireReport(t, "^warning: pause grows", "many errors", options{}, p.run)
		})
	}
}

func TestStopMayWaitForAPollButNotForAPause(t *testing.T) {
	const stagger = 300 * time.Millisecond // so that some loops still poll when others have failed
	for name, tt := range map[string]struct {
		pollers
		report string
	}{
		"a poll":                {pollers{loops: 32, stagger: stagger, pauses: []int{5}, finishes: true}, ""},
		"a poll and a clean-up": {pollers{loops: 32, stagger: stagger, pauses: []int{5}, finishes: true, cleanUp: 3 * time.Second}, ""},
		"a pause":               {pollers{loops: 1, pauses: []int{15}, ignoresStop: true}, "^warning: stop waits for a pause"},
		"a poll and a pause":    {pollers{loops: 32, stagger: stagger, pauses: []int{60}, finishes: true, ignoresStop: true}, "^warning: stop waits for a pause"},
	} {
		t.Run(name, func(t *testing.T) {
			requireReport(t, tt.report, "long outage", options{Skip: []string{"twenty failures"}}, tt.run)
		})
	}
}

// unlucky lists the warnings that can come by chance. Each function returns a consumer that earns
// the warning in one play of the scenario if it has bad luck.
var unlucky = []struct {
	scenario, warning string
	consumer          func(badLuck bool) func(context.Context, *memsqstest.Env) error
}{
	{"poison message", "no pause between attempts", func(badLuck bool) func(context.Context, *memsqstest.Env) error {
		return oneByOne(func(ctx context.Context, env *memsqstest.Env, m memsqs.Message) {
			if !handle(ctx, env, m) && badLuck {
				hide(ctx, env, m, 0)
			}
		})
	}},
	{"many errors", "pause grows", func(badLuck bool) func(context.Context, *memsqstest.Env) error {
		pauses := slices.Repeat([]int{1, 9, 10}, 20)
		if badLuck {
			pauses[1] = 1
		}
		return pollers{loops: 1, pauses: pauses}.run
	}},
	{"repeated failures", "fewer workers", func(badLuck bool) func(context.Context, *memsqstest.Env) error {
		start := time.Now()
		return loop{batch: func(ctx context.Context, env *memsqstest.Env, msgs []memsqs.Message) {
			var handlers sync.WaitGroup
			for _, m := range msgs {
				handlers.Go(func() { handle(ctx, env, m) })
				if badLuck && time.Since(start) > time.Minute { // as if all had the same hash
					handlers.Wait()
				}
			}
			handlers.Wait()
		}}.run
	}},
}

func TestWarningByChanceFailsATestOnlyThreeTimesInARow(t *testing.T) {
	for _, u := range unlucky {
		for name, tt := range map[string]struct {
			opts            options
			badPlays, plays int
			warns           bool
		}{
			"no bad luck":    {options{Strict: true}, 0, 1, false},
			"once":           {options{Strict: true}, 1, 2, false},
			"twice":          {options{Strict: true}, 2, 3, false},
			"three times":    {options{Strict: true}, 3, 3, true},
			"FailOnWarnings": {options{FailOnWarnings: true}, 1, 2, false},
			"only a warning": {options{}, 1, 1, true},
		} {
			t.Run(u.warning+"/"+name, func(t *testing.T) {
				plays := -1 // the first start is for the first scenario
				run := func(ctx context.Context, env *memsqstest.Env) error {
					plays++
					return u.consumer(0 < plays && plays <= tt.badPlays)(ctx, env)
				}
				report := ""
				if tt.warns {
					report = "^warning: " + u.warning
				}
				requireReport(t, report, u.scenario, tt.opts, run)
				require.Equal(t, tt.plays, plays)
			})
		}
	}
}

// This consumer keeps its count of failures, so a second play would see long pauses from the start.
func TestPauseWithoutJitterIsNoChance(t *testing.T) {
	failures := 0
	run := func(ctx context.Context, env *memsqstest.Env) error {
		return loop{onError: func() bool {
			if ctx.Err() == nil {
				failures++
			}
			return pause(ctx, time.Second<<min(failures, 5))
		}}.run(ctx, env)
	}
	requireReport(t, "^warning: pause grows", "many errors", options{Strict: true}, run)
}

func TestWarningByChanceGetsNoSecondPlayBesideAFault(t *testing.T) {
	starts := 0
	run := func(ctx context.Context, env *memsqstest.Env) error {
		starts++
		return oneByOne(func(ctx context.Context, env *memsqstest.Env, m memsqs.Message) {
			if !handle(ctx, env, m) && starts == 2 {
				env.Queue.DeleteBatch(ctx, nil)
				hide(ctx, env, m, 0)
			}
		})(ctx, env)
	}
	reports := memsqstest.Reports(t, "poison message", options{Strict: true}, run)
	require.Regexp(t, "(?s)^invalid call.*warning: no pause between attempts", strings.Join(reports, "\n"))
}

// skipsBusyIDs returns a consumer that ignores a message while it is being handled. Unless it clears
// the id after a failure too, that message never gets a second attempt.
func skipsBusyIDs(clearsAfterFailure bool) func(context.Context, *memsqstest.Env) error {
	var busy sync.Map
	return loop{message: func(ctx context.Context, env *memsqstest.Env, m memsqs.Message) {
		if _, isDuplicate := busy.LoadOrStore(m.ID, true); isDuplicate {
			return
		}
		if handle(ctx, env, m) || clearsAfterFailure {
			busy.Delete(m.ID)
		}
	}}.run
}

func TestReceivesWithoutAttemptsOrCopiesAreAStuckQueue(t *testing.T) {
	requireReport(t, "^stuck queue", "failed batch", options{VisibilityTimeout: time.Minute}, skipsBusyIDs(false))
}

func TestOneAttemptOnPurposeNeedsOnlyTheSkipOfTheGuide(t *testing.T) {
	failed := make(map[string]bool)
	triesOnce := loop{message: func(ctx context.Context, env *memsqstest.Env, m memsqs.Message) {
		switch {
		case failed[m.ID]:
		case env.Handle(ctx, m.Body) == nil:
			remove(env, m)
		case ctx.Err() == nil:
			failed[m.ID] = true
		}
	}}
	for _, timeout := range []time.Duration{30 * time.Second, time.Minute} {
		t.Run(timeout.String(), func(t *testing.T) {
			opts := options{RequireHandle: true, Strict: true, VisibilityTimeout: timeout, Seeds: -1}
			opts.Skip = []string{"failed batch", "unanswered call"} // a loop sets no deadlines
			memsqstest.CheckConsumer(t, opts, triesOnce.run)
		})
	}
}

func TestMessageMayBeIgnoredUntilItsBackoffEnds(t *testing.T) {
	for name, tt := range map[string]struct {
		backoff, lock time.Duration
		report        string
	}{
		"five minutes":       {5 * time.Minute, 5 * time.Minute, ""},
		"eleven hours":       {11 * time.Hour, 11 * time.Hour, ""},
		"beyond the backoff": {5 * time.Minute, time.Hour, "^warning: no second attempt"},
	} {
		t.Run(name, func(t *testing.T) {
			lockedUntil := make(map[string]time.Time)
			run := oneByOne(func(ctx context.Context, env *memsqstest.Env, m memsqs.Message) {
				if time.Now().Before(lockedUntil[m.ID]) {
					return
				}
				lockedUntil[m.ID] = time.Now().Add(tt.lock)
				if !handle(ctx, env, m) {
					hide(ctx, env, m, tt.backoff)
				}
			})
			requireReport(t, tt.report, "single failure", options{}, run)
		})
	}
}

func TestConsumerMayExitWhenIdleDuringItsBackoff(t *testing.T) {
	const idle = 5 * time.Minute
	run := func(ctx context.Context, env *memsqstest.Env) error {
		ctx, exit := context.WithCancel(ctx)
		timer := time.AfterFunc(idle, exit)
		defer timer.Stop()
		return oneByOne(func(ctx context.Context, env *memsqstest.Env, m memsqs.Message) {
			timer.Reset(idle)
			if !handle(ctx, env, m) {
				hide(ctx, env, m, 3*idle)
			}
		})(ctx, env)
	}
	requireReport(t, "", "single failure", options{}, run)
}

func TestMessageMayBeParkedAtItsSecondReceive(t *testing.T) {
	for parksAt, report := range map[int]string{2: "", 3: "^warning: no second attempt"} {
		t.Run(fmt.Sprint("receive ", parksAt), func(t *testing.T) {
			run := oneByOne(func(ctx context.Context, env *memsqstest.Env, m memsqs.Message) {
				if m.ReceiveCount == 1 {
					handle(ctx, env, m)
				} else if m.ReceiveCount == parksAt && env.Park(ctx, m.Body) == nil {
					remove(env, m)
				}
			})
			requireReport(t, report, "single failure", options{}, run)
		})
	}
}

func TestFinalScenariosEndWithAStopThatHangs(t *testing.T) {
	// This consumer stops only once its deletes have succeeded, which too long a list never does.
	var running sync.WaitGroup // Go crashes if two bubbles share it
	hangsOnce := func(ctx context.Context, env *memsqstest.Env) error {
		running.Go(func() {
			list := &deleteList{receives: 10}
			list.run(ctx, env)
			for len(list.handles) > 0 {
				time.Sleep(time.Second)
				list.flush(ctx, env)
			}
		})
		running.Wait()
		return nil
	}
	alwaysHangs := func(ctx context.Context, env *memsqstest.Env) error {
		resender{attempts: 4, keepsOriginal: true}.run(ctx, env)
		select {}
	}
	output := inProcess(t, true, func() {
		opts := only(options{RequireHandle: true}, "throttled call", "outage", "failed batch")
		t.Run("once", func(t *testing.T) { memsqstest.CheckConsumer(t, opts, hangsOnce) })
		opts.Skip = append(opts.Skip, "first message") // accepts the hang
		t.Run("always", func(t *testing.T) { memsqstest.CheckConsumer(t, opts, alwaysHangs) })
	})
	require.Contains(t, output, "/once/failed_deletes: warning: stop hangs")
	require.Regexp(t, `SKIP: \w+/once/single_failure`, output)
	require.Contains(t, output, "/always/single_failure: warning: handled twice")
}
