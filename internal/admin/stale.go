package admin

import (
	"context"
	"net/http"

	"github.com/oncemq/oncemq/internal/broker/state"
)

type staleKey struct{}

// withStale marks a GET that has the parameter stale=true. The mark is in the context, so that the requests which a
// diagnosis makes inherit it.
func withStale(r *http.Request) *http.Request {
	if r.Method != http.MethodGet || r.URL.Query().Get("stale") != "true" {
		return r
	}
	return r.WithContext(acceptStale(r.Context()))
}

func acceptStale(ctx context.Context) context.Context {
	return context.WithValue(ctx, staleKey{}, true)
}

// Replica is a node's copy of the state.
type Replica interface {
	// Read runs fn with the state after a read barrier, Look without one. fn must be quick and only read.
	Read(ctx context.Context, fn func(*state.View)) error
	ReadStale(ctx context.Context, fn func(*state.View)) error
}

// ReadState runs fn after a read barrier, or without one if ctx is that of a request that accepts a stale answer.
func ReadState(ctx context.Context, from Replica, fn func(*state.View)) error {
	if ctx.Value(staleKey{}) != nil {
		return from.ReadStale(ctx, fn)
	}
	return from.Read(ctx, fn)
}
