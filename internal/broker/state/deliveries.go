package state

import (
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/slab"
)

// mi and di are the slab indexes of a message and of a delivery, and 0 means none. A purge hides a subscription's
// messages at once, and a job drops them later. Each purge starts a new generation, so a delivery that no link
// holds is purged if its generation is old. A back-off is the delay before a failed message is delivered again. A
// connection's gateway node is the node that accepted it.

// deliveryTable holds the in-memory records of deliveries. It finds, creates and drops them; backlog and dispatcher
// decide when.
type deliveryTable struct {
	writer        *writer
	entry         *entry
	cluster       *clusterState
	totals        *totals
	policies      *policyTable
	addresses     *addressTable
	subscriptions *subscriptionTable
	links         *linkTable
	store         *messageStore

	records slab.Slab[delivery]
	byKey   map[deliveryKey]uint32 // those of topics; a queue's are in message.queueDelivery

	// These are by slab index.
	overlays overlayTable          // a subscription's own overlay for a topic's message
	excluded map[uint32]exclusions // the links that settled it as undeliverable-here
	backoffs map[uint32]uint32     // the timer that ends its back-off; only for topics

	usage deliveryUsage
	dirty dirtyDeliveries
}

// dirtyDeliveries lists what the current entry has changed in deliveryTable, for flush to write.
type dirtyDeliveries struct {
	deliveries []uint32
	freed      []uint32 // dropped deliveries, whose slab indexes must not be reused until flush has run
}

// deliveryKey identifies a delivery by its subscription's slot and its message's slab index.
type deliveryKey struct{ subscription, message uint32 }

// delivery is the state of one message in one subscription. It normally exists from the message's first
// dispatch, while a link holds it and after it is returned. A delayed message has one once the subscription has
// reached it, and so does a topic's message that the subscription must skip or that its selector has matched. It has
// no pointers, so the garbage collector need not scan it.
type delivery struct {
	message uint32 // slab index
	// subscription is the index of a topic's subscription in subscriptionTable.bySlot, or 0 for a queue.
	subscription uint32
	link         uint32 // index in linkTable.bySlot of the link that holds it, or 0
	// prev and next are its neighbours in its link's list, which is in order of dispatch.
	prev, next uint32
	// began is the value of dispatcher.workClock from which its consumer's time counts, or 0 if that does not count.
	began uint32
	order uint64 // its place in that list, as a value of link.dispatched; Load sorts by it
	// announced is the value of link.announced when the gateway node was told of this delivery. It is 0 if a
	// resuming client has reported that it already has the delivery.
	announced uint64
	dueSince  int64  // the cluster's uptime at which it last came due as a retry, or 0
	attempt   uint32 // incremented by each dispatch, so that a late settlement of an earlier attempt is ignored
	count     uint32 // AMQP's delivery-count
	failures  uint32 // failures that count towards the redelivery limit
	gen       uint32 // the subscription's purgeGen when it was returned or delayed
	phase     phase
	flags     uint8
	timed     bool         // at its last return, the consumer named the time of the next attempt
	retry     bool         // when it waits, it is a due retry, which shares time with first attempts (dispatcher_share.go)
	death     pendingDeath // zero unless it is a dead letter that waits for disk space
	// excused is true if its last return was a failure, or no act of its handler. Only monitoring reads it, and it is
	// not stored.
	excused bool
	// calls counts the returns that were an act of its handler. Only monitoring reads it, and it is not stored.
	calls uint16
}

const (
	deliverySeen = 1 << iota // a client may have seen it, so first-acquirer is false
	deliveryHeld             // see wasHeld
	_
	deliveryDirty   // is in dirty.deliveries
	deliveryStored  // has a key on disk
	deliveryMarked  // temporary mark, which one command sets and clears again
	deliveryGone    // removed in this entry; flush releases its slab index
	deliveryGrouped // counted in its message group's group.held
)

// wasHeld is true from when d is put on hold until it leaves. Once released, it is like any other except that it keeps
// its lock.
func (d *delivery) wasHeld() bool { return d.flags&deliveryHeld != 0 }

// isFailing reports whether d belongs in retries.failing, unless it is purged.
func (d *delivery) isFailing() bool {
	return (d.failures > 0 || d.timed || d.retry || d.wasHeld()) && d.death == 0
}

// purged reports whether a message has been purged from s, and is only waiting for the job to drop it.
func (dl *deliveryTable) purged(s *subscription, seq uint64, mi uint32) bool {
	di := dl.of(s, mi)
	if di == 0 {
		pr := s.priority(seq)
		return seq >= pr.purgeFrom && seq < pr.purgeTo
	}
	d := dl.records.At(di)
	return d.link == 0 && d.gen != s.purgeGen
}

// wasHeld reports whether a message is on hold in s, or has been.
func (dl *deliveryTable) wasHeld(s *subscription, mi uint32) bool {
	di := dl.of(s, mi)
	return di != 0 && dl.records.At(di).wasHeld()
}

