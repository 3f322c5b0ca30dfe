package sqshttp

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBudget(1 << 20)
		take := func(ctx context.Context, n int64, want time.Duration) func() {
			t.Helper()
			start := time.Now()
			release, stalled := b.take(ctx, n)
			require.Equal(t, want, time.Since(start))
			require.Equal(t, want == stallTime, stalled)
			return release
		}
		release := take(t.Context(), 2<<20, 0) // too large, but alone
		take(t.Context(), smallSize, 0)()
		take(t.Context(), 1<<19, stallTime)()
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		take(ctx, 1<<19, time.Millisecond)()

		time.AfterFunc(stallTime/2, release)
		half := take(t.Context(), 1<<19, stallTime/2)
		take(t.Context(), 1<<19, 0)()
		half()
		half()
		require.Zero(t, b.used.Load())
	})
}
