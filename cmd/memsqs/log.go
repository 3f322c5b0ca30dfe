package main

import (
	"io"
	"log/slog"
	"strings"
)

// newLogger returns the logger of the program.
func newLogger(w io.Writer, level slog.Level) *slog.Logger {
	return slog.New(slog.NewTextHandler(w, &slog.HandlerOptions{Level: level, ReplaceAttr: replaceCure}))
}

// replaceCure replaces the advice of package durable for expired messages, because only a Go
// program can give a queue the retention memsqs.Forever.
func replaceCure(_ []string, a slog.Attr) slog.Attr {
	if a.Key == "cure" && strings.Contains(a.Value.String(), "memsqs.Forever") {
		return slog.String(a.Key, "raise MessageRetentionPeriod, up to 14 days, or receive the messages sooner")
	}
	return a
}
