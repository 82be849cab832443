package cluster

import (
	"context"
	"math/rand/v2"
	"sync/atomic"
	"syscall"
	"time"
)

// Disruptions counts the faults that Disrupt has injected.
type Disruptions struct {
	Kills, Pauses atomic.Int64
}

// Disrupt picks a random node every 3 to 5 s, until ctx ends. It kills the node and restarts it 2 s later or,
// one time in four, pauses it for 2 s. It then waits until the node is ready, so all nodes are running when it
// returns.
func (c *Cluster) Disrupt(ctx context.Context, seed uint64, h *Disruptions) {
	rng := rand.New(rand.NewPCG(seed, 1))
	wait := func(d time.Duration) bool {
		timer := time.NewTimer(d)
		defer timer.Stop()
		select {
		case <-timer.C:
			return true
		case <-ctx.Done():
			return false
		}
	}
	for wait(3*time.Second + time.Duration(rng.Int64N(int64(2*time.Second)))) {
		n := c.Nodes[rng.IntN(len(c.Nodes))]
		if rng.IntN(4) == 0 {
			n.Signal(syscall.SIGSTOP)
			h.Pauses.Add(1)
			wait(2 * time.Second)
			n.Signal(syscall.SIGCONT)
		} else {
			n.Kill()
			h.Kills.Add(1)
			wait(2 * time.Second)
			n.Start()
		}
		n.WaitReady()
	}
}
