package simulation

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"
)

// Steady traffic ends most polls with a message, so a Consumer has little to learn from. It must
// still notice a timeout that cuts its polls, and must not mistake a single failure for one.

const (
	steadyRounds = 8

	// recovery is how long a life goes on without traffic after a glitch.
	recovery = 6 * time.Minute

	// maxCuts is how many polls of each run a cutter can abandon in a life without outages.
	maxCuts = 3
)

// A glitch is the only failure in a life: one receive fails. If the failure takes no time, it can
// also meet the two tries that follow.
type glitch struct {
	cutter               // after is zero if the receive is refused at once
	from   time.Duration // since the start of the life
	tries  int           // zero if there is no glitch
}

// A pollRecord has the events of the receives that a life has made through the SDK.
type pollRecord struct {
	began     []time.Duration
	glitching bool  // a receive that the glitch can fail is under way
	failed    int   // calls that were cut, or have met the glitch
	blames    int   // warnings of a timeout
	alarms    int   // warnings of a failed call
	healthErr error // a moment after the glitch
}

// drawSteadyTraffic draws the interval. Without a cutter, it also draws a glitch.
func (w *world) drawSteadyTraffic(s *settings) {
	d := w.dice
	if cut := w.net.cutter.after; cut > 0 {
		// A poll is cut, and the next message comes while it could still have been waiting.
		s.interval = cut + d.moment(longestPoll+2*time.Second-cut)
		s.calm = !d.oneIn(4)
		return
	}
	s.interval = d.between(2*time.Second, 10*time.Second)
	s.glitch = pick(d,
		glitch{cutter: cutter{0, pick[error](d, errNetwork, unavailable)}, tries: 1},
		glitch{cutter: cutter{0, unavailable}, tries: 3},
		glitch{cutter: cutter{d.moment(s.interval) + time.Millisecond, pick[error](d, errNetwork, errTimeout, gatewayTimeout)}, tries: 1},
	)
	s.glitch.from = d.moment(steadyRounds * s.interval)
	s.calm = true
	s.aftermath = 0
	s.concurrency = pick(d, s.concurrency, 50, 50) // a backlog then takes several receives at a time
}

// sendSteadily sends like a scheduler. The messages of a round are a moment apart, so that an
// abandoned poll and its successor each get one.
func (l *life) sendSteadily(ctx context.Context, senders *sync.WaitGroup) {
	d := newDice(l.w.seed, uint64(l.began))
	if l.glitch.tries > 0 {
		l.sendSome(ctx, senders, d, 12)
	}
	for range steadyRounds {
		if !sleep(ctx.Done(), l.interval-2*time.Millisecond) {
			return
		}
		for range 2 {
			l.sendSome(ctx, senders, d, 1)
			time.Sleep(time.Millisecond)
		}
	}
}

// beginReceive records a receive, and reports whether the glitch applies to it. If so, the caller
// must call endGlitch, because a message can end the poll before the glitch does.
func (l *life) beginReceive(wait time.Duration) (glitches bool) {
	l.record(func() {
		p, g, now := &l.polls, l.glitch, l.w.now()
		p.began = append(p.began, now)
		due := now >= l.began+g.from && p.failed < g.tries
		glitches = due && !p.glitching && g.after < wait
		p.glitching = p.glitching || glitches
	})
	return glitches
}

func (l *life) endGlitch() { l.record(func() { l.polls.glitching = false }) }

// noteFailure records that a cutter or the glitch has failed a call, and looks at the Consumer's
// Health a moment later.
func (l *life) noteFailure() {
	l.record(func() {
		l.polls.failed++
		l.w.note("a call is cut, or meets the glitch")
	})
	if l.glitch.tries != 1 {
		return
	}
	time.AfterFunc(time.Millisecond, func() {
		err := l.consumer.Health().Err
		l.record(func() { l.polls.healthErr = err })
	})
}

// notePollWarning records a line of the log if it warns of a receive. w.mu must be held.
func (l *life) notePollWarning(r slog.Record) {
	switch {
	case r.Level < slog.LevelWarn:
	case strings.Contains(r.Message, "set WaitTime below the timeout"):
		l.polls.blames++
		l.w.note("log: %s", r.Message)
	case strings.Contains(r.Message, "the queue has failed"):
		l.polls.alarms++
	}
}

// checkCutter checks that the Consumer soon learns of a cutter, and warns of it once.
func (l *life) checkCutter() {
	w := l.w
	if l.polls.blames > 1 {
		w.broken(2, "%d warnings of a timeout", l.polls.blames)
	}
	if w.net.cutter.after == 0 || w.net.down(l.began, l.stopped) {
		return
	}
	cuts := 0
	for _, s := range l.abandoned {
		// A poll that takes exactly as long as the timeout is cut by chance, and does not go on.
		if s.from < s.to && s.from+w.net.latency < l.stopped {
			cuts++
		}
	}
	timeout := w.net.cutter.err == errTimeout
	if l.interval > 0 && cuts > 0 {
		w.meet("steady traffic: polls are cut (retries %t, timeout %t)", w.net.retries, timeout)
	}
	if l.polls.blames > 0 {
		w.meet("the Consumer warns of a timeout")
	}
	// One cut may be chance. A second one in the same run calls for the warning.
	warned := l.polls.blames > 0
	if cuts > l.runs*maxCuts || cuts > l.runs && !warned || l.polls.failed < 2 && warned {
		w.broken(2, "%d polls were abandoned, with %d warnings", cuts, l.polls.blames)
	}
}

// checkGlitch checks that one failed receive leaves no trace.
func (l *life) checkGlitch() {
	w, p := l.w, l.polls
	if l.glitch.tries == 0 || p.failed == 0 || w.net.down(l.began, l.stopped) {
		return
	}
	w.meet("glitch: %d tries fail (at once %t)", l.glitch.tries, l.glitch.after == 0)
	if p.blames > 0 {
		w.broken(2, "one failed receive is blamed on a timeout")
	}
	if l.glitch.tries == 1 && (p.alarms > 0 || p.healthErr != nil) {
		w.broken(7, "a single failure causes %d warnings, and the Health %v", p.alarms, p.healthErr)
	}
	// Polls are shorter while messages come, and for a moment after that.
	idle := !slices.ContainsFunc(w.deliveries(), func(d *delivery) bool {
		return d.life == l && cmp.Or(d.ended, never) > l.stopped-2*time.Minute
	})
	lastMinute := slices.DeleteFunc(slices.Clone(p.began), func(t time.Duration) bool { return t < l.stopped-time.Minute })
	if idle {
		w.meet("glitch: the Consumer is idle afterwards")
	}
	if idle && len(lastMinute) > 4*l.runs {
		w.broken(4, "minutes after one failed receive, the idle Consumer makes %d polls a minute", len(lastMinute))
	}
}
