package sim

import (
	"context"
	"log/slog"
	"strings"
)

// errorLog is a node's log handler. An error that no injected fault explains is a violation (K14).
type errorLog struct{ n *node }

// explained lists the prefixes of errors that the injected clock and disk faults can cause.
var explained = []string{
	"this node's clock", "this node's disk", "this node's state lags", "this node's followers",
	"cannot create a checkpoint", "the cluster's time is ahead",
}

// Enabled implements slog.Handler.
func (c errorLog) Enabled(_ context.Context, level slog.Level) bool {
	return level >= slog.LevelError
}

// Handle implements slog.Handler.
func (c errorLog) Handle(_ context.Context, r slog.Record) error {
	for _, e := range explained {
		if strings.HasPrefix(r.Message, e) {
			c.n.w.count("error logged")
			return nil
		}
	}
	c.n.w.fail("K14", "n%d logs an error: %s", c.n.id, r.Message)
	return nil
}

// WithAttrs and WithGroup implement slog.Handler. Attributes are ignored.
func (c errorLog) WithAttrs([]slog.Attr) slog.Handler { return c }
func (c errorLog) WithGroup(string) slog.Handler      { return c }
