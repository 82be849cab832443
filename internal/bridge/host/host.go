// Package host runs a cluster's bridges on its leader. It gives package bridge its goroutines, sockets and clock, and
// reports what each bridge is doing to the replicated state.
package host

import (
	"context"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncemq/oncemq/internal/bridge"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/budget"
)

// pollEvery is how often a node looks for changes of leadership and of the bridges.
const pollEvery = 200 * time.Millisecond

// Replica is the node's copy of the replicated state.
type Replica interface {
	// ReadStale runs fn on the state. If it returns an error, fn may still run.
	ReadStale(ctx context.Context, fn func(*state.View)) error
	// Request proposes a command, and waits for its effect.
	Request(ctx context.Context, cmd command.Command) (command.Effect, error)
	// ClusterTime converts a time of this node's clock to the cluster's.
	ClusterTime(t time.Time) time.Time
}

// Host runs bridges. Set all exported fields before calling Run.
type Host struct {
	Node    command.NodeID
	Replica Replica
	// Term returns the Raft term in which this node leads, or 0 if it does not lead.
	Term func() uint64
	// DialLocal connects to this node as command.BridgePrincipal.
	DialLocal func() (net.Conn, error)
	// SecretsDir returns the current directory of the secrets that bridges name, or "".
	SecretsDir func() string
	// Budget limits the messages in flight.
	Budget *budget.Budget
	Logger *slog.Logger

	runs    *bridge.Runs
	workers map[string]*worker
	halted  map[string]uint64 // the revision whose halt was logged, by name
	wake    chan struct{}     // asks for a poll before the next tick
	running sync.WaitGroup
	share   atomic.Int64 // of the memory for bridges, for each one
}

// Run runs the bridges whenever this node leads, until ctx ends. It returns once they have stopped.
func (h *Host) Run(ctx context.Context) {
	h.workers = map[string]*worker{}
	h.halted = map[string]uint64{}
	h.runs = &bridge.Runs{}
	h.wake = make(chan struct{}, 1)
	defer h.running.Wait()
	tick := time.NewTicker(pollEvery)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			h.poll(ctx)
		case <-h.wake:
			h.poll(ctx)
		case <-ctx.Done():
			return
		}
	}
}

// poll starts and stops workers to match the state, and reports for the others.
func (h *Host) poll(ctx context.Context) {
	limited, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	wanted := map[string]*state.BridgeInfo{}
	if term := h.Term(); term != 0 {
		found := make(chan []state.BridgeInfo, 1)
		if h.Replica.ReadStale(limited, func(v *state.View) { found <- v.Bridges(time.Now().UnixMilli()) }) != nil {
			return
		}
		for _, info := range <-found {
			if info.State.Active() {
				wanted[info.Name] = &info
			} else if info.State == command.BridgeHalted && h.halted[info.Name] != info.Revision {
				h.halted[info.Name] = info.Revision
				h.Logger.Error("a bridge has halted, and needs an operator", "event", "bridge.halted",
					"bridge", info.Name, "error", info.Error)
			}
		}
		if term != h.runs.Term {
			h.runs = &bridge.Runs{Term: term}
		}
	}
	h.share.Store(h.Budget.Limits().Bridges / int64(max(1, len(wanted))))
	for name, w := range h.workers {
		if info := wanted[name]; info != nil && !w.cfg.Outdated(info) && w.cfg.Runs == h.runs {
			w.observe(info)
			h.report(limited, w.status(), info)
		} else {
			w.stop()
			if w.stopped() {
				delete(h.workers, name)
			}
		}
	}
	for name, info := range wanted {
		if h.workers[name] == nil {
			w, run := newWorker(ctx, bridge.Config{BridgeInfo: *info, Runs: h.runs, FairShare: h.share.Load}, h)
			h.workers[name] = w
			h.running.Go(run)
		}
	}
}

// report brings the state up to date. After a failure, the next poll tries again.
func (h *Host) report(ctx context.Context, status bridge.Status, have *state.BridgeInfo) {
	report := status.Report(have, h.Node, time.Now())
	if report == nil {
		return
	}
	if _, err := h.Replica.Request(ctx, report); err != nil || report.State == have.State {
		return
	}
	log := h.Logger.With("bridge", have.Name, "state", report.State.String())
	switch report.State {
	case command.BridgeHalted: // poll logs that
	case command.BridgeBlocked, command.BridgeConnecting:
		log.Warn("a bridge moves no messages", "event", "bridge.stalled", "error", status.Error)
	default:
		log.Info("a bridge has changed its state", "event", "bridge.state")
	}
}
