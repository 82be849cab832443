package state

import (
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/testkit/mutant"
)

// purged says that a message is one of those that a purge has taken and not dropped yet.
func (st *messageStore) purged(s *subscription, seq uint64, mi uint32) bool {
	di := st.deliveryOf(s, mi)
	if di == 0 {
		ln := s.lane(seq)
		return seq >= ln.from && seq < ln.to
	}
	d := st.deliveries.at(di)
	return d.link == 0 && d.gen != s.purgeGen
}

// selects reports whether a subscription has no selector, or one that matches a message.
func (st *messageStore) selects(s *subscription, mi uint32) bool {
	return s.filter == nil || st.matches(s.filter.selector, mi, 0)
}

// scheduled reports whether a message is delayed in s because its sender asked for that, and not in back-off.
func (st *messageStore) scheduled(s *subscription, mi uint32) bool {
	di := st.deliveryOf(s, mi)
	return di != 0 && st.deliveries.at(di).flags&deliveryDelayed != 0 && st.deliveries.at(di).attempt == 0
}

// delivery is what a subscription knows of a message that it has handed out at least
// once: held by a link, or given back. No pointers [5.1].
type delivery struct {
	message uint32 // slab index
	// subscription is its slot, 0: the queue's only one.
	subscription uint32
	link         uint32 // slot of the link that holds it, 0 when it was given back
	// prev and next are its neighbours in its link's list, oldest hand-out first.
	prev, next uint32
	order      uint64 // of the hand-out within its link
	// told is its place among what the link's home was told since LinkOpened, from 1; 0:
	// the client has named it as seen.
	told     uint64
	attempt  uint32 // 1 and up; the fencing number
	count    uint32 // failed attempts: AMQP delivery-count (C8)
	failures uint32 // what the redelivery limit counts (C13)
	gen      uint32 // the subscription's purgeGen when it was given back
	flags    uint8
}

const (
	deliverySeen    = 1 << iota // may have been on a wire: first-acquirer is false (C8)
	deliverySkipped             // not for this subscription, whose cursor will pass over it: nobody has it
	deliveryDelayed             // nobody has it, and it is still to arrive
	deliveryDirty               // stands in dirty.deliveries
	deliveryStored              // has a key on disk
	deliveryMarked              // scratch within one command: named already
	deliveryGone                // removed in this entry; its index is released by flush
	deliveryGrouped             // held, and counts in its message's group
)

// chain appends a delivery to its new link's list.
func (st *messageStore) chain(l *link, di uint32) {
	d := st.deliveries.at(di)
	d.link, d.prev, d.next = l.slot, l.last, 0
	if l.last != 0 {
		st.deliveries.at(l.last).next = di
	} else {
		l.first = di
	}
	l.last = di
	l.held++
}

func (st *messageStore) unchain(l *link, di uint32) {
	d := st.deliveries.at(di)
	if d.prev != 0 {
		st.deliveries.at(d.prev).next = d.next
	} else {
		l.first = d.next
		l.since = st.cluster.second()
		st.links.awaitSettlement(l)
	}
	if d.next != 0 {
		st.deliveries.at(d.next).prev = d.prev
	} else {
		l.last = d.prev
	}
	d.link, d.prev, d.next = 0, 0, 0
	l.held--
}

// held is the delivery that ref names, if l holds it with that attempt; else 0. Nobody
// can know a delivery whose message this very entry brought: such a name is a guess.
func (st *messageStore) held(l *link, ref command.DeliveryRef) uint32 {
	if l == nil {
		return 0
	}
	mi := st.resident(l.sub.address, ref.Message)
	if mi == 0 {
		return 0
	}
	di := st.deliveryOf(l.sub, mi)
	if di == 0 || st.messages.at(mi).fresh() != 0 {
		return 0
	}
	if d := st.deliveries.at(di); d.link != l.slot || d.attempt != ref.Attempt {
		if d.link == 0 || !mutant.On(mutant.AnyAttempt) {
			return 0
		}
		st.unchain(st.links.bySlot[d.link], di)
		st.chain(l, di)
		d.told = 0
	}
	return di
}

