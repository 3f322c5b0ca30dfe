package simulation

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/pubsub"
)

// longest is how long a Consumer hides a message after its receive.
const longest = 12*time.Hour - 10*time.Second

func (w *world) broken(promise int, format string, args ...any) {
	w.t.Helper()
	w.t.Errorf("promise %d (%s): "+format, append([]any{promise, w.kind}, args...)...)
}

// check checks promises 1 to 7. Promise 8 is in publish_test.go.
func (w *world) check() {
	all := w.deliveries()
	for _, m := range w.messages {
		w.checkDelete(m)
		w.checkReason(m)
		if m.leftBy == memsqs.EventDeleted && m.left-m.sent > longestOnSQS {
			w.meet("Forever: a message is handled after more than 14 days (%s)", w.kind)
		}
	}
	for _, d := range all {
		w.checkDeadLetter(d)
		w.checkDiscard(d)
		w.checkTried(d)
		w.checkExpiry(d)
		w.checkContext(d)
		w.checkBackoff(d)
		w.checkBatch(d)
		w.checkAlone(d, all)
		w.checkLease(d)
	}
	w.checkExpiryLog(w.name("jobs"))
	w.checkExpiryLog(w.name("dead"))
	for _, l := range w.lives {
		own := slices.DeleteFunc(slices.Clone(all), func(d *delivery) bool { return d.life != l || d.entered == 0 })
		l.checkWarning(own)
		l.checkThrottle(own)
		l.checkReturns(own)
		l.checkPolls()
		l.checkCutter()
		l.checkGlitch()
	}
}

// The next functions name the limits that the documentation of package pubsub admits.

// slack is how inexact times are through the SDK, which has latency and whole seconds.
func (w *world) slack() time.Duration {
	if w.kind == sdk {
		return time.Second + 10*w.net.latency
	}
	return 0
}

// disturbed reports whether an outage has touched a time, or a call that still hangs or pauses.
func (w *world) disturbed(from, to time.Duration) bool {
	return w.net.down(from-30*time.Second, to) || w.net.down(from-100*time.Second, to, hangs)
}

// unaware reports whether the Consumer could not read the settings of the queue in time. It
// remembers a refusal for ten minutes.
func (d *delivery) unaware() bool {
	return d.life.w.net.denies("GetQueueAttributes", max(d.life.began, d.taken-10*time.Minute), cmp.Or(d.ended, d.taken))
}

// attempts returns the range of the MaxReceiveCounts that the Consumer may have applied to d. It
// remembers that of a distant queue for a minute, or until it can read it again.
func (d *delivery) attempts() (least, most int) {
	l, w := d.life, d.life.w
	if w.discards && !w.queuePolicy {
		n := cmp.Or(l.consumerAttempts(), math.MaxInt)
		return n, n
	}
	from, to := d.taken, cmp.Or(d.ended, never)
	if w.kind == sdk {
		from -= time.Minute + w.slack()
		if w.disturbed(from, to) {
			from = 0
		}
	}
	counts := []int{l.attempts}
	for _, change := range l.policies {
		if change.at < from {
			counts[0] = change.attempts
		} else if change.at <= to {
			counts = append(counts, change.attempts)
		}
	}
	return slices.Min(counts), slices.Max(counts)
}

// spared reports whether a raised MaxReceiveCount has saved a message whose handler had stalled in
// the last attempt. That attempt has then failed, whatever the handler says later.
func (d *delivery) spared() bool {
	least, most := d.attempts()
	stalled := d.exited == 0 || d.ended < d.exited
	return d.is("released") && stalled && least <= d.receives && d.receives < most
}

// abandoned reports whether a poll that was cut can have taken the message.
func (d *delivery) abandoned() bool {
	return d.arrived == 0 && slices.ContainsFunc(d.life.w.lives, func(l *life) bool {
		return slices.ContainsFunc(l.abandoned, func(s span) bool { return s.touches(d.taken, d.taken) })
	})
}

// cutOff reports whether a crash, the disk or an abandoned poll has taken the message.
func (d *delivery) cutOff() bool {
	w, last := d.life.w, d.life.graceEnd()+time.Second
	if d.abandoned() {
		return true
	}
	if d.life.failed != 0 && cmp.Or(d.ended, never) >= d.life.failed || d.arrived == 0 && w.net.down(last, d.taken, slow) {
		return true
	}
	return d.life.crashed != 0 && d.ended == 0 || w.kind == sdk && d.arrived == 0 && slices.ContainsFunc(w.lives, func(l *life) bool {
		return l.stopped-w.net.latency <= d.taken && d.taken <= l.stopped+21*time.Second ||
			l.drain && slices.ContainsFunc(l.returns, func(r runResult) bool { return (d.taken - r.at).Abs() <= w.slack() })
	})
}

