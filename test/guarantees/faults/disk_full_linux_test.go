package faults

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// tinyReserve gives nodes a disk reserve that they use up quickly.
var tinyReserve = []string{"--disk-reserve=2MiB", "--log-segment=1MiB"}

// The leader's disk fills up, and then a follower's. The node reports it, hands over leadership, waits, and
// continues when space is free. The others keep working.
//
// Row 49.
func TestNodeWithFullDiskWaitsAndResumes(t *testing.T) {
	testkit.LongOnly(t)
	Need(t, "mkfs.ext4", "mount")
	sc := New(t, Options{Disks: NewLoopDisk, Rate: 500, Flags: tinyReserve})
	sc.Run(func() {
		for i, n := range []*cluster.Node{sc.Leader(), sc.Follower(0)} {
			pid := n.PID()
			empty := sc.Fill(n, 64<<10)
			sc.Until(time.Minute, "the node to release its reserve", func() bool {
				space := sc.status(n).Capacity
				return space.Disk == "full" && !space.DiskReserveHeld
			})
			if i == 0 {
				sc.LeaderAmong(sc.Others(n), 2*failover)
			}
			sc.Commits(1000, time.Minute) // the node now uses its reserve
			emptyAll := sc.Fill(n, 0)
			sc.store(fmt.Sprintf("unconsumed-%d", i), 60, 100<<10) // unconsumed messages need space
			sc.Until(time.Minute, "the node to wait for free space", func() bool { return sc.status(n).Capacity.Waiting })
			sc.Commits(1000, time.Minute)
			if st := sc.status(n); st.Capacity.Disk != "full" || st.Capacity.Cluster != "ok" || st.Capacity.DiskReserveHeld ||
				len(st.Alarms) == 0 {
				t.Errorf("the full node reports %+v", st)
			}
			empty()
			emptyAll()
			sc.Until(time.Minute, "the node to have free space", func() bool {
				space := sc.status(n).Capacity
				return !space.Waiting && space.Disk == "ok" && space.DiskReserveHeld
			})
			sc.CatchesUp(n, sc.Others(n)[0], time.Minute)
			n.WaitReady()
			sc.Commits(100, failover)
			if n.PID() != pid {
				t.Errorf("node %d has restarted", n.ID)
			}
		}
	})
}

// All disks are full. The senders of a backlog are held back, but workers go on and consumers can drain it, using the
// reserve. When space is free, all senders resume without a restart.
//
// Row 50.
func TestFullDisksHoldSendersButNotConsumers(t *testing.T) {
	testkit.LongOnly(t)
	Need(t, "mkfs.ext4", "mount")
	const stored = 300
	sc := New(t, Options{
		Disks: NewLoopDisk, Rate: 300, CallTimeout: 3 * time.Minute,
		Flags: []string{"--disk-reserve=64MiB", "--log-segment=1MiB"},
	})
	sc.Run(func() {
		s, sender := sc.store("stored", stored, 10<<10)
		ctx, cancel := context.WithTimeout(sc.ctx, 3*time.Minute)
		defer cancel()
		var empty []func()
		pids := map[int]int{}
		for _, n := range sc.Nodes {
			pids[n.ID] = n.PID()
			empty = append(empty, sc.Fill(n, 1<<20))
		}
		for _, n := range sc.Nodes {
			sc.Until(time.Minute, "all nodes to know that the disks are full",
				func() bool { return sc.status(n).Capacity.Cluster == "full" })
		}
		sc.Commits(100, time.Minute) // their queues have consumers, and are within the allowance
		short, stop := context.WithTimeout(ctx, 2*time.Second)
		err := sender.Send(short, oncemq.NewMessage([]byte("refused")))
		stop()
		sc.Note("a send on full disks: %v", err)
		if err == nil {
			t.Error("a send on full disks was accepted")
		}
		receiver, err := s.NewReceiver(ctx, "stored", nil)
		if err != nil {
			t.Fatal(err)
		}
		for i := range stored {
			d, err := receiver.Receive(ctx)
			if err == nil {
				err = d.Accept(ctx)
			}
			if err != nil {
				t.Fatalf("draining on full disks, message %d: %v", i, err)
			}
		}
		sc.Note("%d messages were taken and settled on full disks", stored)
		for i := range sc.Nodes {
			empty[i]()
		}
		for _, n := range sc.Nodes {
			sc.Until(time.Minute, "free space", func() bool { return sc.status(n).Capacity.Cluster == "ok" })
		}
		testkit.Must(t, sender.Send(ctx, oncemq.NewMessage([]byte("accepted"))))
		sc.Commits(100, 2*failover)
		for _, n := range sc.Nodes {
			if n.PID() != pids[n.ID] {
				t.Errorf("node %d has restarted", n.ID)
			}
		}
	})
}

// store sends messages of the given size to a queue, and returns the session and sender that it used.
func (sc *Scenario) store(queue string, messages, size int) (*oncemq.Session, *oncemq.Sender) {
	sc.tb.Helper()
	ctx, cancel := context.WithTimeout(sc.ctx, testkit.Patience)
	defer cancel()
	s := sc.session(sc.urls(0))
	sender, err := s.NewSender(ctx, queue, nil)
	for n := 0; err == nil && n < messages; n++ {
		err = sender.Send(ctx, oncemq.NewMessage(make([]byte, size)))
	}
	if err != nil {
		sc.tb.Fatalf("storing messages in %s: %v", queue, err)
	}
	return s, sender
}
