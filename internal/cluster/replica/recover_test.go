package replica

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/testing/testdisk"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// recoverNode starts a node, and reopens it whenever it asks for that, as package node does, until it is ready.
// It also returns how often the node was reopened.
func (c *cluster) recoverNode(id command.NodeID) (m *member, recovered int) {
	c.t.Helper()
	if m = c.nodes[id]; m == nil {
		m = c.start(id)
	}
	deadline := time.After(testkit.Patience)
	for m.Ready() != nil {
		select {
		case err := <-m.ran:
			recovered++
			m = c.reopen(id, err)
		case <-deadline:
			c.t.Fatalf("node %d isn't ready: %v", id, m.Ready())
		case <-time.After(5 * time.Millisecond):
		}
	}
	return m, recovered
}

// reopen restarts a node after checking that it stopped in order to be reopened.
func (c *cluster) reopen(id command.NodeID, ended error) *member {
	c.t.Helper()
	if !errors.Is(ended, ErrInstalled) && !errors.Is(ended, ErrCorruptDir) {
		c.t.Fatalf("node %d ended with %v", id, ended)
	}
	return c.start(id)
}

// files returns the sorted paths of the files in a node's directory that match the patterns.
func (c *cluster) files(id command.NodeID, pattern ...string) (found []string) {
	c.t.Helper()
	for _, p := range pattern {
		for _, base := range []string{"", "gen-*"} {
			names, err := filepath.Glob(filepath.Join(c.dirs[id], base, p))
			if err != nil {
				c.t.Fatal(err)
			}
			found = append(found, names...)
		}
	}
	slices.Sort(found)
	if len(found) == 0 {
		c.t.Fatalf("node %d has no file %v", id, pattern)
	}
	return found
}

// rewrite replaces the content of a file with the result of f.
func (c *cluster) rewrite(path string, f func(b []byte) []byte) {
	c.t.Helper()
	b, err := os.ReadFile(path)
	if err == nil {
		err = os.WriteFile(path, f(b), 0o600)
	}
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *cluster) remove(path string) {
	c.t.Helper()
	if err := os.RemoveAll(path); err != nil {
		c.t.Fatal(err)
	}
}

// flipAt returns a function that flips one bit at the given fraction of a file's length.
func flipAt(part float64) func([]byte) []byte {
	return func(b []byte) []byte {
		b[int(float64(len(b)-1)*part)] ^= 0x10
		return b
	}
}

// flipBeforeLastRecord flips a bit in the last but one record of a small manifest of Pebble, or in its only one.
func flipBeforeLastRecord(b []byte) []byte {
	const header = 7 // checksum (4), length (2), type (1)
	var previous, last int
	for at := 0; at+header <= len(b); at += header + int(binary.LittleEndian.Uint16(b[at+4:])) {
		previous, last = last, at
	}
	b[previous+header] ^= 0x10
	return b
}

// corruptions lists ways in which synced data can be lost while a node is stopped.
var corruptions = []struct {
	name string
	do   func(c *cluster, id command.NodeID)
}{
	{"a bit of a segment's header", func(c *cluster, id command.NodeID) {
		c.rewrite(c.files(id, "log/*.seg")[0], func(b []byte) []byte { b[20] ^= 1; return b })
	}},
	{"a bit of a batch", func(c *cluster, id command.NodeID) {
		c.rewrite(c.files(id, "log/*.seg")[0], func(b []byte) []byte { b[4096+60] ^= 1; return b })
	}},
	{"a segment is truncated to nothing", func(c *cluster, id command.NodeID) {
		c.rewrite(c.files(id, "log/*.seg")[0], func([]byte) []byte { return nil })
	}},
	{"a segment is truncated", func(c *cluster, id command.NodeID) {
		c.rewrite(c.files(id, "log/*.seg")[0], func(b []byte) []byte { return b[:4096+100] })
	}},
	{"a segment is gone", func(c *cluster, id command.NodeID) { c.remove(c.files(id, "log/*.seg")[1]) }},
	{"all segments are gone", func(c *cluster, id command.NodeID) {
		for _, path := range c.files(id, "log/*.seg") {
			c.remove(path)
		}
	}},
	{"the log is gone", func(c *cluster, id command.NodeID) { c.remove(c.files(id, "log")[0]) }},
	{
		"a bit of the identity file",
		func(c *cluster, id command.NodeID) { c.rewrite(c.files(id, "STAMP")[0], flipAt(0.6)) },
	},
	{"the identity file is gone", func(c *cluster, id command.NodeID) { c.remove(c.files(id, "STAMP")[0]) }},
	{
		"a bit of the list of nodes",
		func(c *cluster, id command.NodeID) { c.rewrite(c.files(id, "VOTERS")[0], flipAt(0.9)) },
	},
	{"the list of nodes is gone", func(c *cluster, id command.NodeID) { c.remove(c.files(id, "VOTERS")[0]) }},
	{"a list of skipped entries that can't be read", func(c *cluster, id command.NodeID) {
		if err := os.WriteFile(filepath.Join(c.dirs[id], "SKIP"), []byte("index 1 term 1\ncrc32c 00000000\n"), 0o600); err != nil {
			c.t.Fatal(err)
		}
	}},
	{"bits of the manifests' first records", func(c *cluster, id command.NodeID) {
		for _, path := range c.files(id, "state/MANIFEST-*") {
			c.rewrite(path, func(b []byte) []byte { b[10] ^= 0x10; return b })
		}
	}},
	{"the manifests are gone", func(c *cluster, id command.NodeID) {
		for _, path := range c.files(id, "state/MANIFEST-*") {
			c.remove(path)
		}
	}},
	{"a table is gone", func(c *cluster, id command.NodeID) { c.remove(c.files(id, "state/*.sst")[0]) }},
	{"a table is truncated", func(c *cluster, id command.NodeID) {
		c.rewrite(c.files(id, "state/*.sst")[0], func(b []byte) []byte { return b[:len(b)/2] })
	}},
	{"bits of the tables", func(c *cluster, id command.NodeID) {
		for _, path := range c.files(id, "state/*.sst") {
			c.rewrite(path, flipAt(0.3))
		}
	}},
	{"the state is gone", func(c *cluster, id command.NodeID) { c.remove(c.files(id, "state")[0]) }},
	{"log and state are corrupt", func(c *cluster, id command.NodeID) {
		c.rewrite(c.files(id, "log/*.seg")[0], func(b []byte) []byte { b[4096+60] ^= 1; return b })
		c.remove(c.files(id, "state")[0])
	}},
}

