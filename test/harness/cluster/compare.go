package cluster

import (
	"cmp"
	"context"
	"slices"
	"syscall"
	"testing"

	"github.com/oncemq/oncemq/internal/cluster/stored"
	"github.com/oncemq/oncemq/internal/storage/datadir"
	"github.com/oncemq/oncemq/internal/storage/kv"
	"github.com/oncemq/oncemq/internal/storage/wal"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// CompareStates kills all nodes, which must be idle, and checks that their disks hold the same state at the
// same index (K8). It also fails the test if a node does not catch up.
func (c *Cluster) CompareStates() {
	c.tb.Helper()
	settled := c.settle()
	c.StopAll(syscall.SIGKILL)
	c.compareDisks(settled)
}

// compareDisks compares the states of nodes that are down, all of which had applied the entry settled.
//
// The nodes do not stop at the same instant. The last ones can commit and flush entries that the first never got,
// such as the notice of its death. So the entries after settled come from the node whose state is furthest.
func (c *Cluster) compareDisks(settled uint64) {
	c.tb.Helper()
	disks := make([]*offline, len(c.Nodes))
	for i, n := range c.Nodes {
		disks[i] = openOffline(c.tb, n)
		if last := disks[i].log.LastIndex(); last < settled {
			c.tb.Fatalf("node %d applied entry %d, but its log ends at %d", n.ID, settled, last)
		}
	}
	furthest := slices.MaxFunc(disks, func(a, b *offline) int {
		return cmp.Compare(a.state.AppliedIndex(), b.state.AppliedIndex())
	})
	at := max(settled, furthest.state.AppliedIndex())
	var sums []uint64
	for _, d := range disks {
		sums = append(sums, d.digest(at, func(index uint64) *wal.Log {
			if index > settled {
				return furthest.log
			}
			return d.log
		}))
	}
	for i, sum := range sums {
		if sum != sums[0] {
			c.tb.Errorf("at entry %d node %d has digest %016x, node 1 has %016x", at, i+1, sum, sums[0])
		}
	}
}

// settle waits until all nodes have the same applied index, and returns it.
func (c *Cluster) settle() (at uint64) {
	c.tb.Helper()
	testkit.Await(c.tb, "all nodes have the same applied index", func() bool {
		at = c.Nodes[0].Applied()
		return at > 0 && !slices.ContainsFunc(c.Nodes, func(n *Node) bool { return n.Applied() != at })
	})
	return at
}

// Applied returns the node's applied index, or 0 if the node does not answer.
func (n *Node) Applied() uint64 {
	st, err := n.Status(context.Background())
	if err != nil {
		return 0
	}
	return st.AppliedIndex
}

// offline is the opened data directory of a stopped node.
type offline struct {
	tb    testing.TB
	dir   *datadir.Dir
	log   *wal.Log
	state *kv.State
}

func openOffline(tb testing.TB, n *Node) *offline {
	tb.Helper()
	d := &offline{tb: tb}
	var err error
	if d.dir, err = datadir.Open(datadir.Options{Dir: n.Dir, Node: uint64(n.ID)}); err != nil {
		tb.Fatal(err)
	}
	if _, err = d.dir.Install(wal.LogOptions{}); err != nil {
		tb.Fatal(err)
	}
	if d.log, err = d.dir.OpenLog(wal.LogOptions{}); err != nil {
		tb.Fatal(err)
	}
	if d.state, err = d.dir.OpenState(kv.StateOptions{}); err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() {
		_ = d.state.Close()
		_ = d.log.Close()
		_ = d.dir.Close()
	})
	return d
}

// digest returns the digest of the state after the entry at. It loads the stored state, and applies each later
// entry from the log that logOf returns for it.
func (d *offline) digest(at uint64, logOf func(index uint64) *wal.Log) uint64 {
	d.tb.Helper()
	m, err := stored.LoadMachine(d.state)
	if err != nil {
		d.tb.Fatal(err)
	}
	batch := d.state.NewBatch()
	for i := d.state.AppliedIndex() + 1; i <= at; i++ {
		entries, err := logOf(i).Entries(nil, i, i+1, 0)
		if err != nil {
			d.tb.Fatal(err)
		}
		if len(entries[0].Data) > 0 && entries[0].Type == 0 {
			if _, err := m.Apply(i, entries[0].Data, batch, nil); err != nil {
				d.tb.Fatal(err)
			}
		}
		batch.Reset()
	}
	return m.Digest()
}
