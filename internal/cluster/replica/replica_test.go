package replica

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/cluster/peer"
	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/testing/testdisk"
)

// A single node is a cluster of one, and uses the same code path.
func TestSingleNodeKeepsWritesAcrossAKill(t *testing.T) {
	testdisk.InSimulatedTime(t, testSingleNodeKeepsWritesAcrossAKill)
}

func testSingleNodeKeepsWritesAcrossAKill(t *testing.T) {
	c := newCluster(t, 1, nil)
	m := c.nodes[1]
	for i := range 20 {
		c.write(m, fmt.Sprint(i))
	}
	if got, _, _ := m.box.counts(); got != 20 {
		t.Errorf("%d effects delivered, want 20", got)
	}
	c.kill(1)
	m = c.start(1)
	c.ready()
	if n := c.awaitSameBodies(); n != 20 {
		t.Errorf("%d bodies after a kill and a restart, want 20", n)
	}
	if got, _, _ := m.box.counts(); got != 0 {
		t.Errorf("%d effects from before the restart were delivered [1.2]", got)
	}
}

// A write through any node is applied exactly once on all nodes, and its effect goes only to that node.
func TestWritesThroughAnyNodeApplyOnce(t *testing.T) {
	testdisk.InSimulatedTime(t, testWritesThroughAnyNodeApplyOnce)
}

func testWritesThroughAnyNodeApplyOnce(t *testing.T) {
	c := newCluster(t, 3, nil)
	var wg sync.WaitGroup
	for _, m := range c.nodes {
		for w := range 4 {
			wg.Go(func() {
				for i := range 50 {
					c.write(m, fmt.Sprint(m.id, w, i))
				}
			})
		}
	}
	wg.Wait()
	if n := c.awaitSameBodies(); n != 600 {
		t.Errorf("%d bodies applied, want 600", n)
	}
	for _, m := range c.nodes {
		if got, _, _ := m.box.counts(); got != 200 {
			t.Errorf("node %d: %d effects delivered, want its own 200", m.id, got)
		}
	}
}

// If one entry is lost and a later one is not, the state reports the gap, and the node resends its records in
// order [1.1].
func TestLostEntryIsSentAgain(t *testing.T) {
	testdisk.InSimulatedTime(t, testLostEntryIsSentAgain)
}

func testLostEntryIsSentAgain(t *testing.T) {
	var mu sync.Mutex
	lose := map[string]bool{}
	c := newCluster(t, 3, func(o *Options) {
		o.Limits.EntryBytes = 1 // one record per entry
		o.testDrop = func(entry []byte) bool {
			mu.Lock()
			defer mu.Unlock()
			for text := range lose {
				if strings.Contains(string(entry), text) {
					delete(lose, text)
					return true
				}
			}
			return false
		}
	})
	for _, m := range []*member{c.follower(), c.leader()} {
		mu.Lock()
		lose["lost-one"], lose["lost-two"] = true, true
		mu.Unlock()
		for _, text := range []string{"before", "lost-one", "lost-two"} {
			m.Propose(body(text))
		}
		c.write(m, "after")
		m.box.mu.Lock()
		got := fmt.Sprintf("%q", m.box.got)
		m.box.mu.Unlock()
		want := fmt.Sprintf("%q", [][]byte{body("before"), body("lost-one"), body("lost-two"), body("after")})
		if got != want {
			t.Errorf("node %d applied %s, want %s", m.id, got, want)
		}
	}
	mu.Lock()
	defer mu.Unlock()
	if len(lose) != 0 {
		t.Errorf("not lost at all: %v", lose)
	}
	if n := c.awaitSameBodies(); n != 8 {
		t.Errorf("%d bodies, want 8", n)
	}
}

// The leader is killed under load. Everything that the survivors proposed is applied exactly once, and commits
// resume within 400 ms. The killed node then restarts and catches up.
func TestLeaderKilled(t *testing.T) { testdisk.InSimulatedTime(t, testLeaderKilled) }