// unlucky reports whether the Consumer could not get or keep the message.
func (d *delivery) unlucky() bool {
	w := d.life.w
	if d.arrived == 0 {
		answered := d.taken
		for _, o := range w.net.outages {
			if o.fault == slow && o.from <= d.taken {
				answered = max(answered, o.to)
			}
		}
		return d.cutOff() || w.net.down(d.taken, answered, lost) || answered >= d.expires
	}
	ranOut := !d.is("released") && d.hiddenUntil <= d.ended && w.net.down(d.hiddenUntil-3*time.Second, d.hiddenUntil)
	return d.cutOff() || ranOut || d.is("lost") && (w.net.down(d.ended-3*time.Second, d.ended) ||
		d.ended >= d.expires ||
		d.life.lease() < 2*w.slack() ||
		d.ended >= d.life.graceEnd() && w.disturbed(d.ended, d.ended))
}

// earliestLimit returns when the 12 hours can end. They count from the start of a receive if the
// Consumer cannot know when the queue took the message.
func (d *delivery) earliestLimit() time.Duration {
	switch w := d.life.w; {
	case w.disturbed(d.taken, d.taken):
		return d.taken + longest - 6*time.Minute
	case w.kind == sdk || w.clockSteps() > 0:
		return d.taken + longest - 21*time.Second
	}
	return d.taken + longest
}

// pressed reports whether a message could not wait longer than until t.
func (d *delivery) pressed(t time.Duration) bool {
	end := min(d.expires-d.life.w.slack(), d.earliestLimit())
	return t >= d.life.stopped || t >= end-min((end-d.taken)/2, max(d.life.timeout, 10*time.Minute))
}

// collected reports whether the wait of a batch can end at t.
func (d *delivery) collected(t time.Duration) bool {
	l, w := d.life, d.life.w
	old := t+w.slack()+w.clockSteps() >= d.message.sent+l.batchWait
	return l.batchSize > 0 && (t == d.entered+l.batchWait || w.fifo && old || l.readsDeadline && l.timeout > 0 && t == d.entered+l.timeout)
}

// excludes reports whether one Consumer must not handle both at once.
func (d *delivery) excludes(other *delivery) bool {
	return d != other && d.life == other.life && (d.message == other.message || d.life.w.fifo && d.message.group == other.message.group)
}

// blocked reports whether promise 6 has kept the message from a handler to its end.
func (d *delivery) blocked() bool {
	return d.arrived != 0 && slices.ContainsFunc(d.life.w.deliveries(), func(o *delivery) bool {
		end := cmp.Or(d.deadLettered, d.ended)
		return d.excludes(o) && o.try != nil && !o.try.obeys && o.try.from <= end &&
			(end-d.life.w.slack() <= o.try.to || d.arrived <= o.try.to && d.life.w.disturbed(o.try.to, end))
	})
}

// superfluous reports whether d is a duplicate whose message was deleted while d waited for its
// turn. checkDelete checks that delete.
func (d *delivery) superfluous() bool {
	m := d.message
	return d.try == nil && d.is("lost") && m.leftBy == memsqs.EventDeleted && m.left <= d.ended
}

// followsLate reports whether d is a duplicate of a message whose handler began after the Grace.
// Both share one second.
func (d *delivery) followsLate(o *delivery) bool {
	return d.excludes(o) && o.message == d.message && o.try != nil && d.life.graceEnd() <= o.try.from && o.try.to <= d.try.from
}

// sharesLate reports whether the Consumer also had another message of d's FIFO group when the Grace
// had ended. Their handlers share one second.
func (d *delivery) sharesLate(o *delivery) bool {
	return d.excludes(o) && o.message != d.message && o.arrived != 0 && o.ended >= d.life.graceEnd()
}

// interrupted reports whether the handler was still running at the end of the Grace.
func (d *delivery) interrupted() bool { return d.exited >= d.life.graceEnd() }

// wantBackoff returns the backoff that the message's own result asks for.
func (d *delivery) wantBackoff() time.Duration {
	return cmp.Or(d.retryAfter, d.life.backoffAt(d.receives))
}

// expiresFirst reports whether a dead letter could have expired before another attempt.
func (d *delivery) expiresFirst() bool {
	return d.deadLettered+d.wantBackoff()+time.Second+d.life.w.slack() >= d.expires
}

