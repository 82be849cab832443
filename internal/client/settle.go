package client

import (
	"time"

	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
)

type deliveryState uint8

const (
	deliveryBuffered deliveryState = iota // not yet returned by Take
	deliveryTaken                         // the application has it
	deliverySettling                      // a settlement is in flight
	deliveryEnlisted                      // settled in an undecided transaction
	// its transaction was rolled back; it is returned to its queue once it has been resumed
	deliveryReturning
	deliveryDone       // settled
	deliveryPresettled // it arrived already settled
	deliveryLost
)

// Delivery is a message that a Receiver has received. The receiver holds it while the broker reserves the
// message for it. After a failover, the broker resumes a held delivery with a new transfer, and only then can
// it be settled. A delivery is lost if the broker has taken it back without applying the client's outcome.
type Delivery struct {
	// Payload is the encoded message. The application owns it.
	Payload []byte
	// Arrived is when the delivery was received.
	Arrived time.Time

	receiver   *Receiver
	transfer   *engine.Delivery // on the current connection; nil until the delivery has been resumed
	tag        []byte
	format     uint32
	flags      amqp.TagFlags
	state      deliveryState
	held       bool // it is in the receiver's list of held deliveries
	returning  bool // it counts in its receiver's rewind while it is held
	seq        uint64
	settling   *Settlement
	enlisted   bool               // it counts in its receiver's enlistedCount while it is held
	outcome    amqp.DeliveryState // the outcome that its transaction applies if it commits
	failure    amqp.Failure       // how it returns to its queue after a rollback
	prev, next *Delivery
}

// Settlement is the settling of one delivery outside a transaction. It takes three steps: the client sends the
// outcome, the broker repeats it once it is applied, and the client settles. The broker remembers the result
// until the third step, so that a resume can report it (see [3.3] in internal/rules.md).
type Settlement struct {
	Op
	delivery *Delivery
	state    amqp.DeliveryState
}

// Attempt returns how many times the message has been delivered, including this time. It returns 0 if the
// delivery-tag does not include that.
func (d *Delivery) Attempt() uint32 { return attemptOf(d.tag) }

// Receiver returns the receiver of d.
func (d *Delivery) Receiver() *Receiver { return d.receiver }

// Unsettled reports whether d has been taken and can still be settled.
func (d *Delivery) Unsettled() bool { return d.state == deliveryTaken }

// Settle starts to settle d with an outcome. Repeating the call with the same kind of outcome returns the same
// Settlement. A different outcome fails, because it would not be the one that is applied.
func (d *Delivery) Settle(state amqp.DeliveryState) *Settlement {
	c := d.receiver.session.client
	if d.settling != nil && sameOutcome(state, d.settling.state) {
		return d.settling
	}
	x := &Settlement{delivery: d, state: state}
	if err := d.checkSettleable(); err != nil {
		c.finish(&x.Op, err)
		return x
	}
	d.state, d.settling = deliverySettling, x
	d.receiver.session.settling++
	if goesBack(state) {
		d.rewind()
	}
	x.send()
	return x
}

// checkSettleable returns why d cannot be settled, or nil.
func (d *Delivery) checkSettleable() error {
	switch d.state {
	case deliveryTaken, deliveryBuffered:
		return nil
	case deliveryLost, deliveryReturning:
		return ErrDeliveryLost
	case deliveryPresettled:
		if d.receiver.browser != nil {
			return ErrBrowsed
		}
		return ErrSettled
	default:
		return ErrSettled
	}
}

// send sends the outcome, unless the delivery has not been resumed on the current connection yet.
func (x *Settlement) send() {
	if d := x.delivery; !x.done && d.transfer != nil {
		d.transfer.Dispose(x.state, false)
	}
}

// finish ends the settlement with err.
func (x *Settlement) finish(err error) {
	if x.done {
		return
	}
	s := x.delivery.receiver.session
	s.settling--
	s.client.gotReply = s.client.gotReply || err == nil
	s.client.finish(&x.Op, err)
}

// onDisposition handles the broker's disposition of d, which either confirms the client's settlement or takes
// the delivery away.
func (d *Delivery) onDisposition(ed *engine.Delivery) {
	switch {
	case d.settling != nil && !isDeliveryLost(ed.State) && sameOutcome(ed.State, d.settling.state):
		if !ed.Settled {
			ed.Dispose(nil, true)
		}
		d.onApplied(ed.State)
	case d.settling != nil && (ed.Settled || amqp.IsOutcome(ed.State)):
		if !ed.Settled {
			ed.Dispose(nil, true)
		}
		d.rewind()
		d.markLost()
	case ed.Settled && d.state != deliveryEnlisted:
		d.rewind()
		d.markLost()
	}
}

// isDeliveryLost reports whether state is the broker's reply to the settlement of a delivery that the receiver
// no longer holds.
func isDeliveryLost(state amqp.DeliveryState) bool {
	r, ok := state.(*amqp.Rejected)
	return ok && r.Error != nil && r.Error.Condition == amqp.ErrCondDeliveryLost
}

