package main

import (
	"context"
	"io"
	"log/slog"
	"strings"
)

// newLogger returns the logger of the program.
func newLogger(w io.Writer, level slog.Level) *slog.Logger {
	text := slog.NewTextHandler(w, &slog.HandlerOptions{Level: level, ReplaceAttr: replaceCure})
	return slog.New(withoutUnopened{text})
}

// withoutUnopened drops the warning of package durable about queues that the program has not
// opened. The startup output already has that warning, with the flags that serve such a queue.
type withoutUnopened struct{ slog.Handler }

func (h withoutUnopened) Handle(ctx context.Context, r slog.Record) error {
	if r.Message == "durable: messages wait in queues that the program has not opened" {
		return nil
	}
	return h.Handler.Handle(ctx, r)
}

func (h withoutUnopened) WithAttrs(attrs []slog.Attr) slog.Handler {
	return withoutUnopened{h.Handler.WithAttrs(attrs)}
}

func (h withoutUnopened) WithGroup(name string) slog.Handler {
	return withoutUnopened{h.Handler.WithGroup(name)}
}

// replaceCure rewrites the advice that package durable logs about expired messages. The original
// advice recommends the retention memsqs.Forever, which users of this command cannot set.
func replaceCure(_ []string, a slog.Attr) slog.Attr {
	if a.Key == "cure" && strings.Contains(a.Value.String(), "memsqs.Forever") {
		return slog.String(a.Key, "raise MessageRetentionPeriod, up to 14 days, or receive the messages sooner")
	}
	return a
}
