package main

import (
	"context"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs"
	"github.com/memsqs/memsqs/durable"
	"github.com/memsqs/memsqs/memsqstest"
)

func TestReadyOnlyWhileTheConsumerRuns(t *testing.T) {
	memsqstest.Test(t, func(t *testing.T) {
		consumer := newConsumer(memsqstest.NewQueue(t, memsqs.Config{}))
		status := func() int {
			synctest.Wait()
			return call(ready(consumer), "GET", "/readyz").Code
		}
		require.Equal(t, http.StatusServiceUnavailable, status())
		ctx, stop := context.WithCancel(t.Context())
		go consumer.Run(ctx)
		require.Equal(t, http.StatusOK, status())
		stop()
		require.Equal(t, http.StatusServiceUnavailable, status())
	})
}

func TestLiveUntilTheStoreFails(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("Windows cannot remove an open file")
	}
	dir := t.TempDir()
	store, jobs, _ := openStore(t, dir)
	require.Equal(t, http.StatusOK, call(live(store), "GET", "/livez").Code)
	require.NoError(t, os.Remove(filepath.Join(dir, "queues.db")))
	require.ErrorIs(t, mailJob.Send(t.Context(), jobs, Mail{}), durable.ErrFailed)
	require.Equal(t, http.StatusServiceUnavailable, call(live(store), "GET", "/livez").Code)
}

func TestDashboardNeedsThePassword(t *testing.T) {
	h := dashboard("secret", memsqstest.NewQueue(t, memsqs.Config{}))
	anonymous := call(h, "GET", "/queues/")
	require.Equal(t, http.StatusUnauthorized, anonymous.Code)
	require.Contains(t, anonymous.Header().Get("WWW-Authenticate"), "Basic")

	for name, tt := range map[string]struct {
		user, password string
		status         int
	}{
		"any user":          {"anyone", "secret", http.StatusOK},
		"no user":           {"", "secret", http.StatusOK},
		"no password":       {"secret", "", http.StatusUnauthorized},
		"a longer password": {"anyone", "secrets", http.StatusUnauthorized},
	} {
		t.Run(name, func(t *testing.T) {
			r := httptest.NewRequest("GET", "/queues/", nil)
			r.SetBasicAuth(tt.user, tt.password)
			w := httptest.NewRecorder()
			h.ServeHTTP(w, r)
			require.Equal(t, tt.status, w.Code)
		})
	}
}
