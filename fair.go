package memsqs

import "time"

// This file implements fair queues (section 17 of docs/sqs-behaviour.md). In a standard queue, each
// message group is a tenant. A tenant with many messages in flight is noisy, and the others are
// quiet. The messages of a noisy tenant are received last, so its backlog does not delay other
// tenants.
//
// Only the first visible message of each quiet tenant is in order.candidates. So making a tenant
// noisy removes just one message from that tree, however many messages the tenant has.

// A tenant is a message group of a standard queue.
type tenant struct {
	id       string
	number   uint64             // a serial number, which breaks ties in order.noisy
	visible  timeline[*message] // the tenant's visible messages, ordered by when they became visible
	inFlight int
	changed  int64 // when inFlight last changed

	noisy bool
}

// noisyMessages is the default NoisyThreshold. A tenant becomes noisy after a receive if all of
// these are true:
//   - It has at least NoisyThreshold messages in flight.
//   - It has more than a tenth of all messages in flight. If NoisyThreshold is set, that total
//     leaves out the messages that wait for a retry.
//   - It still has visible messages.
//
// It becomes quiet again when it has no visible messages, or has had none in flight for noisyTime.
var noisyMessages = 30 // a variable so that tests can change it

const noisyTime = 5 * time.Minute

func (o *order) newTenant(id string) *tenant {
	o.lastTenant++
	return &tenant{id: id, number: o.lastTenant}
}

// tenant returns the tenant of m, or nil if m has none.
func (m *message) tenant() *tenant {
	if m.group == nil {
		return nil
	}
	return m.group.tenant
}

// addFair adds a tenant's message that has become visible. If m is now the first message of a quiet
// tenant, it replaces the tenant's candidate.
func (o *order) addFair(m *message) {
	t := m.tenant()
	first, ok := t.visible.first()
	t.visible.insert(m.due, m)
	comesFirst := !ok || !first.before(m.due)
	if comesFirst && !t.noisy {
		if ok {
			o.removeCandidate(first.value)
		}
		o.addCandidate(m)
	}
}

// removeFair removes a tenant's visible message. If m was the tenant's candidate, the next message
// takes its place.
func (o *order) removeFair(m *message) {
	t := m.tenant()
	first, _ := t.visible.first()
	t.visible.remove(m.due)
	next, ok := t.visible.first()
	switch {
	case t.noisy && !ok:
		o.setNoisy(t, false)
	case !t.noisy && first.value == m:
		o.removeCandidate(m)
		if ok {
			o.addCandidate(next.value)
		}
	}
}

// place returns the key of a noisy tenant in order.noisy. Tenants with fewer messages in flight
// come first. Among tenants with none in flight, the one that has been idle longest comes first.
func (t *tenant) place() moment {
	if t.inFlight == 0 {
		return moment{t.changed - maxInstant, t.number}
	}
	return moment{int64(t.inFlight), t.number}
}

// countInFlight adds n to the number of messages that the tenant of m has in flight. It does
// nothing if m has no tenant.
func (o *order) countInFlight(m *message, n int, now int64) {
	t := m.tenant()
	if t == nil {
		return
	}
	if t.noisy {
		o.noisy.remove(t.place())
	}
	t.inFlight += n
	t.changed = now
	if t.noisy {
		o.noisy.insert(t.place(), t)
	}
}

// markNoisy makes the tenants of received messages noisy if they have too many in flight.
//
// A queue with its own threshold has few handlers, and ten handlers could never hold a tenth beside
// a hundred retrying messages. So the total of such a queue leaves those messages out. They still
// count for their own tenant, because its retries compete with other tenants for the handlers.
func (o *order) markNoisy(batch []*message, allInFlight, retrying, threshold int) {
	if threshold == 0 {
		threshold = noisyMessages
	} else {
		allInFlight -= retrying
	}
	for _, m := range batch {
		t := m.tenant()
		if t == nil || t.noisy {
			continue
		}
		tooMany := t.inFlight >= threshold && 10*t.inFlight > allInFlight
		if tooMany && t.visible.len() > 0 {
			o.setNoisy(t, true)
		}
	}
}

// setNoisy makes a quiet tenant noisy, or a noisy tenant quiet. To become noisy, t must have
// visible messages.
func (o *order) setNoisy(t *tenant, noisy bool) {
	t.noisy = noisy
	first, ok := t.visible.first()
	if noisy {
		o.removeCandidate(first.value)
		o.noisy.insert(t.place(), t)
		return
	}
	o.noisy.remove(t.place())
	if ok {
		o.addCandidate(first.value)
	}
}

// firstNoisy returns the first message of the noisy tenant with the fewest messages in flight, or
// nil if no tenant is noisy. Before it chooses, it makes a noisy tenant quiet if that tenant has
// had no message in flight for noisyTime.
func (o *order) firstNoisy(now int64) *message {
	for e, ok := o.noisy.first(); ok; e, ok = o.noisy.first() {
		t := e.value
		if t.inFlight > 0 || now-t.changed < int64(noisyTime) {
			first, _ := t.visible.first()
			return first.value
		}
		o.setNoisy(t, false)
	}
	return nil
}

// noisyTenants returns the ids of the noisy tenants.
func (o *order) noisyTenants() (ids []string) {
	for t := range o.noisy.from(beginning) {
		ids = append(ids, t.id)
	}
	return ids
}
