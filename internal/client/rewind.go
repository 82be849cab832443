package client

import (
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// rewind keeps prefetched messages from overtaking one that goes back to its queue, in a sticky group or an exclusive
// queue. The receiver withdraws its credit, and releases those messages and all that are still on their way. It asks
// for more only when the broker has them all back, so the broker starts again at the oldest.
//
// A delivery does not tell whether its queue is exclusive, so the messages of other groups go back too.
type rewind struct {
	active    bool
	returning int // the held deliveries that are on their way back
	// probing limits the prefetch to 1 until a message is consumed. Otherwise each further attempt of a failing message
	// would return a whole prefetch.
	probing bool
}

// goesBack reports whether an outcome returns a message to its place in its group or queue.
func goesBack(state amqp.DeliveryState) bool {
	switch x := state.(type) {
	case *amqp.Released:
		return true
	case *amqp.Modified:
		return !x.UndeliverableHere
	}
	return false
}

// isOrdered reports whether later messages that must not overtake d can be out with it. The broker ignores groups in a
// subscription that has only one reader, so the flags alone do not tell.
func (d *Delivery) isOrdered() bool {
	if d.Has(amqp.TagSerial) {
		return false
	}
	head := message.SplitHead(d.Payload)
	return len(head.GroupID()) > 0 || d.Has(amqp.TagRetryTimes) && !d.Has(amqp.TagUnordered)
}

// rewind must be called before d goes back, or as soon as the client learns that it has. A bridge keeps its own order.
func (d *Delivery) rewind() {
	r := d.receiver
	if r.closing || r.err != nil || r.session.client.cfg.Bridge || !d.isOrdered() {
		return
	}
	if d.held && !d.returning {
		d.returning = true
		r.rewind.returning++
	}
	if r.rewind.active {
		return
	}
	r.rewind.active, r.rewind.probing = true, true
	r.mustShed = true
	r.withdrawCredit()
	for _, later := range r.buffer[r.head:] {
		if later != d && later.state == deliveryBuffered && later.isOrdered() {
			later.Settle(&amqp.Released{})
		}
	}
}

// rewind must be called once the transaction's deliveries may go back.
func (tx *Tx) rewind() {
	for _, d := range tx.enlisted {
		d.rewind()
	}
}

// pumpRewind ends the rewind once no delivery is on its way in either direction.
func (r *Receiver) pumpRewind() {
	if !r.rewind.active {
		return
	}
	r.withdrawCredit()
	r.rewind.active = r.rewind.returning > 0 || r.mustShed || r.shedding
}

// currentPrefetch returns how many deliveries the receiver may buffer now.
func (r *Receiver) currentPrefetch() int {
	switch {
	case r.rewind.active:
		return 0
	case r.rewind.probing:
		return 1
	}
	return max(r.prefetch, r.batch.Size)
}
