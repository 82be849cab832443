package state

import (
	"cmp"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/seqnum"
)

// This file dispatches waiting messages to the links that have credit, which are called ready. A restricted message
// is one that some links must not get again, because they settled it as undeliverable-here. In an exclusive
// subscription only one link, the active one, gets messages.
//
// A step is the unit in which the work of a log entry is limited, roughly the cost of touching one message. Every
// budget here is in steps. mi and di are the slab indexes of a message and of a delivery, which is a message's
// state in one subscription.

// maxSteps limits the work of one entry. minSteps is the budget that background jobs and dispatch still get if
// the entry's commands have used up maxSteps.
const (
	maxSteps = 10_000
	minSteps = 1_000
)

// canDispatch reports whether dispatch may have work to do for s: a message for a ready link, messages that a
// selector has not examined yet, purged messages to release, groups to take from their links, or messages to
// evict.
func (dp *dispatcher) canDispatch(s *subscription) bool {
	if s.unreachable() {
		return false
	}
	if s.needsAdvance() || dp.backlog.overLimit(s) || dp.backlog.hasFormerOwners(s) {
		return true
	}
	// While an ended link's deliveries are being returned, newer messages must not overtake them.
	if s.returning > 0 || s.paused() || dp.policies.awaitsRetry(s) || dp.atLimit(s) {
		return false
	}
	ready := s.ready
	if dp.policies.exclusive(s) {
		active := s.activeLink()
		if active == nil {
			return false
		}
		if dp.cluster.standbyHasGroups(s, active) {
			return true
		}
		ready = []*link{active}
	}
	for _, l := range ready {
		switch {
		case dp.passesOver(s, l):
		case l.filter != nil:
			if _, ok := dp.backlog.firstMatched(s, l); ok || (l.hasUnscanned() && s.waiting() > 0) {
				return true
			}
		case s.groups != nil:
			if _, ok, _ := s.withRestricted(l, 0, false); ok || dp.backlog.firstIndexed(s, l) != 0 ||
				dp.backlog.firstUnindexed(s, 0) >= 0 {
				return true
			}
		case s.returned.Len() > 0 || s.unread() > 0:
			return true
		case slices.ContainsFunc(s.restricted, func(p restrictedMessage) bool { return !p.excluded.has(l.id) }):
			return true
		case len(s.restricted) == 0:
			return false
		}
	}
	return false
}

// atLimit reports whether memory, max-in-flight or max-rate keeps s from delivering another message.
func (dp *dispatcher) atLimit(s *subscription) bool {
	return dp.stopsForLocks(s) || dp.policies.atInFlightLimit(s) || dp.subscriptions.atRateLimit(s)
}

// withRestricted returns the next message for l. seq and ok describe the next unrestricted message; an earlier
// restricted message that does not exclude l takes its place. passed counts the restricted messages that were
// skipped.
func (s *subscription) withRestricted(l *link, seq uint64, ok bool) (next uint64, found bool, passed int) {
	for _, p := range s.restricted {
		if ok && seqnum.Order(p.seq) > seqnum.Order(seq) {
			break
		}
		if !p.excluded.has(l.id) {
			return p.seq, true, passed
		}
		passed++
	}
	return seq, ok, passed
}

// passedPerStep is how many skipped messages count as one step. Skipping stays cheap: a message excludes at
// most maxExcluded links, so at most that many links skip it before one takes it.
const passedPerStep = 64

// dispatch delivers the waiting messages of s to its links, and then evicts any that are over its limit. It
// returns the steps taken, which are about budget at most.
func (dp *dispatcher) dispatch(s *subscription, budget int) (used int) {
	if s.unreachable() {
		return 0
	}
	if s.needsAdvance() {
		used = dp.backlog.advanceCursors(s, budget)
		if s.needsAdvance() {
			return used
		}
	}
	dp.subscriptions.park(s)
	used += dp.backlog.dropFormerOwners(s, budget-used) // until it has finished, it leaves no budget for links
	awaitsRetry := dp.policies.awaitsRetry(s)
	if s.returning == 0 && !s.paused() && !awaitsRetry && len(s.ready)+s.parkedLinks.Len() > 0 {
		used += dp.dispatchToLinks(s, budget-used)
	}
	halted := s.haltedGroups()
	used += dp.admission.evict(s, budget-used)
	hasFreed := s.haltedGroups() < halted || (awaitsRetry && !dp.policies.awaitsRetry(s))
	if hasFreed && used < budget { // others have waited for an evicted message
		used += dp.dispatch(s, budget-used)
	}
	return used
}

