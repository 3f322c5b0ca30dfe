package simulation

import (
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"time"
)

// The log must count each message that expires in process exactly once, within a minute, and in at
// most one line a minute. A running Consumer does that for its queue, and a file for all of its own.

// An expiry is the end of a message's retention.
type expiry struct {
	life  *life
	queue string
	due   time.Duration // a queue that nobody calls may notice it later
}

// An expiryReport is an error in the log that counts expired messages.
type expiryReport struct {
	life     *life
	queue    string
	at       time.Duration
	messages int
}

// noteExpiry records that m expires now. w.mu must be held.
func (l *life) noteExpiry(m *message, queue string) {
	w := l.w
	latest := m.sent + l.retention
	if queue == w.name("dead") {
		latest = m.lastDead + w.deadRetention
	}
	due := min(w.now(), max(l.began, latest+w.clockSteps()))
	if w.behind {
		due = w.now()
	}
	w.expiries = append(w.expiries, expiry{l, queue, due})
}

// noteExpiryReport records an error if it counts expired messages. w.mu must be held.
func (l *life) noteExpiryReport(r slog.Record) {
	if !strings.Contains(r.Message, "have expired") {
		return
	}
	w, queue := l.w, attr(r, "queue")
	messages, _ := strconv.Atoi(attr(r, "messages"))
	w.reports = append(w.reports, expiryReport{l, queue, w.now(), messages})
	w.note("the log counts %d of %s", messages, queue)
	w.meet("expiry: %q for %s", r.Message, strings.TrimSuffix(queue, ".fifo"))
	if messages < 1 || !strings.Contains(attr(r, "cure"), "Retention") {
		w.broken(3, "the log counts %d expired messages, and names the cure %q", messages, attr(r, "cure"))
	}
	if counted, expired := l.countExpiries(queue, w.now()); counted > len(expired) {
		w.broken(3, "the log counts %d messages of %s, but only %d have expired", counted, queue, len(expired))
	}
}

// countExpiries returns how many expiries the log has counted until a time, and all expiries. A
// queue in memory outlasts the life l, but that of a file starts anew.
func (l *life) countExpiries(queue string, until time.Duration) (counted int, all []expiry) {
	w := l.w
	for _, r := range w.reports {
		if r.queue == queue && r.at <= until && (r.life == l || w.kind != file) {
			counted += r.messages
		}
	}
	for _, e := range w.expiries {
		if e.queue == queue && (e.life == l || w.kind != file) {
			all = append(all, e)
		}
	}
	return counted, all
}

// watchEnd returns until when a life must count the expiries of a queue, or zero if it need not.
func (l *life) watchEnd(queue string) time.Duration {
	switch w := l.w; {
	case w.kind == file && l.crashed != 0:
		return never // nothing is logged at the end
	case w.kind == file:
		return l.closed
	case w.kind == sdk || queue == w.name("dead"):
		return 0
	}
	return l.returns[len(l.returns)-1].at
}

func (w *world) checkExpiryLog(queue string) {
	for _, l := range w.lives {
		l.checkExpiriesCounted(queue)
		l.checkReportRate(queue)
	}
}

// checkExpiriesCounted checks that the log counts each expiry within a minute, and before its end.
func (l *life) checkExpiriesCounted(queue string) {
	w, end := l.w, l.watchEnd(queue)
	_, all := l.countExpiries(queue, never)
	for i, e := range all {
		from := max(e.due, l.started)
		deadline := min(from+time.Minute, end)
		if from >= end || e.life.began > l.began || l.crashed != 0 && deadline >= l.crashed {
			continue
		}
		if counted, _ := l.countExpiries(queue, deadline); counted <= i {
			w.broken(3, "%d messages of %s had expired at %v, but the log had counted %d at %v", i+1, queue, from, counted, deadline)
			return
		}
	}
}

// checkReportRate checks that lines are a minute apart, except a last one of each run and of a file.
func (l *life) checkReportRate(queue string) {
	w := l.w
	var ends []time.Duration
	for _, run := range l.returns {
		ends = append(ends, run.at)
	}
	if w.kind == file {
		ends = append(ends, l.closed)
	}
	previous := -time.Minute
	for _, r := range w.reports {
		if r.life != l || r.queue != queue {
			continue
		}
		// After its last line, a run can wait a second for a call that hangs.
		end := slices.IndexFunc(ends, func(t time.Duration) bool { return r.at <= t && t <= r.at+time.Second })
		switch gap := r.at - previous; {
		case gap == time.Minute:
			w.meet("expiry: a line has waited for its minute")
		case gap < time.Minute && end >= 0:
			w.meet("expiry: a last line comes early")
			ends = slices.Delete(ends, end, end+1)
		case gap < time.Minute:
			w.broken(3, "the log counts the expired messages of %s at %v and at %v", queue, previous, r.at)
		}
		previous = r.at
	}
}
