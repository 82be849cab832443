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
	"github.com/oncemq/oncemq/internal/admin"
	"github.com/oncemq/oncemq/test/cluster"
)

const (
	// refillDiskBytes is the size of each node's disk, and reclaimTime how long space may take to come back.
	refillDiskBytes = 512 << 20
	reclaimTime     = 2 * time.Minute
)

// refillQueues are filled side by side, so that their bodies share the log's segments.
var refillQueues = []string{"kept", "purged"}

// Three nodes with default settings are filled until senders wait, and purged, twenty times. Nodes are killed while
// the disks fill, while they are full, and while space is being freed.
func TestFullDisksRecoverRoundAfterRound(t *testing.T) {
	Long(t)
	Need(t, "mount")
	w := New(t, Options{Disks: NewTinyDisk(refillDiskBytes), Rate: 20, Patience: 3 * reclaimTime})
	rng := rand.New(rand.NewPCG(1, 2))
	w.Run(func() {
		for round := range 20 {
			victims := []*cluster.Node{w.Nodes[rng.IntN(len(w.Nodes))]}
			if round%5 == 4 {
				victims = w.Nodes
			}
			restartAt := func(moment int) {
				if round%3 == moment {
					w.Kill(victims...)
					w.Start(victims...)
				}
			}
			size := []int{30_000, 300_000, 100_000, 3 << 20}[round%4]
			sent := w.fillDisks(size, func() { restartAt(0) })
			restartAt(1)
			w.purge("purged")
			if round%2 == 1 {
				w.purge("kept")
			}
			restartAt(2)
			took := w.Until(reclaimTime, "senders to resume", func() bool { return w.status(w.Leader()).Room.Cluster == "ok" })
			w.Commits(10, reclaimTime)
			t.Logf("round %d: %d MiB sent in messages of %d bytes; senders resumed %v after the purge", round+1,
				sent>>20, size, took.Round(100*time.Millisecond))
		}
		for _, n := range w.Nodes {
			w.Until(reclaimTime, fmt.Sprint("the space of node ", n.ID), func() bool {
				room := w.status(n).Room
				return room.DiskReserveHeld && room.DiskTotal-room.DiskFree < room.DiskReserve+32<<20
			})
		}
	})
}

// fillDisks sends to the refillQueues until the cluster is low on space, and returns the bytes that were accepted. It
// calls midway once, with sends in flight.
func (w *World) fillDisks(size int, midway func()) (sent int64) {
	w.tb.Helper()
	ctx, cancel := context.WithCancel(w.ctx)
	defer cancel()
	s := w.session(w.urls(0))
	var senders []*oncemq.Sender
	for _, queue := range refillQueues {
		sender, err := s.NewSender(ctx, queue, nil)
		if err != nil {
			w.tb.Fatal(err)
		}
		senders = append(senders, sender)
	}
	var accepted atomic.Int64
	var sending sync.WaitGroup
	sending.Go(func() { sendInterleaved(ctx, senders, size, &accepted) })
	full := func() bool { // and not only until the last purge has been cleaned up
		room := w.status(w.Leader()).Room
		return room.Cluster != "ok" && room.Cluster != "" && room.DiskReclaimable < refillDiskBytes/8
	}
	w.Until(reclaimTime, "the disks to begin to fill", func() bool { return accepted.Load() > 16<<20 || full() })
	midway()
	w.Until(5*reclaimTime, "the disks to be full", full)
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
func (w *World) purge(queue string) {
	w.tb.Helper()
	ctx, cancel := context.WithTimeout(w.ctx, reclaimTime)
	defer cancel()
	w.Until(reclaimTime, "a purge of "+queue, func() bool { // a full leader hands over, which fails requests
		return admin.Call(ctx, w.Leader().Admin, http.MethodPost, admin.Path("queues", queue, "purge"), nil, nil) == nil
	})
}
