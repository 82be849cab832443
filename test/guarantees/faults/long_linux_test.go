package faults

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/internal/transport/faultproxy"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// Row 2.
func TestCommitsContinueAfterFollowerKill(t *testing.T) {
	testkit.LongOnly(t)
	sc := New(t, Options{})
	sc.Run(func() {
		for i := range 2 {
			n := sc.Follower(i)
			sc.Kill(n)
			sc.Commits(100, failover)
			sc.Start(n)
		}
	})
}

// All nodes are killed repeatedly, in every second round while they still replay their logs.
//
// Rows 4 and 5.
func TestRepeatedKillOfAllNodesLosesNothing(t *testing.T) {
	testkit.LongOnly(t)
	sc := New(t, Options{})
	sc.Run(func() {
		for i := range 12 {
			sc.Kill(sc.Nodes...)
			for _, n := range sc.Nodes {
				n.Start()
			}
			if i%2 == 0 {
				sc.For(time.Duration(20*i) * time.Millisecond)
				continue
			}
			sc.Commits(10, 2*failover)
		}
	})
}

// One node after the other gets SIGTERM, as in an upgrade.
//
// Rows 6 and 75.
func TestRollingRestartLosesNothing(t *testing.T) {
	testkit.LongOnly(t)
	sc := New(t, Options{})
	sc.Run(func() {
		for _, n := range sc.Nodes {
			n.Signal(syscall.SIGTERM)
			sc.Note("SIGTERM to node %d", n.ID)
			sc.ExitsWith(n, 0, failover)
			sc.Commits(20, failover)
			sc.Start(n)
		}
	})
}

// Row 9.
func TestNothingCommitsWhileMajorityIsPaused(t *testing.T) {
	testkit.LongOnly(t)
	sc := New(t, Options{})
	sc.Run(func() {
		for i := range 2 {
			list := []*cluster.Node{sc.Follower(0), sc.Follower(1)}
			if i == 1 {
				list[1] = sc.Leader()
			}
			sc.Pause(list...)
			sc.NoCommits(time.Second, 6*time.Second)
			sc.Resume(list...)
			sc.Commits(100, failover)
		}
	})
}

// The leader is frozen for 200 ms, repeatedly.
//
// Row 10.
func TestShortPausesCauseNoElectionStorm(t *testing.T) {
	testkit.LongOnly(t)
	Need(t)
	sc := New(t, Options{})
	sc.Run(func() {
		n, f := sc.Leader(), sc.NewFreezer()
		before, err := n.Status(sc.ctx)
		if err != nil {
			t.Fatal(err)
		}
		for range 15 {
			f.Freeze(n, true)
			sc.For(200 * time.Millisecond)
			f.Freeze(n, false)
			sc.For(300 * time.Millisecond)
		}
		sc.Commits(100, failover)
		after, err := sc.Leader().Status(sc.ctx)
		if err != nil {
			t.Fatal(err)
		}
		if after.Term > before.Term+2 {
			t.Errorf("%d terms in 15 pauses of 200 ms", after.Term-before.Term)
		}
	})
}

// Silent connections try to use up all file descriptors. The node keeps its clients, and can still create files
// for its log and state.
//
// Row 13.
func TestSilentConnectionsCannotExhaustDescriptors(t *testing.T) {
	testkit.LongOnly(t)
	Need(t, "prlimit")
	const limit = 100
	sc := New(t, Options{
		Wrap: func(int) []string { return []string{"prlimit", fmt.Sprintf("--nofile=%d", limit)} },
		Rate: 2000,
	})
	sc.Run(func() {
		n := sc.Leader()
		for range 3 { // the node closes silent connections after a while
			hangUp := sc.OpenSilent(n, 2*limit)
			sc.Commits(7000, 60*time.Second) // enough to create new files
			hangUp()
		}
		sc.Commits(100, failover)
	})
}

