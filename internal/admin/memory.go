package admin

import (
	"cmp"
	"context"
	"errors"
	"net/http"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/budget"
)

const (
	// smallBody is the size in bytes up to which a request's body is not charged to the budget. It is also the limit
	// for callers that are not authenticated, who must not make others wait.
	smallBody = 64 << 10
	// bodyCopies is how often a body is in memory while it is decoded and proposed.
	bodyCopies = 4
)

var errNoMemory = errors.New("this node's clients are using its memory; retry, here or on another node")

// reserve waits until the node's budget has bytes, and returns errNoMemory if ctx ends first. The caller must call
// release unless there is an error.
func (a *api) reserve(ctx context.Context, use budget.Use, bytes int64) (release func(), err error) {
	if a.Budget == nil || bytes < budget.Grain {
		return func() {}, nil
	}
	woken := make(chan struct{}, 1)
	hold := a.Budget.Hold(use, func() {
		select {
		case woken <- struct{}{}:
		default:
		}
	})
	for !hold.Await(bytes) {
		select {
		case <-woken:
		case <-ctx.Done():
			hold.Close()
			return nil, errNoMemory
		}
	}
	return hold.Close, nil
}

// reserveBody is reserve for the body of a request.
func (a *api) reserveBody(ctx context.Context, r *http.Request, n need) (release func(), err error) {
	size := min(r.ContentLength, maxBody)
	if size < 0 {
		size = maxBody
	}
	if size <= smallBody || n == public {
		size = 0
	}
	return a.reserve(ctx, budget.Input, bodyCopies*size)
}

// withMessage fills in m.Encoded for the time of a call of use. It returns command.ErrNoMessage if the message is gone.
func (a *api) withMessage(ctx context.Context, incarnation uint64, m *listedMessage, use func() error) error {
	release, err := a.reserve(ctx, budget.Output, int64(m.size))
	if err != nil {
		return err
	}
	defer release()
	storedIn := cmp.Or(m.storedIn, command.Incarnation(incarnation))
	m.Encoded, err = a.Node.Message(nil, storedIn, cmp.Or(m.storedAs, m.Position))
	if err == nil {
		err = use()
	}
	m.Encoded = nil
	return err
}
