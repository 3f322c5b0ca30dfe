package durable

import (
	"crypto/rand"
	"fmt"
	"log/slog"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
)

const (
	keptLine        = `msg="durable: messages are past their retention and will be deleted;`
	keptDeletedLine = `level=ERROR msg="durable: messages that were past their retention at startup are now deleted"`
	interruptedLine = `level=WARN msg="durable: messages that were in flight during a crash are delivered one at a time`
	suspectLine     = `level=WARN msg="durable: a message was in flight during a crash, and may have caused it`
	foreverCure     = `cure="give the queue a longer Retention, or memsqs.Forever"`
)

// requireLines checks that the log has one line for each list of texts, and that the line contains
// those texts.
func requireLines(t *testing.T, log string, want ...[]string) {
	t.Helper()
	require.Equal(t, len(want), strings.Count(log, "\n"), log)
	lines := strings.SplitAfter(log, "\n")
	for i, texts := range want {
		for _, text := range texts {
			require.Contains(t, lines[i], text)
		}
	}
}

func keptFor(messages int, left string) []string {
	return keptAt("ERROR", messages, left)
}

func stillKeptFor(messages int, left string) []string {
	return keptAt("WARN", messages, left)
}

func keptAt(level string, messages int, left string) []string {
	return []string{"level=" + level + " " + keptLine, fmt.Sprintf("queue=jobs messages=%d left=%s retention=96h0m0s", messages, left), foreverCure}
}

func keptDeleted(messages int) []string {
	return []string{keptDeletedLine, fmt.Sprintf("queue=jobs messages=%d %s", messages, foreverCure)}
}

// oldBacklog returns a file whose queue jobs got n messages at sampleTime.
func oldBacklog(t *testing.T, n int) string {
	path := newPath(t)
	s := openStore(t, path, Options{noSync: true, SyncInterval: time.Hour})
	fill(t, openIn(t, s, memsqs.Config{Name: "jobs", Clock: memsqs.NewManualClock(sampleTime), Retention: memsqs.Forever}), n, 1)
	require.NoError(t, s.Close())
	return path
}

// forgetForever opens the queue jobs with the default retention, some time after sampleTime. It keeps
// the queue open for the given uptime, and returns the log.
func forgetForever(t *testing.T, path string, after, uptime time.Duration) string {
	t.Helper()
	return runAt(t, path, sampleTime.Add(after), memsqs.Config{Name: "jobs"}, func(_ *Store, _ memsqs.AnyQueue, clock *memsqs.ManualClock) {
		clock.Advance(uptime)
	})
}

func TestStartLogsTheTimeThatKeptMessagesHaveLeft(t *testing.T) {
	path := oldBacklog(t, 3)
	requireLines(t, forgetForever(t, path, 30*day, 20*time.Hour), keptFor(3, "24h0m0s"))
	requireLines(t, forgetForever(t, path, 40*day, 150*time.Minute), stillKeptFor(3, "4h0m0s"))
	requireLines(t, forgetForever(t, path, 50*day, 3*day), stillKeptFor(3, "1h30m0s"), keptDeleted(3))
	requireLines(t, forgetForever(t, path, 60*day, 3*day))
}

func TestStartLogsTheTimeOfTheFirstKeptMessage(t *testing.T) {
	path := oldBacklog(t, 3)
	runAt(t, path, sampleTime.Add(30*day), memsqs.Config{Name: "jobs"}, func(_ *Store, q memsqs.AnyQueue, clock *memsqs.ManualClock) {
		send(t, q, "a", "b")
		clock.Advance(20 * time.Hour)
	})
	requireLines(t, forgetForever(t, path, 40*day, 5*time.Hour), keptFor(5, "4h0m0s"), keptDeleted(3))
	requireLines(t, forgetForever(t, path, 50*day, day), stillKeptFor(2, "19h0m0s"), keptDeleted(2))
}

// The time can run out between two steps of the timer. The next start then offers no more time.
func TestStartLogsKeptMessagesThatItDeletesAtOnce(t *testing.T) {
	path := oldBacklog(t, 3)
	forgetForever(t, path, 30*day, 23*time.Hour+30*time.Minute)
	requireLines(t, forgetForever(t, path, 40*day, 45*time.Minute), stillKeptFor(3, "30m0s"))
	requireLines(t, forgetForever(t, path, 50*day, 0), keptDeleted(3))
}

func TestDeletionInSeveralBatchesIsOneLine(t *testing.T) {
	const n = maxWaiting + 1
	requireLines(t, forgetForever(t, oldBacklog(t, n), 30*day, 2*day), keptFor(n, "24h0m0s"), keptDeleted(n))
}

