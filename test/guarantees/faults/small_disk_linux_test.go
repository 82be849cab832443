package faults

import (
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// One node has a small disk, which a backlog fills. The others elect a new leader, and the backlog is purged. Without
// any further request, the small node catches up, and can then take the place of another.
//
// Row 49.
func TestNodeOnASmallDiskCatchesUpInAnIdleCluster(t *testing.T) {
	testkit.LongOnly(t)
	sc, small := withFullNode(t, 1<<30)
	large := sc.Others(small)
	sc.LeaderAmong(large, failover)
	former := sc.Leader()
	sc.Kill(former)
	sc.Start(former)
	sc.LeaderAmong(large, failover)
	if lag := sc.Lag(small, sc.Leader()); lag <= 0 {
		t.Fatalf("the full node is %d entries behind", lag)
	}

	sc.recoversByAPurge(small)
}

// All disks are small. A backlog fills the smallest, and other programs fill the rest, so that the cluster may need the
// node that is behind. It gives its last bytes to its log, or loses them too. Still, the purge is all that it needs.
//
// Row 49.
func TestNodeWithNoByteLeftCatchesUpAfterAllDisksWereFull(t *testing.T) {
	testkit.LongOnly(t)
	// The backlog alone must not make a second disk low, or the cluster would hold it back.
	sc, small := withFullNode(t, 480<<20)
	floor := sc.awaitStatus(small).Capacity.DiskFree
	for _, n := range sc.Others(small) {
		sc.Fill(n, 0)
	}
	sc.Until(reclaimTime, "the small node to use the space below its floor", func() bool {
		return sc.awaitStatus(small).Capacity.DiskFree < floor-backlogMessageBytes
	})
	sc.Fill(small, 0)
	sc.recoversByAPurge(small)
}

const backlogMessageBytes = 1 << 20

// withFullNode starts three nodes, and sends a backlog until a write waits on the one with the smallest disk. The other
// disks have largeBytes.
func withFullNode(t *testing.T, largeBytes int) (sc *Scenario, small *cluster.Node) {
	t.Helper()
	Need(t, "mount")
	const smallNode, smallBytes = 3, 256 << 20
	sc = New(t, Options{Disks: func(sc *Scenario, node int) Disk {
		if node == smallNode {
			return NewTinyDisk(smallBytes)(sc, node)
		}
		return NewTinyDisk(largeBytes)(sc, node)
	}})
	sc.ctx = t.Context() // the demo's workload does not run, because it would keep the cluster busy
	small = sc.Nodes[smallNode-1]
	sc.store("kept", 10, 1000)
	// With a backlog that is smaller than the disk, a wait can end by itself when the node frees unused space.
	sc.store("purged", smallBytes/backlogMessageBytes, backlogMessageBytes)
	sc.Until(reclaimTime, "a write to wait for space", func() bool { return sc.awaitStatus(small).Capacity.Waiting })
	return sc, small
}

// recoversByAPurge purges the backlog, and checks that the idle cluster gets back its full redundancy.
func (sc *Scenario) recoversByAPurge(small *cluster.Node) {
	sc.tb.Helper()
	large := sc.Others(small)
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
	sc.tb.Logf("full redundancy %v after the purge", time.Since(purged).Round(100*time.Millisecond))

	small.WaitReady()
	sc.Kill(large[0])
	sc.LeaderAmong(sc.Others(large[0]), failover)
	// A node reports its free space once a second, so the others may not know of it yet.
	sc.Until(failover, "the two remaining disks to count as free", func() bool {
		var c adminapi.Cluster
		err := adminapi.Call(sc.ctx, large[1].Admin, http.MethodGet, adminapi.Path("cluster"), nil, &c)
		return err == nil && !c.Members[large[0].ID-1].Up && sc.awaitStatus(large[1]).Capacity.Cluster == "ok"
	})
	sc.store("kept", 10, 1000)
	small.AwaitDepth("kept", 20)
	sc.Start(large[0])
	sc.checkLogs()
}
