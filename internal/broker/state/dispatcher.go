package state

import (
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// dispatcher delivers messages to links, settles them and takes them back.
type dispatcher struct {
	writer    *writer
	entry     *entry
	cluster   *clusterState
	totals    *totals
	policies  *policyTable
	addresses *addressTable
	links     *linkTable
	store     *messageStore
	backlog   *backlog
	admission *admission

	// handTurn is the id of the subscription at which dispatch ran out of steps in the last entry, or 0. The next
	// entry begins there.
	handTurn uint64
	results  map[uint64]*results // settlements that are kept for links that may resume

	dirty dirtyDispatcher
}

// dirtyDispatcher lists what the current entry has changed in dispatcher, for flush to write.
type dirtyDispatcher struct {
	results []*results
	kept    []resultAt
}

// deliveryKept are the flags that are stored.
const deliveryKept = deliverySeen | deliverySkipped | deliveryDelayed | deliveryGrouped

// redeliveryLimit is the number of failures that makes a message a dead letter (C13) where no policy says another one.
const redeliveryLimit = 10

// give says how a delivery goes back (C8, C13).
type give struct {
	count   bool // delivery-count rises
	failure bool // the redelivery limit counts it
	seen    bool // first-acquirer is cleared
	// why describes the failure, in case it is the last that the limit allows.
	why string
}

var (
	giveUntouched = give{}
	giveSeen      = give{seen: true}
	giveCounted   = give{count: true, seen: true}
	giveFailed    = give{count: true, failure: true, seen: true}
)

// hold makes l the holder of a message and returns its delivery.
func (dp *dispatcher) hold(l *link, mi uint32) uint32 {
	di := dp.store.deliveryOf(l.sub, mi)
	if di == 0 {
		di = dp.store.newDelivery(l.sub, mi)
		if l.sub.address.dead && dp.store.messages.at(mi).size&flagMoved != 0 {
			dp.store.deliveries.at(di).flags |= deliverySeen
		}
	}
	d := dp.store.deliveries.at(di)
	d.attempt++
	l.handed++
	d.order = l.handed
	if dp.store.chain(l, di); l.first == di {
		l.since = dp.cluster.second()
		dp.links.awaitSettlement(l)
	}
	l.sub.inFlight++
	l.sub.heldBytes += uint64(dp.store.messages.at(mi).size & sizeMask)
	dp.store.markDelivery(di)
	return di
}

// letGo takes a delivery out of its link's hands.
func (dp *dispatcher) letGo(l *link, di uint32) {
	dp.store.unchain(l, di)
	l.sub.inFlight--
	l.sub.heldBytes -= uint64(dp.store.messages.at(dp.store.deliveries.at(di).message).size & sizeMask)
	dp.backlog.part(l.sub, di)
	if dp.policies.exclusive(l.sub) {
		dp.addresses.touch(l.sub) // another may have waited for this one
	}
}

// consume removes a held message for good.
func (dp *dispatcher) consume(l *link, di uint32) {
	mi := dp.store.deliveries.at(di).message
	dp.letGo(l, di)
	dp.store.dropDelivery(l.sub, di)
	dp.backlog.finish(l.sub, mi)
	dp.totals.traffic.Consumed++
	l.sub.address.traffic.Consumed++
	dp.links.emptied(l)
}

// giveBack returns a held message to its own place, or makes it a dead letter.
func (dp *dispatcher) giveBack(l *link, di uint32, g give) {
	s := l.sub
	dp.letGo(l, di)
	dp.entry.steps++
	d := dp.store.deliveries.at(di)
	dp.charge(d, g)
	dp.store.markDelivery(di)
	dp.links.emptied(l)
	if s.over() {
		return
	}
	most := dp.policies.rulesOf(s.address).maxFailures
	switch {
	case dp.store.messages.at(d.message).size&flagOutdated != 0:
		dp.totals.counters.Displaced++
		mi := d.message
		dp.store.dropDelivery(s, di)
		dp.backlog.finish(s, mi)
	case most != 0 && uint64(d.failures) >= most && !dp.addresses.keepsDead(s.address):
		dp.admission.deadLetter(s, di, reasonLimit, dp.store.lastError(s, d.message, g))
	case dp.store.expired(d.message):
		dp.admission.expireFor(s, d.message)
		mi := d.message
		dp.store.dropDelivery(s, di)
		dp.backlog.finish(s, mi)
	default:
		if ms := dp.backlog.away(s, d); g.failure && ms > 0 {
			dp.backlog.putAside(s, di, ms)
			return
		}
		dp.comeBack(s, di)
	}
}

// comeBack makes a message that nobody holds wait again, or a dead letter where too many exclude links.
func (dp *dispatcher) comeBack(s *subscription, di uint32) {
	if dp.backlog.isPicky(s, di) && len(s.picky) >= maxPicky && !dp.addresses.keepsDead(s.address) {
		dp.admission.deadLetter(s, di, reasonUndeliverable, "")
		return
	}
	dp.backlog.putBack(s, di)
}

// prune drops the links from e that have ended, and says whether there were any.
func prune(s *subscription, e *exclusions) bool {
	before := e.n
	e.n = 0
	for _, id := range e.link[:before] {
		if _, living := slices.BinarySearchFunc(s.links, id,
			func(l *link, id uint64) int { return compare(l.id, id) }); living {
			e.link[e.n] = id
			e.n++
		}
	}
	clear(e.link[e.n:])
	return e.n < before
}

// charge raises a delivery's numbers.
func (dp *dispatcher) charge(d *delivery, g give) {
	if g.count {
		d.count++
	}
	if g.failure {
		d.failures++
	}
	if g.seen {
		d.flags |= deliverySeen
	}
}

// maxExcluded is how many links may be excluded for a message, maxPicky how many
// messages of a subscription may exclude links [3.9].
const (
	maxExcluded = 8
	maxPicky    = 1000
)

// exclusions are the links that must not get a delivery again.
type exclusions struct {
	n    uint32
	link [maxExcluded]uint64
}

func (e *exclusions) has(id uint64) bool { return slices.Contains(e.link[:e.n], id) }

// giveUnwritten returns, untouched, what a home has not written (C8).
func (dp *dispatcher) giveUnwritten(l *link, refs []command.DeliveryRef) {
	for _, ref := range refs {
		if di := dp.store.held(l, ref); di != 0 {
			dp.giveBack(l, di, giveUntouched)
		}
	}
}

// giveUnreceived returns, untouched, what was handed out while its home was ending the
// link or the connection: those behind the first received ones (C8).
func (dp *dispatcher) giveUnreceived(l *link, received uint64) {
	for di := l.last; di != 0; {
		d := dp.store.deliveries.at(di)
		before := d.prev
		switch {
		case d.told > received:
			dp.giveBack(l, di, giveUntouched)
		case d.told != 0:
			return // they rise
		}
		di = before
	}
}

// giveAll returns what an ended link holds, oldest first, until entry.steps reaches limit.
func (dp *dispatcher) giveAll(l *link, limit int) {
	for l.first != 0 && dp.entry.steps < limit {
		di := l.first
		if l.presettled {
			if l.ending == ruleHomeLost {
				dp.totals.counters.LostPresettled++
			}
			dp.consume(l, di)
			continue
		}
		g := giveSeen
		switch l.ending {
		case ruleConnLost:
			g = giveCounted
			if !l.charged {
				g = giveFailed
				l.charged = true
				dp.links.markLink(l)
			}
		case ruleHomeLost, ruleForced:
			g = giveCounted
		case ruleClosed:
		}
		dp.giveBack(l, di, g)
	}
}

// handOver moves a delivery to another link of its subscription, which keeps it for a transaction.
func (dp *dispatcher) handOver(from, to *link, di uint32) {
	dp.store.unchain(from, di)
	dp.store.chain(to, di)
	to.handed++
	dp.store.deliveries.at(di).order = to.handed
	dp.store.markDelivery(di)
	dp.links.markAllowance(to)
	dp.entry.steps++
}
