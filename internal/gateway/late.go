package gateway

import (
	"slices"
	"sync"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// A transaction can be rolled back before its client knows: by a time-out, a limit, or another session of an XA branch.
// The client then goes on receiving and acknowledging in it, and gets the returned messages again. Two rules keep that
// from making dead letters:
//
//   - A delivery that is settled late waits here until the client ends the transaction, so it does not come again.
//   - The transaction counts at most one failure for each message.
//
// A client that has reached a limit is still at work, so it also keeps the deliveries that it had settled before.

const (
	// maxLate limits the late deliveries of one consumer. At the limit, it gets no more messages until the
	// transaction ends.
	maxLate = 2 * command.MaxTxOperations
	// maxCounted limits the messages that a transaction remembers. Further ones return without a failure.
	maxCounted = maxLate + command.MaxTxOperations
	// maxReturned limits the deliveries of one settlement, because an entry of the log does bounded work.
	maxReturned = 2000
)

type messageKey struct {
	address  command.Incarnation
	position uint64
}

func (d *Delivery) key() messageKey { return messageKey{d.m.Incarnation, d.m.Ref.Message} }

// failureSet holds the messages for which a transaction has counted its failure. It is safe for concurrent use, because
// the connections of an XA branch share one.
type failureSet struct {
	mu sync.Mutex
	// by has the consumer that held each message, or nil once excuse has been used.
	by map[messageKey]*Consumer
}

// add reports whether the message is new, so that its failure is still to be counted.
func (s *failureSet) add(d *Delivery) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, known := s.by[d.key()]
	if !known && len(s.by) >= maxCounted {
		return false
	}
	if s.by == nil {
		s.by = make(map[messageKey]*Consumer)
	}
	s.by[d.key()] = d.k
	return !known
}

// excuse reports, once, whether the failure was counted for an earlier delivery to the same consumer.
func (s *failureSet) excuse(d *Delivery) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.by[d.key()] != d.k {
		return false
	}
	s.by[d.key()] = nil
	return true
}

// lateWork is the part of a transaction that outlasts an early rollback.
type lateWork struct {
	counted    *failureSet // nil until it is needed
	deliveries []*Delivery
	// listed is set while the transaction is in txTable.failed.
	listed bool
}

// noteRollback remembers the messages that an early rollback is about to return.
func (t *Tx) noteRollback() {
	if t.late.counted == nil {
		t.late.counted = new(failureSet)
	}
	for _, d := range slices.Concat(t.deliveries, t.acquired) {
		t.late.counted.add(d)
	}
	if !t.late.listed {
		t.late.listed = true
		t.c.txs.failed = append(t.c.txs.failed, t)
	}
}

// holdLate keeps a delivery that the client has settled in the transaction after its rollback.
func (t *Tx) holdLate(d *Delivery) {
	if !d.proposed {
		d.proposed = true
		d.k.late++
		t.late.deliveries = append(t.late.deliveries, d)
	}
}

// holdSettled takes the settled deliveries out of the transaction, and keeps them like late ones.
func (t *Tx) holdSettled() {
	var settles []command.TxSettle // a new list, because an XA branch may have published the old one
	var deliveries []*Delivery
	for _, d := range t.deliveries {
		s := t.settles[d.place]
		if s.Settled && d.acquired == nil {
			d.tx = nil
			t.holdLate(d)
			continue
		}
		d.place = len(settles)
		settles = append(settles, s)
		deliveries = append(deliveries, d)
	}
	t.settles = settles
	t.deliveries = deliveries
}

// returnLate returns the deliveries that holdLate has kept.
func (t *Tx) returnLate() {
	list := t.late.deliveries
	t.late.deliveries = nil
	if len(list) == 0 {
		return
	}
	outcome, ok := t.chosenOutcome(Afterwards)
	if t.cause.Reason == command.ReasonLimit {
		outcome = released // a lack of memory is not the message's failure
	} else if !ok {
		outcome = failed
	}
	for len(list) > 0 {
		k := list[0].k
		var first, again []command.DeliveryRef
		for n := 0; len(list) > 0 && list[0].k == k && n < maxReturned; n, list = n+1, list[1:] {
			k.late--
			if t.late.counted.add(list[0]) {
				first = append(first, list[0].m.Ref)
			} else {
				again = append(again, list[0].m.Ref)
			}
		}
		k.WithdrawUnwanted()
		k.settleRefs(first, outcome)
		k.settleRefs(again, released)
		k.markDirty()
	}
	t.c.records.markUnanswered()
}

// endLate is called when the client can add no more work to the transaction.
func (t *Tx) endLate() {
	t.returnLate()
	if t.late.listed {
		t.late.listed = false
		t.c.txs.failed = slices.DeleteFunc(t.c.txs.failed, func(other *Tx) bool { return other == t })
	}
}

// expireLate frees the late deliveries of clients that have stopped working, and returns when to check again. A client
// that still works keeps them, or a job that runs until its queue is empty would never end.
func (all *txTable) expireLate() (next time.Time) {
	for _, t := range all.failed {
		if due := t.used.Add(t.lateTimeout()); !due.After(all.c.now) {
			t.returnLate()
		} else if len(t.late.deliveries) > 0 {
			next = earliest(next, due)
		}
	}
	return next
}

// Forgotten reports whether the transaction was rolled back early, and its client has paused in it for too long to keep
// its deliveries. The gateway returns only the settled ones.
func (t *Tx) Forgotten() bool {
	return t.phase == txDead && !t.used.Add(t.lateTimeout()).After(t.c.now)
}

// lateTimeout is how long a client may pause and keep its late deliveries. One that has lost its memory may hang, and
// must not keep them for longer than its open transaction would have.
func (t *Tx) lateTimeout() time.Duration {
	cfg := &t.c.node.cfg
	switch {
	case t.cause.Reason != command.ReasonLimit, t.waitsForBroker():
	case t.XA():
		return min(t.c.node.xaIdle, cfg.TxTotal)
	case t.c.txs.idles():
		return min(cfg.TxIdle, cfg.TxTotal)
	}
	return cfg.TxTotal
}

// excused reports whether a failure outside a transaction only repeats that of an early rollback. Some clients report
// their messages as failed just before they roll back.
func (all *txTable) excused(d *Delivery) bool {
	return slices.ContainsFunc(all.failed, func(t *Tx) bool { return t.late.counted.excuse(d) })
}
