package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/oncemq/oncemq/internal/admin"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/cluster/replica"
	"github.com/oncemq/oncemq/internal/transport/throttle"
)

const (
	// handOverEvery is how often a drained node checks whether it has become the leader.
	handOverEvery = time.Second
	// maxHandOverPause limits the pause between two of its attempts to hand over.
	maxHandOverPause = 10 * time.Minute
)

// leadership implements admin.Leadership.
type leadership struct{ node *Node }

// Transfer implements admin.Leadership.
func (l *leadership) Transfer(ctx context.Context, to uint64) error {
	r := l.node.replica
	before := r.Status().Leader
	err := r.Transfer(ctx, command.NodeID(to))
	if errors.Is(err, replica.ErrNotLeading) {
		return fmt.Errorf("%w: %s", admin.ErrNotMoved, adminapi.Names(r.Names()).Explain(err.Error()))
	}
	if err == nil {
		l.node.opts.Logger.Info("leadership was moved", "event", "raft.handover", "from", before, "to", r.Status().Leader)
	}
	return err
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

// leaveLeading hands leadership over whenever this drained node has it and some voter is open to clients, until ctx
// ends. The pause after each attempt doubles, because a voter with a fault, such as a full disk, hands it back.
func (n *Node) leaveLeading(ctx context.Context) {
	pause := handOverEvery
	for throttle.Pause(ctx, handOverEvery) {
		if !n.leads() {
			continue
		}
		switch open := n.openVoters(ctx); len(open) {
		case 0:
			continue
		case 1:
			_ = n.replica.Transfer(ctx, command.NodeID(open[0])) // the next round repeats a failed attempt
		default:
			n.handOver(ctx)
		}
		throttle.Pause(ctx, pause)
		pause = min(2*pause, maxHandOverPause)
	}
}

// openVoters asks the other voters whether they are drained, and returns those that are not. It leaves out those
// that do not answer in time.
func (n *Node) openVoters(ctx context.Context) (open []uint64) {
	ctx, cancel := context.WithTimeout(ctx, 2*askTimeout)
	defer cancel()
	cluster, err := (&members{node: n}).Cluster(ctx)
	if err != nil {
		return nil
	}
	others := slices.DeleteFunc(cluster.OpenVoters(nil), func(voter uint64) bool { return voter == cluster.Node })
	for _, r := range n.askResources(ctx, others) {
		if !r.Drained {
			open = append(open, r.Node)
		}
	}
	return open
}
