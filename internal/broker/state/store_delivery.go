package state

import (
	"bytes"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/testkit/mutant"
	"github.com/oncemq/oncemq/internal/varint"
)

// mi and di are the slab indexes of a message and of a delivery, and 0 means none. A purge hides a subscription's
// messages at once, and a job drops them later. Each purge starts a new generation, so a delivery that no link
// holds is purged if its generation is old. A back-off is the delay before a failed message is delivered again. A
// connection's gateway node is the node that accepted it.

// purged reports whether a message has been purged from s, and is only waiting for the job to drop it.
func (st *messageStore) purged(s *subscription, seq uint64, mi uint32) bool {
	di := st.deliveryOf(s, mi)
	if di == 0 {
		pr := s.priority(seq)
		return seq >= pr.purgeFrom && seq < pr.purgeTo
	}
	d := st.deliveries.At(di)
	return d.link == 0 && d.gen != s.purgeGen
}

// selects reports whether a subscription has no selector, or one that matches a message.
func (st *messageStore) selects(s *subscription, mi uint32) bool {
	return s.filter == nil || st.matches(s.filter.selector, mi, 0)
}

// scheduled reports whether a message is delayed in s because its sender asked for that. It is false during a
// back-off.
func (st *messageStore) scheduled(s *subscription, mi uint32) bool {
	di := st.deliveryOf(s, mi)
	if di == 0 {
		return st.unreadDelayed(s, mi)
	}
	return st.deliveries.At(di).flags&deliveryDelayed != 0 && st.deliveries.At(di).attempt == 0
}

// unreadDelayed reports whether a message that s has is a topic's delayed message that s has yet to reach.
func (st *messageStore) unreadDelayed(s *subscription, mi uint32) bool {
	return st.messages.At(mi).size&flagDelayed != 0 && s.ofTopic() && st.cluster.has(command.DelaysStayUnread) &&
		st.deliveryOf(s, mi) == 0
}

// withDelivery returns the subscriptions that have a delivery of a topic's message, sorted by ID.
func (st *messageStore) withDelivery(mi uint32) (subs []*subscription) {
	msg := st.messages.At(mi)
	for _, sh := range st.topicChunks.At(st.chunks.At(msg.chunk).topic).shares {
		if sh.delivered.has(msg.seq) {
			subs = append(subs, st.addresses.subscriptions[sh.subscription])
		}
	}
	slices.SortFunc(subs, (*subscription).Compare)
	return subs
}

// delivery is the state of one message in one subscription. It normally exists from the message's first
// dispatch, while a link holds it and after it is returned. A delayed message has one once the subscription has
// reached it, and so does a topic's message that the subscription must skip or that its selector has matched. It has
// no pointers, so the garbage collector need not scan it.
type delivery struct {
	message uint32 // slab index
	// subscription is the index of a topic's subscription in addressTable.subscriptions, or 0 for a queue.
	subscription uint32
	link         uint32 // index in linkTable.bySlot of the link that holds it, or 0
	// prev and next are its neighbours in its link's list, which is in order of dispatch.
	prev, next uint32
	order      uint64 // its place in that list, as a value of link.dispatched; Load sorts by it
	// announced is the value of link.announced when the gateway node was told of this delivery. It is 0 if a
	// resuming client has reported that it already has the delivery.
	announced uint64
	attempt   uint32 // incremented by each dispatch, so that a late settlement of an earlier attempt is ignored
	count     uint32 // AMQP's delivery-count
	failures  uint32 // failures that count towards the redelivery limit
	gen       uint32 // the subscription's purgeGen when it was returned or delayed
	flags     uint8
}

const (
	deliverySeen    = 1 << iota // a client may have seen it, so first-acquirer is false
	deliverySkipped             // a skip marker: the subscription's cursor must pass over the message
	deliveryDelayed             // delayed or in back-off; no link holds it
	deliveryDirty               // is in dirty.deliveries
	deliveryStored              // has a key on disk
	deliveryMarked              // temporary mark, which one command sets and clears again
	deliveryGone                // removed in this entry; flush releases its slab index
	deliveryGrouped             // held by a link, and counted in its message group's group.held
)

// chain appends a delivery to a link's list.
func (st *messageStore) chain(l *link, di uint32) {
	d := st.deliveries.At(di)
	d.link = l.slot
	d.prev = l.last
	d.next = 0
	if l.last != 0 {
		st.deliveries.At(l.last).next = di
	} else {
		l.first = di
	}
	l.last = di
	l.held++
}