// onApplied handles the broker's report that the outcome state was applied to d. The settlement succeeds if
// that is the outcome that the client sent; otherwise d is lost. After a failover the broker reports every
// outcome other than accepted as released, so released matches any of those.
func (d *Delivery) onApplied(state amqp.DeliveryState) {
	x := d.settling
	_, released := state.(*amqp.Released)
	asSent := x != nil && (sameOutcome(state, x.state) || (released && !sameOutcome(x.state, &amqp.Accepted{})))
	if !asSent {
		d.markLost()
		return
	}
	d.markDone()
	x.finish(nil)
}

// sameOutcome reports whether a and b are the same kind of outcome.
func sameOutcome(a, b amqp.DeliveryState) bool {
	return outcomeKind(a) == outcomeKind(b)
}

// outcomeKind returns a distinct number for each of AMQP's four outcomes, and 0 for any other state.
func outcomeKind(s amqp.DeliveryState) int {
	switch s.(type) {
	case *amqp.Accepted:
		return 1
	case *amqp.Rejected:
		return 2
	case *amqp.Released:
		return 3
	case *amqp.Modified:
		return 4
	}
	return 0
}

// onResumed handles the transfer that resumes d on a new connection, and catches up on what happened to d in
// the meantime.
func (d *Delivery) onResumed() {
	switch d.state {
	case deliverySettling:
		d.receiver.toResend = append(d.receiver.toResend, d.settling)
	case deliveryReturning:
		d.returnToQueue()
	case deliveryLost, deliveryDone:
		d.transfer.Dispose(&amqp.Released{}, true)
	case deliveryBuffered, deliveryTaken:
		if d.receiver.closing { // Close could not release d before it was resumed
			d.transfer.Dispose(&amqp.Released{}, true)
			d.markLost()
		}
	default: // its transaction sends the settlement
	}
}

// markLost records that the receiver no longer holds d. If d is enlisted in a transaction, the commit will
// fail.
func (d *Delivery) markLost() {
	d.unlink()
	if x := d.settling; x != nil {
		x.finish(ErrDeliveryLost)
	}
	d.transfer = nil
	if d.state != deliveryDone {
		d.state = deliveryLost
	}
}

// markDone forgets d after it was settled, after its transaction was committed or prepared, or when the outcome is in
// doubt. In each case the broker, not the client, decides what happens to the message.
func (d *Delivery) markDone() {
	if !d.returning {
		d.receiver.rewind.probing = false
	}
	d.unlink()
	d.state = deliveryDone
}

// returnToQueue returns d to its queue after a rollback, by default as a failed attempt (C8). If the
// transaction's settlement has reached the broker, the broker has already returned d. If d has not been resumed
// since a failover, it is returned once it has been.
func (d *Delivery) returnToQueue() {
	switch {
	case !d.held:
	case d.transfer == nil && d.receiver.err == nil && !d.receiver.session.closed:
		d.state = deliveryReturning
		return
	case d.transfer != nil && !d.transfer.Settled:
		d.transfer.Dispose(d.failure.Outcome(), true)
	}
	d.markLost()
}

// unlink removes d from its receiver's list of held deliveries.
func (d *Delivery) unlink() {
	if !d.held {
		return
	}
	d.held = false
	r := d.receiver
	if d.prev == nil {
		r.first = d.next
	} else {
		d.prev.next = d.next
	}
	if d.next == nil {
		r.last = d.prev
	} else {
		d.next.prev = d.prev
	}
	d.prev, d.next = nil, nil
	r.heldCount--
	if d.enlisted {
		r.enlistedCount--
	}
	if d.returning {
		r.rewind.returning--
	}
}

// Settle enlists d in the transaction, which means that the outcome state takes effect at the commit.
func (tx *Tx) Settle(d *Delivery, state amqp.DeliveryState) error {
	if err := tx.CheckOpen(); err != nil {
		return err
	}
	if d.receiver.session != tx.session {
		return ErrForeign
	}
	if err := d.checkSettleable(); err != nil {
		return err
	}
	d.state = deliveryEnlisted
	d.enlisted = true
	d.receiver.enlistedCount++
	d.outcome = state
	tx.enlisted = append(tx.enlisted, d)
	tx.operations++
	tx.session.pump()
	return nil
}

// sendSettlements sends the transaction's settlements on the current connection, in order. It stops at a
// delivery that has not been resumed yet. It skips a lost delivery. The commit states its number of operations,
// so the broker then finds one missing and rolls back (C2).
func (tx *Tx) sendSettlements() {
	for tx.settlesSent < len(tx.enlisted) {
		d := tx.enlisted[tx.settlesSent]
		if d.held {
			if d.transfer == nil {
				return
			}
			d.transfer.Dispose(&amqp.TransactionalState{TxnID: tx.id[:], Outcome: d.outcome}, true)
		}
		tx.settlesSent++
	}
}

// UnsettledThrough returns the taken, unsettled deliveries that arrived before d, in order, followed by d.
func (d *Delivery) UnsettledThrough() []*Delivery {
	var list []*Delivery
	for x := d.receiver.first; x != nil && x.seq < d.seq; x = x.next {
		if x.state == deliveryTaken {
			list = append(list, x)
		}
	}
	return append(list, d)
}
