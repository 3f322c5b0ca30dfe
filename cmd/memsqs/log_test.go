package main

import (
	"context"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/memsqs/memsqs/durable"
)

func TestExpiryIsLoggedWithACureForTheCommand(t *testing.T) {
	file := writeQueue(t, time.Now().Add(-time.Hour))
	restart(t, "-data", file, "-queue", "q")

	stderr, err := os.Create(filepath.Join(t.TempDir(), "stderr"))
	require.NoError(t, err)
	defer stderr.Close()
	stopped, stop := context.WithCancel(t.Context())
	stop()
	shorter := writeConfig(t, `{"q": {"MessageRetentionPeriod": 60}}`)
	require.Zero(t, run(stopped, []string{"-addr", "127.0.0.1:0", "-data", file, "-config", shorter}, io.Discard, stderr))

	log, err := os.ReadFile(stderr.Name())
	require.NoError(t, err)
	require.Contains(t, string(log), `queue=q messages=2 retention=1m0s cure="raise MessageRetentionPeriod, up to 14 days, or receive the messages sooner"`)
}

// The startup output has this warning; see TestWrongRetentionLosesNothing.
func TestUnopenedQueueIsNotLoggedAgain(t *testing.T) {
	file := writeQueue(t, time.Now())
	var own, plain strings.Builder
	synctest.Test(t, func(t *testing.T) {
		both := slog.NewMultiHandler(newLogger(&own, slog.LevelInfo).Handler(), slog.NewTextHandler(&plain, nil))
		store, err := durable.Open(file, durable.Options{Logger: slog.New(both)})
		require.NoError(t, err)
		time.Sleep(time.Hour)
		require.NoError(t, store.Close())
	})
	require.Contains(t, plain.String(), "names=[q]")
	require.Empty(t, own.String())
}