// Rows 17 and 18.
func TestCommitsContinueWithIsolatedFollower(t *testing.T) {
	testkit.LongOnly(t)
	sc := New(t, Options{Proxies: true})
	sc.Run(func() {
		for i := range 2 {
			rejoin := sc.Isolate(sc.Follower(i))
			sc.Commits(500, failover)
			sc.For(4 * time.Second)
			rejoin()
			sc.Commits(100, failover)
		}
	})
}

// The kernel drops all that the others send to the leader, and then all that a follower sends.
//
// Rows 19 and 20.
func TestCommitsContinueWithOneWayLinks(t *testing.T) {
	testkit.LongOnly(t)
	Need(t, "ip", "setpriv")
	sc := New(t, Options{Wrap: AsUsers})
	r := sc.NewRoutes()
	sc.Run(func() {
		n := sc.Leader()
		var restore []func()
		for _, other := range sc.Others(n) {
			restore = append(restore, r.Silence(other, n))
		}
		sc.LeaderAmong(sc.Others(n), failover)
		sc.Commits(100, failover)
		for _, h := range restore {
			h()
		}
		n.WaitReady()
		n = sc.Follower(0)
		undo := r.Silence(n, sc.Others(n)...)
		sc.Commits(500, failover)
		undo()
	})
}

// Two nodes cannot reach each other, but both reach the third.
//
// Row 21.
func TestCommitsContinueInPartialPartition(t *testing.T) {
	testkit.LongOnly(t)
	sc := New(t, Options{Proxies: true})
	sc.Run(func() {
		for i := range 2 {
			a, b := sc.Leader(), sc.Follower(i)
			sc.Link(a, b, faultproxy.Conditions{Stall: true})
			sc.Link(b, a, faultproxy.Conditions{Stall: true})
			sc.Commits(100, 2*failover)
			sc.For(4 * time.Second)
			sc.Commits(100, 2*failover)
			sc.Link(a, b, faultproxy.Conditions{})
			sc.Link(b, a, faultproxy.Conditions{})
			sc.Commits(100, failover)
		}
	})
}

// Row 22.
func TestCommitsContinueWithFlappingLink(t *testing.T) {
	testkit.LongOnly(t)
	sc := New(t, Options{Proxies: true})
	sc.Run(func() {
		a, b := sc.Leader(), sc.Follower(0)
		for i := range 60 {
			sc.PeerProxy(a, b).Refuse(i%2 == 0)
			sc.PeerProxy(b, a).Refuse(i%2 == 0)
			sc.For(100 * time.Millisecond)
		}
		sc.Commits(100, failover)
	})
}

// Row 24.
func TestCommitsContinueWithSlowLinks(t *testing.T) {
	testkit.LongOnly(t)
	sc := New(t, Options{Proxies: true, Rate: 20})
	sc.Run(func() {
		set := func(c faultproxy.Conditions) {
			for _, from := range sc.Nodes {
				for _, to := range sc.Others(from) {
					sc.Link(from, to, c)
				}
			}
		}
		set(faultproxy.Conditions{Delay: 100 * time.Millisecond})
		sc.Commits(50, 3*failover)
		set(faultproxy.Conditions{})
		sc.Commits(50, failover)
	})
}

// Row 28.
func TestClientsRecoverFromConnectionResets(t *testing.T) {
	testkit.LongOnly(t)
	Need(t, "ss")
	sc := New(t, Options{})
	sc.Run(func() {
		reset := 0
		for range 5 {
			for _, n := range sc.Nodes {
				_, port, _ := strings.Cut(n.AMQP, ":")
				out, err := exec.Command("ss", "-H", "-K", "dport", "=", port).Output()
				if err != nil {
					t.Fatal(err)
				}
				reset += strings.Count(string(out), "ESTAB")
				sc.Note("clients of node %d are reset:\n%s", n.ID, out)
			}
			sc.Commits(100, failover)
		}
		if reset == 0 {
			t.Error("no connection was reset")
		}
	})
}

