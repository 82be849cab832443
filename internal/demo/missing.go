package demo

import (
	"context"
	"slices"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
)

// Verdict finds lost orders at the end of a run. The live page needs them earlier, and must never show a false
// loss. An order therefore counts as lost only if it was accepted, a later browse of the queue does not find
// it, and after that browse no worker holds it or may have committed it.

// Overtaken returns the accepted orders that no worker has taken, although a later one of their producer was committed.
// They are lost, or they wait for redelivery.
func (c *Checker) Overtaken() (ids []OrderID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for p, orders := range c.orders {
		for c.settled[p] < len(orders) && orders[c.settled[p]].accounted() {
			c.settled[p]++
		}
		overtaken := false
		for i := len(orders) - 1; i >= c.settled[p]; i-- {
			if overtaken = overtaken || orders[i].commits > 0; overtaken && orders[i].sent == Done && !orders[i].accounted() {
				ids = append(ids, OrderID{p, i + 1})
			}
		}
	}
	return ids
}

// accounted reports whether the order is known to be, or may be, legitimately absent from the queue, or is
// already counted as lost.
func (f *orderState) accounted() bool {
	return f.commits > 0 || f.unknowns > 0 || f.absent || f.sent == NotDone
}

// Absent records that orders from Overtaken were not in the queue afterwards.
func (c *Checker) Absent(ids []OrderID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, id := range ids {
		if f := c.find(id); !f.accounted() && !slices.Contains(c.working, id) {
			f.absent = true
			c.counts.Lost++
		}
	}
}

// findMissing tells the checker which overtaken orders are not in the queue. It reports nothing unless it has
// read the whole queue.
func (d *Demo) findMissing(ctx context.Context) {
	suspects := d.checker.Overtaken()
	if len(suspects) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	leader, err := d.cluster.Leader(ctx)
	if err != nil {
		return
	}
	present := map[OrderID]bool{}
	for browse := (adminapi.Browse{Queue: ordersQueue}); ; {
		slice, err := adminapi.Client{Addr: leader.Admin}.Browse(ctx, browse, func(m *adminapi.Message) error {
			parsed, err := oncemq.ParseMessage(m.Encoded)
			if err != nil {
				return err
			}
			r, err := readRecord(parsed)
			present[r.id] = true
			return err
		})
		if err != nil {
			return
		}
		browse.Incarnation, browse.After = slice.Incarnation, slice.Next
		if !slice.More {
			break
		}
	}
	d.checker.Absent(slices.DeleteFunc(suspects, func(id OrderID) bool { return present[id] }))
}