// dispatchToLinks delivers messages to the links that have credit. They take turns, unless their loads decide.
func (dp *dispatcher) dispatchToLinks(s *subscription, budget int) (used int) {
	exclusive, serial := dp.policies.exclusive(s), dp.policies.serial(s.address)
	if exclusive {
		used = dp.backlog.releaseStandbyGroups(s, budget)
	}
	turn := s.lastLink + 1
	at := s.readyFrom(turn)
	var last load
	for tried, carry := 0, 0; used < budget && len(s.ready) > 0 && tried < len(s.ready); {
		switch {
		case dp.atLimit(s):
			return used
		case exclusive:
			active := s.activeLink()
			if active == nil || active.parked() {
				return used
			}
			at = s.readyFrom(active.id)
		case tried == 0 && dp.balances(s):
			turn = s.lastLink + 1
			last, _ = s.byLoad().first(0, turn)
			at = s.readyFrom(last.id)
		case dp.balances(s):
			next, ok := s.byLoad().after(last, turn)
			if !ok {
				return used
			}
			last = next
			at = s.readyFrom(last.id)
		case at >= len(s.ready):
			at = 0
		}
		l := s.ready[at]
		if dp.passesOver(s, l) {
			at++
			tried++
			continue
		}
		seq, ok, steps := dp.choose(s, l, &carry, budget-used)
		used += steps
		if !ok {
			// Try the next link only if it could get a message that this one cannot.
			groupsDiffer := s.groups != nil && (!serial || len(s.filtered) > 0)
			takesAny := l.filter == nil && len(s.restricted) == 0 && !groupsDiffer
			if exclusive || takesAny {
				break
			}
			if l.parked() { // it has left s.ready
				continue
			}
			if steps > 0 && l.filter != nil && l.hasUnscanned() && dp.cluster.has(command.LongScanIsATurn) {
				// A long scan counts as a turn, so that it does not hold up the other links.
				s.lastLink = l.id
				dp.subscriptions.markPosition(s)
			}
			at++
			tried++
			continue
		}
		tried = 0
		seq, steps = dp.backlog.takeTurn(l, seq)
		used += 1 + steps
		if dp.totals.forwardsWait() && dp.blocks(s, seq) {
			break
		}
		if further, done := dp.setAside(s, seq); done {
			used += further
			continue
		}
		if dp.postponeOutsider(s, seq) {
			continue
		}
		dp.dispatchTo(s, l, seq)
		if s.ready[at] != l && dp.cluster.has(command.WokenLinksStayReady) {
			at = s.readyFrom(l.id) // a new group has pushed out an old one, which has woken the links that waited for it
		}
		s.lastLink = l.id
		dp.subscriptions.markPosition(s)
		if l.credit == 0 || l.byteCredit == 0 {
			s.ready = slices.Delete(s.ready, at, at+1)
		} else {
			at++
		}
	}
	return used
}

// balances reports whether the link that holds the fewest deliveries goes first; see links_load.go.
func (dp *dispatcher) balances(s *subscription) bool {
	hasSerialGroups := s.groups != nil && dp.policies.serial(s.address) && dp.cluster.has(command.LightestLinkFirst)
	x := dp.policies.limitsOf(s)
	return hasSerialGroups || x.maxInFlight != 0 || x.maxRate != 0 || (s.groups != nil && s.workers > 0)
}

// setAside takes a chosen message out of the way if it has expired or is not due yet, and reports whether it did.
// steps is the further cost of a large one.
func (dp *dispatcher) setAside(s *subscription, seq uint64) (steps int, done bool) {
	mi := dp.pager.find(s.address, seq)
	if mi == 0 || (!dp.deliveries.expired(s, mi) && !dp.deliveries.unreadDelayed(s, mi)) {
		return 0, false
	}
	steps = dp.store.weightSteps(mi)
	switch {
	case !dp.store.expired(mi):
		dp.backlog.delayFor(s, mi)
	case dp.admission.expiryWaits(s, mi):
		dp.admission.postponeExpiry(s, seq, mi)
	case dp.cluster.has(command.TimersTakeTurns):
		dp.admission.expireIn(s, mi) // its timer reaches the other subscriptions
	default:
		dp.admission.expire(mi)
	}
	return steps, true
}

// readyFrom returns the index in s.ready of the first link whose ID is at least id.
func (s *subscription) readyFrom(id uint64) int {
	at, _ := slices.BinarySearchFunc(s.ready, id, func(l *link, id uint64) int { return cmp.Compare(l.id, id) })
	return at
}

// choose finds the next message for l, and returns the steps taken. ok is false if there is none, or if the
// budget ran out first. carry accumulates the fractions of a step between calls.
func (dp *dispatcher) choose(s *subscription, l *link, carry *int, budget int) (seq uint64, ok bool, steps int) {
	if l.filter != nil {
		// Long selector scans are left to the leader's ticks, which have a larger scanBudget. Otherwise every
		// client entry would wait for a share of the scan.
		seq, ok, steps = dp.chooseMatch(s, l, min(budget, dp.entry.scanBudget))
		dp.entry.scanBudget -= min(dp.entry.scanBudget, steps)
		return seq, ok, steps
	}
	skipped, done := dp.backlog.skipTaken(s, budget)
	passed := 0
	switch {
	case !done:
	case s.groups != nil:
		var cost int
		if seq, cost, done = dp.chooseGrouped(s, l, budget); done {
			seq, ok, passed = s.withRestricted(l, seq, seq != 0)
		}
		passed += cost
	default:
		var cost int
		if seq, ok = dp.backlog.firstWaiting(s); s.retries.isDue(seq) {
			seq, cost = dp.chooseBeside(l, seq, s.firstAttemptLike(seq), budget)
		}
		seq, ok, passed = s.withRestricted(l, seq, ok)
		passed += cost
	}
	for *carry += passed + skipped; *carry >= passedPerStep; *carry -= passedPerStep {
		steps++
	}
	if !done {
		steps = max(steps, budget)
	}
	return seq, ok, steps
}