// Row 31.
func TestFlippedBitBetweenNodesIsHarmless(t *testing.T) {
	testkit.LongOnly(t)
	sc := New(t, Options{Proxies: true})
	sc.Run(func() {
		for range 3 {
			a, b := sc.Leader(), sc.Follower(0)
			for _, p := range []*faultproxy.Proxy{sc.PeerProxy(a, b), sc.PeerProxy(b, a)} {
				p.Set(faultproxy.ToServer, faultproxy.Conditions{Flip: true})
				sc.Until(failover, "a bit to be flipped", func() bool { return p.Flipped(faultproxy.ToServer) })
				sc.Commits(100, failover)
			}
		}
	})
}

// Row 37.
func TestPowerLossOfOneNodeLosesNothing(t *testing.T) {
	testkit.LongOnly(t)
	Need(t, "mkfs.ext4", "mount")
	sc := New(t, Options{Disks: NewLoopDisk})
	sc.Run(func() {
		for range 2 {
			for _, n := range []*cluster.Node{sc.Leader(), sc.Follower(1)} {
				sc.PowerLoss(n)
				sc.Commits(100, failover)
				sc.Start(n)
			}
		}
	})
}

// Row 45.
func TestFailedSyncStopsFollower(t *testing.T) {
	testkit.LongOnly(t)
	syncFails(t, func(sc *Scenario) *cluster.Node { return sc.Follower(0) })
}

// A node's disk ignores syncs and then loses power. The node learns that it has lost entries, and fetches them.
//
// Row 46.
func TestNodeRefetchesWhatItsDiskDidNotSync(t *testing.T) {
	testkit.LongOnly(t)
	Need(t, "strace", "mkfs.ext4", "mount")
	sc := New(t, Options{Disks: NewLoopDisk})
	sc.Run(func() {
		n := sc.Follower(0)
		end := sc.Trace(n, "fsync,fdatasync", "retval=0")
		sc.Commits(200, failover)
		sc.PowerLoss(n)
		end()
		sc.Commits(100, failover)
		sc.StartCorrupt(n)
	})
}

// Row 52.
func TestReadOnlyFileSystemStopsNode(t *testing.T) {
	testkit.LongOnly(t)
	Need(t, "mkfs.ext4", "mount", "losetup")
	sc := New(t, Options{Disks: NewLoopDisk})
	sc.Run(func() {
		n := sc.Leader()
		sc.FailDisk(n)
		sc.ExitsWith(n, 1, failover)
		sc.Commits(100, failover)
		sc.Remount(n)
		sc.Start(n)
	})
}

// Row 53.
func TestLeadershipLeavesSlowDisk(t *testing.T) {
	testkit.LongOnly(t)
	Need(t, "strace")
	sc := New(t, Options{})
	sc.Run(func() {
		n := sc.Leader()
		end := sc.Trace(n, "fsync,fdatasync", "delay_enter=300000")
		sc.Commits(200, 2*failover)
		sc.LeaderAmong(sc.Others(n), 30*time.Second)
		sc.Commits(200, 2*failover)
		end()
		n.WaitReady()
	})
}

// A sync of the leader never returns. Leadership moves, and the node disconnects its clients and exits.
//
// Row 54.
func TestHungDiskStopsNode(t *testing.T) {
	testkit.LongOnly(t)
	Need(t, "strace")
	sc := New(t, Options{})
	sc.Run(func() {
		n := sc.Leader()
		n.ExpectEnd()
		end := sc.Trace(n, "fsync,fdatasync", "delay_enter=120000000")
		sc.LeaderAmong(sc.Others(n), 2*failover)
		sc.Commits(200, failover)
		sc.Until(time.Minute, "the node to give up", func() bool {
			text, err := os.ReadFile(n.LogPath)
			return err == nil && strings.Contains(string(text), "replica: the disk is not responding")
		})
		end() // strace keeps an exited process until the delay is over
		sc.ExitsWith(n, 1, failover)
		sc.Start(n)
		sc.Commits(100, failover)
	})
}

