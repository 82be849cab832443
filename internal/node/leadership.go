package node

import (
	"context"
	"errors"
	"fmt"

	"github.com/oncemq/oncemq/internal/admin"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/cluster/replica"
)

// leadership implements admin.Leadership.
type leadership struct{ node *Node }

// Transfer implements admin.Leadership.
func (l *leadership) Transfer(ctx context.Context, to uint64) error {
	r := l.node.replica
	before := r.Status().Leader
	err := r.Transfer(ctx, command.NodeID(to))
	if errors.Is(err, replica.ErrNotLeading) {
		return fmt.Errorf("%w: %w", admin.ErrNotMoved, err)
	}
	if err == nil {
		l.node.opts.Logger.Info("leadership was moved", "event", "raft.handover", "from", before, "to", r.Status().Leader)
	}
	return err
}

// Quorum implements admin.Leadership.
func (l *leadership) Quorum(context.Context) (admin.Quorum, error) {
	st := l.node.replica.Status()
	return admin.Quorum{MayStop: st.MayStop, Why: st.Stop}, nil
}

// handOver makes one attempt to move leadership to another node, if this node is the leader.
func (n *Node) handOver(ctx context.Context) {
	if st := n.replica.Status(); st.Leader != st.Node || st.Alone {
		return
	}
	if err := n.replica.StepDown(ctx); err != nil {
		n.opts.Logger.Debug("leadership was not transferred", "event", "raft.handover", "error", err)
	}
}