// unchain removes a delivery from a link's list. If it was the oldest, the link's settle-timeout starts again.
func (st *messageStore) unchain(l *link, di uint32) {
	d := st.deliveries.At(di)
	if d.prev != 0 {
		st.deliveries.At(d.prev).next = d.next
	} else {
		l.first = d.next
		l.oldestSince = st.cluster.second()
		st.links.resetSettleTimer(l)
	}
	if d.next != 0 {
		st.deliveries.At(d.next).prev = d.prev
	} else {
		l.last = d.prev
	}
	d.link = 0
	d.prev = 0
	d.next = 0
	l.held--
}

// abandon takes all deliveries from a link of a deleted address, and leaves them to the deletion's job.
func (st *messageStore) abandon(l *link) {
	for di := l.first; di != 0; di = st.deliveries.At(di).next {
		st.unpin(di)
		st.deliveries.At(di).link = 0
	}
	l.first = 0
	l.last = 0
	l.held = 0
}

// held returns the delivery that ref names if l holds it with that attempt number, and otherwise 0. This is
// what makes a late settlement harmless. A message that the current log entry created is never found, because
// no client can have seen it yet. l may be nil.
func (st *messageStore) held(l *link, ref command.DeliveryRef) uint32 {
	if l == nil {
		return 0
	}
	mi := st.resident(l.sub.address, ref.Message)
	if mi == 0 {
		return 0
	}
	di := st.deliveryOf(l.sub, mi)
	if di == 0 || st.messages.At(mi).created() != 0 {
		return 0
	}
	if d := st.deliveries.At(di); d.link != l.slot || d.attempt != ref.Attempt {
		if d.link == 0 || !mutant.On(mutant.AnyAttempt) {
			return 0
		}
		// Only a mutant build gets here: this is a deliberate bug that the tests must detect.
		st.unchain(st.links.bySlot[d.link], di)
		st.chain(l, di)
		d.announced = 0
	}
	return di
}

// addSkipMarker tells the cursor of s to pass over a message.
func (st *messageStore) addSkipMarker(s *subscription, mi uint32) {
	di := st.newDelivery(s, mi)
	st.deliveries.At(di).flags |= deliverySkipped
	st.markDelivery(di)
	s.address.skipMarkers++
}

// dropDelivery deletes a delivery that no link holds.
func (st *messageStore) dropDelivery(s *subscription, di uint32) {
	d := st.deliveries.At(di)
	msg := st.messages.At(d.message)
	s.deliveries--
	st.noteDelivery(s, st.chunks.At(msg.chunk), msg.seq, false)
	if d.flags&deliverySkipped != 0 {
		s.address.skipMarkers--
	}
	if d.flags&deliveryDelayed != 0 {
		s.delayed.Remove(msg.seq)
	}
	st.detachDelivery(di)
	if d.flags&deliveryStored != 0 {
		st.writer.deleteDeliveryKey(s, msg.seq)
	}
	d.flags |= deliveryGone
	st.dirty.freed = append(st.dirty.freed, di)
}

// keepExclusions sets the links that must not get a delivery again, and marks the delivery to be written.
func (st *messageStore) keepExclusions(di uint32, e exclusions) {
	if e.n == 0 {
		delete(st.excluded, di)
	} else {
		st.excluded[di] = e
	}
	st.markDelivery(di)
}

// dropExclusions forgets which links must not get a delivery again. The caller must mark the delivery to be
// written, unless it is purged; Load ignores the stored exclusions of a purged delivery.
func (st *messageStore) dropExclusions(di uint32) { delete(st.excluded, di) }

// isWaiting reports whether a message is ready for delivery in s.
func (st *messageStore) isWaiting(s *subscription, seq uint64, mi uint32) bool {
	di := st.deliveryOf(s, mi)
	if di == 0 {
		return seq >= s.priority(seq).cursor
	}
	d := st.deliveries.At(di)
	return d.link == 0 && d.gen == s.purgeGen && d.flags&(deliveryDelayed|deliverySkipped) == 0
}

// returnedDelivery returns the delivery of a message that was returned in purge generation gen and has not been
// dispatched since, and otherwise 0.
func (st *messageStore) returnedDelivery(s *subscription, seq uint64, gen uint32) uint32 {
	if !st.hasDelivery(s, seq) || s.delayed.Has(seq) {
		return 0
	}
	di := st.deliveryOf(s, st.find(s.address, seq))
	d := st.deliveries.At(di)
	if d.link != 0 || d.gen != gen || d.flags&deliveryDelayed != 0 ||
		d.flags&deliverySkipped != 0 && st.cluster.has(command.SkippedAreNotReturned) {
		return 0
	}
	return di
}

// backOffUntil sets the end of a back-off. A queue uses the message's timer. In a topic, each subscription's
// delivery has a timer of its own.
func (st *messageStore) backOffUntil(s *subscription, di uint32, at int64) {
	mi := st.deliveries.At(di).message
	if s.isQueue() {
		st.setDue(mi, at)
		st.markMessage(s.address, mi)
		return
	}
	st.forgetBackoff(di)
	st.backoffs[di] = st.addTimer(messageTimer{at: at, message: mi, delivery: di})
	st.markDelivery(di)
}

