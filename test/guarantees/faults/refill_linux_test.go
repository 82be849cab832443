package faults

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

const (
	// refillDiskBytes is the size of each node's disk, and reclaimTime how long space may take to come back.
	refillDiskBytes = 512 << 20
	reclaimTime     = 2 * time.Minute
)

// refillQueues are filled side by side, so that their bodies share the log's segments.
var refillQueues = []string{"kept", "purged"}

// Three nodes with default settings are filled until senders wait, and purged, twenty times. Nodes are killed
// while the disks fill, while they are full, and while space is being freed.
//
// Row 50.
func TestFullDisksRecoverRoundAfterRound(t *testing.T) {
	testkit.LongOnly(t)
	Need(t, "mount")
	sc := New(t, Options{Disks: NewTinyDisk(refillDiskBytes), Rate: 20, CallTimeout: 3 * reclaimTime})
	rng := rand.New(rand.NewPCG(1, 2))
	sc.Run(func() {
		for round := range testkit.ByNight(4, 20) {
			victims := []*cluster.Node{sc.Nodes[rng.IntN(len(sc.Nodes))]}
			if round%5 == 4 {
				victims = sc.Nodes
			}
			restartAt := func(moment int) {
				if round%3 == moment {
					sc.Kill(victims...)
					sc.Start(victims...)
				}
			}
			size := []int{30_000, 300_000, 100_000, 3 << 20}[round%4]
			sent := sc.fillDisks(size, func() { restartAt(0) })
			restartAt(1)
			sc.purge("purged")
			if round%2 == 1 {
				sc.purge("kept")
			}
			restartAt(2)
			took := sc.Until(reclaimTime, "senders to resume",
				func() bool { return sc.status(sc.Leader()).Capacity.Cluster == "ok" })
			sc.Commits(10, reclaimTime)
			t.Logf("round %d: %d MiB sent in messages of %d bytes; senders resumed %v after the purge", round+1,
				sent>>20, size, took.Round(100*time.Millisecond))
		}
		for _, n := range sc.Nodes {
			sc.Until(reclaimTime, fmt.Sprint("the space of node ", n.ID), func() bool {
				space := sc.status(n).Capacity
				reserves := space.DiskReserve + space.DiskReserve/4 // the second is that for a checkpoint
				return space.DiskReserveHeld && space.DiskTotal-space.DiskFree < reserves+32<<20
			})
		}
	})
}

// fillDisks sends to the refillQueues until the cluster is low on space, and returns the bytes that were accepted. It
// calls midway once, with sends in flight.
func (sc *Scenario) fillDisks(size int, midway func()) (sent int64) {
	sc.tb.Helper()
	ctx, cancel := context.WithCancel(sc.ctx)
	defer cancel()
	s := sc.session(sc.urls(0))
	var senders []*oncemq.Sender
	for _, queue := range refillQueues {
		sender, err := s.NewSender(ctx, queue, nil)
		if err != nil {
			sc.tb.Fatal(err)
		}
		senders = append(senders, sender)
	}
	var accepted atomic.Int64
	var sending sync.WaitGroup
	sending.Go(func() { sendInterleaved(ctx, senders, size, &accepted) })
	full := func() bool { // ignores space that the last purge has yet to free
		space := sc.status(sc.Leader()).Capacity
		return space.Cluster != "ok" && space.Cluster != "" && space.DiskReclaimable < refillDiskBytes/8
	}
	sc.Until(reclaimTime, "the disks to begin to fill", func() bool { return accepted.Load() > 16<<20 || full() })
	midway()
	sc.Until(5*reclaimTime, "the disks to be full", full)
	cancel()
	sending.Wait()
	return accepted.Load()
}

// sendInterleaved sends four of ten messages to the first sender and the rest to the second, until ctx ends. It adds
// up the bytes that were accepted.
func sendInterleaved(ctx context.Context, senders []*oncemq.Sender, size int, accepted *atomic.Int64) {
	body := make([]byte, size)
	for i := 0; ctx.Err() == nil; {
		var receipts []*oncemq.Receipt
		for range max(1, 1<<20/size) {
			if r, err := senders[min(1, i%10/4)].SendAsync(ctx, oncemq.NewMessage(body)); err == nil {
				receipts = append(receipts, r)
			}
			i++
		}
		for _, r := range receipts {
			if r.Wait(ctx) == nil { // full disks refuse some
				accepted.Add(int64(size))
			}
		}
	}
}

// purge purges a queue through the leader.
func (sc *Scenario) purge(queue string) {
	sc.tb.Helper()
	ctx, cancel := context.WithTimeout(sc.ctx, reclaimTime)
	defer cancel()
	sc.Until(reclaimTime, "a purge of "+queue, func() bool { // a full leader hands over, which fails requests
		return adminapi.Call(ctx, sc.Leader().Admin, http.MethodPost, adminapi.Path("queues", queue, "purge"), nil,
			nil) == nil
	})
}
