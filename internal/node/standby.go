package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/oncemq/oncemq/internal/admin"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/cluster/replica"
)

// standbyShedOver is the period over which a node that has become a standby closes its client connections.
const standbyShedOver = 500 * time.Millisecond

// shedWhileStandby moves the node's clients away after a switchover, until ctx ends. Their commits in flight are
// answered first. The replica itself keeps new clients out.
func (n *Node) shedWhileStandby(ctx context.Context) {
	for tick := time.Tick(pollEvery); ; {
		select {
		case <-ctx.Done():
			return
		case <-tick:
		}
		if n.replica.Status().Standby {
			// This fails only if ctx ends.
			_ = n.server.Dismiss(ctx, standbyShedOver, "this node is now a standby: connect to the other site")
		}
	}
}

func showLag(l *replica.StandbyLag) *adminapi.Lag {
	if l == nil {
		return nil
	}
	return &adminapi.Lag{Seconds: l.Time.Seconds(), Bytes: l.Bytes, Unknown: l.Unknown}
}

// lagOf returns a standby's lag, or nil if it is not known.
func lagOf(st *replica.Status, node uint64) *adminapi.Lag {
	for i := range st.Standbys {
		if uint64(st.Standbys[i].Node) == node {
			return showLag(&st.Standbys[i])
		}
	}
	return nil
}

// Promote implements admin.Promoter.
func (m *members) Promote(ctx context.Context, start bool) (adminapi.Promotion, error) {
	r := m.node.replica
	plan, err := r.PlanPromotion(ctx)
	p := adminapi.Promotion{
		Site: plan.Site, Timeline: plan.Timeline, Node: uint64(plan.Chosen.Node), Entry: plan.Chosen.Index,
		Newest: time.UnixMilli(plan.Chosen.Wall).UTC(), SilentSeconds: plan.Chosen.Silence.Seconds(),
		Lag: showLag(plan.Chosen.Lag), Unreachable: []adminapi.Unreachable{},
	}
	for _, x := range r.Members() {
		if x.ID == plan.Chosen.Node {
			p.Name = x.Name
		} else if why := plan.Unreachable[x.ID]; why != nil {
			p.Unreachable = append(p.Unreachable, adminapi.Unreachable{Node: uint64(x.ID), Name: x.Name, Error: why.Error()})
		}
	}
	if err == nil && start {
		err = r.Promote(ctx, plan.Chosen.Node)
	}
	if errors.Is(err, replica.ErrNotPromotable) {
		err = fmt.Errorf("%w%w", admin.ErrNotPromotable, err)
	}
	return p, err
}