func testLeaderKilled(t *testing.T) {
	c := newCluster(t, 3, nil)
	total := 0
	var gaps []time.Duration
	for round := range 3 {
		l := c.leader()
		var survivors []*member
		for _, m := range c.nodes {
			if m != l {
				survivors = append(survivors, m)
			}
		}
		var wg sync.WaitGroup
		began := make(chan struct{}, 2)
		for _, m := range survivors {
			wg.Go(func() {
				for i := range 60 {
					if i == 20 {
						began <- struct{}{}
					}
					c.write(m, fmt.Sprint(round, m.id, i))
				}
			})
		}
		<-began
		<-began
		at := time.Now()
		c.kill(l.id)
		c.write(survivors[0], "first after the kill")
		gaps = append(gaps, time.Since(at))
		wg.Wait()
		total += 121
		if n := c.awaitSameBodies(); n != uint64(total) {
			t.Fatalf("%d bodies applied, want %d", n, total)
		}
		c.start(l.id)
		c.ready()
	}
	c.awaitSameBodies()
	slices.Sort(gaps)
	t.Logf("from the kill to the next commit: %v", gaps)
	if gaps[1] > 400*time.Millisecond {
		t.Errorf("median %s from the kill of a leader to the next commit, want at most 400 ms", gaps[1])
	}
}

// A killed node's epoch ends at once, because two nodes have had their dials refused [1.2, 3.8].
func TestKilledNodeLosesItsEpochAtOnce(t *testing.T) {
	testdisk.InSimulatedTime(t, testKilledNodeLosesItsEpochAtOnce)
}

func testKilledNodeLosesItsEpochAtOnce(t *testing.T) {
	c := newCluster(t, 3, nil)
	f := c.follower()
	at := time.Now()
	c.kill(f.id)
	l := c.leader()
	c.wait("NodeDown", func() bool { e, _ := l.mach.Epoch(f.id); return e == 0 })
	if took := time.Since(at); took > time.Second {
		t.Errorf("the epoch ended after %s", took)
	}
}

// A node that is cut off keeps its epoch until its lease has expired. When it reconnects, it finds that the
// epoch has ended, closes its clients, and gets a new one [1.2, 3.8].
func TestCutOffNode(t *testing.T) { testdisk.InSimulatedTime(t, testCutOffNode) }

func testCutOffNode(t *testing.T) {
	c := newCluster(t, 3, nil)
	f := c.follower()
	f.WantLease(true)
	c.wait("a lease", func() bool { return time.Until(f.LeaseUntil()) > 0 })
	c.write(f, "before")
	c.awaitSameBodies() // so that the leader has applied f's epoch
	c.isolate(f.id, true)
	f.Propose(body("while cut off"))
	l := c.leaderExcept(f.id)
	c.wait("NodeDown", func() bool { e, _ := l.mach.Epoch(f.id); return e == 0 })
	if until := f.LeaseUntil(); time.Now().Before(until) {
		t.Errorf("the epoch was ended %s before the lease", time.Until(until))
	}
	c.isolate(f.id, false)
	c.wait("a new epoch", func() bool { _, begun, ended := f.box.counts(); return begun == 2 && ended == 1 })
	c.ready()
	c.write(f, "after")
	if n := c.awaitSameBodies(); n != 2 && n != 3 {
		t.Errorf("%d bodies", n)
	}
}

// leaderExcept waits until a node other than but is the leader, and returns it.
func (c *cluster) leaderExcept(but command.NodeID) (l *member) {
	c.t.Helper()
	c.wait("a leader of the others", func() bool {
		for _, m := range c.nodes {
			if m.id != but && m.Status().Role == roleLeader {
				l = m
			}
		}
		return l != nil
	})
	return l
}

// A leader that is cut off answers no barrier and applies nothing, while the others continue. What it proposes
// meanwhile is applied at most once [3.8].
func TestCutOffLeader(t *testing.T) { testdisk.InSimulatedTime(t, testCutOffLeader) }

