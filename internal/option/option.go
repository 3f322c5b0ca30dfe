// Package option defines internal options for the methods of a queue. The options travel in the
// context, so they pass through types that wrap a queue, and add nothing to the public API.
package option

import "context"

// BeforeLoad is an option for Receive. The queue calls the function before it loads messages from a
// store, with the number of bytes that it is about to load. The function may block, because it runs
// in the caller's goroutine while the queue is unlocked.
type BeforeLoad func(size int64)

// Retry is an option for StartRedrive. It makes the redrive treat each message as RedriveMessages
// does: the message loses the attributes in DropAttributes, and is never dropped as a duplicate.
type Retry struct{ DropAttributes []string }

// Receives is an option for Send that sets the initial receive count of the message. Only package
// memsqstest uses it. The queues of that package always have a journal, so a queue without
// Config.Journals does not look for the option.
type Receives uint32

// GiveBack is an option for ChangeVisibility. With it, the call returns ErrReceiptHandleExpired if
// the message has been received again. Without it, a standard queue would take the message from its
// new receiver (rule 7.9).
type GiveBack bool

type key[O BeforeLoad | *Retry | Receives | GiveBack] struct{}

// With returns a copy of ctx that carries the option.
func With[O BeforeLoad | *Retry | Receives | GiveBack](ctx context.Context, option O) context.Context {
	return context.WithValue(ctx, key[O]{}, option)
}

// Get returns the option of type O in ctx, or the zero value if ctx has none.
func Get[O BeforeLoad | *Retry | Receives | GiveBack](ctx context.Context) O {
	option, _ := ctx.Value(key[O]{}).(O)
	return option
}
