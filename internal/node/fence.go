package node

import (
	"context"
	"time"

	"github.com/oncemq/oncemq/internal/admin"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
)

const fencePoll = 10 * time.Millisecond

// probeWait is how long a connection has to show that its client still uses it. Only tests change it.
var probeWait = time.Second

// fence returns a token's ledger once its connection has ended, and ends a connection that is silent. If the client
// still answers there, the result is Connected. The token then comes from a spare socket, or from somebody else.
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
	read := func(m *state.Machine) command.Ledger { return m.Ledger(token) }
	before, err := admin.Ask(ctx, n.replica.Read, read)
	if err != nil || !before.Connected { // so a wrong token never causes a write
		return before, err
	}
	if _, err := n.replica.Request(ctx, &command.Fence{Session: before.Session, Step: command.FenceProbe}); err != nil {
		return before, err
	}
	for end := time.Now().Add(probeWait); time.Now().Before(end) && awaitPoll(ctx); {
		ledger, err := admin.Ask(ctx, n.replica.ReadStale, read)
		if err != nil || !ledger.Connected || ledger.SignsOfLife > before.SignsOfLife {
			return ledger, err
		}
	}
	if _, err := n.replica.Request(ctx, &command.Fence{Session: before.Session, Step: command.FenceClose}); err != nil {
		return before, err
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