func testCutOffLeader(t *testing.T) {
	c := newCluster(t, 3, nil)
	old := c.leader()
	c.isolate(old.id, true)
	answer := make(chan bool, 1)
	old.Barrier(func(ok bool) { answer <- ok })
	old.Propose(body("into the void"))
	l := c.leaderExcept(old.id)
	c.write(l, "the others go on")
	c.wait("NodeDown", func() bool { e, _ := l.mach.Epoch(old.id); return e == 0 })
	if got, _, _ := old.box.counts(); got != 0 {
		t.Error("a cut-off leader applied something")
	}
	c.isolate(old.id, false)
	if ok := <-answer; !ok {
		// The barrier succeeds if the node is back within 5 s.
		t.Error("no barrier after the partition healed")
	}
	c.wait("the old leader's new epoch", func() bool { _, begun, _ := old.box.counts(); return begun == 2 })
	c.ready()
	c.write(old, "back")
	c.awaitSameBodies()
}

// A barrier is answered only after everything that was committed before it is applied on this node.
func TestBarrier(t *testing.T) { testdisk.InSimulatedTime(t, testBarrier) }

func testBarrier(t *testing.T) {
	c := newCluster(t, 3, nil)
	f, l := c.follower(), c.leader()
	for i := range 50 {
		c.write(l, fmt.Sprint(i))
		seen := make(chan uint64, 1)
		f.Barrier(func(bool) { f.mach.mu.Lock(); defer f.mach.mu.Unlock(); seen <- f.mach.bodies })
		if n := <-seen; n != uint64(i+1) {
			t.Fatalf("after the barrier, %d bodies, want %d", n, i+1)
		}
	}
	c.wait("a lease", func() bool { return f.LeaseUntil().After(time.Now()) })
}

// A large body travels in parts and arrives complete. Records of other connections overtake it, but those of
// its own connection do not [5.2].
func TestParts(t *testing.T) { testdisk.InSimulatedTime(t, testParts) }

func testParts(t *testing.T) {
	var disks sync.RWMutex // log writes block while this is locked
	c := newCluster(t, 3, func(o *Options) {
		o.testFault = func() error {
			disks.RLock()
			defer disks.RUnlock()
			return nil
		}
	})
	f := c.follower()
	conn := func(id uint64, text string) []byte {
		return command.Append(nil, &command.QueueCreate{Conn: command.ConnID(id), Name: text})
	}
	large := conn(1, strings.Repeat("large ", 1<<18))
	disks.Lock() // once the first part is applied, the last is queued and cannot be overtaken
	f.Propose(slices.Clone(large))
	f.Propose(conn(1, "own"))
	f.Propose(conn(2, "other"))
	disks.Unlock()
	c.wait("all three", func() bool { got, _, _ := f.box.counts(); return got == 3 })
	want := [][]byte{conn(2, "other"), large, conn(1, "own")}
	for i := range want {
		if string(f.box.got[i]) != string(want[i]) {
			t.Errorf("place %d: %d bytes, want %d", i, len(f.box.got[i]), len(want[i]))
		}
	}
	if f.Backlog() != 0 {
		t.Errorf("backlog %d after everything is applied", f.Backlog())
	}
	c.awaitSameBodies()
	if f.mach.large != 1 {
		t.Errorf("%d bodies came in parts", f.mach.large)
	}
}

// An orderly stop answers the pending commands, ends the epoch, transfers leadership and flushes the state.
func TestStop(t *testing.T) { testdisk.InSimulatedTime(t, testStop) }

