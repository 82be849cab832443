package client

import (
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// Close starts to detach the receiver. Its unsettled deliveries return to their positions in the queue.
// Deliveries that were settled in an open transaction stay in that transaction. In that case the link stays
// attached until the transaction ends, but Closing ends at once, because the caller may be the one to end the
// transaction.
func (r *Receiver) Close() {
	if r.err != nil || r.closing {
		if r.err != nil {
			r.session.client.finish(&r.Closing, nil)
		}
		return
	}
	r.closing = true
	r.buffer, r.head = nil, 0
	r.finishDrains(ErrClosed)
	if r.link == nil {
		r.closeWithoutLink()
		return
	}
	if r.resuming == nil {
		r.stopCredit()
	}
	for d := r.first; d != nil; {
		next := d.next
		// A delivery without a transfer has not been resumed since the last failover, so it cannot be released
		// yet. onResumed releases it later.
		if d.transfer != nil && (d.state == deliveryBuffered || d.state == deliveryTaken) {
			d.transfer.Dispose(&amqp.Released{}, true)
			d.markLost()
		}
		d = next
	}
	if r.hasEnlisted() {
		r.session.client.finish(&r.Closing, nil)
	}
	r.session.pump()
}

// closeWithoutLink ends a closing receiver that is not attached, unless it must attach once more. The broker may still
// reserve its deliveries and groups, so the session's next Begin says that it is closed.
func (r *Receiver) closeWithoutLink() {
	if r.hasPendingWork() || r.mustUnsubscribe() {
		return
	}
	if s := r.session; r.attachSent && r.canResume() {
		if s.amqpSession != nil {
			return // the Begin has already been sent, so only a Detach can tell the broker
		}
		s.abandoned = append(s.abandoned, r.name)
	}
	r.fail(ErrClosed)
}

// closedLinks returns as many of the names as a Begin frame has room for. The other links end with their grace period.
func closedLinks(names []string) (list message.List) {
	room := amqp.DefaultMaxFrameSize / 2
	for _, name := range names[:min(len(names), amqp.MaxClosedLinks)] {
		if room -= len(name); room >= 0 {
			list = append(list, name)
		}
	}
	return list
}

// stopCredit stops the flow of messages to a closing receiver. Closing a link returns its deliveries, but the
// link of a durable subscription is only detached, which keeps them reserved until the session ends. For such a
// link stopCredit also requests an AMQP drain. Its answer arrives after all deliveries in flight, so the
// receiver can release them all before it detaches.
func (r *Receiver) stopCredit() {
	r.creditStopped, r.drainingToDetach = true, r.keepsSubscription()
	r.drain.requeue()
	_ = r.link.SetCredit(0, r.drainingToDetach)
}

// keepsSubscription reports whether the receiver's durable subscription must outlive it. In that case its link
// is detached but not closed.
func (r *Receiver) keepsSubscription() bool {
	return r.subscription != nil && r.subscription.Durable && !r.unsubscribing
}

// hasPendingWork reports whether a settlement or a transaction still needs the link, so that it must not be
// detached yet.
func (r *Receiver) hasPendingWork() bool {
	for d := r.first; d != nil; d = d.next {
		if d.state == deliverySettling {
			return true
		}
	}
	return r.hasEnlisted()
}

// hasEnlisted reports whether an undecided transaction has settled deliveries of this receiver. Replaying it
// after a failover would need the link.
func (r *Receiver) hasEnlisted() bool {
	for _, tx := range r.session.txs {
		for _, d := range tx.enlisted {
			if d.receiver == r {
				return true
			}
		}
	}
	return false
}
