package state

import (
	"cmp"
	"math"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/forward"
)

// mi and di are the slab indexes of a message and of a delivery, which is a message's state in one subscription. A
// link holds a delivery from dispatch until it is consumed or returned. A connection's gateway node is the node
// that accepted it. A step is the unit in which the work of a log entry is limited, roughly the cost of touching
// one message.

// dispatcher delivers messages to links, settles them and takes them back.
type dispatcher struct {
	writer        *writer
	entry         *entry
	cluster       *clusterState
	totals        *totals
	policies      *policyTable
	bridges       *bridgeTable
	addresses     *addressTable
	subscriptions *subscriptionTable
	links         *linkTable
	store         *messageStore
	deliveries    *deliveryTable
	pager         *pager
	history       *historian
	backlog       *backlog
	duplicates    *duplicateTable
	admission     *admission

	// resumeAt is the ID of the address from which dispatch continues because the last log entry ran out of steps,
	// or 0. Continuing there keeps any address from starving. Below feature level 5 it is a subscription's ID.
	resumeAt uint64
	results  map[uint64]*results // settlement results that are kept for links that may resume, by ID
	// stopped lists the subscriptions for which stopsForLocks has been true. It is not stored, and may have too many.
	stopped []*subscription

	dirty dirtyDispatcher
}

// dirtyDispatcher lists what the current entry has changed in dispatcher, for flush to write.
type dirtyDispatcher struct {
	results []*results
	kept    []resultRef // single results that were added or forgotten
}

// redeliveryLimit is the default of max-failures (rule C13 in internal/rules.md). The default schedule starts to
// back off at that failure instead.
const redeliveryLimit = 10

// returnMode specifies how a delivery is counted when it returns to its queue (C8, C13).
type returnMode struct {
	count   bool // increment its delivery-count
	failure bool // count it towards the redelivery limit
	seen    bool // clear AMQP's first-acquirer flag, because a client may have seen the message
	// why describes the failure. It goes into the dead letter if this failure reaches the redelivery limit.
	why string
	// delay is the back-off in ms that the consumer has asked for, or 0 for that of the policy.
	delay int64
}

var (
	returnUnchanged = returnMode{}
	returnSeen      = returnMode{seen: true}
	returnCounted   = returnMode{count: true, seen: true}
	returnFailed    = returnMode{count: true, failure: true, seen: true}
)

// assign makes l the holder of a message, and returns the slab index of the delivery, which it creates if
// necessary.
func (dp *dispatcher) assign(l *link, mi uint32) uint32 {
	di := dp.deliveries.of(l.sub, mi)
	if di == 0 {
		di = dp.deliveries.create(l.sub, mi)
		// A client may have seen a dead letter in its original queue.
		if l.sub.address.isDLQ && dp.store.messages.At(mi).size&flagMoved != 0 {
			dp.deliveries.records.At(di).flags |= deliverySeen
		}
	}
	d := dp.deliveries.records.At(di)
	d.attempt++
	l.dispatched++
	d.order = l.dispatched
	dp.deliveries.setPhase(l.sub, di, phaseOut)
	dp.deliveries.chain(l, di)
	dp.deliveries.pin(di)
	if l.first == di {
		l.oldestSince = dp.cluster.second()
		dp.links.resetSettleTimer(l)
	}
	if d.attempt >= loopingAttempts {
		dp.addresses.noteLoop(l.sub, dp.store.messages.At(mi).seq, d)
	}
	l.sub.inFlight++
	l.sub.heldBytes += uint64(dp.store.messages.At(mi).size & sizeMask)
	dp.deliveries.mark(di)
	return di
}

// unassign takes a delivery away from the link that holds it.
func (dp *dispatcher) unassign(l *link, di uint32) {
	dp.endWork(l, di)
	dp.deliveries.unchain(l, di)
	dp.deliveries.setPhase(l.sub, di, phaseMoving)
	l.updateLoad()
	dp.deliveries.unpin(di)
	l.sub.inFlight--
	l.sub.heldBytes -= uint64(dp.store.messages.At(dp.deliveries.records.At(di).message).size & sizeMask)
	dp.backlog.leaveGroup(l.sub, di)
	if dp.policies.exclusive(l.sub) || dp.policies.limitsInFlight(l.sub) {
		// other links may have waited for this delivery to end
		dp.subscriptions.requestDispatch(l.sub)
	}
}

