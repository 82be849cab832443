package node

import (
	"context"
	"time"

	"github.com/oncemq/oncemq/internal/admin"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
)

const fencePoll = 10 * time.Millisecond

// fenceWait is how long a connection has to finish its commits. Only tests change it.
var fenceWait = time.Second

// fence returns a token's ledger, once no commit that its client has sent so far can apply any more. It ends the
// client's connection only if that does not confirm this in time, because the token may come from a spare socket.
//
// It fails only when ctx ends, because a client that is turned away soon tries an address without its token.
func (n *Node) fence(ctx context.Context, token command.LedgerToken) (command.Ledger, error) {
	for {
		ledger, err := n.tryFence(ctx, token)
		if err == nil || !awaitPoll(ctx) {
			return ledger, err
		}
	}
}

func (n *Node) tryFence(ctx context.Context, token command.LedgerToken) (command.Ledger, error) {
	read := func(v *state.View) command.Ledger { return v.Ledger(token) }
	ledger, err := admin.Ask(ctx, n.replica.Read, read)
	session := ledger.Session
	if err != nil || session.IsZero() { // so a wrong token never causes a write
		return ledger, err
	}
	if _, err := n.replica.Request(ctx, &command.Fence{Session: session, Step: command.FenceAsk}); err != nil {
		return ledger, err
	}
	for end := time.Now().Add(fenceWait); ; {
		ledger, err = admin.Ask(ctx, n.replica.ReadStale, read) // this node has applied the request
		if err != nil || !ledger.Pending {
			return ledger, err
		}
		if time.Now().After(end) || !awaitPoll(ctx) {
			break
		}
	}
	if _, err := n.replica.Request(ctx, &command.Fence{Session: session, Step: command.FenceClose}); err != nil {
		return ledger, err
	}
	return admin.Ask(ctx, n.replica.Read, read)
}

// awaitPoll waits for fencePoll, and returns false if ctx ends first.
func awaitPoll(ctx context.Context) bool {
	select {
	case <-time.After(fencePoll):
		return true
	case <-ctx.Done():
		return false
	}
}