// expired reports whether a message has expired for s. Like a dead letter, one that was put on hold never does.
func (dl *deliveryTable) expired(s *subscription, mi uint32) bool {
	return dl.store.expired(mi) && !dl.wasHeld(s, mi)
}

// scheduled reports whether a message is delayed in s because its sender asked for that. It is false during a
// back-off.
func (dl *deliveryTable) scheduled(s *subscription, mi uint32) bool {
	di := dl.of(s, mi)
	if di == 0 {
		return dl.unreadDelayed(s, mi)
	}
	return dl.records.At(di).phase == phaseDelayed
}

// unreadDelayed reports whether a message that s has is a topic's delayed message that s has yet to reach.
func (dl *deliveryTable) unreadDelayed(s *subscription, mi uint32) bool {
	return dl.store.messages.At(mi).size&flagDelayed != 0 && s.ofTopic() && dl.cluster.has(command.DelaysStayUnread) &&
		dl.of(s, mi) == 0
}

// subscriptionsWith returns the subscriptions that have a delivery of a topic's message, sorted by ID.
func (dl *deliveryTable) subscriptionsWith(mi uint32) (subs []*subscription) {
	msg := dl.store.messages.At(mi)
	for _, sh := range dl.store.topicChunks.At(dl.store.chunks.At(msg.chunk).topic).shares {
		if sh.delivered.has(msg.seq) {
			subs = append(subs, dl.subscriptions.bySlot[sh.subscription])
		}
	}
	slices.SortFunc(subs, (*subscription).Compare)
	return subs
}

// chain appends a delivery to a link's list.
func (dl *deliveryTable) chain(l *link, di uint32) {
	d := dl.records.At(di)
	d.link = l.slot
	d.prev = l.last
	d.next = 0
	if l.last != 0 {
		dl.records.At(l.last).next = di
	} else {
		l.first = di
	}
	l.last = di
	l.held++
}

// unchain removes a delivery from a link's list. If it was the oldest, the link's settle-timeout starts again.
func (dl *deliveryTable) unchain(l *link, di uint32) {
	d := dl.records.At(di)
	if d.prev != 0 {
		dl.records.At(d.prev).next = d.next
	} else {
		l.first = d.next
		l.oldestSince = dl.cluster.second()
		dl.links.resetSettleTimer(l)
	}
	if d.next != 0 {
		dl.records.At(d.next).prev = d.prev
	} else {
		l.last = d.prev
	}
	d.link = 0
	d.prev = 0
	d.next = 0
	l.held--
}

// abandon takes all deliveries from a link of a deleted address, and leaves them to the deletion's job.
func (dl *deliveryTable) abandon(l *link) {
	for di := l.first; di != 0; di = dl.records.At(di).next {
		dl.unpin(di)
		dl.records.At(di).link = 0
		dl.setPhase(l.sub, di, phaseMoving)
	}
	l.first = 0
	l.last = 0
	l.held = 0
}

// held returns the delivery that ref names if l holds it with that attempt number, and otherwise 0. This is
// what makes a late settlement harmless. A message that the current log entry created is never found, because
// no client can have seen it yet. l may be nil.
func (dl *deliveryTable) held(l *link, ref command.DeliveryRef) uint32 {
	if l == nil {
		return 0
	}
	mi := dl.store.resident(l.sub.address, ref.Message)
	if mi == 0 {
		return 0
	}
	di := dl.of(l.sub, mi)
	if di == 0 || dl.store.messages.At(mi).created() != 0 {
		return 0
	}
	if d := dl.records.At(di); d.link != l.slot || d.attempt != ref.Attempt {
		return 0
	}
	return di
}

// addSkipMarker tells the cursor of s to pass over a message.
func (dl *deliveryTable) addSkipMarker(s *subscription, mi uint32) {
	di := dl.create(s, mi)
	dl.setPhase(s, di, phaseSkipped)
	dl.mark(di)
}

// drop deletes a delivery that no link holds.
func (dl *deliveryTable) drop(s *subscription, di uint32) {
	d := dl.records.At(di)
	msg := dl.store.messages.At(d.message)
	s.deliveries--
	dl.store.noteDelivery(s, dl.store.chunks.At(msg.chunk), msg.seq, false)
	if d.phase.isSetAside() && dl.policies.awaitsRetry(s) {
		dl.subscriptions.requestDispatch(s)
	}
	dl.setPhase(s, di, phaseMoving)
	s.retries.forgetFailing(msg.seq)
	dl.detach(di)
	if d.flags&deliveryStored != 0 {
		dl.writer.deleteDeliveryKey(s, msg.seq)
	}
	d.flags |= deliveryGone
	dl.dirty.freed = append(dl.dirty.freed, di)
}