func TestKeptMessagesThatReturnOrArePurgedCauseNoFurtherError(t *testing.T) {
	path := oldBacklog(t, 3)
	forgetForever(t, path, 30*day, time.Hour)
	log := runAt(t, path, sampleTime.Add(31*day), memsqs.Config{Name: "jobs", Retention: memsqs.Forever},
		func(_ *Store, _ memsqs.AnyQueue, clock *memsqs.ManualClock) { clock.Advance(2 * day) })
	requireLines(t, log, []string{"level=INFO", "are back", "messages=3"})

	log = runAt(t, path, sampleTime.Add(40*day), memsqs.Config{Name: "jobs"}, func(_ *Store, q memsqs.AnyQueue, clock *memsqs.ManualClock) {
		require.NoError(t, q.Purge(t.Context()))
		clock.Advance(2 * day)
	})
	requireLines(t, log, keptFor(3, "24h0m0s"))
}

// A crashRun is one run of a program whose queue has a dead-letter queue and allows three attempts.
type crashRun struct {
	*testing.T
	path  string
	name  string
	clock *memsqs.ManualClock
	opts  Options

	log   *logBuffer
	store *Store
	queue memsqs.AnyQueue
	dead  memsqs.AnyQueue
}

func (r *crashRun) start() {
	r.log = new(logBuffer)
	r.opts.Logger = r.log.logger()
	r.store = openStore(r, r.path, r.opts)
	r.dead = openIn(r, r.store, memsqs.Config{Name: "dead-" + r.name, Clock: r.clock})
	r.queue = openIn(r, r.store, memsqs.Config{Name: r.name, Clock: r.clock, DeadLetterQueue: r.dead, MaxReceiveCount: 3})
}

// crash starts again after a crash and the given downtime.
func (r *crashRun) crash(downtime time.Duration) {
	r.path = crash(r, r.path)
	require.NoError(r, r.store.Close())
	r.clock.Advance(downtime)
	r.start()
}

// restart starts again after a clean Close.
func (r *crashRun) restart() {
	require.NoError(r, r.store.Close())
	r.start()
}

// begin sends a message to each of the groups, and receives those messages.
func (r *crashRun) begin(groups ...string) []memsqs.Message {
	for _, group := range groups {
		in := memsqs.SendInput{Body: "job", GroupID: group}
		if r.queue.FIFO() {
			in.DeduplicationID = rand.Text()
		}
		_, err := r.queue.Send(r.Context(), in)
		require.NoError(r, err)
	}
	msgs := receive(r, r.queue)
	require.Len(r, msgs, len(groups))
	return msgs
}

// finishOneAtATime drains the queue, and returns how many interrupted messages it has received.
func (r *crashRun) finishOneAtATime() (total int) {
	interrupted := make(map[string]bool)
	for _, m := range r.queue.Peek(100) {
		interrupted[m.ID] = m.Interrupted
	}
	for msgs := receive(r, r.queue); len(msgs) > 0; msgs = receive(r, r.queue) {
		before := total
		for _, m := range msgs {
			if interrupted[m.ID] {
				total++
			}
			require.NoError(r, r.queue.Delete(r.Context(), m.ReceiptHandle))
		}
		require.LessOrEqual(r, total-before, 1)
	}
	return total
}

func TestStartWarnsOfMessagesThatAreDeliveredOneAtATime(t *testing.T) {
	for name, test := range map[string]struct {
		history func(r *crashRun)
		want    int
	}{
		"one message":   {func(r *crashRun) { r.begin("a"); r.crash(0) }, 1},
		"two messages":  {func(r *crashRun) { r.begin("a", "b"); r.crash(0) }, 2},
		"shared groups": {func(r *crashRun) { r.begin("a", "a", "a", "b"); r.crash(0) }, 4},
		"clean Close":   {func(r *crashRun) { r.begin("a", "b"); r.restart() }, 0},
		"waiting messages": {func(r *crashRun) {
			r.begin("a", "b")
			send(r, r.queue, "a", "c")
			r.crash(0)
		}, 2},
		"waiting for a retry": {func(r *crashRun) {
			require.NoError(r, giveBack(r.queue, r.begin("a", "b", "c")[0].ReceiptHandle, time.Minute, "failed"))
			r.crash(0)
		}, 2},
		"expired": {func(r *crashRun) {
			r.begin("a", "b", "c")
			r.clock.Advance(3 * day)
			send(r, r.queue, "d", "e")
			require.Len(r, receive(r, r.queue), 5)
			r.crash(2 * day)
		}, 2},
		"last attempt": {func(r *crashRun) {
			r.begin("a", "b", "c")
			r.restart()
			require.Len(r, receive(r, r.queue), 3)
			r.restart()
			send(r, r.queue, "d", "e")
			require.Len(r, receive(r, r.queue), 5)
			r.crash(0)
		}, 2},
		"second crash": {func(r *crashRun) {
			r.begin("a", "b", "c", "d")
			r.crash(0)
			require.NoError(r, r.queue.Delete(r.Context(), receive(r, r.queue)[0].ReceiptHandle))
			require.Len(r, receive(r, r.queue), 1)
			r.crash(0)
		}, 3},
		"clean Close after a crash": {func(r *crashRun) {
			r.begin("a", "b", "c")
			r.crash(0)
			require.Len(r, receive(r, r.queue), 1)
			r.restart()
		}, 2},
		"KeepInFlight": {func(r *crashRun) {
			r.begin("a", "b")
			r.opts.KeepInFlight = true
			r.crash(0)
		}, 0},
	} {
		for _, queue := range []string{"jobs", "jobs.fifo"} {
			t.Run(name+"/"+queue, func(t *testing.T) {
				r := &crashRun{T: t, path: newPath(t), name: queue, clock: memsqs.NewManualClock(sampleTime), opts: Options{noSync: true}}
				r.start()
				test.history(r)
				_, warning, warned := strings.Cut(r.log.String(), interruptedLine)
				require.Equal(t, test.want > 1, warned, r.log.String())
				if warned {
					require.Contains(t, warning, fmt.Sprintf("queue=%s messages=%d\n", queue, test.want))
				}
				require.Equal(t, test.want, r.finishOneAtATime())

				r.restart()
				require.NotContains(t, r.log.String(), interruptedLine, "neither queue has such messages now")
			})
		}
	}
}