// Promise 1.

func (w *world) checkDelete(m *message) {
	handled := slices.ContainsFunc(m.deliveries, func(d *delivery) bool { return d.succeeded && d.exited <= m.left })
	safe := m.dead != 0 && m.dead <= m.left
	switch {
	case m.leftBy == memsqs.EventDeleted && !handled && !safe && !m.discardedBy(m.left):
		w.broken(1, "m%d was deleted, but no handler has succeeded for it", m.number)
	case m.sent != 0 && m.left == 0 && !m.setAside:
		w.broken(5, "m%d is left after the last Drain", m.number)
	}
}

func (w *world) checkDeadLetter(d *delivery) {
	reported := d.arrived
	if d.is("deleted") {
		reported = d.ended
	} else if d.discards == nil { // a discard is reported before its delete, so that none is silent
		reported = max(reported, d.deadLettered)
	}
	if failed := d.life.failed; failed != 0 && reported > failed {
		w.broken(1, "a hook reports a success for %v that is not on disk", d)
	}
	least, _ := d.attempts()
	if d.deadLettered != 0 && !d.permanent && d.receives < least && !d.expiresFirst() {
		w.broken(1, "%v became a dead letter without a cause of its own", d)
	}
	stays := d.message.left == 0 || d.message.left > d.ended
	if d.is("deleted") && stays && d.ended < d.hiddenUntil {
		w.broken(1, "a hook reports that %v is deleted, but it is in the queue", d)
	}
	if d.succeeded && d.is("released") && !d.spared() && !w.disturbed(d.taken, d.ended) {
		w.broken(1, "%v has succeeded, but was given back", d)
	}
	if t := d.try; t != nil && errors.Is(t.cause, pubsub.ErrLeaseLost) && !d.is("lost") && t.to < d.earliestLimit()-5*time.Second {
		w.broken(1, "%v was interrupted for the lease of another message", d)
	}
}

// checkRestart compares a file that has just been opened with the record.
func (w *world) checkRestart(l *life) {
	found := make(map[int]bool)
	for _, m := range w.queue.Peek(1000) {
		found[numberOf(m.Message)] = true
	}
	for _, m := range w.messages {
		if found[m.number] && (m.setAside || m.leftBy == memsqs.EventExpired) {
			m.revived, m.left, m.leftBy = w.now(), 0, ""
		}
		waits := m.sent != 0 && m.left == 0
		m.setAside = waits && !found[m.number]
		if m.setAside && w.now()-m.sent+w.clockSteps() < l.retention {
			w.broken(1, "m%d is missing after a restart", m.number)
		}
		if !waits && found[m.number] {
			w.broken(1, "m%d is back after a restart", m.number)
		}
	}
}

// clockSteps returns by how much corrections of the clock can have changed times.
func (w *world) clockSteps() (sum time.Duration) {
	for _, l := range w.lives {
		sum += l.clockStep.Abs()
	}
	return sum
}

// Promise 2. Any receive can be the last one, so each must reach a handler with a live context.

func (w *world) checkTried(d *delivery) {
	t, end := d.try, d.life.graceEnd()
	coincides := func(d *delivery) bool { return d.entered == end || d.collected(end) } // it began just before
	counts := w.queuePolicy || w.consumerPolicy && !w.countless
	switch {
	case d.unlucky(), d.superfluous(), t != nil && slices.ContainsFunc(d.message.deliveries, d.followsLate):
	case t == nil && counts && d.ended < min(d.earliestLimit(), d.expires-w.slack())-6*time.Second,
		t == nil && !d.blocked():
		w.broken(2, "%v used up a receive without a handler", d)
	case t != nil && t.cause != nil && t.from == t.to && !slices.ContainsFunc(t.deliveries, coincides) && !d.is("lost"):
		w.broken(2, "the handler of %v had no time: %v", d, t.cause)
	}
}

// maxAbandoned is how long each run may leave polls to SQS while it learns what cuts them.
const maxAbandoned = 2 * time.Minute

// checkPolls checks that abandoned polls, which excuse untried messages, come to an end.
func (l *life) checkPolls() {
	var sum, end time.Duration
	for _, s := range l.abandoned { // in the order of their starts
		sum += max(0, s.to-max(s.from, end))
		end = max(end, s.to)
	}
	if sum > time.Duration(l.runs)*maxAbandoned {
		l.w.broken(2, "polls were abandoned for %v in a life of %v", sum, l.stopped-l.began)
	}
}