// keepExclusions sets the links that must not get a delivery again, and marks the delivery to be written.
func (dl *deliveryTable) keepExclusions(di uint32, e exclusions) {
	if e.n == 0 {
		delete(dl.excluded, di)
	} else {
		dl.excluded[di] = e
	}
	dl.mark(di)
}

// dropExclusions forgets which links must not get a delivery again. The caller must mark the delivery to be
// written, unless it is purged; Load ignores the stored exclusions of a purged delivery.
func (dl *deliveryTable) dropExclusions(di uint32) { delete(dl.excluded, di) }

// isWaiting reports whether a message is ready for delivery in s.
func (dl *deliveryTable) isWaiting(s *subscription, seq uint64, mi uint32) bool {
	di := dl.of(s, mi)
	if di == 0 {
		return seq >= s.priority(seq).cursor
	}
	d := dl.records.At(di)
	return d.phase.isWaiting() && d.gen == s.purgeGen
}

// backOffUntil sets the end of a back-off. A queue uses the message's timer. In a topic, each subscription's
// delivery has a timer of its own.
func (dl *deliveryTable) backOffUntil(s *subscription, di uint32, at int64) {
	mi := dl.records.At(di).message
	if s.isQueue() {
		dl.store.setDue(mi, at)
		dl.store.markMessage(s.address, mi)
		return
	}
	dl.forgetBackoff(di)
	dl.backoffs[di] = dl.store.addTimer(messageTimer{at: at, message: mi, subscription: s.slot})
	dl.mark(di)
}

// backoffEnd returns the message time that backOffUntil has set.
func (dl *deliveryTable) backoffEnd(di uint32) int64 {
	if t := dl.backoffs[di]; t != 0 {
		return dl.store.timers.At(t).at
	}
	return dl.store.lifetimeOf(dl.records.At(di).message).due
}

// forgetBackoff removes a delivery's own timer, if it has one.
func (dl *deliveryTable) forgetBackoff(di uint32) {
	if t := dl.backoffs[di]; t != 0 {
		dl.store.removeTimer(t)
		delete(dl.backoffs, di)
	}
}

// subscriptionOf returns the subscription of a delivery.
func (dl *deliveryTable) subscriptionOf(d *delivery) *subscription {
	if d.subscription != 0 {
		return dl.subscriptions.bySlot[d.subscription]
	}
	return dl.addresses.bySlot[dl.store.messages.At(d.message).address].queue
}

// of returns the subscription's delivery of a message, or 0. It pages the delivery in if necessary.
func (dl *deliveryTable) of(s *subscription, mi uint32) uint32 {
	switch {
	case s.ofTopic():
		if di := dl.byKey[deliveryKey{s.slot, mi}]; di != 0 || dl.usage.paged == 0 || mi == 0 {
			return di
		}
		return dl.pageIn(s, mi)
	case s.address.topic:
		return 0
	}
	return *dl.store.messages.At(mi).queueDelivery()
}

// create creates the subscription's delivery of a message, which must not have one yet.
func (dl *deliveryTable) create(s *subscription, mi uint32) uint32 {
	msg := dl.store.messages.At(mi)
	s.deliveries++
	dl.store.noteDelivery(s, dl.store.chunks.At(msg.chunk), msg.seq, true)
	return dl.attach(s, mi)
}

// attach allocates the record of a delivery that is new or comes from disk.
func (dl *deliveryTable) attach(s *subscription, mi uint32) uint32 {
	di := dl.records.Alloc()
	d := dl.records.At(di)
	d.message, d.subscription = mi, s.slot
	if s.ofTopic() {
		dl.byKey[deliveryKey{s.slot, mi}] = di
		dl.store.touch(dl.store.messages.At(mi).chunk)
	} else {
		*dl.store.messages.At(mi).queueDelivery() = di
	}
	return di
}

// detach removes everything in memory that refers to a delivery. The caller releases its slab index.
func (dl *deliveryTable) detach(di uint32) {
	delete(dl.excluded, di)
	d := dl.records.At(di)
	if d.subscription == 0 {
		*dl.store.messages.At(d.message).queueDelivery() = 0
		return
	}
	dl.forgetBackoff(di)
	dl.setOverlay(di, nil)
	delete(dl.byKey, deliveryKey{d.subscription, d.message})
}

// exists reports whether s has a delivery of the message seq. It reads nothing from disk.
func (dl *deliveryTable) exists(s *subscription, seq uint64) bool {
	c := dl.store.chunk(s.address, seq>>chunkBits)
	if c == 0 {
		return false
	}
	if s.isQueue() {
		return dl.store.chunks.At(c).delivered.has(seq)
	}
	sh := dl.store.shareOf(dl.store.chunks.At(c), s.slot)
	return sh != nil && sh.delivered.has(seq)
}

// isHeld reports whether a link holds a queue's message.
func (dl *deliveryTable) isHeld(mi uint32) bool {
	di := *dl.store.messages.At(mi).queueDelivery()
	return di != 0 && dl.records.At(di).link != 0
}