// chooseMatch is like backlog.nextMatch, but includes the due retries that need not yield.
func (dp *dispatcher) chooseMatch(s *subscription, l *link, budget int) (seq uint64, ok bool, steps int) {
	seq, ok, steps = dp.backlog.nextMatch(s, l, budget)
	if len(l.filter.retries) == 0 || (!ok && seq != 0) {
		return seq, ok, steps
	}
	retry, found := dp.backlog.nextRetry(l, &steps, budget)
	yields := found && seqnum.FirstOf(seq) == seqnum.FirstOf(retry) && dp.retryYields(s, retry)
	if ok && (yields || earliest(seq, retry) == seq) {
		return seq, true, steps
	}
	if found && dp.hasRivals(s, retry) {
		longest, cost := dp.longestDue(l, retry, seq, budget-steps)
		return longest, true, steps + cost/passedPerStep
	}
	return retry, found, steps
}

// chooseGrouped is like backlog.nextGrouped, but lets another message pass a retry whose turn it is not.
func (dp *dispatcher) chooseGrouped(s *subscription, l *link, budget int) (seq uint64, cost int, done bool) {
	seq, cost, done = dp.backlog.nextGrouped(s, l, 0, budget)
	if !done || seq == 0 || (!dp.retryYields(s, seq) && !dp.hasRivals(s, seq)) {
		return seq, cost, done
	}
	other, further, done := dp.backlog.nextGrouped(s, l, seq, budget-cost/passedPerStep)
	if cost += further; !done {
		return seq, cost, false
	}
	seq, further = dp.chooseBeside(l, seq, other, budget-cost/passedPerStep)
	return seq, cost + further, true
}

// dispatchTo delivers the message seq to l, and uses up its credit.
func (dp *dispatcher) dispatchTo(s *subscription, l *link, seq uint64) {
	mi := dp.pager.find(s.address, seq)
	if mi == 0 {
		panic("state: the message chosen for dispatch does not exist")
	}
	dp.takeSlots(s, mi)
	code := s.waitsAs(seq, dp.store.groupCode(mi))
	ignoresGroups := !s.grouping() && !l.shares
	if code != 0 && (ignoresGroups || dp.deliveries.excluded[dp.deliveries.of(s, mi)].n > 0) {
		code = 0 // s has no use for groups, or the message has left its group by being undeliverable-here
	}
	dp.backlog.take(s, seq, mi)
	di := dp.assign(l, mi)
	dp.beginWork(l, di)
	if dp.policies.serial(s.address) {
		dp.backlog.lockGroup(s, di)
	} else if code != 0 {
		dp.backlog.joinGroup(s, l, di, code)
	}
	dp.links.spendCredit(l, uint64(dp.store.messages.At(mi).size&sizeMask))
	dp.announce(l, di)
	dp.backlog.noteDelivered(l)
}

// announce emits the effect that makes the node of l's connection send a delivery to the client.
func (dp *dispatcher) announce(l *link, di uint32) {
	d := dp.deliveries.records.At(di)
	l.announced++
	d.announced = l.announced
	msg := dp.store.messages.At(d.message)
	e := dp.entry.emit(l.conn, command.EffectDeliver)
	e.Link = l.number
	e.Ref = command.DeliveryRef{Message: msg.seq, Attempt: d.attempt}
	e.Count = d.count
	if l.bridge != nil {
		e.Request = d.order
	}
	e.FirstAcquirer = d.flags&deliverySeen == 0
	e.Serial = d.flags&deliveryGrouped != 0 && dp.policies.serial(l.sub.address)
	e.Unordered = d.flags&deliveryGrouped == 0 && !dp.policies.exclusive(l.sub)
	e.MayWait = l.handlers == command.SeveralHandlers && !dp.policies.exclusive(l.sub)
	dp.addresses.countDelivered(l.sub.address, e.FirstAcquirer)
	e.Incarnation = l.sub.address.inc
	e.Size = msg.size & sizeMask
	if !d.wasHeld() {
		e.TTL = dp.store.remainingTTL(d.message)
	}
	if msg.size&flagOverlay != 0 || len(dp.deliveries.overlays) > 0 {
		e.Overlay = dp.deliveries.overlayOf(l.sub, d.message)
	}
	e.Overlay = dp.duplicates.withItinerary(e.Overlay, l.sub, d.message)
	// A message that came with this entry travels in the effect. The node reads any other message from its disk.
	if msg.created() != 0 {
		e.Payload = dp.store.dirty.created[msg.created()-1].payload
	}
}
