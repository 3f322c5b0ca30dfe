package outbox_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/outbox"
)

func every(d time.Duration) func(time.Time) time.Time {
	return func(t time.Time) time.Time { return t.Add(d) }
}

// planned returns the body and the planned time of day of each message.
func planned(q memsqs.AnyQueue) (all []string) {
	for _, m := range q.Peek(100) {
		all = append(all, m.Body+" "+m.Attributes[outbox.DueAttribute].StringValue[11:16])
	}
	return all
}

func TestSeriesAcrossRestartsAndOutages(t *testing.T) {
	inBubble(t, func(e env) {
		q := newQueue()
		runTwo := func(body string, interval, d time.Duration) {
			for range 2 {
				box := e.boxWith(outbox.Options{Queues: queues{"q": q}, PollInterval: time.Hour, Logger: quiet})
				require.NoError(e, box.Repeat(ctx, "s", "q", message(body), every(interval)))
				defer e.run(box)()
			}
			time.Sleep(d)
		}
		runTwo("a", time.Hour, 50*time.Minute)
		e.exec(`CREATE TRIGGER fail BEFORE INSERT ON memsqs_outbox WHEN new.queue = 'q' BEGIN SELECT raise(ABORT, 'disk is full'); END`)
		time.AfterFunc(15*time.Minute, func() { e.exec(`DROP TRIGGER fail`) })
		runTwo("a", time.Hour, 100*time.Minute)
		require.Equal(e, "01:05 02:00", q.Peek(2)[0].SentAt.UTC().Format("15:04 ")+q.Peek(2)[1].SentAt.UTC().Format("15:04"))
		time.Sleep(5 * time.Hour)
		runTwo("a", time.Hour, 70*time.Minute)
		runTwo("b", 2*time.Hour, 2*time.Hour)
		require.Equal(e, []string{"a 01:00", "a 02:00", "a 03:00", "a 08:30", "b 10:30"}, planned(q))
	})
}

func TestSeriesThatABackupLacksNeedsARestart(t *testing.T) {
	inBubble(t, func(e env) {
		q := newQueue()
		start := func() (stop func()) {
			box := e.boxWith(outbox.Options{Queues: queues{"q": q}, PollInterval: time.Hour})
			require.NoError(e, box.Repeat(ctx, "s", "q", message("x"), every(time.Hour)))
			return e.run(box)
		}
		stop := start()
		time.Sleep(90 * time.Minute)
		e.loseRows()
		time.Sleep(3 * time.Hour)
		stop()
		start()
		time.Sleep(90 * time.Minute)
		require.Equal(e, []string{"x 01:00", "x 05:30"}, planned(q))
	})
}

func TestSeriesEndsWithCancel(t *testing.T) {
	inBubble(t, func(e env) {
		q := newFIFOQueue()
		box := e.boxWith(outbox.Options{Queues: queues{"q": q}, PollInterval: time.Hour})
		e.run(box)
		time.Sleep(time.Minute)
		require.NoError(e, box.Repeat(ctx, "s", "q", message("x"), every(time.Minute)))
		time.Sleep(150 * time.Second)
		require.Equal(e, outbox.Stats{Waiting: 1}, must(box.Stats(ctx))["series:s"])
		require.True(e, must(box.Cancel(ctx, e.db, "series:s")))
		time.Sleep(2 * time.Hour)
		require.Equal(e, []string{"x 00:02", "x 00:03"}, planned(q))
	})
}

func TestProcessesShareASeriesUntilItsEnd(t *testing.T) {
	onBoth(t, func(e env) {
		q := newQueue()
		next := func(t time.Time) time.Time {
			if q.Stats().Messages >= 10 {
				return time.Time{}
			}
			return t.Add(10 * time.Millisecond)
		}
		for range 3 {
			box := e.box(q)
			require.NoError(e, box.Repeat(ctx, "s", "q", message("x"), next))
			e.run(box)
		}
		e.awaitRows(0)
		require.NoError(e, e.box(q).Repeat(ctx, "s", "q", message("x"), next))
		require.Zero(e, e.count("memsqs_outbox"))
		times := make(map[string]bool)
		for _, m := range q.Peek(1 << 20) {
			times[m.Attributes[outbox.DueAttribute].StringValue] = true
		}
		require.Len(e, times, max(10, q.Stats().Messages))
	})
}

func TestBadSeries(t *testing.T) {
	onBoth(t, func(e env) {
		box, x, hourly := e.box(newFIFOQueue()), message("x"), every(time.Hour)
		require.NoError(e, box.SendAt(ctx, e.db, "q", x, time.Time{}, "series:used"))
		for want, err := range map[string]error{
			"name of a series":      box.Repeat(ctx, "", "q", x, hourly),
			"(513 bytes)":           box.Repeat(ctx, strings.Repeat("n", 506), "q", x, hourly),
			"unknown queue":         box.Repeat(ctx, "s", "typo", x, hourly),
			"is nil":                box.Repeat(ctx, "s", "q", x, nil),
			"must be later":         box.Repeat(ctx, "s", "q", x, every(0)),
			"no GroupID":            box.Repeat(ctx, "s", "q", memsqs.SendInput{Body: "x"}, hourly),
			"DeduplicationID":       box.Repeat(ctx, "s", "q", memsqs.SendInput{DeduplicationID: "x"}, hourly),
			"a message has the key": box.Repeat(ctx, "used", "q", x, hourly),
		} {
			require.ErrorContains(e, err, want)
		}
		require.Equal(e, 1, e.count("memsqs_outbox"))
	})
}