// Promise 3.

func (w *world) checkReason(m *message) {
	d := m.latest()
	if m.dead == 0 || d.unlucky() {
		return
	}
	if _, most := d.attempts(); d.receives < most && d.deadLettered == 0 && m.reason == "" { // a later policy allows fewer
		return
	}
	hooked := slices.ContainsFunc(m.deliveries, func(d *delivery) bool { return d.deadLettered != 0 })
	// A copy whose sync has failed can be in the file. The message then stays, and no hook may be called.
	unsynced := slices.ContainsFunc(w.lives, func(l *life) bool { return l.failed == m.dead })
	readsPolicy := w.kind == sdk && (!w.consumerPolicy || w.countless || w.extraAttempts > 0)
	excused := (d.errorLogged || readsPolicy) && w.disturbed(d.taken, d.ended) || readsPolicy && d.unaware()
	if m.reason == "" && !excused {
		w.broken(3, "the dead letter of %v has no reason", d)
	} else if m.reason != "" && !hooked && !unsynced && !w.disturbed(m.dead, m.dead) {
		w.broken(3, "no hook was called for the dead letter of %v", d)
	}
}

func (w *world) checkExpiry(d *delivery) {
	if d.arrived != 0 && len(d.ends) != 1 && !d.cutOff() {
		w.broken(3, "the hooks report the ends %v for %v", d.ends, d)
	}
	if d.unaware() {
		return
	}
	disturbed := w.disturbed(min(d.exited, d.ended), d.ended) // a stalled handler returns after the end
	_, most := d.attempts()
	final := d.receives >= most || d.permanent && !d.interrupted() && !d.spared()
	if final && d.is("released") && (w.queuePolicy || w.consumerPolicy) && !disturbed {
		w.broken(3, "%v has failed for good, but was given back", d)
	}
	if !d.is("released") || d.hiddenUntil < d.expires+w.slack() || disturbed {
		return
	}
	if w.queuePolicy || w.consumerPolicy || !d.errorLogged {
		w.broken(3, "%v was given back until after its retention", d)
	}
}

func (l *life) checkWarning(own []*delivery) {
	w := l.w
	moves := !w.fifo && (w.kind == direct || w.kind == file) && slices.ContainsFunc(own, func(d *delivery) bool {
		return d.deadLettered != 0 && d.discards == nil
	})
	used := w.queuePolicy || !w.discards
	short := used && w.deadRetention <= l.retention && w.deadRetention != memsqs.Forever
	if l.warnings > 1 || l.warnings == 1 && !short || l.warnings == 0 && short && moves {
		w.broken(3, "%d warnings for retentions of %v and %v", l.warnings, l.retention, w.deadRetention)
	}
}

// Promise 4.

func (w *world) checkContext(d *delivery) {
	t, l := d.try, d.life
	if t == nil || t.to == never || d.is("lost") && d.ended <= t.from {
		return
	}
	timeout, stop := never, l.graceEnd()
	if l.timeout > 0 {
		timeout = t.from + l.timeout
	}
	if t.from > stop || t.from == stop && t.to > stop {
		stop = t.from + time.Second
		if share := time.Second / time.Duration(2+(l.prefetch-1)/l.handlers()); w.kind == sdk && l.prefetch > 0 && errors.Is(t.cause, pubsub.ErrStopped) &&
			(t.to >= t.from+share || slices.ContainsFunc(d.message.deliveries, d.followsLate)) {
			stop = min(stop, t.to)
		}
		for _, o := range w.deliveries() {
			if d.followsLate(o) && t.cause != nil && t.to == max(t.from, o.try.from+time.Second) {
				stop = min(stop, t.to)
			}
			if d.sharesLate(o) && errors.Is(t.cause, pubsub.ErrStopped) {
				stop = min(stop, t.to)
			}
		}
	}
	switch {
	case t.obeys && t.to > min(timeout, stop),
		errors.Is(t.cause, context.DeadlineExceeded) && t.to != timeout,
		errors.Is(t.cause, pubsub.ErrStopped) && t.to != stop:
		w.broken(4, "the handler of %v ran until %v (%v), not %v", d, t.to, t.cause, min(timeout, stop))
	case cmp.Or(t.deadline, never) != timeout, t.cause == context.DeadlineExceeded && t.ctxErr != t.cause:
		w.broken(4, "the context of %v has the deadline %v and the error %v; its timeout is at %v", d, t.deadline, t.ctxErr, timeout)
	}
}

