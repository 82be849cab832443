package replica

import (
	"sync"
	"sync/atomic"
	"time"
)

// leaderlessLimit is how long a node that is connected to a majority waits for a leader before it counts as cut off.
// An election takes less, and new clients should not be refused for it.
const leaderlessLimit = 3 * time.Second

// contact tracks whether the node can get commands committed, and reports changes to Options.CutOff. Having an
// epoch, the cluster's permission to serve clients, does not show that: an idle node keeps its epoch even after
// it has lost the majority.
type contact struct {
	lastLeader time.Duration // when a leader was last known; owned by the Raft step

	mu     sync.Mutex // orders the reports
	cutOff atomic.Bool
	ended  bool // the replica is stopping and has made its last report; guarded by mu
}

// update reports a change of contact after a Raft step. The node is cut off if it is connected neither to a
// majority nor to a leader, or if it has known no leader for leaderlessLimit. A standby always is, so that
// it admits no clients. In the demo's unsafe mode it never is.
func (k *contact) update(v *raftView, report func(bool)) {
	if v.lead != 0 {
		k.lastLeader = v.now
	}
	connected := v.majorityConnected() || (v.lead != 0 && !v.isLeader() && v.connected[v.lead])
	connected = connected && !v.standsBy(v.self)
	if cutOff := v.safety && (!connected || v.now-k.lastLeader > leaderlessLimit); cutOff != k.cutOff.Load() {
		k.set(cutOff, false, report)
	}
}

// set stores cutOff and passes it to report, which may be nil. After a call with final set, nothing more is
// reported.
func (k *contact) set(cutOff, final bool, report func(bool)) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.cutOff.Store(cutOff)
	if report != nil && !k.ended {
		report(cutOff)
	}
	k.ended = k.ended || final
}
