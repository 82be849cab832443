package gateway

import (
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// Acquire makes the consumer's further deliveries part of a transaction until that is decided: a rollback takes them
// back from the client (T18). A nil transaction ends this earlier.
func (k *Consumer) Acquire(t *Tx) *Refusal {
	switch {
	case t == nil:
	case t.phase == txDeciding:
		return UnknownTx()
	case t.phase == txDead:
		return refuse(command.CondRolledBack, t.cause.Reason)
	case k.browser != nil:
		return refuse(command.CondNotAllowed, "a browser (distribution-mode copy) can't acquire messages")
	case k.presettled: // a rollback cannot take back what writing has consumed
		return notImplemented("acquisition (a flow with txn-id) on a link that sends settled")
	default:
		t.touch()
	}
	if k.acquires != t {
		k.recall() // deliveries that have not started belong to the new transaction
		k.acquireIn(t)
	}
	return nil
}

// acquireIn sets the transaction that the consumer's deliveries belong to, which may be nil.
func (k *Consumer) acquireIn(t *Tx) {
	if k.acquires != nil {
		delete(k.acquires.acquirers, k.link)
	}
	k.acquires = t
	if t == nil {
		return
	}
	if t.acquirers == nil {
		t.acquirers = make(map[uint32]*Consumer)
	}
	t.acquirers[k.link] = k
}

// Acquiring returns the transaction that the consumer's next delivery belongs to, or nil.
func (k *Consumer) Acquiring() *Tx { return k.acquires }

func (k *Consumer) noteAcquired(d *Delivery) {
	if t := k.acquires; t != nil {
		t.touch()
		d.acquired = t
		t.acquired = append(t.acquired, d)
	}
}

// forgetAcquired takes a recalled delivery out of its transaction.
func (d *Delivery) forgetAcquired() {
	if t := d.acquired; t != nil {
		t.acquired = slices.DeleteFunc(t.acquired, func(other *Delivery) bool { return other == d })
		d.acquired = nil
	}
}

// stopAcquiring ends all acquisition in the transaction. The consumers keep their credit.
func (t *Tx) stopAcquiring() {
	for _, k := range inOrder(t.acquirers) {
		k.recall()
		k.acquireIn(nil)
	}
}

// closeAcquired leaves the acquired deliveries with the client after a commit, and takes them back after a rollback.
// Those that the client has settled in the transaction follow their outcome instead.
func (t *Tx) closeAcquired(committed bool) {
	t.stopAcquiring()
	list, aborted := t.acquired, false
	t.acquired = nil
	for _, d := range list {
		d.acquired = nil
		if committed || d.k.Done() || d.proposed || (d.tx == t && t.settles[d.place].Settled) {
			continue
		}
		if d.transfer.Sent() {
			d.k.port.Resolved(d, TakenBack)
		} else if !d.k.Detached() {
			d.abort()
			aborted = true
		}
		if d.tx == t {
			d.returnAs(released) // the rollback has it, and counts the failure (T16)
		} else {
			d.returnAs(failed)
		}
	}
	if aborted {
		t.c.codec.Flush() // the client must see the abort before the answer to its rollback
	}
}

// abort cancels a delivery that is sent in part.
func (d *Delivery) abort() {
	d.transfer.Abort()
	box := &d.k.outbox
	box.sending = slices.DeleteFunc(box.sending, func(other *Delivery) bool { return other == d })
	box.sendingBytes -= int(d.m.size)
	d.k.c.out.recycle(d)
	d.k.markDirty()
}
