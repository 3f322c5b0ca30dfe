package outbox

import (
	"slices"
	"strings"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/pubsub"
)

// A subscriber is the queue that has delivered a message to Once. It is zero for an unknown queue.
type subscriber struct {
	// name stays the same after a restart. But queues without a name of their own can share it with
	// unknown queues, and with those of another Box.
	name string

	// unique is never shared with another queue. If the queue has no name, it lasts as long as the Box.
	unique string
}

// subscriberOf identifies the queue whose message a handler has. Queues in process that have no name
// are numbered. The first keeps the empty name, so a single one is recognised after a restart.
func (b *Box) subscriberOf(q pubsub.Description, handler string) subscriber {
	name := q.Name()
	if name != "" || q.Local == nil {
		return subscriber{name: name, unique: name}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	n := slices.IndexFunc(b.unnamed[handler], func(other memsqs.AnyQueue) bool { return memsqs.SameQueue(other, q.Local) })
	if n < 0 {
		n, b.unnamed[handler] = len(b.unnamed[handler]), append(b.unnamed[handler], q.Local)
		if n == 1 {
			b.opts.Logger.Warn("outbox: Once gets jobs from several queues without a name, and may confuse them after a restart; set Config.Name", "handler", handler)
		}
	}
	name = strings.Repeat("#", n)
	return subscriber{name: name, unique: "box " + b.id + name}
}