// onTheClock returns the multiples of d, as a cron library does.
func onTheClock(d time.Duration) func(time.Time) time.Time {
	return func(t time.Time) time.Time { return t.Truncate(d).Add(d) }
}

// repeating returns a Box that has the series "s".
func (e env) repeating(q *memsqs.Queue, body string, next func(time.Time) time.Time) *outbox.Box {
	box := e.boxWith(outbox.Options{Queues: queues{"q": q}, PollInterval: time.Minute, Logger: quiet})
	require.NoError(e, box.Repeat(ctx, "s", "q", message(body), next))
	return box
}

func TestSeriesFollowsTheProcessThatIsLeft(t *testing.T) {
	for _, c := range []struct {
		old, new time.Duration
		want     []string
	}{
		{24 * time.Hour, time.Hour, []string{"new 01:00", "new 02:00", "new 03:00", "new 04:00"}},
		{20 * time.Minute, 2 * time.Hour, []string{"old 00:20", "new 02:00", "new 04:00"}},
	} {
		inBubble(t, func(e env) {
			q := newQueue()
			box := e.repeating(q, "new", onTheClock(c.new))
			e.run(box)
			time.Sleep(10 * time.Minute)
			stop := e.run(e.repeating(q, "old", onTheClock(c.old))) // it restarts during the deploy
			time.Sleep(15 * time.Minute)
			stop()
			time.Sleep(2 * time.Minute)
			require.Equal(e, 1, e.count(fmt.Sprint("memsqs_outbox WHERE send_at = ", onTheClock(c.new)(time.Now()).UnixMicro())))
			time.Sleep(4 * time.Hour)
			require.Equal(e, c.want, planned(q))
		})
	}
}

func TestSeriesRecoversFromAClockThatWasAhead(t *testing.T) {
	for _, restart := range []bool{false, true} {
		inBubble(t, func(e env) {
			q, end := newQueue(), time.Now().Add(150*time.Minute)
			next := func(t time.Time) time.Time {
				if t.After(end) {
					return time.Time{}
				}
				return onTheClock(time.Hour)(t)
			}
			box := e.repeating(q, "x", next)
			e.exec(`UPDATE memsqs_outbox SET created_at = created_at + $1, send_at = send_at + $1`, (1000 * time.Hour).Microseconds())
			if restart {
				box = e.repeating(q, "x", next)
			}
			e.run(box)
			time.Sleep(5 * time.Hour)
			require.Equal(e, []string{"x 01:00", "x 02:00", "x 03:00"}, planned(q))
		})
	}
}

func TestClockThatIsABitAheadRepeatsNoTime(t *testing.T) {
	inBubble(t, func(e env) {
		q := newQueue()
		e.run(e.repeating(q, "x", onTheClock(time.Hour)))
		time.Sleep(50 * time.Minute)
		e.exec(`UPDATE memsqs_outbox SET created_at = send_at, send_at = send_at + $1`, time.Hour.Microseconds()) // it has sent 01:00
		time.Sleep(2 * time.Hour)
		require.Equal(e, []string{"x 02:00"}, planned(q))
	})
}

func TestRandomDelayOfEachProcessGivesOneMessage(t *testing.T) {
	inBubble(t, func(e env) {
		q := newQueue()
		for _, delay := range []time.Duration{7 * time.Minute, 3 * time.Minute} {
			e.run(e.repeating(q, "x", func(t time.Time) time.Time { return onTheClock(time.Hour)(t).Add(delay) }))
		}
		time.Sleep(150 * time.Minute)
		require.Equal(e, []string{"x 01:03", "x 02:03"}, planned(q))
	})
}

func TestNextThatIgnoresItsArgumentGetsAWarning(t *testing.T) {
	inBubble(t, func(e env) {
		var log strings.Builder
		q := newQueue()
		box := e.boxWith(outbox.Options{Queues: queues{"q": q}, PollInterval: time.Hour, Logger: logTo(&log)})
		require.NoError(e, box.Repeat(ctx, "s", "q", message("x"), every(time.Hour)))
		require.Empty(e, log.String())
		require.NoError(e, box.Repeat(ctx, "s", "q", message("x"), func(time.Time) time.Time { return time.Now().Add(time.Hour) }))
		require.Contains(e, log.String(), "ignores its argument")
		e.run(box)
		time.Sleep(150 * time.Minute)
		require.Equal(e, []string{"x 01:00", "x 02:00"}, planned(q))
	})
}
