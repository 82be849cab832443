package client

import "slices"

// drain finds out whether a message is available right now. It grants credit with AMQP's drain flag, which
// makes the broker use up that credit or return it. The broker first delivers every available message that any
// node stored before the request, and only then returns credit (see [4.6] in internal/rules.md).
type drain struct {
	queued []*Op // requests that wait for the next drain, because the drain in flight could miss newer messages
	active []*Op // requests that the drain in flight will answer
	// granted is the credit of the drain in flight, or 0 if there is none. received counts the transfers since
	// it started.
	granted, received int
}

// Drain asks whether a message is available now. Call it after Take has returned nil. The Op ends with nil if
// Take should be called again, with ErrNoMessage if the broker has no message for this receiver, with ErrHeld
// if too many deliveries are unsettled, or with the receiver's error. The request is repeated after a failover.
func (r *Receiver) Drain() *Op {
	op := &Op{}
	switch {
	case r.err != nil:
		r.session.client.finish(op, r.err)
	case r.closing:
		r.session.client.finish(op, ErrClosed)
	case r.head < len(r.buffer):
		r.session.client.finish(op, nil)
	default:
		r.drain.queued = append(r.drain.queued, op)
		r.startDrain()
	}
	return op
}

// CancelDrain withdraws a request whose caller has stopped waiting.
func (r *Receiver) CancelDrain(op *Op) {
	r.drain.queued, r.drain.active = without(r.drain.queued, op), without(r.drain.active, op)
}

// without returns list without x. It leaves the elements of list in place, because a caller may be ranging
// over it.
func without[T comparable](list []T, x T) []T {
	if i := slices.Index(list, x); i >= 0 {
		return append(list[:i:i], list[i+1:]...)
	}
	return list
}

// startDrain starts a drain if a request is waiting, no drain is in flight, and the link is ready.
// Receiver.pump calls it again later.
func (r *Receiver) startDrain() {
	d := &r.drain
	if len(d.queued) == 0 || d.granted > 0 || r.closing || r.resumesPending > 0 || r.link == nil || !r.link.Attached() {
		return
	}
	if r.rewind.active {
		return
	}
	credit := min(r.currentPrefetch()-(len(r.buffer)-r.head), r.windowLeft())
	if credit <= 0 {
		r.finishDrains(ErrHeld)
		return
	}
	d.active, d.queued = append(d.active, d.queued...), nil
	d.granted, d.received = credit, 0
	_ = r.link.SetCredit(uint32(credit), true)
}

// onDrained handles the end of a drain: the broker has used up the credit or returned the rest. stopCredit and
// Shed also send drains, only to take back credit that was granted earlier. Their drains end here too, and
// answer no request.
func (r *Receiver) onDrained() {
	d := &r.drain
	r.drainingToDetach, r.shedding = false, false
	if d.granted == 0 {
		return
	}
	// A usable message ends all requests when it arrives, so the requests that are left have seen none. If the
	// credit is used up all the same, the receiver is browsing, and has skipped messages that it saw before a
	// failover. More may follow those, so ask again. Do that too if a rewind has released them.
	exhausted := d.received >= d.granted || r.rewind.active
	d.granted = 0
	active := d.active
	d.active = nil
	if exhausted {
		d.queued = append(active, d.queued...)
		return // the next Receiver.pump starts another drain
	}
	if len(active) > 0 && len(d.queued) == 0 {
		// No caller waits now. A receiver with a prefetch of 1 holds credit only while one does, so that it
		// takes no message that it may never process.
		r.callerWaiting = false
	}
	for _, op := range active {
		r.session.client.finish(op, ErrNoMessage)
	}
}

// requeue abandons the drain in flight, and makes its requests wait for the next one.
func (d *drain) requeue() {
	d.queued = append(d.active, d.queued...)
	d.active = nil
	d.granted = 0
}

// finishDrains ends all requests with err, which is nil if a message has arrived. A drain in flight continues.
func (r *Receiver) finishDrains(err error) {
	d := &r.drain
	queued, active := d.queued, d.active
	d.queued, d.active = nil, nil
	for _, list := range [][]*Op{active, queued} {
		for _, op := range list {
			r.session.client.finish(op, err)
		}
	}
}
