package faults

import (
	"fmt"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// Row 50. Twice the size of the disks passes through a queue whose history has no limit.
func TestHistoryGivesWayBeforeADiskIsLow(t *testing.T) {
	testkit.LongOnly(t)
	Need(t, "mount")
	const disk, batch = 320 << 20, 4 << 20
	sc := New(t, Options{Disks: NewTinyDisk(disk), Rate: 20})
	sc.Run(func() {
		n := sc.Leader()
		cluster.CLI(t, n.Admin, "", "policy", "set", "kept", "history=1d")
		for range 2 * disk / batch {
			sc.store("kept", 16, batch/16)
			cluster.CLI(t, n.Admin, "", "queue", "purge", "kept", "--yes")
			sc.Commits(5, failover) // this also paces the load
			if room := sc.status(n).Capacity; room.Cluster != "ok" {
				t.Fatalf("senders are held back: %+v", room)
			}
		}
		q, _, err := n.Queue(sc.ctx, "kept")
		testkit.Must(t, err)
		t.Logf("%+v", q.History)
		reports := 0
		for _, n := range sc.Nodes {
			reports += n.CountInLog("queue.history-dropped")
		}
		if reports == 0 {
			t.Error("no node has reported that history was dropped")
		}
	})
}

// Row 49. The disk still has room for work.
func TestAllNodesNameTheFollowerWithoutRoomForHistory(t *testing.T) {
	testkit.LongOnly(t)
	Need(t, "mount")
	sc := New(t, Options{Disks: NewTinyDisk(600 << 20), Rate: 20})
	sc.Run(func() {
		cluster.CLI(t, sc.Leader().Admin, "", "policy", "set", "#", "history=1d")
		tight := sc.Follower(0)
		awaitAlarms := func(want bool) {
			for _, n := range sc.Nodes {
				testkit.AwaitWithin(t, testkit.Patience, fmt.Sprintf("node %d has the alarm: %v", n.ID, want), func() bool {
					alarms := sc.status(n).PeerAlarms
					if n == tight {
						alarms = sc.status(n).Alarms
					}
					return strings.Contains(fmt.Sprint(alarms), fmt.Sprint("disk of node ", tight.ID)) == want
				})
			}
		}
		empty := sc.Fill(tight, 130<<20)
		awaitAlarms(true)
		sc.Commits(5, failover)
		empty()
		awaitAlarms(false)
	})
}
