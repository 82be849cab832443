package replica

import (
	"sync"
	"sync/atomic"
	"time"
)

// leaderlessLimit is how long a node that is connected to a majority waits for a leader before it counts as cut off.
// An election takes less, and new clients should not be refused for it.
const leaderlessLimit = 3 * time.Second

// contact tracks whether the node can get commands committed, and reports changes to Options.CutOff. The epoch
// cannot serve for that, because an idle node keeps its epoch without a majority.
type contact struct {
	lastLeader time.Duration // when a leader was last known; owned by the Raft step

	mu     sync.Mutex // orders the reports
	cutOff atomic.Bool
	ended  bool // the final value has been reported; guarded by mu
}

// update is called after every Raft step.
func (k *contact) update(c *consensus, report func(bool)) {
	if c.lead != 0 {
		k.lastLeader = c.now
	}
	connected := c.majorityConnected() || c.lead != 0 && !c.isLeader() && c.failover.up[c.lead]
	if cutOff := c.safety && (!connected || c.now-k.lastLeader > leaderlessLimit); cutOff != k.cutOff.Load() {
		k.set(cutOff, false, report)
	}
}

// set reports a value, unless the final one has been reported. report may be nil.
func (k *contact) set(cutOff, final bool, report func(bool)) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.cutOff.Store(cutOff); report != nil && !k.ended {
		report(cutOff)
	}
	k.ended = k.ended || final
}
