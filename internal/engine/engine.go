// Package engine lets package pubsub watch a queue in process, without a method in the public API
// and without a call that a wrapper of the queue could see.
//
// A queue embeds a [Link], whose only method is unexported. Go promotes that method to every type
// that embeds the queue, and only this package can call it.
package engine

import (
	"context"
	"time"
)

// A Watcher watches one queue. While one of its methods is in use, the queue removes expired
// messages on time, even if nobody calls it.
type Watcher interface {
	// ReportExpiry calls report with the number of messages that have expired and have not been
	// reported yet, at most once a minute on the queue's clock. The queue is not locked meanwhile.
	// If a queue has several such functions, it calls only the newest.
	//
	// Stop reports the rest at once. After it has returned, report is not called again.
	ReportExpiry(report func(messages int, retention time.Duration)) (stop func())

	// AwaitRemoval waits until a message leaves the queue, the queue is closed, or ctx is done. It
	// returns at once unless the queue has the given number of messages.
	AwaitRemoval(ctx context.Context, messages int)
}

// A Link leads from a queue to its Watcher. It must have no exported fields or methods, because they
// would become those of the queue.
type Link struct{ to Watcher }

// NewLink returns a link to w.
func NewLink(w Watcher) Link { return Link{w} }

func (l *Link) watcher() Watcher { return l.to }

// Linked is the interface of the types that embed a Link.
type Linked interface{ watcher() Watcher }

// WatcherOf returns the Watcher of a queue. It returns nil for a nil interface, for a zero queue, and
// for a mock that embeds a nil queue.
func WatcherOf(q Linked) Watcher {
	if q == nil {
		return nil
	}
	defer func() { _ = recover() }() // only the call shows that an embedded queue is nil
	return q.watcher()
}
