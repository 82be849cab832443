package faults

import (
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/internal/transport/faultproxy"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// Row 1.
func TestCommitsResumeAfterLeaderKill(t *testing.T) {
	t.Parallel()
	sc := New(t, Options{})
	sc.Run(func() {
		for range rounds {
			n := sc.Leader()
			sc.Kill(n)
			sc.Commits(1, failover)
			sc.For(time.Second)
			sc.Start(n)
		}
	})
}

// Row 3.
func TestKillOfAllNodesLosesNothing(t *testing.T) {
	t.Parallel()
	Need(t)
	sc := New(t, Options{})
	sc.Run(func() {
		sc.NewFreezer().Kill()
		sc.Start(sc.Nodes...)
		sc.Commits(progress, failover)
	})
}

// The leader is paused and resumed. It must not answer from its outdated state.
//
// Row 7.
func TestPausedLeaderIsReplaced(t *testing.T) {
	t.Parallel()
	sc := New(t, Options{})
	sc.Run(func() {
		for range rounds {
			n := sc.Leader()
			sc.Pause(n)
			sc.LeaderAmong(sc.Others(n), failover)
			sc.Commits(progress, failover)
			sc.Resume(n)
			n.WaitReady()
			sc.Commits(progress, failover)
		}
	})
}

// The leader is cut off from its peers, but not from its clients. All stalled traffic arrives in the end.
//
// Rows 16 and 25.
func TestIsolatedLeaderStepsDown(t *testing.T) {
	t.Parallel()
	sc := New(t, Options{Proxies: true})
	sc.Run(func() {
		n := sc.Leader()
		rejoin := sc.Isolate(n)
		sc.LeaderAmong(sc.Others(n), failover)
		sc.Commits(progress, failover)
		sc.Until(failover, "the isolated leader to step down", func() bool {
			st, err := n.Status(sc.ctx)
			return err == nil && st.Role != "leader"
		})
		sc.For(testkit.ByForm(time.Second, 5*time.Second))
		rejoin()
	})
}

// One follower is paused, the other loses power, and then the leader is paused. The two followers continue
// without it, and nothing accepted may be missing.
//
// Row 15.
func TestPauseAndPowerLossLoseNothing(t *testing.T) {
	t.Parallel()
	Need(t, "mkfs.ext4", "mount")
	sc := New(t, Options{Disks: NewLoopDisk})
	sc.Run(func() {
		for range rounds {
			leader := sc.Leader()
			followers := sc.Others(leader)
			late, other := followers[0], followers[1]
			sc.Pause(late)
			sc.Commits(3*progress, failover)
			sc.PowerLoss(other)
			sc.Pause(leader)
			sc.Resume(late)
			other.Start()
			sc.LeaderAmong(sc.Others(leader), 2*failover)
			sc.Commits(progress, failover)
			sc.Resume(leader)
			for _, n := range sc.Nodes {
				n.WaitReady()
			}
			sc.Commits(progress, failover)
		}
	})
}

// Two of five nodes are paused while the other three commit. One of those three loses power, the other two are
// paused, and the first two resume. Of the running nodes, only the one that lost power has the commits.
//
// Row 15.
func TestPauseAndPowerLossLoseNothingWithFiveNodes(t *testing.T) {
	t.Parallel()
	testkit.LongOnly(t)
	Need(t, "mkfs.ext4", "mount")
	sc := New(t, Options{Nodes: 5, Disks: NewLoopDisk})
	sc.Run(func() {
		leader := sc.Leader()
		others := sc.Others(leader)
		late, unplugged, informed := others[:2], others[2], []*cluster.Node{leader, others[3]}
		for _, n := range late {
			sc.Pause(n)
		}
		sc.Commits(3*progress, 2*failover)
		sc.PowerLoss(unplugged)
		for _, n := range informed {
			sc.Pause(n)
		}
		for _, n := range late {
			sc.Resume(n)
		}
		unplugged.Start()
		sc.LeaderAmong(others[:3], 2*failover)
		sc.Commits(progress, 2*failover)
		for _, n := range informed {
			sc.Resume(n)
		}
	})
}

// The clients' traffic to a node stalls, they fail over, and then the stalled traffic arrives.
//
// Row 26.
func TestLateClientTrafficChangesNothing(t *testing.T) {
	t.Parallel()
	sc := New(t, Options{Proxies: true})
	sc.Run(func() {
		for _, n := range testkit.ByForm(sc.Nodes[:1], sc.Nodes) {
			front := n.Proxy
			front.Set(faultproxy.ToServer, faultproxy.Conditions{Stall: true})
			sc.Note("client traffic to node %d is stalled", n.ID)
			sc.For(4 * time.Second) // clients fail over after 2 s of silence
			sc.Commits(progress, failover)
			front.Set(faultproxy.ToServer, faultproxy.Conditions{})
			sc.Note("the stalled traffic arrives")
			sc.Commits(progress, failover)
		}
	})
}

// ONCEMQ_LOSSES sets the number of power losses. "make test-power-loss" sets it.
//
// Row 38.
func TestPowerLossOfAllNodesLosesNothing(t *testing.T) {
	t.Parallel()
	Need(t, "mkfs.ext4", "mount")
	sc := New(t, Options{Disks: NewLoopDisk})
	sc.Run(func() {
		for range setting(t, "ONCEMQ_LOSSES", testkit.ByForm[uint64](1, 2)) {
			sc.PowerLoss(sc.Nodes...)
			sc.Start(sc.Nodes...)
			sc.Commits(progress, failover)
		}
	})
}

// A sync fails once on the leader. The node exits without retrying it, and the others take over.
//
// Row 44.
func TestFailedSyncStopsLeader(t *testing.T) {
	t.Parallel()
	syncFails(t, (*Scenario).Leader)
}

// syncFails makes one sync of a node fail. The node must exit, and the others must continue.
func syncFails(t *testing.T, victim func(sc *Scenario) *cluster.Node) {
	t.Helper()
	Need(t, "strace")
	sc := New(t, Options{})
	sc.Run(func() {
		n := victim(sc)
		n.ExpectEnd()
		end := sc.Trace(n, "fsync,fdatasync", "error=EIO:when=1")
		sc.ExitsWith(n, 1, failover)
		end()
		sc.Commits(progress, failover)
		sc.Start(n)
	})
}

// A bit flips in a synced part of one node's log. The node does not serve from that log, and recovers from the
// others.
//
// Row 56.
func TestFlippedBitInLogIsRepaired(t *testing.T) {
	t.Parallel()
	testkit.LongOnly(t)
	sc := New(t, Options{})
	sc.Run(func() {
		sc.Corrupt(sc.Follower(0), func(dir string) error { return flip(oldest(dir, "log/*.seg"), 4096+100) })
	})
}
