package bridge

import (
	"sync/atomic"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
)

// Runs numbers the runs that a leader starts in one Raft term. A term has one leader, so the numbers rise across the
// whole cluster without a log entry. It is safe for concurrent use.
type Runs struct {
	Term  uint64
	count atomic.Uint32
}

func (r *Runs) next() uint64 { return r.Term<<32 | uint64(r.count.Add(1)) }

// Status is what a bridge is doing.
type Status struct {
	State command.BridgeState
	// Run is the number of its latest run, and Error its latest error or "".
	Run   uint64
	Error string
	// Peer is what it knows of the other broker.
	Peer command.BridgePeer
	// Attempt says how Run must be counted. The bridge waits for that, so report a change at once.
	Attempt command.AttemptKind
}

// reportEvery limits how often a bridge reports another error, because one that cannot connect has one for each host.
const reportEvery = 2 * time.Second

// Report returns the command that brings the replicated description of a bridge up to date, or nil if it is. node is
// the one that runs the bridge.
func (s Status) Report(have *state.BridgeInfo, node command.NodeID, now time.Time) *command.BridgeReport {
	if have.Key.IsZero() { // the cluster is below feature level 5, and stores no peer
		s.Peer = have.Peer
	}
	counted := have.Attempts.With(s.Run, s.Attempt) == have.Attempts
	newError := s.Error != "" && s.Error != have.Error
	unchanged := s.State == have.State && node == have.Node && s.Peer == have.Peer && counted
	errorDue := newError && now.Sub(time.UnixMilli(have.ErrorAt)).Abs() >= reportEvery
	if s.Run == 0 || (unchanged && !errorDue) {
		return nil
	}
	report := &command.BridgeReport{
		Name: have.Name, Revision: have.Revision, Run: s.Run, State: s.State, Peer: s.Peer, Attempt: s.Attempt,
	}
	if newError || s.State == command.BridgeConnecting || s.State == command.BridgeBlocked {
		report.Error = s.Error
	}
	return report
}
