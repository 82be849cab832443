package logins

import (
	"context"
	"fmt"
	"time"

	"github.com/oncemq/oncemq/internal/security/auth"
)

const (
	// maxCalls limits a node's concurrent calls to one source, and maxAdmitted those plus the ones that wait. That is
	// below the node's limit on unopened connections, so a source that hangs leaves room for local users.
	maxCalls, maxAdmitted = 16, 768
	// sourceTimeout limits a call with its wait. It leaves time to answer within a login's 10 s.
	sourceTimeout = 8 * time.Second
	// busyWait is how long a login beyond maxAdmitted waits for a place. Its client dials again as soon as it is turned
	// away, so without the wait a crowd would take the CPU time that the look-ups need.
	busyWait = 200 * time.Millisecond
)

// gate bounds the calls to a source in number and time.
type gate struct{ admitted, calling chan struct{} }

func newGate() gate { return gate{make(chan struct{}, maxAdmitted), make(chan struct{}, maxCalls)} }

var errBusy = fmt.Errorf("%w: too many logins are waiting for their source", auth.ErrLater)

// pass returns the result of call, or errBusy.
func (g gate) pass(ctx context.Context, call func(context.Context) error) error {
	return g.admit(ctx, func(ctx context.Context) error { return g.call(ctx, call) })
}

// admit is the first half of pass, for a login that may wait but need not call the source.
func (g gate) admit(ctx context.Context, login func(context.Context) error) error {
	select {
	case g.admitted <- struct{}{}:
		defer func() { <-g.admitted }()
	case <-time.After(busyWait):
		return errBusy
	}
	ctx, cancel := context.WithTimeout(ctx, sourceTimeout)
	defer cancel()
	return login(ctx)
}

// call is the second half of pass.
func (g gate) call(ctx context.Context, call func(context.Context) error) error {
	select {
	case g.calling <- struct{}{}:
		defer func() { <-g.calling }()
		return call(ctx)
	case <-ctx.Done():
		return errBusy
	}
}
