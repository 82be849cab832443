package replica

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/cluster/recovery"
	"github.com/oncemq/oncemq/internal/storage/datadir"
	"github.com/oncemq/oncemq/internal/storage/wal"
	"github.com/oncemq/oncemq/internal/testing/testdisk"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// recoverAll starts the nodes, and reopens each whenever it asks for that, as package node does, until all are
// ready. It returns how often each was reopened.
func (c *cluster) recoverAll(ids ...command.NodeID) map[command.NodeID]int {
	c.t.Helper()
	recovered := map[command.NodeID]int{}
	for _, id := range ids {
		if c.nodes[id] == nil {
			c.start(id)
		}
	}
	c.wait("all are back", func() bool {
		ready := true
		for _, id := range ids {
			select {
			case err := <-c.nodes[id].ran:
				if !errors.Is(err, ErrInstalled) && !errors.Is(err, ErrCorruptDir) {
					c.t.Fatalf("node %d ended with %v", id, err)
				}
				recovered[id]++
				c.start(id)
			default:
			}
			ready = ready && c.nodes[id].Ready() == nil
		}
		return ready
	})
	return recovered
}

// loseState deletes the stored state of a stopped node.
func (c *cluster) loseState(id command.NodeID) { c.remove(c.files(id, "state")[0]) }

// loseBatch corrupts one append in the log of a stopped node, and returns lost with the affected entries added.
// It starts the given number of segments before the last one, and moves further back until it hits entries that
// no other node has lost. The search is needed because the nodes split their logs differently.
func (c *cluster) loseBatch(lost []wal.Range, id command.NodeID, before int) []wal.Range {
	c.t.Helper()
	begun := slices.DeleteFunc(c.files(id, "log/*.seg"), func(path string) bool {
		begun := false
		c.rewrite(path, func(b []byte) []byte {
			// A recycled segment that is not in use yet still has its old number in its header.
			begun = len(b) > 3*4096 && strings.HasSuffix(path, fmt.Sprintf("%016x.seg", binary.LittleEndian.Uint64(b[16:])))
			return b
		})
		return !begun
	})
	for i := len(begun) - 1 - before; i > 0; i-- {
		flip := func() { c.rewrite(begun[i], func(b []byte) []byte { b[4096+60] ^= 1; return b }) }
		flip()
		if missing := c.missing(id); missing.First <= missing.Last && !slices.ContainsFunc(lost, func(r wal.Range) bool {
			return missing.First <= r.Last && r.First <= missing.Last
		}) {
			return append(lost, missing)
		}
		flip()
	}
	c.t.Fatalf("node %d has in its segments %v no append but of the entries %v", id, begun, lost)
	return nil
}

// missing returns the range of entries that is missing from the middle of a stopped node's log.
func (c *cluster) missing(id command.NodeID) wal.Range {
	c.t.Helper()
	in, err := datadir.Inspect(datadir.InspectOptions{Dir: c.dirs[id], Group: group})
	if err != nil {
		c.t.Fatal(err)
	}
	defer in.Close()
	if missing := in.Log.Missing(); len(missing) == 1 && !in.Log.TailLost && in.Log.StateCertain {
		return missing[0]
	}
	return wal.Range{First: 1}
}

// Two nodes that are corrupt at the same time, or all three in different places, repair each other although no
// leader can be elected. No acknowledged command is lost (C14).
// Covers rows 48 and 59 of faults.md.
func TestRecoverWithoutLeader(t *testing.T) {
	testkit.Slow(t)
	testdisk.InSimulatedTime(t, testRecoverWithoutLeader)
}

func testRecoverWithoutLeader(t *testing.T) {
	flushAt := int64(64 << 10)
	c := newCluster(t, 3, func(o *Options) {
		manySegments(o)
		o.Limits.LogFlushBytes = flushAt
	})
	var ledger []string
	write := func(n int) {
		for range n {
			name := fmt.Sprint("ledger ", len(ledger))
			c.write(c.leader(), name)
			c.write(c.leader(), fmt.Sprint(name, strings.Repeat(" filler", 600)))
			ledger = append(ledger, name)
		}
	}
	c.fill("first")
	c.wait("the logs are truncated", func() bool {
		for _, m := range c.nodes {
			if m.log.FirstIndex() == 1 {
				return false
			}
		}
		return true
	})
	flushAt = 1 << 30 // from here on, new data stays in the logs
	for _, d := range []struct {
		name    string
		do      func()
		damaged []command.NodeID
		without command.NodeID // this node stays down until the others have recovered
	}{
		{"a state, and a log", func() { c.loseState(1); c.loseBatch(nil, 2, 1) }, []command.NodeID{1, 2}, 0},
		{"two states", func() { c.loseState(2); c.loseState(3) }, []command.NodeID{2, 3}, 0},
		{"two logs in different places", func() { c.loseBatch(c.loseBatch(nil, 1, 1), 3, 2) }, []command.NodeID{1, 3}, 2},
		{"all three", func() {
			c.loseState(1)
			c.loseState(2)
			var lost []wal.Range
			for i, id := range []command.NodeID{3, 2, 1} {
				lost = c.loseBatch(lost, id, 1+i)
			}
		}, []command.NodeID{1, 2, 3}, 0},
	} {
		for _, id := range []command.NodeID{1, 2, 3} {
			c.kill(id)
		}
		c.recoverAll(1, 2, 3)
		c.fill(d.name)
		write(20)
		for _, id := range []command.NodeID{1, 2, 3} {
			c.kill(id)
		}
		d.do()
		ids := slices.DeleteFunc([]command.NodeID{1, 2, 3}, func(id command.NodeID) bool { return id == d.without })
		recovered := c.recoverAll(ids...)
		for _, id := range d.damaged {
			if recovered[id] == 0 {
				t.Errorf("%s: node %d started as if nothing was wrong", d.name, id)
			}
		}
		c.recoverAll(1, 2, 3)
		c.write(c.nodes[1], d.name+" is over")
		c.awaitSameDigest()
		for id, m := range c.nodes {
			err := m.Read(t.Context(), func(s *state.View) {
				for _, name := range ledger {
					if _, ok := s.Queue(name); !ok {
						t.Errorf("%s: node %d has lost %q", d.name, id, name)
					}
				}
			})
			if err != nil {
				t.Fatal(err)
			}
		}
	}
}

// When corruption keeps coming back, recoveries are delayed, and the status tells the operator what to do.
func TestRepeatedRecoveriesAreDelayed(t *testing.T) {
	testdisk.InSimulatedTime(t, testRepeatedRecoveriesAreDelayed)
}

func testRepeatedRecoveriesAreDelayed(t *testing.T) {
	c := newCluster(t, 3, func(o *Options) {
		manySegments(o)
		o.Limits.RecoverPause = time.Hour
	})
	c.fill("first")
	id := c.follower().id
	corrupt := func() {
		c.kill(id)
		c.rewrite(c.files(id, "log/*.seg")[0], func(b []byte) []byte { b[4096+60] ^= 1; return b })
	}
	for i := range recovery.FreeRecoveries {
		corrupt()
		if _, recovered := c.recoverNode(id); recovered != 1 {
			t.Errorf("time %d: it was reopened %d times", i, recovered)
		}
	}
	corrupt()
	m := c.start(id)
	c.wait("the status says what to do", func() bool {
		return strings.Contains(m.Status().Recovering, "with another disk; the next attempt is in 1h0m0s")
	})
	if err := m.Ready(); err == nil {
		t.Error("it is ready")
	}
}
