package bubble

import (
	"reflect"
	"slices"
	"sync"
	"testing"
)

// This file serves tests that call synctest.Test themselves. Test and CheckConsumer do not use it.

// cleanUpLast is t.Cleanup, but f runs after all other cleanups. Those may stop a consumer or check
// a mock, so no time must pass before them.
//
// Package testing has no call for this, so cleanUpLast reorders its private list. If t has no such
// list, f runs in the usual order.
func cleanUpLast(t testing.TB, f func()) {
	t.Cleanup(f)
	mu, cleanups := fieldOf[sync.RWMutex](t, "mu"), fieldOf[[]func()](t, "cleanups")
	if mu == nil || cleanups == nil {
		return
	}
	mu.Lock()
	defer mu.Unlock()
	if n := len(*cleanups) - 1; n > 0 {
		*cleanups = slices.Concat((*cleanups)[n:], (*cleanups)[:n])
	}
}

// fieldOf returns a field of a *testing.T, or nil unless it has one with that name and type.
func fieldOf[F any](tb testing.TB, name string) *F {
	if t, ok := tb.(*testing.T); ok {
		if f := reflect.ValueOf(t).Elem().FieldByName(name); f.IsValid() && f.Type() == reflect.TypeFor[F]() {
			return (*F)(f.Addr().UnsafePointer())
		}
	}
	return nil
}
