package node

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/oncemq/oncemq/internal/admin"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
)

// stopAllowance is how long systemd must let a node stop after its drain, as the unit's TimeoutStopSec does.
const stopAllowance = 2 * time.Minute

// service drains, undrains and rebalances the node's clients. It implements admin.Service.
type service struct {
	node *Node

	mu     sync.Mutex
	cancel func()         // cancels the current background task, or is nil; guarded by mu
	ended  bool           // no new task may start; guarded by mu
	tasks  sync.WaitGroup // counts the running tasks
}

func (s *service) drained() bool { return s.node.server.Drained() }

// Service implements admin.Service.
func (s *service) Service() adminapi.NodeService {
	st := s.node.replica.Status()
	return adminapi.NodeService{
		Node: uint64(st.Node), Drained: s.drained(), Leads: st.Leader == st.Node, Connections: s.node.server.Stats().Connections,
	}
}

// begin cancels the current background task and starts fn as the new one.
func (s *service) begin(fn func(ctx context.Context)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ended {
		return
	}
	if s.cancel != nil {
		s.cancel()
	}
	ctx, cancel := context.WithCancel(context.Background())
	s.cancel = cancel
	s.tasks.Go(func() { defer cancel(); fn(ctx) })
}

// end cancels the background task, waits for it, and prevents new ones.
func (s *service) end() {
	s.mu.Lock()
	s.ended = true
	if s.cancel != nil {
		s.cancel()
	}
	s.mu.Unlock()
	s.tasks.Wait()
}

// Drain implements admin.Service. It moves leadership before the clients, so that they find a leader as soon as
// they reconnect.
func (s *service) Drain(over, grace time.Duration) adminapi.NodeService {
	if !s.drained() {
		s.node.opts.Logger.Info("the node is drained", "event", "node.service", "node", s.node.opts.Config.Node,
			"over", over, "grace", grace)
	}
	s.node.server.StopAccepting()
	s.node.replica.SetDrained(true)
	s.begin(func(ctx context.Context) {
		s.node.handOver(ctx)
		if err := s.node.moveClients(ctx, func() error { return s.node.server.Drain(ctx, over, grace) }); err != nil {
			return
		}
		s.node.opts.Logger.Info("the node has no clients left", "event", "node.service", "node",
			s.node.opts.Config.Node)
		s.node.leaveLeading(ctx)
	})
	return s.Service()
}

// drainToStop lets the clients of a stopping node finish the messages that they hold, for up to the setting drain-time.
func (s *service) drainToStop(ctx context.Context) {
	n, limit := s.node, s.node.opts.Config.DrainTime
	if limit == 0 {
		return
	}
	n.opts.notify(fmt.Sprint("EXTEND_TIMEOUT_USEC=", (limit + stopAllowance).Microseconds()))
	if err := n.moveClients(ctx, func() error { return n.server.DrainToStop(ctx, limit) }); err != nil {
		n.opts.Logger.Warn("clients still hold messages after drain-time, so these go to other consumers",
			"event", "node.service", "node", n.opts.Config.Node, "connections", n.server.Stats().Connections)
	}
}

// Undrain implements admin.Service.
func (s *service) Undrain() adminapi.NodeService {
	s.begin(func(context.Context) {})
	s.node.server.Undrain()
	s.node.replica.SetDrained(false)
	s.node.opts.Logger.Info("the node is open to clients", "event", "node.service", "node", s.node.opts.Config.Node)
	return s.Service()
}

// Rebalance implements admin.Service. It uses the replicated connection counts, so all nodes compute the same
// average. Nodes that avoid leading get no share, unless no other node takes clients.
func (s *service) Rebalance(ctx context.Context, over time.Duration) (adminapi.Rebalanced, error) {
	counts, err := s.node.connections(ctx)
	if err != nil {
		return adminapi.Rebalanced{}, err
	}
	avoiding := s.node.avoidingNodes()
	keepsNone := s.node.opts.Config.AvoidLeading
	if keepsNone && !s.node.hasBetterChoice(ctx, avoiding) {
		avoiding, keepsNone = nil, false
	}
	all := 0
	up := 0
	own := 0
	for _, c := range counts {
		if !c.up {
			continue
		}
		all += c.connections
		if !slices.Contains(avoiding, c.node) {
			up++
		}
		if c.node == s.node.replica.Status().Node {
			own = c.connections
		}
	}
	r := adminapi.Rebalanced{Connections: own, Average: (all + max(up, 1) - 1) / max(up, 1)}
	r.Closing = max(own-r.Average, 0)
	if keepsNone {
		r.Closing = own
	}
	if r.Closing > 0 && !s.drained() {
		s.node.opts.Logger.Info("closing connections to rebalance", "event", "node.service", "connections", own,
			"average", r.Average, "closing", r.Closing, "over", over)
		s.begin(func(ctx context.Context) {
			_ = s.node.moveClients(ctx, func() error {
				return s.node.server.Shed(ctx, r.Closing, over, adminapi.DefaultGrace)
			})
		})
	}
	return r, nil
}

// nodeCount is the number of clients that one member has.
type nodeCount struct {
	node        command.NodeID
	up          bool // it can serve clients
	connections int
}

// connections counts the clients of each member, after a read barrier.
func (n *Node) connections(ctx context.Context) ([]nodeCount, error) {
	return admin.Ask(ctx, n.replica.Read, countsOf)
}

// countsOf counts the clients of each member, in the order of m.Members.
func countsOf(v *state.View) []nodeCount {
	var all []nodeCount
	at := map[command.NodeID]int{}
	for _, x := range v.Members() {
		at[x.ID] = len(all)
		all = append(all, nodeCount{node: x.ID, up: x.Up && !x.StandsBy()})
	}
	for _, c := range v.Connections() {
		if i, ok := at[c.Node]; ok {
			all[i].connections++
		}
	}
	return all
}