func (w *world) checkBackoff(d *delivery) {
	if !d.is("released") || d.interrupted() && d.releasedFor == 0 || w.disturbed(d.taken, d.ended) {
		return
	}
	failed, backoff := d.exited, d.wantBackoff()
	if d.spared() {
		failed, backoff = d.ended, d.life.backoffAt(d.receives)
	}
	want := min(failed+backoff, d.taken+longest)
	slack := w.slack() + max(0, want-d.earliestLimit())
	if (d.hiddenUntil - max(want, failed)).Abs() > slack {
		w.broken(4, "%v is hidden until %v, not %v", d, d.hiddenUntil, want)
	}
	if d != d.message.latest() {
		if next := d.message.deliveries[d.receives]; next.taken < want-slack-w.clockSteps() && max(w.ahead, d.message.revived) < d.ended {
			w.broken(4, "%v came at %v, before the end of its backoff at %v", next, next.taken, want)
		}
	}
}

func (w *world) checkBatch(d *delivery) {
	t, l := d.try, d.life
	if t == nil || l.batchSize == 0 {
		return
	}
	due := func(d *delivery) bool { return d.collected(t.from) || d.pressed(t.from) }
	left := func(d *delivery) bool { return d.try == nil && d.entered != 0 && due(d) } // with a lost lease
	switch size := min(l.batchSize, l.handlers()); {
	case t.from > max(d.entered, l.stopped):
		w.broken(5, "%v waited in its batch until %v, after the stop at %v", d, t.from, l.stopped)
	case t.from > d.entered+l.batchWait, len(t.deliveries) > size,
		len(t.deliveries) < size && !slices.ContainsFunc(t.deliveries, due) && !slices.ContainsFunc(w.deliveries(), left):
		w.broken(4, "%v was in a batch of %d at %v", d, len(t.deliveries), t.from)
	}
}

func (l *life) checkThrottle(own []*delivery) {
	slices.SortFunc(own, func(a, b *delivery) int { return cmp.Compare(a.entered, b.entered) })
	for i, d := range own {
		running := slices.DeleteFunc(slices.Clone(own[:i]), func(o *delivery) bool { return o.exited <= d.entered })
		if d.exited > d.entered && len(running) >= l.runs*l.handlers() {
			l.w.broken(6, "%v was handled beyond the Concurrency", d)
		}
	}
	own = slices.DeleteFunc(slices.Clone(own), func(d *delivery) bool { return d.pressed(d.entered) })
	for i, d := range own {
		if slices.ContainsFunc(l.pauses, func(p span) bool { return p.from < d.entered && d.entered < p.to }) {
			l.w.broken(4, "%v was handled during a pause", d)
		}
		if n := l.rate.Messages; n > 0 && i >= n && d.entered-own[i-n].entered < l.rate.Per {
			l.w.broken(4, "%v was handled beyond the Rate", d)
		}
	}
}

// checkBusy checks that no message waits for nothing. All goroutines must be blocked.
func (l *life) checkBusy() {
	w, now := l.w, l.w.now()
	if w.kind == sdk || len(l.returns) > 0 || l.failed != 0 || w.disturbed(now, now) ||
		slices.ContainsFunc(l.pauses, func(p span) bool { return now < p.to }) {
		return
	}
	busy, recent := 0, 0
	for _, d := range w.deliveries() {
		if d.life == l && d.entered != 0 && d.exited == 0 {
			busy++
		}
		if d.life == l && d.entered != 0 && d.entered > now-l.rate.Per {
			recent++
		}
	}
	if busy > l.runs*l.handlers() {
		w.broken(6, "%d handlers run", busy)
	}
	if busy >= l.runs*l.handlers() || l.rate.Messages > 0 && recent >= l.rate.Messages {
		return
	}
	seen := make(map[string]bool)
	for _, m := range w.queue.Peek(1000) {
		d := w.messages[numberOf(m.Message)].latest()
		if m.State == memsqs.Visible && !seen[m.GroupID] && (d == nil || d.life.crashed == 0) { // after a crash, they take turns
			w.broken(4, "m%d waits at %v, although a handler is free", numberOf(m.Message), now)
		}
		seen[m.GroupID] = w.fifo
	}
}

// Promise 5.

