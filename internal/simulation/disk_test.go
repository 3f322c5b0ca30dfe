package simulation

import (
	"cmp"
	"context"
	"errors"

	"github.com/memsqs/memsqs"
)

var errDisk = errors.New("no space left on device")

// A disk makes the syncs of both queues slow during an outage, and fails them when it is full.
type disk struct{ w *world }

func (disk) Write(*memsqs.Change) error { return nil }

func (d disk) Sync() error { return d.SyncContext(context.Background()) }

func (d disk) SyncContext(ctx context.Context) error {
	w := d.w
	w.mu.Lock()
	l := w.lives[len(w.lives)-1]
	w.mu.Unlock()
	// The record counts each change as stored, so a crash must not meet a slow sync.
	if o := w.net.outageOf("Sync"); o.fault == slow && !l.crashes && !sleep(ctx.Done(), o.to-w.now()) {
		return ctx.Err()
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if l.fullAfter == 0 || w.now() < l.began+l.fullAfter {
		return nil
	}
	l.failed = cmp.Or(l.failed, w.now())
	w.note("the disk is full")
	return errDisk
}