// onBothKinds runs a test with a started crashRun, for a standard and for a FIFO queue.
func onBothKinds(t *testing.T, test func(r *crashRun)) {
	for _, queue := range []string{"jobs", "jobs.fifo"} {
		t.Run(queue, func(t *testing.T) {
			r := &crashRun{T: t, path: newPath(t), name: queue, clock: memsqs.NewManualClock(sampleTime), opts: Options{noSync: true}}
			r.start()
			test(r)
		})
	}
}

func TestStartNamesAMessageThatKeepsCrashingTheProgram(t *testing.T) {
	onBothKinds(t, func(r *crashRun) {
		id := r.begin("a")[0].ID
		r.crash(0)
		requireLines(r.T, r.log.String())

		require.Len(r, receive(r, r.queue), 1)
		r.crash(0)
		requireLines(r.T, r.log.String(), []string{suspectLine + `" `, "queue=" + r.name + " message=" + id + " attempt=2"})
		r.crash(0) // The message was not in flight this time.
		requireLines(r.T, r.log.String())

		require.Len(r, receive(r, r.queue), 1)
		r.crash(0)
		requireLines(r.T, r.log.String(), []string{suspectLine + `; it has no attempt left, and becomes a dead letter"`, id + " attempt=3"})
		r.crash(0)
		requireLines(r.T, r.log.String())

		require.Empty(r, receive(r, r.queue))
		require.Equal(r, id, receive(r, r.dead)[0].ID)
		r.crash(0) // That was its first attempt in the dead-letter queue.
		requireLines(r.T, r.log.String())
	})
}

func TestStartNamesNoInnocentMessage(t *testing.T) {
	for name, end := range map[string]func(r *crashRun, m memsqs.Message){
		"clean Close": func(r *crashRun, _ memsqs.Message) { r.restart() },
		"expired":     func(r *crashRun, _ memsqs.Message) { r.crash(5 * day) },
		"waiting for a retry": func(r *crashRun, m memsqs.Message) {
			require.NoError(r, giveBack(r.queue, m.ReceiptHandle, time.Minute, "failed"))
			r.crash(0)
		},
		"KeepInFlight": func(r *crashRun, _ memsqs.Message) {
			r.opts.KeepInFlight = true
			r.crash(0)
		},
	} {
		t.Run(name, func(t *testing.T) {
			onBothKinds(t, func(r *crashRun) {
				r.begin("a")
				r.restart()
				end(r, receive(r, r.queue)[0])
				require.NotContains(r, r.log.String(), "crash,")
			})
		})
	}
}

func TestStartNamesAFirstAttemptIfItWasTheLast(t *testing.T) {
	path := newPath(t)
	open := func(opts Options) memsqs.AnyQueue {
		s := openStore(t, path, opts)
		dead := openIn(t, s, memsqs.Config{Name: "dead"})
		return openIn(t, s, memsqs.Config{Name: "jobs", DeadLetterQueue: dead, MaxReceiveCount: 1})
	}
	q := open(Options{noSync: true})
	send(t, q, "a")
	id := receive(t, q)[0].ID
	path = crash(t, path)
	var log logBuffer
	open(Options{noSync: true, Logger: log.logger()})
	requireLines(t, log.String(), []string{suspectLine, "becomes a dead letter", id + " attempt=1"})
}