// consume removes a held message from its subscription permanently.
func (dp *dispatcher) consume(l *link, di uint32) {
	mi := dp.deliveries.records.At(di).message
	dp.addresses.countConsumed(l.sub, dp.isAbandonedRequest(mi))
	dp.history.record(l.sub, mi, forward.Consumed, "")
	dp.unassign(l, di)
	dp.backlog.dropDelivery(l.sub, di)
	dp.backlog.unref(l.sub, mi)
	dp.links.dropIfDrained(l)
}

// isAbandonedRequest reports whether a held message has expired and asks for a reply, for which nobody waits any more.
func (dp *dispatcher) isAbandonedRequest(mi uint32) bool {
	if !dp.store.expired(mi) {
		return false
	}
	head := msgcodec.SplitHead(dp.store.head(nil, mi))
	return len(head.ReplyTo()) > 0
}

// returnDelivery takes a delivery back from its link. The message normally waits again at its original
// position, possibly after a back-off. It leaves the subscription instead if a newer message has replaced it in
// a last-value queue, if it has reached the redelivery limit, or if it has expired. A queue that is its own
// dead-letter queue has no redelivery limit.
func (dp *dispatcher) returnDelivery(l *link, di uint32, mode returnMode) {
	s, d := l.sub, dp.deliveries.records.At(di)
	if !mode.failure && mode.delay == 0 && l.held > 1 {
		dp.cancelWork(s, di)
	}
	l.noteReturn(d, mode)
	dp.unassign(l, di)
	dp.entry.steps++
	dp.countAttempt(d, mode)
	d.timed = mode.delay > 0
	if l.handlers == command.SeveralHandlers && (mode.failure || d.timed) && dp.policies.sharesTime(s) {
		d.retry = true // it takes turns with the first attempts, even without a pause
	}
	if mode.failure {
		dp.joinLine(d)
	}
	dp.deliveries.mark(di)
	dp.links.dropIfDrained(l)
	// The subscription has been deleted, and its deletion job drops the message.
	if s.unreachable() {
		return
	}
	limit := dp.policies.rulesOf(s.address).maxFailures
	// A rollback cannot be refused. Without space for a copy, the message leaves at its next return or by its timer.
	mayCopy := !dp.entry.memory.isExhausted() && !dp.mustKeep(s, di)
	switch {
	case dp.store.messages.At(d.message).size&flagOutdated != 0:
		dp.addresses.countDisplaced(s.address)
		mi := d.message
		dp.history.record(s, mi, forward.Replaced, "")
		dp.backlog.dropDelivery(s, di)
		dp.backlog.unref(s, mi)
	case mayCopy && limit != 0 && uint64(d.failures) >= limit && !dp.addresses.isOwnDLQ(s.address):
		dp.giveUp(s, di, reasonLimit, dp.lastError(s, d.message, mode))
	case mayCopy && dp.deliveries.expired(s, d.message) && !dp.admission.expiryWaits(s, d.message):
		dp.admission.expireFor(s, d.message)
		mi := d.message
		dp.backlog.dropDelivery(s, di)
		dp.backlog.unref(s, mi)
	case d.timed:
		dp.backlog.startBackoff(s, di, mode.delay)
	default:
		if ms := dp.backlog.backoffDelay(s, d); mode.failure && ms > 0 {
			dp.backlog.startBackoff(s, di, ms)
			return
		}
		dp.requeue(s, di)
	}
}

// noteReturn sets excused and calls of a delivery that l still holds. When a JMS client rolls back, it also releases
// all that it has prefetched, and no handler has seen those messages.
func (l *link) noteReturn(d *delivery, mode returnMode) {
	isPrefetched := !mode.seen || d.prev != 0 || d.order <= l.rewoundAt
	if (mode.failure || mode.delay > 0 || !isPrefetched) && d.calls < math.MaxUint16 {
		d.calls++
	}
	if mode.count || mode.delay > 0 {
		l.rewoundAt = l.dispatched
		d.excused = mode.failure || mode.delay > 0
		return
	}
	d.excused = isPrefetched
}

// requeue makes a message that no link holds wait again. If some link has settled it as undeliverable-here and
// maxRestricted such messages are already waiting, it is dead-lettered instead, unless the queue is its own
// dead-letter queue.
func (dp *dispatcher) requeue(s *subscription, di uint32) {
	overflows := dp.backlog.isRestricted(s, di) && len(s.restricted) >= maxRestricted
	if overflows && !dp.addresses.isOwnDLQ(s.address) && !dp.mustKeep(s, di) {
		dp.admission.deadLetter(s, di, reasonUndeliverable, "")
		return
	}
	dp.backlog.reinsert(s, di)
}

