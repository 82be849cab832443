package faults

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// littleMemory is the smallest value of --memory. mostResident limits the process as a whole, which also holds
// the program itself and garbage that has not been returned to the system.
const (
	littleMemory = 64 << 20
	mostResident = 2 * littleMemory
)

// Clients send more small messages than fit in memory, a thousand per transaction. Senders are held back before
// memory runs out, settlements still pass, no process exits or far exceeds its budget, and work resumes when
// memory is free.
//
// Row 11.
func TestFullMemoryHoldsSendersBack(t *testing.T) {
	testkit.LongOnly(t)
	fillMemory(t, func(sc *Scenario, stored *atomic.Int64) {
		for _, n := range sc.Nodes {
			sc.Until(5*time.Minute, "senders to be held back", func() bool { return sc.status(n).Capacity.Memory != "ok" })
		}
		// The senders stop right at the threshold, so the workload could take the memory below it again.
		release := occupyMemory(sc)
		defer release()
		for last := int64(-1); last != stored.Load(); sc.For(3 * time.Second) { // waits until earlier credit is used up
			last = stored.Load()
		}
		st := sc.status(sc.Nodes[0])
		sc.tb.Logf("held back at %d messages: %d of %d bytes are counted", stored.Load(), st.Capacity.MemoryUsed,
			st.Capacity.MemoryBudget)
		if len(st.Alarms) == 0 {
			sc.tb.Error("no alarm")
		}
		s := sc.session(sc.urls(1))
		short, cancel := context.WithTimeout(sc.ctx, 3*time.Second)
		defer cancel()
		sender, err := s.NewSender(short, "small", nil)
		if err == nil {
			err = sender.Send(short, oncemq.NewText("refused"))
		}
		if err == nil {
			sc.tb.Error("a send without memory for it was accepted")
		}
	})
}

// occupyMemory adds over 500 KiB to the state, as empty queues. release deletes them.
func occupyMemory(sc *Scenario) (release func()) {
	callForEach := func(method string) {
		for q := range 400 {
			path := fmt.Sprintf("/api/v1/queues/empty.%d", q)
			if err := adminapi.Call(sc.ctx, sc.Nodes[0].Admin, method, path, nil, nil); err != nil {
				sc.tb.Fatalf("%s %s: %v", method, path, err)
			}
		}
	}
	callForEach(http.MethodPut)
	return func() { callForEach(http.MethodDelete) }
}

// Row 11.
func TestMemoryAccountingMatchesUse(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	fillMemory(t, func(sc *Scenario, stored *atomic.Int64) {
		sc.Until(5*time.Minute, "some messages", func() bool { return stored.Load() >= 30_000 })
	})
}

// fillMemory has two clients store messages, a thousand per transaction, until enough returns. It then checks
// the nodes' memory and consumes all messages.
func fillMemory(t *testing.T, enough func(sc *Scenario, stored *atomic.Int64)) {
	t.Helper()
	const each = 1000
	sc := New(t, Options{
		Rate: 50, CallTimeout: 10 * time.Minute,
		Flags: []string{fmt.Sprintf("--memory=%dMiB", littleMemory>>20)},
	})
	sc.Run(func() {
		pids, before := map[int]int{}, sc.awaitStatus(sc.Nodes[0]).Capacity.MemoryUsed
		for _, n := range sc.Nodes {
			pids[n.ID] = n.PID()
		}
		ctx, cancel := context.WithTimeout(sc.ctx, 10*time.Minute) // without a deadline, a held send fails after 30 s
		var stored atomic.Int64
		var programs sync.WaitGroup
		for i := range 2 {
			s := sc.session(sc.urls(i))
			programs.Go(func() {
				if err := store(ctx, s, each, &stored); err != nil && ctx.Err() == nil {
					t.Errorf("storing: %v", err)
				}
			})
		}
		enough(sc, &stored)
		cancel()
		programs.Wait()
		sc.CatchesUp(sc.Nodes[0], sc.Nodes[1], failover)
		used := sc.awaitStatus(sc.Nodes[0]).Capacity.MemoryUsed - before
		// Messages count in full until they fill the cache, and 8 bytes each in any case.
		const cache = littleMemory / 8
		if n := uint64(stored.Load()); used < min(180*n, cache)+8*n || used > min(300*n, cache*5/4)+8*n {
			t.Errorf("%d messages count as %d bytes of state", n, used)
		}
		var output strings.Builder
		for _, n := range sc.Nodes {
			dir := fmt.Sprintf("/proc/%d/", n.PID())
			now, peak := sc.memory(dir, "VmRSS"), sc.memory(dir, "VmHWM")
			fmt.Fprintf(&output, "node %d: %d MiB, %d at its peak; ", n.ID, now>>20, peak>>20)
			if peak > mostResident {
				t.Errorf("node %d took %d MiB with --memory=%dMiB", n.ID, peak>>20, littleMemory>>20)
			}
		}
		t.Log(output.String())
		sc.takeAll("small", int(stored.Load()), each)
		for _, n := range sc.Nodes {
			sc.Until(time.Minute, "free space", func() bool { return sc.status(n).Capacity.Memory == "ok" })
			if n.PID() != pids[n.ID] {
				t.Errorf("node %d has restarted", n.ID)
			}
		}
		sc.Commits(progress/2, failover)
	})
}

// store sends transactions of small, delayed messages until ctx ends.
func store(ctx context.Context, s *oncemq.Session, each int, stored *atomic.Int64) error {
	sender, err := s.NewSender(ctx, "small", nil)
	for err == nil {
		err = s.InTx(ctx, func(tx *oncemq.Tx) error {
			for range each {
				m := oncemq.NewText("small")
				m.DeliveryDelay = time.Millisecond
				if err := tx.Send(ctx, sender, m); err != nil {
					return err
				}
			}
			return nil
		})
		if err == nil {
			stored.Add(int64(each))
		}
		if errors.Is(err, oncemq.ErrRolledBack) {
			err = nil
		}
	}
	return err
}

// takeAll consumes a number of messages, in transactions of the size each.
func (sc *Scenario) takeAll(queue string, messages, each int) {
	sc.tb.Helper()
	ctx, cancel := context.WithTimeout(sc.ctx, 5*time.Minute)
	defer cancel()
	s := sc.session(sc.urls(0))
	receiver, err := s.NewReceiver(ctx, queue, &oncemq.ReceiverOptions{Prefetch: 2 * each})
	for left := messages; err == nil && left > 0; left -= each {
		err = s.InTx(ctx, func(tx *oncemq.Tx) error {
			for range min(left, each) {
				d, err := receiver.Receive(ctx)
				if err == nil {
					err = tx.Accept(d)
				}
				if err != nil {
					return err
				}
			}
			return nil
		})
	}
	if err != nil {
		sc.tb.Fatalf("taking messages out of %s: %v", queue, err)
	}
	sc.Note("%d messages were taken and settled", messages)
}