func TestStartNamesTenSuspectsAndDeadLettersFirst(t *testing.T) {
	for name, tt := range map[string]struct {
		retried, dead int
		rest          string
	}{
		"few dead letters":  {20, 3, "messages=13 dead_letters=0"},
		"many dead letters": {2, 15, "messages=7 dead_letters=5"},
	} {
		t.Run(name, func(t *testing.T) {
			onBothKinds(t, func(r *crashRun) {
				takeAll := func() {
					for len(receive(r, r.queue)) > 0 {
					}
				}
				// The messages with fewer attempts are older, but are hidden during the first round.
				for i := range tt.retried {
					require.NoError(r, giveBack(r.queue, r.begin(fmt.Sprint("retried", i))[0].ReceiptHandle, time.Hour, "failed"))
				}
				for i := range tt.dead {
					r.begin(fmt.Sprint("dead", i))
				}
				r.restart()
				takeAll()
				r.clock.Advance(time.Hour)
				takeAll()
				r.crash(0)

				log := r.log.String()
				require.Equal(r, mostNamed, strings.Count(log, suspectLine))
				require.Equal(r, min(tt.dead, mostNamed), strings.Count(log, "becomes a dead letter"))
				require.Contains(r, log, `than the log names" file=`)
				require.Contains(r, log, tt.rest)
			})
		})
	}
}

// A logFunc is a log that calls a function for each line.
type logFunc func(line string)

func (f logFunc) Write(p []byte) (int, error) {
	f(string(p))
	return len(p), nil
}

func TestStartAndDeletionAreLoggedWithoutLocks(t *testing.T) {
	path, clock := oldBacklog(t, 3), memsqs.NewManualClock(sampleTime.Add(30*day))
	cfg := memsqs.Config{Name: "jobs", Clock: clock}
	first := openStore(t, path, Options{noSync: true})
	q := openIn(t, first, cfg)
	send(t, q, "a", "b")
	receive(t, q)
	path = crash(t, path)
	require.NoError(t, first.Close())

	var s *Store
	var log string
	logger := slog.New(slog.NewTextHandler(logFunc(func(line string) {
		require.True(t, s.opening.TryLock(), line)
		s.opening.Unlock()
		require.NoError(t, s.SetMetadata("log", line))
		log += line
	}), nil))
	s = openStore(t, path, Options{noSync: true, Logger: logger})
	openIn(t, s, cfg)
	clock.Advance(day)
	requireLines(t, log, stillKeptFor(3, "24h0m0s"), []string{interruptedLine}, keptDeleted(3))
}

func TestUnopenedQueuesAreLoggedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := newPath(t)
		s := openStore(t, path, Options{noSync: true})
		openIn(t, s, memsqs.Config{Name: "empty"})
		for _, name := range []string{"late", "closed", "removed", "exports", "exports.fifo"} {
			send(t, openIn(t, s, memsqs.Config{Name: name}), "a", "b")
		}
		for i := range mostNamed {
			send(t, openIn(t, s, memsqs.Config{Name: fmt.Sprint("t", i)}), "a")
		}
		require.NoError(t, s.Close())

		var log logBuffer
		s = openStore(t, path, Options{noSync: true, Logger: log.logger()})
		openIn(t, s, memsqs.Config{Name: "closed"}).Close()
		require.NoError(t, s.Remove("removed"))
		time.Sleep(59 * time.Second)
		openIn(t, s, memsqs.Config{Name: "late"})
		require.Empty(t, log.String())
		time.Sleep(2 * time.Second)
		warning := []string{"level=WARN", "has not opened", `names="[exports exports.fifo t0 t1 t2 t3 t4 t5 t6 t7]" queues=12 messages=14`}
		requireLines(t, log.String(), warning)
		time.Sleep(time.Hour)
		requireLines(t, log.String(), warning)
	})
}

func TestOpenedQueuesAreNotLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log logBuffer
		path := newPath(t)
		for range 2 {
			s, q := openOrders(t, path, Options{Logger: log.logger()})
			send(t, q, "a")
			time.Sleep(time.Hour)
			require.NoError(t, s.Close())
		}
		require.Empty(t, log.String())
	})
}

// A timer would keep the store in memory, with all its messages.
func TestCloseStopsTheTimersOfTheWarnings(t *testing.T) {
	s, err := Open(oldBacklog(t, 1), Options{})
	require.NoError(t, err)
	require.NoError(t, s.Close())
	closed := weak.Make(s)
	require.Eventually(t, func() bool {
		runtime.GC()
		return closed.Value() == nil
	}, slowAfter/2, time.Millisecond)
}

func TestCloseAfterTheBubbleOfTheTimer(t *testing.T) {
	path := oldBacklog(t, 1)
	var s *Store
	synctest.Test(t, func(t *testing.T) {
		var err error
		s, err = Open(path, Options{})
		require.NoError(t, err)
	})
	require.NoError(t, s.Close())
}