func (l *life) checkReturns(own []*delivery) {
	w := l.w
	end := l.graceEnd()
	for _, d := range own {
		if d.try != nil && !d.try.obeys {
			end = max(end, d.try.to)
		}
	}
	for _, r := range l.returns {
		switch {
		case r.at > end+6*time.Second:
			w.broken(5, "Run returned %v after its Grace", r.at-end)
		case l.failed != 0 && errors.Is(r.err, errDisk):
		case r.err != nil && !(l.drain && errors.Is(r.err, context.Canceled)), !l.drain && r.at < l.stopped:
			w.broken(5, "Run returned %v at %v", r.err, r.at)
		case l.drain:
			l.checkDrain(r, own)
		}
	}
}

func (l *life) checkDrain(r runResult, own []*delivery) {
	w := l.w
	// Drain may end at any moment at which the queue is empty, and must end if it stays so.
	var queued []span
	for _, m := range w.messages {
		left := cmp.Or(l.left[m], never)
		if slices.Contains(l.backlog, m) {
			queued = append(queued, span{0, left})
		} else if m.sentIn == l {
			queued = append(queued, span{m.sent, left})
		}
	}
	work := slices.Clone(queued)
	for _, d := range w.deliveries() {
		// The Consumer keeps a message for its handler, even if it expires while it waits.
		if d.life == l && d.arrived != 0 {
			work = append(work, span{d.arrived, cmp.Or(d.entered, d.ended)})
		}
	}
	for _, d := range own {
		work = append(work, span{d.entered, max(cmp.Or(d.exited, never), d.ended)})
		if w.kind == sdk && !d.is("deleted") && (l.runs > 1 || d.is("lost") || d.message.leftBy != memsqs.EventDeleted) {
			work = append(work, span{d.ended, min(d.hiddenUntil+w.slack(), d.message.left+time.Minute)}) // counts can lag
		}
	}
	disturbed := w.disturbed(l.began, r.at)
	// If the count lags, nothing shows a message that a lost receive has taken.
	if r.err == nil && firstGap(queued, l.began, 0) > r.at && !(l.countsLag && w.net.down(l.began, r.at, lost)) {
		w.broken(5, "Drain returned at %v, but messages were left", r.at)
	}
	for m, left := range l.left {
		if r.err == nil && w.kind != sdk && l.started < left && left <= r.at && r.at <= left+100*time.Millisecond {
			w.meet("Drain in process: returns when a message is %s", m.leftBy)
		}
	}
	patience := 101*time.Millisecond + 3*w.slack()
	if done := firstGap(work, l.began, patience); done+patience < min(r.at, l.stopped) && !disturbed {
		w.broken(5, "Drain returned at %v, but nothing was left at %v", r.at, done)
	}
}

// firstGap returns the first time from t on after which no span begins or lasts for a while.
func firstGap(spans []span, t, while time.Duration) time.Duration {
	slices.SortFunc(spans, func(a, b span) int { return cmp.Compare(a.from, b.from) })
	for _, s := range spans {
		if s.from < t+while {
			t = max(t, s.to)
		}
	}
	return t
}

// Promise 6.

func (w *world) checkAlone(d *delivery, all []*delivery) {
	for _, o := range all {
		if d.try != nil && o.try != nil && d.excludes(o) && (d.try == o.try || o.try.from < d.try.to && d.try.from < o.try.to) {
			w.broken(6, "%v and %v were handled at the same time", d, o)
		}
	}
}

// Promise 7.

func (w *world) checkLease(d *delivery) {
	l := d.life
	if end := d.taken + l.lease(); w.fifo && d.arrived == 0 && !d.cutOff() && d.hiddenUntil < min(l.stopped, d.expires) && !l.drain &&
		w.net.down(d.taken, d.taken, lost) && !w.net.down(end-3*time.Second, end) && !w.net.down(d.taken, end, hangs, deaf) &&
		!w.net.down(d.taken+4*time.Minute, max(end, d.taken+4*time.Minute)) { // SQS forgets an attempt id
		w.broken(7, "the lost receive of %v was not repeated", d)
	}
	if !d.is("lost") || d.message.left != 0 && d.message.left < d.ended || d.unlucky() || d.blocked() || d.ended >= d.earliestLimit() {
		return
	}
	overdue := d.try != nil && !d.try.obeys && l.timeout > 0 && d.ended >= d.try.from+l.timeout && d.try.to >= d.ended-w.slack()
	// A release that has failed may have taken effect, so its backoff ends the lease.
	unsure := !d.succeeded && d.exited != 0 && d.exited < d.ended && w.disturbed(d.exited, d.ended) && d.ended >= d.exited+d.wantBackoff()
	if !overdue && !unsure {
		w.broken(7, "the lease of %v was lost at %v", d, d.ended)
	}
}