// dropDelivery forgets a delivery that nobody holds.
func (st *messageStore) dropDelivery(s *subscription, di uint32) {
	d := st.deliveries.at(di)
	p := st.messages.at(d.message)
	s.deliveries--
	st.cache.unpin(&st.chunks, p.chunk)
	if d.flags&deliverySkipped != 0 {
		s.address.marks--
	}
	if d.flags&deliveryDelayed != 0 && d.gen == s.purgeGen && !s.over() {
		s.delayed--
	}
	if s.slot != 0 {
		st.forgetBackoff(di)
		delete(st.deliveryAt, deliveryKey{s.slot, d.message})
	} else {
		p.delivery = 0
	}
	delete(st.excluded, di)
	st.forgetOverlay(st.remarks, di)
	if d.flags&deliveryStored != 0 {
		st.writer.deleteDeliveryKey(s, p.seq)
	}
	d.flags |= deliveryGone
	st.dirty.freed = append(st.dirty.freed, di)
}

// keepExclusions sets a delivery's exclusions.
func (st *messageStore) keepExclusions(di uint32, e exclusions) {
	if e.n == 0 {
		delete(st.excluded, di)
	} else {
		st.excluded[di] = e
	}
	st.markDelivery(di)
}

// dropExclusions forgets a delivery's exclusions without marking it to be written.
func (st *messageStore) dropExclusions(di uint32) { delete(st.excluded, di) }

// waits says that a message of the address waits in s.
func (st *messageStore) waits(s *subscription, seq uint64, mi uint32) bool {
	di := st.deliveryOf(s, mi)
	if di == 0 {
		return seq >= s.lane(seq).cursor
	}
	d := st.deliveries.at(di)
	return d.link == 0 && d.gen == s.purgeGen && d.flags&(deliveryDelayed|deliverySkipped) == 0
}

// givenBack is the delivery of a message that was given back when the purge generation was gen, and that nobody has
// taken since; else 0.
func (st *messageStore) givenBack(s *subscription, seq uint64, gen uint32) uint32 {
	mi := st.resident(s.address, seq)
	if mi == 0 {
		return 0
	}
	di := st.deliveryOf(s, mi)
	if di == 0 {
		return 0
	}
	d := st.deliveries.at(di)
	if d.link != 0 || d.gen != gen || d.flags&deliveryDelayed != 0 ||
		d.flags&deliverySkipped != 0 && st.cluster.since(command.Level4) {
		return 0
	}
	return di
}

// backOffUntil sets the end of a back-off. A queue uses the message's timer. Each subscription of a topic has its own.
func (st *messageStore) backOffUntil(s *subscription, di uint32, at int64) {
	mi := st.deliveries.at(di).message
	if s.slot == 0 {
		st.setDue(mi, at)
		st.markMessage(s.address, mi)
		return
	}
	st.forgetBackoff(di)
	st.backoffs[di] = st.addTimer(expiry{at: at, message: mi, delivery: di})
	st.markDelivery(di)
}

// forgetBackoff removes a delivery's own timer, if it has one.
func (st *messageStore) forgetBackoff(di uint32) {
	if t := st.backoffs[di]; t != 0 {
		st.removeTimer(t)
		delete(st.backoffs, di)
	}
}

// subscriptionOf is the one whose delivery it is.
func (st *messageStore) subscriptionOf(d *delivery) *subscription {
	if d.subscription != 0 {
		return st.addresses.subscriptions[d.subscription]
	}
	return st.addresses.bySlot[st.messages.at(d.message).address].queue
}

// deliveryOf is the subscription's delivery of a message, or 0.
func (st *messageStore) deliveryOf(s *subscription, mi uint32) uint32 {
	switch {
	case s.slot != 0:
		return st.deliveryAt[deliveryKey{s.slot, mi}]
	case s.address.topic:
		return 0 // of a topic a message counts there for how many it is
	}
	return st.messages.at(mi).delivery
}

// newDelivery makes the subscription's delivery of a message, which has none.
func (st *messageStore) newDelivery(s *subscription, mi uint32) uint32 {
	di := st.deliveries.alloc()
	d := st.deliveries.at(di)
	d.message, d.subscription = mi, s.slot
	s.deliveries++
	st.cache.pin(&st.chunks, st.messages.at(mi).chunk)
	if s.slot != 0 {
		st.deliveryAt[deliveryKey{s.slot, mi}] = di
	} else {
		st.messages.at(mi).delivery = di
	}
	return di
}