// The identity file, the node list, segments, tables and manifests are corrupted, truncated or deleted, and
// finally the whole directory is lost.
//
// Rows 57, 58, 60 and 64.
func TestMissingAndTruncatedFilesAreRepaired(t *testing.T) {
	testkit.LongOnly(t)
	sc := New(t, Options{})
	sc.Run(func() {
		for i, change := range []func(dir string) error{
			func(dir string) error { return os.Remove(oldest(dir, "log/*.seg")) },
			func(dir string) error { return flip(filepath.Join(dir, "STAMP"), 20) },
			func(dir string) error { return os.Truncate(oldest(dir, "log/*.seg"), 3*4096) },
			func(dir string) error { return os.Truncate(oldest(dir, "log/*.seg"), 0) },
			func(dir string) error { return os.Remove(filepath.Join(dir, "STAMP")) },
			func(dir string) error { return flip(filepath.Join(dir, "VOTERS"), 2) },
			func(dir string) error { return flip(newest(dir, "state/MANIFEST-*"), 40) },
			func(dir string) error { return os.Remove(oldest(dir, "state/*.sst")) },
			func(dir string) error { return os.Truncate(oldest(dir, "state/*.sst"), 1000) },
		} {
			n := sc.Follower(i % 2)
			if i%3 == 2 {
				n = sc.Leader()
			}
			sc.Corrupt(n, change)
			sc.Commits(100, failover)
		}
		sc.LoseDirectory(sc.Follower(0))
	})
}

// A node starts on an older copy of its directory, and fetches the entries that it had acknowledged since.
//
// Row 61.
func TestNodeOnOldCopyCatchesUp(t *testing.T) {
	testkit.LongOnly(t)
	sc := New(t, Options{})
	sc.Run(func() {
		n := sc.Follower(0)
		sc.Kill(n)
		old := n.Dir + ".old"
		sc.run("cp", "-a", n.Dir, old)
		sc.Start(n)
		sc.Commits(300, failover)
		sc.Kill(n)
		whole := n.Dir + ".whole"
		sc.run("mv", n.Dir, whole)
		sc.run("mv", old, n.Dir)
		sc.Note("an old copy is put back on node %d", n.ID)
		sc.StartCorrupt(n)
		sc.Commits(300, failover)
	})
}

// Corrupt stops a node, so that its state is flushed, calls change on its directory, and waits until it has
// recovered.
func (sc *Scenario) Corrupt(n *cluster.Node, change func(dir string) error) {
	sc.tb.Helper()
	forgetRecoveries(sc.tb, n.Dir)
	n.Signal(syscall.SIGTERM)
	sc.ExitsWith(n, 0, failover)
	if err := change(n.Dir); err != nil {
		sc.tb.Fatal(err)
	}
	sc.Note("the directory of node %d is corrupt", n.ID)
	sc.Commits(progress, failover)
	sc.StartCorrupt(n)
}

// LoseDirectory removes a node's directory. The node must refuse to start on an empty one, because it would
// vote under its old identity. The directory is then put back.
func (sc *Scenario) LoseDirectory(n *cluster.Node) {
	sc.tb.Helper()
	sc.Kill(n)
	whole := n.Dir + ".whole"
	sc.run("mv", n.Dir, whole)
	sc.Note("the directory of node %d is gone", n.ID)
	n.Start()
	n.ExpectEnd()
	sc.ExitsWith(n, 1, failover)
	sc.Commits(100, failover)
	sc.run("rm", "-rf", n.Dir)
	sc.run("mv", whole, n.Dir)
	sc.Start(n)
}

// Row 55.
func TestFileSizeLimitStopsNode(t *testing.T) {
	testkit.LongOnly(t)
	Need(t, "prlimit")
	sc := New(t, Options{})
	sc.Run(func() {
		n := sc.Follower(0)
		n.ExpectEnd()
		out, err := exec.Command("prlimit", "--pid", strconv.Itoa(n.PID()), "--fsize=1048576").CombinedOutput()
		if err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		sc.ExitsWith(n, 1, testkit.Patience) // it must first write beyond the limit, at the host's pace
		sc.Commits(100, failover)
		sc.Start(n)
	})
}
