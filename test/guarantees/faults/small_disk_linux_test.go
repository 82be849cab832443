package faults

import (
	"slices"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// One node has a small disk, which a backlog fills. The others elect a new leader, and the backlog is purged. Without
// any further request, the small node catches up, and can then take the place of another.
//
// Row 49.
func TestNodeOnASmallDiskCatchesUpInAnIdleCluster(t *testing.T) {
	testkit.LongOnly(t)
	Need(t, "mount")
	const smallNode, smallBytes, largeBytes, messageBytes = 3, 256 << 20, 1 << 30, 1 << 20
	sc := New(t, Options{Disks: func(sc *Scenario, node int) Disk {
		if node == smallNode {
			return NewTinyDisk(smallBytes)(sc, node)
		}
		return NewTinyDisk(largeBytes)(sc, node)
	}})
	sc.ctx = t.Context() // the demo's workload does not run, because it would keep the cluster busy
	small := sc.Nodes[smallNode-1]
	large := sc.Others(small)
	sc.store("kept", 10, 1000)
	for !sc.awaitStatus(small).Capacity.Waiting {
		sc.store("purged", 8, messageBytes)
	}
	sc.LeaderAmong(large, failover)
	former := sc.Leader()
	sc.Kill(former)
	sc.Start(former)
	sc.LeaderAmong(large, failover)
	if lag := sc.Lag(small, sc.Leader()); lag <= 0 {
		t.Fatalf("the full node is %d entries behind", lag)
	}

	sc.purge("purged")
	purged := time.Now()
	sc.CatchesUp(small, sc.Leader(), reclaimTime)
	sc.Until(reclaimTime, "all nodes to have the same entries, and free space", func() bool {
		goal := sc.awaitStatus(sc.Leader()).AppliedIndex
		return !slices.ContainsFunc(sc.Nodes, func(n *cluster.Node) bool {
			st, err := n.Status(sc.ctx)
			return err != nil || st.AppliedIndex != goal || st.Capacity.Disk != "ok" || !st.Capacity.DiskReserveHeld
		})
	})
	t.Logf("full redundancy %v after the purge", time.Since(purged).Round(100*time.Millisecond))

	small.WaitReady()
	sc.Kill(large[0])
	sc.LeaderAmong(sc.Others(large[0]), failover)
	sc.store("kept", 10, 1000)
	small.AwaitDepth("kept", 20)
	sc.Start(large[0])
	sc.checkLogs()
}