// forgetBackoff removes a delivery's own timer, if it has one.
func (st *messageStore) forgetBackoff(di uint32) {
	if t := st.backoffs[di]; t != 0 {
		st.removeTimer(t)
		delete(st.backoffs, di)
	}
}

// subscriptionOf returns the subscription of a delivery.
func (st *messageStore) subscriptionOf(d *delivery) *subscription {
	if d.subscription != 0 {
		return st.addresses.subscriptions[d.subscription]
	}
	return st.addresses.bySlot[st.messages.At(d.message).address].queue
}

// deliveryOf returns the subscription's delivery of a message, or 0. It pages the delivery in if necessary.
func (st *messageStore) deliveryOf(s *subscription, mi uint32) uint32 {
	switch {
	case s.ofTopic():
		if di := st.deliveryAt[deliveryKey{s.slot, mi}]; di != 0 || st.usage.paged == 0 || mi == 0 {
			return di
		}
		return st.pageInDelivery(s, mi)
	case s.address.topic:
		return 0 // in a topic, message.delivery is a reference count
	}
	return st.messages.At(mi).delivery
}

// newDelivery creates the subscription's delivery of a message, which must not have one yet.
func (st *messageStore) newDelivery(s *subscription, mi uint32) uint32 {
	msg := st.messages.At(mi)
	s.deliveries++
	st.noteDelivery(s, st.chunks.At(msg.chunk), msg.seq, true)
	return st.attachDelivery(s, mi)
}

// attachDelivery allocates the record of a delivery that is new or comes from disk.
func (st *messageStore) attachDelivery(s *subscription, mi uint32) uint32 {
	di := st.deliveries.Alloc()
	d := st.deliveries.At(di)
	d.message, d.subscription = mi, s.slot
	if s.ofTopic() {
		st.deliveryAt[deliveryKey{s.slot, mi}] = di
		st.touch(st.messages.At(mi).chunk)
	} else {
		st.messages.At(mi).delivery = di
	}
	return di
}

// detachDelivery removes everything in memory that refers to a delivery. The caller releases its slab index.
func (st *messageStore) detachDelivery(di uint32) {
	delete(st.excluded, di)
	d := st.deliveries.At(di)
	if d.subscription == 0 {
		st.messages.At(d.message).delivery = 0
		return
	}
	st.forgetBackoff(di)
	st.setSubOverlay(di, nil)
	delete(st.deliveryAt, deliveryKey{d.subscription, d.message})
}

// deliveryRecord is a decoded result of encodeDelivery.
type deliveryRecord struct {
	delivery        // without slab indexes
	linkID   uint64 // 0 if no link holds it
	backoff  int64  // the end of its own back-off, or 0
	excluded exclusions
	overlay  []byte // aliases the stored value
}

// readDeliveryRecord decodes a delivery of s.
func readDeliveryRecord(s *subscription, v *varint.Reader) deliveryRecord {
	r := deliveryRecord{linkID: v.Uint(), delivery: delivery{
		order: v.Uint(), announced: v.Uint(), attempt: uint32(v.Uint()), count: uint32(v.Uint()),
		failures: uint32(v.Uint()), gen: uint32(v.Uint()),
	}}
	flags := v.Byte()
	r.flags = flags&storedFlags | deliveryStored
	if flags&storedBackoff != 0 {
		r.backoff = v.Int()
	}
	r.excluded.n = uint32(min(v.Uint(), maxExcluded))
	for i := range r.excluded.n {
		r.excluded.link[i] = v.Uint()
	}
	r.overlay = v.Rest()
	// A deleted address has no links, although its deliveries still name them.
	if s.unreachable() {
		r.linkID = 0
	}
	// A purge drops the exclusions of returned messages in memory only, so they are dropped again here.
	if r.linkID == 0 && r.gen != s.purgeGen && r.flags&deliveryDelayed == 0 {
		r.excluded = exclusions{}
	}
	return r
}

// restoreDelivery puts a stored delivery in memory, without a link.
func (st *messageStore) restoreDelivery(s *subscription, mi uint32, r *deliveryRecord) uint32 {
	di := st.attachDelivery(s, mi)
	d := st.deliveries.At(di)
	*d = r.delivery
	d.message, d.subscription = mi, s.slot
	if r.backoff != 0 {
		st.backoffs[di] = st.addTimer(messageTimer{at: r.backoff, message: mi, delivery: di})
	}
	if r.excluded.n > 0 {
		st.excluded[di] = r.excluded
	}
	if len(r.overlay) > 0 {
		st.setSubOverlay(di, bytes.Clone(r.overlay))
	}
	return di
}