// manySegments sets small limits, so that a little data fills many log segments and tables.
func manySegments(o *Options) {
	o.testMachine = nil
	o.Limits = Limits{
		SegmentBytes: 16 << 10, LogFlushBytes: 64 << 10, MaintainEvery: 20 * time.Millisecond,
		Tick: 20 * time.Millisecond, RetainBytes: 256 << 10, RecoverPause: time.Millisecond,
	}
}

// fill writes until every node has several log segments and at least one table.
func (c *cluster) fill(name string) {
	c.t.Helper()
	leader := c.leader()
	for i := range 15 {
		c.write(leader, fmt.Sprintf("%s %d %s", name, i, strings.Repeat("x", 4000)))
	}
	for _, m := range c.nodes {
		if err := m.state.Flush(); err != nil {
			c.t.Fatal(err)
		}
	}
}

// A node that restarts from an older copy of its directory learns that from the leader, and fetches what it had
// acknowledged since.
// Covers rows 46 and 61 of faults.md.
func TestNodeRecoversLostEntriesFromTheLeader(t *testing.T) {
	testdisk.InSimulatedTime(t, testNodeRecoversLostEntriesFromTheLeader)
}

func testNodeRecoversLostEntriesFromTheLeader(t *testing.T) {
	c := newCluster(t, 3, manySegments)
	c.fill("before")
	id := c.follower().id
	c.kill(id)
	old := filepath.Join(t.TempDir(), "old")
	if err := os.CopyFS(old, os.DirFS(c.dirs[id])); err != nil {
		t.Fatal(err)
	}
	c.recoverNode(id)
	c.write(c.nodes[id], "acknowledged by all")
	c.awaitSameDigest()
	c.kill(id)
	c.remove(c.dirs[id])
	if err := os.CopyFS(c.dirs[id], os.DirFS(old)); err != nil {
		t.Fatal(err)
	}
	m, recovered := c.recoverNode(id)
	if recovered != 2 {
		t.Errorf("it was reopened %d times; want: when it found out, and when it had recovered", recovered)
	}
	c.write(m, "through the node that recovered")
	c.awaitSameDigest()
}

// A running node that hits corruption, here an unreadable message, stops and reopens to recover from the
// others.
// Covers row 48 of faults.md.
func TestRecoverRunning(t *testing.T) { testdisk.InSimulatedTime(t, testRecoverRunning) }

func testRecoverRunning(t *testing.T) {
	c := newCluster(t, 3, func(o *Options) {
		manySegments(o)
		o.Limits.OfferFor = time.Second
	})
	c.fill("before")
	m := c.follower()
	before := m.box
	_, _, err := unreadable{}.Get(nil, nil)
	m.abort(err)
	select {
	case err := <-m.ran:
		if !errors.Is(err, ErrCorruptDir) {
			t.Fatalf("the node ended with %v", err)
		}
	case <-time.After(testkit.Patience):
		t.Fatal("the node goes on")
	}
	delete(c.nodes, m.id)
	m, recovered := c.recoverNode(m.id)
	if recovered != 1 {
		t.Errorf("it was reopened %d times after the recovery began, want once", recovered)
	}
	if m.box == before {
		t.Error("the replica was not reopened")
	}
	c.write(m, "through the node that recovered")
	c.awaitSameDigest()
}