func testStop(t *testing.T) {
	c := newCluster(t, 3, nil)
	l := c.leader()
	for i := range 10 {
		l.Propose(body(fmt.Sprint(i)))
	}
	if err := l.Stop(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := <-l.ran; err != nil {
		t.Errorf("Run: %v", err)
	}
	if got, _, ended := l.box.counts(); got != 10 || ended != 1 {
		t.Errorf("%d effects, %d ends of the epoch; want 10 and 1", got, ended)
	}
	if l.Propose(body("late")) {
		t.Error("proposed to a stopped node")
	}
	delete(c.nodes, l.id)
	if l.Status().Role == roleLeader {
		t.Error("it has stopped without a hand-over")
	}
	c.write(c.leader(), "next")
	m := c.start(l.id)
	if m.start.Applied == 0 {
		t.Error("nothing was flushed")
	}
	c.ready()
	c.awaitSameBodies()
}

// The log is truncated only up to what is flushed and what every node has, so a node that was down still gets
// all entries [6.2].
func TestLogIsKeptForAStoppedNode(t *testing.T) {
	testdisk.InSimulatedTime(t, testLogIsKeptForAStoppedNode)
}

func testLogIsKeptForAStoppedNode(t *testing.T) {
	c := newCluster(t, 3, func(o *Options) {
		o.Limits = Limits{SegmentBytes: 64 << 10, LogFlushBytes: 128 << 10, MaintainEvery: 20 * time.Millisecond}
	})
	f := c.follower()
	l := c.leader()
	pad := strings.Repeat("x", 8<<10)
	c.kill(f.id)
	for i := range 60 {
		c.write(l, fmt.Sprint(i, pad))
	}
	if first := l.log.FirstIndex(); first > 20 {
		t.Fatalf("truncated to %d while a peer has almost nothing", first)
	}
	c.start(f.id)
	c.ready()
	c.wait("the truncation", func() bool {
		c.write(l, pad)
		for _, m := range c.nodes {
			if m.log.FirstIndex() < 30 {
				return false
			}
		}
		return true
	})
	c.awaitSameBodies()
	for _, id := range []command.NodeID{1, 2, 3} {
		c.kill(id)
	}
	for _, id := range []command.NodeID{1, 2, 3} {
		c.start(id)
	}
	c.ready()
	if n := c.awaitSameBodies(); n < 61 {
		t.Errorf("%d bodies after the restart of all", n)
	}
}

// The leader proposes a Tick when the state machine has work due, and at no other time [4.5].
func TestTicks(t *testing.T) { testdisk.InSimulatedTime(t, testTicks) }

func testTicks(t *testing.T) {
	c := newCluster(t, 1, nil)
	m := c.nodes[1]
	m.mach.mu.Lock()
	m.mach.due.Uptime = m.mach.uptime + 50
	m.mach.mu.Unlock()
	c.write(m, "so that the due moment is seen")
	c.wait("a tick", func() bool { m.mach.mu.Lock(); defer m.mach.mu.Unlock(); return m.mach.ticks == 1 })
	c.write(m, "after the tick")
	at := m.Status().Applied
	c.write(m, "one more entry")
	if got := m.Status().Applied; got != at+1 {
		t.Errorf("applied index %d after one entry on %d: ticks without need", got, at)
	}
}

// A node that has lost its directory does not vote under its old identity [8.2].
func TestEmptyDirectory(t *testing.T) { testdisk.InSimulatedTime(t, testEmptyDirectory) }

func testEmptyDirectory(t *testing.T) {
	c := newCluster(t, 3, nil)
	f := c.follower()
	c.write(f, "something to forget")
	c.kill(f.id)
	c.dirs[f.id] = t.TempDir()
	m := c.start(f.id)
	if err := <-m.ran; !errors.Is(err, ErrEmptyDirectory) || !strings.Contains(err.Error(), "belongs to cluster") {
		t.Errorf("Run: %v, want ErrEmptyDirectory", err)
	}
}

// After an older copy of its directory was put back, a node lacks entries that it acknowledged. It learns that
// from the leader, and stops (C14).
func TestOldCopyOfTheDirectoryStopsTheNode(t *testing.T) {
	testdisk.InSimulatedTime(t, testOldCopyOfTheDirectoryStopsTheNode)
}

func testOldCopyOfTheDirectoryStopsTheNode(t *testing.T) {
	c := newCluster(t, 3, nil)
	f, l := c.follower(), c.leader()
	c.kill(f.id)
	old := t.TempDir()
	if err := os.CopyFS(old, os.DirFS(c.dirs[f.id])); err != nil {
		t.Fatal(err)
	}
	f = c.start(f.id)
	c.ready()
	for range 20 {
		c.write(f, "something to forget")
	}
	c.wait("the same everywhere", func() bool { return f.Status().Applied == l.Status().Applied })
	c.kill(f.id)
	c.dirs[f.id] = old
	m := c.start(f.id)
	if err := <-m.ran; !errors.Is(err, storage.ErrCorrupt) || !strings.Contains(err.Error(),
		"this node acknowledged entry") {
		t.Errorf("Run: %v, want ErrCorrupt", err)
	}
	delete(c.nodes, f.id)
	c.ready()
	c.write(l, "the others go on")
}

// No cluster is bootstrapped until every node on the peer list has answered [8.2].
func TestBootstrapWaitsForAllNodes(t *testing.T) {
	testdisk.InSimulatedTime(t, testBootstrapWaitsForAllNodes)
}

func testBootstrapWaitsForAllNodes(t *testing.T) {
	c := emptyCluster(t, nil)
	for id := range command.NodeID(3) {
		c.place(id + 1)
	}
	c.start(1)
	c.start(2)
	// Two connections mean that the nodes have asked each other.
	c.wait("the dials", func() bool { c.wire.mu.Lock(); defer c.wire.mu.Unlock(); return len(c.wire.conns) >= 2 })
	if a, b := c.nodes[1].dir.Identity(), c.nodes[2].dir.Identity(); a.Cluster != [16]byte{} || b.Cluster != [16]byte{} {
		t.Fatal("two of three bootstrapped a cluster")
	}
	// A node that crashes during the bootstrap continues with the same directory.
	c.kill(2)
	c.start(2)
	c.start(3)
	c.ready()
	a, b := c.nodes[1].dir.Identity(), c.nodes[3].dir.Identity()
	if a.Cluster != b.Cluster {
		t.Error("two cluster ids")
	}
}

// A peer list that differs from the one at bootstrap is refused. Without a list, a node knows from its
// directory that it is one of three, and does not act as a majority by itself.
func TestDifferentPeerListIsRefused(t *testing.T) {
	testdisk.InSimulatedTime(t, testDifferentPeerListIsRefused)
}

func testDifferentPeerListIsRefused(t *testing.T) {
	c := newCluster(t, 3, nil)
	c.kill(1)
	opts := c.options(1, &recordingMailbox{})
	opts.Peers = map[command.NodeID]string{1: c.peers[1], 2: c.peers[2], 4: c.peers[3]}
	r, err := Open(opts)
	if err != nil {
		t.Fatal(err)
	}
	if err := r.Run(t.Context()); !errors.Is(err, storage.ErrForeign) {
		t.Errorf("Run: %v, want ErrForeign", err)
	}
	c.opts = func(o *Options) {
		if o.Node == 1 {
			o.Peers = map[command.NodeID]string{1: c.peers[1]}
		}
	}
	m := c.start(1)
	c.wait("a node without a list", func() bool { return m.Ready() == nil })
	if st := m.Status(); st.Alone || len(st.Peers) != 2 {
		t.Errorf("%+v", st)
	}
}

// A node with a directory from another cluster is refused by its peers, and does not disturb them.
func TestOtherCluster(t *testing.T) { testdisk.InSimulatedTime(t, testOtherCluster) }

func testOtherCluster(t *testing.T) {
	a, b := newCluster(t, 3, nil), newCluster(t, 3, nil)
	f := a.follower()
	a.kill(f.id)
	b.kill(f.id)
	foreign := *b
	foreign.peers, foreign.nodes, foreign.wire = a.peers, map[command.NodeID]*member{}, newWire(a.wire.network)
	m := foreign.start(f.id)
	t.Cleanup(func() { m.Close() })
	a.write(a.leader(), "goes on")
	a.wait("the foreign node's dials", func() bool { // the foreign node has dialled twice
		foreign.wire.mu.Lock()
		defer foreign.wire.mu.Unlock()
		return len(foreign.wire.conns) >= 2
	})
	for _, other := range a.nodes {
		if other.peers.Connected(uint64(f.id)) {
			t.Errorf("node %d talks to a node of another cluster", other.id)
		}
	}
	if m.Ready() == nil || m.Status().Leader != 0 {
		t.Error("a node of another cluster takes part")
	}
}

// A leader whose clock is wrong gives up leadership, and the log's wall-clock time does not follow that clock
// [4.5].
func TestWrongClock(t *testing.T) { testdisk.InSimulatedTime(t, testWrongClock) }

func testWrongClock(t *testing.T) {
	var wrong [4]atomic.Int64
	c := newCluster(t, 3, func(o *Options) {
		o.Limits.MaintainEvery = 50 * time.Millisecond
		o.WallClock = func() int64 { return time.Now().UnixMilli() + wrong[o.Node].Load() }
	})
	l := c.leader()
	wrong[l.id].Store(365 * 86_400_000)
	c.wait("another leader", func() bool { return l.Status().Role != roleLeader })
	c.write(c.leader(), "x")
	if wall, _ := l.mach.Times(); wall > time.Now().Add(2*time.Second).UnixMilli() {
		t.Errorf("the log's wall-clock time is %s", time.UnixMilli(wall))
	}
}

// After three ends of its epoch within 10 s, a node pauses before it asks for another [1.2].
func TestFlappingNodePauses(t *testing.T) { testdisk.InSimulatedTime(t, testFlappingNodePauses) }

func testFlappingNodePauses(t *testing.T) {
	c := newCluster(t, 1, nil)
	m := c.nodes[1]
	for i := range 3 {
		c.wait("an epoch", func() bool { _, begun, _ := m.box.counts(); return begun == i+1 })
		epoch, _, _ := m.proposals.currentEpoch()
		m.events.put(event{kind: evNote, from: 1, note: nodeDownNote(epoch)})
		c.wait("its end", func() bool { _, _, ended := m.box.counts(); return ended == i+1 })
	}
	testdisk.Advance(600 * time.Millisecond)
	if _, begun, _ := m.box.counts(); begun != 3 {
		t.Errorf("%d epochs, want 3 and a pause", begun)
	}
}

func nodeDownNote(epoch command.Epoch) peer.Note {
	return peer.Note{Kind: peer.NoteNodeDown, Index: uint64(epoch)}
}

// A large command arrives once and complete although its stream to the leader keeps breaking, and so does the
// next record [5.2].
func TestPartsOverBrokenStreams(t *testing.T) {
	testdisk.InSimulatedTime(t, testPartsOverBrokenStreams)
}

func testPartsOverBrokenStreams(t *testing.T) {
	c := newCluster(t, 3, nil)
	m := c.follower()
	done := make(chan error, 2)
	large := body(strings.Repeat("large", 600_000))
	m.propose(large, func(err error) { done <- err })
	m.propose(body("after"), func(err error) { done <- err })
	breaks := 0
	for answers := 0; answers < 2; {
		select {
		case err := <-done:
			answers++
			if err != nil {
				t.Errorf("answer %d: %v", answers, err)
			}
		case <-time.After(time.Duration(3+breaks) * memLatency): // each stream gets a little further
			if breaks++; breaks < 20 {
				c.wire.breakAll()
			}
		}
	}
	if breaks == 0 {
		t.Fatal("done before a stream could be broken")
	}
	if n := c.awaitSameBodies(); n != 2 {
		t.Errorf("%d bodies, want 2", n)
	}
	if got, _, ended := m.box.counts(); got != 2 || ended != 0 {
		t.Errorf("%d effects, %d ends of the epoch; want 2 and 0", got, ended)
	}
}