// pruneExclusions drops the links that have ended from e, and reports whether there were any.
func pruneExclusions(s *subscription, e *exclusions) bool {
	before := e.n
	e.n = 0
	for _, id := range e.link[:before] {
		if _, living := slices.BinarySearchFunc(s.links, id,
			func(l *link, id uint64) int { return cmp.Compare(l.id, id) }); living {
			e.link[e.n] = id
			e.n++
		}
	}
	clear(e.link[e.n:])
	return e.n < before
}

// countAttempt updates a delivery's counters and flags as mode specifies.
func (dp *dispatcher) countAttempt(d *delivery, mode returnMode) {
	if mode.count {
		d.count++
	}
	if mode.failure {
		d.failures++
	}
	if mode.seen {
		d.flags |= deliverySeen
	}
}

// Limits on undeliverable-here, the outcome with which a link excludes itself from getting a message again.
// maxExcluded is how many links one message may exclude, and maxRestricted is how many waiting messages of a
// subscription may exclude links.
const (
	maxExcluded   = 8
	maxRestricted = 1000
)

// exclusions lists the links that have marked a delivery undeliverable-here, and must not get it again.
type exclusions struct {
	n    uint32
	link [maxExcluded]uint64 // link IDs, oldest first; the first n are in use
}

func (e *exclusions) has(id uint64) bool { return slices.Contains(e.link[:e.n], id) }

// returnUnwritten returns the deliveries that the gateway node never wrote to the socket. The client cannot
// have seen them, so their delivery-count and first-acquirer flag stay unchanged (C8).
func (dp *dispatcher) returnUnwritten(l *link, refs []command.DeliveryRef) {
	for _, ref := range refs {
		if di := dp.deliveries.held(l, ref); di != 0 {
			dp.returnDelivery(l, di, returnUnchanged)
		}
	}
}

// returnUnreceived returns, unchanged, the deliveries that were dispatched while the gateway node was already
// ending the link or withdrawing its credit. received is how many deliveries that node had been told of at that
// point. It discards the later ones, so the client never sees them (C8).
func (dp *dispatcher) returnUnreceived(l *link, received uint64) {
	for di := l.last; di != 0; {
		d := dp.deliveries.records.At(di)
		before := d.prev
		switch {
		case d.announced > received:
			dp.returnDelivery(l, di, returnUnchanged)
		case d.announced != 0:
			return // all earlier deliveries were received too
		}
		di = before
	}
}

// returnAll returns the deliveries of an ended link, oldest first, until entry.steps reaches limit. The
// deliveries of a pre-settled link are consumed instead: such a link promises at-most-once delivery, and they
// may have been sent.
func (dp *dispatcher) returnAll(l *link, limit int) {
	for l.first != 0 && dp.entry.steps < limit {
		di := l.first
		if l.presettled {
			if l.returnRule == ruleNodeLost {
				dp.totals.counters.LostPresettled++
			}
			if l.lastConsumer != nil {
				dp.history.beginSettlement(*l.lastConsumer, "")
			}
			dp.consume(l, di)
			dp.history.endSettlement()
			continue
		}
		mode := returnSeen
		switch l.returnRule {
		case ruleConnLost:
			mode = returnCounted
			// Only the oldest delivery counts as failed. It may have crashed the consumer, while the others were
			// probably just prefetched.
			if !l.failureCounted {
				mode = returnFailed
				l.failureCounted = true
				dp.links.markLink(l)
			}
		case ruleNodeLost, ruleForced:
			mode = returnCounted
		case ruleClosed:
		}
		dp.returnDelivery(l, di, mode)
	}
}

// transfer moves a delivery to another link of the same subscription, which keeps it for a transaction.
func (dp *dispatcher) transfer(from, to *link, di uint32) {
	dp.endWork(from, di)
	dp.deliveries.unchain(from, di)
	from.updateLoad()
	dp.deliveries.chain(to, di)
	to.updateLoad()
	to.dispatched++
	dp.deliveries.records.At(di).order = to.dispatched
	dp.deliveries.mark(di)
	dp.links.markCredit(to)
	dp.entry.steps++
}

// lastError returns the error description for a message that has reached its redelivery limit: the cause in
// mode, or else the consumer's last report. It returns "" if neither is known.
func (dp *dispatcher) lastError(s *subscription, mi uint32, mode returnMode) string {
	if mode.why != "" || !dp.cluster.has(command.DeathHasLastError) {
		return mode.why
	}
	return dp.deliveries.lastError(s, mi)
}