// A corrupt node asks the leader for a checkpoint, and the leader then finds that its own state is corrupt too.
// It keeps running, because the majority needs it, and transfers leadership to the third node. It recovers only
// after the first node is back.
func TestRecoverFromCorruptLeader(t *testing.T) {
	testdisk.InSimulatedTime(t, testRecoverFromCorruptLeader)
}

func testRecoverFromCorruptLeader(t *testing.T) {
	c := newCluster(t, 3, func(o *Options) {
		manySegments(o)
		// A sixth table would start a compaction, which would rewrite the corrupt table from the block cache.
		o.Limits.LogFlushBytes = 1 << 30
	})
	c.fill("before")
	id := c.follower().id
	c.kill(id)
	for _, path := range c.files(id, "log/*.seg") { // so that its recovery needs a leader
		c.remove(path)
	}
	leader := c.leader()
	if _, err := leader.state.DurableIndex(); err != nil { // brings the table into the block cache
		t.Fatal(err)
	}
	c.rewrite(c.files(leader.id, "state/*.sst")[0], flipAt(0.3)) // the leader has this table cached
	m, met := c.start(id), false
	for m.Ready() != nil {
		select {
		case err := <-m.ran:
			m = c.reopen(id, err)
		case err := <-leader.ran: // its scrub has confirmed the corruption
			leader, met = c.reopen(leader.id, err), true
		case <-time.After(5 * time.Millisecond):
		}
	}
	c.write(m, "through the node that recovered")
	for !met {
		select {
		case err := <-leader.ran:
			c.reopen(leader.id, err)
			met = true
		case <-time.After(testkit.Patience):
			t.Fatal("the former leader doesn't recover")
		}
	}
	c.recoverNode(leader.id)
	c.awaitSameDigest()
}

// A message that cannot be read stops the node.
func TestUnreadableMessage(t *testing.T) {
	s := &steps{state: unreadable{}, appends: newInbox[appendJob]()}
	if _, err := s.Message(nil, 7, 1); !errors.Is(err, storage.ErrCorrupt) {
		t.Errorf("the message is there: %v", err)
	}
	if _, err := s.append(); !errors.Is(err, storage.ErrCorrupt) {
		t.Errorf("the node goes on: %v", err)
	}
}

// unreadable is a stored state whose reads fail with corruption.
type unreadable struct{ State }

func (unreadable) Get([]byte, []byte) ([]byte, bool, error) {
	return nil, false, fmt.Errorf("%w: a block can't be read", storage.ErrCorrupt)
}

// Wherever a node's directory is corrupt, the node recovers by itself as long as the others are a majority
// (C14).
// Covers rows 46, 56, 57 and 58 of faults.md.
func TestNodeRecoversFromAnyCorruption(t *testing.T) {
	testkit.Slow(t)
	testdisk.InSimulatedTime(t, testNodeRecoversFromAnyCorruption)
}

func testNodeRecoversFromAnyCorruption(t *testing.T) {
	c := newCluster(t, 3, manySegments)
	c.fill("first")
	for i, d := range corruptions {
		id := c.leader().id // the others then elect a new leader
		if i%2 == 0 {
			id = c.follower().id
		}
		c.kill(id)
		c.write(c.leader(), fmt.Sprint("without it ", i))
		d.do(c, id)
		m, recovered := c.recoverNode(id)
		if recovered == 0 {
			t.Errorf("%s: node %d started as if nothing was wrong", d.name, id)
		}
		c.write(m, fmt.Sprint("through the node that recovered ", i))
		c.awaitSameDigest()
		if got := m.dir.Loss(); got != 0 {
			t.Errorf("%s: the directory is still marked with %d", d.name, got)
		}
		c.fill(fmt.Sprint("fill ", i))
	}
}

// Pebble would take a damaged later record for the end of its manifest, and open an older state.
func TestNodeWithADamagedManifestRecovers(t *testing.T) {
	testdisk.InSimulatedTime(t, func(t *testing.T) {
		c := newCluster(t, 3, manySegments)
		for round := range 3 {
			c.fill(fmt.Sprint("fill ", round))
			id := c.follower().id
			c.kill(id)
			for _, path := range c.files(id, "state/MANIFEST-*") {
				c.rewrite(path, flipBeforeLastRecord)
			}
			m, recovered := c.recoverNode(id)
			if recovered == 0 {
				t.Errorf("round %d: node %d started as if nothing was wrong", round, id)
			}
			c.write(m, fmt.Sprint("through the damaged node ", round))
			c.awaitSameDigest()
		}
	})
}
