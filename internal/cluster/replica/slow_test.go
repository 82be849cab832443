package replica

import (
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.etcd.io/raft/v3"

	"github.com/oncemq/oncemq/internal/testing/testdisk"
)

// Nodes must elect a leader even if a sync takes longer than the initial pause between two campaigns.
func TestElectionOnSlowDisks(t *testing.T) { testdisk.InSimulatedTime(t, testElectionOnSlowDisks) }

func testElectionOnSlowDisks(t *testing.T) {
	const slow = 150 * time.Millisecond
	c := newCluster(t, 3, func(o *Options) {
		o.testFault = func() error {
			testdisk.Advance(slow)
			return nil
		}
	})
	c.write(c.follower(), "before")
	c.kill(c.leader().id)
	c.write(c.leader(), "after") // without the growing pause, this would never find a leader
}

// A leader whose disk hangs transfers leadership to a node with a working disk, and catches up when its own
// works again.
func TestHungDiskOfTheLeader(t *testing.T) { testdisk.InSimulatedTime(t, testHungDiskOfTheLeader) }

func testHungDiskOfTheLeader(t *testing.T) {
	var hung atomic.Uint64 // the ID of the node whose disk hangs
	resume := make(chan struct{})
	c := newCluster(t, 3, func(o *Options) {
		o.testFault = func() error {
			if hung.Load() == uint64(o.Node) {
				<-resume
			}
			return nil
		}
	})
	release := sync.OnceFunc(func() { close(resume) })
	t.Cleanup(release) // runs before the cluster's cleanup
	old, other := c.leader(), c.follower()
	c.write(other, "before")
	hung.Store(uint64(old.id))
	c.write(other, "meanwhile")
	c.wait("another leader", func() bool {
		s := other.Status()
		return s.Leader != 0 && s.Leader != old.id
	})
	c.write(other, "under the new leader")
	hung.Store(0)
	release()
	c.ready()
	c.write(old, "healed")
	if n := c.awaitSameBodies(); n != 4 {
		t.Errorf("%d bodies, want 4", n)
	}
}

// Cluster uptime stops while the leader's process is paused, because no client can use its grace period then
// [4.5].
func TestUptimeStopsWhileTheLeaderIsPaused(t *testing.T) {
	c := &consensus{
		raftView: raftView{limits: Limits{}.withDefaults(), role: raft.StateLeader, logger: slog.New(slog.DiscardHandler)},
		liveness: newLiveness(), clock: logClock{uptime: 1000},
	}
	c.elected()
	c.now = time.Minute
	c.afterPause(time.Minute)
	tick := c.limits.Tick.Milliseconds()
	if _, uptime := c.clock.times(&c.raftView); uptime < 1000 || uptime > 1000+tick {
		t.Errorf("uptime went from 1000 to %d in a pause of a minute, want at most %d", uptime, 1000+tick)
	}
}
