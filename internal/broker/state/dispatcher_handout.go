package state

import (
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// The bound of an entry's work [4.2], and what is always left for jobs and hand-outs
// behind an entry full of commands.
const (
	maxSteps = 10_000
	minSteps = 1_000
)

// handOutAll ends an entry: subscriptions that may have something to hand out do, in order
// of their ids, beginning where the last entry ran out of steps. What is left waits
// for the next entry.
func (dp *dispatcher) handOutAll(budget int) {
	dp.backlog.touchPublished()
	all := dp.addresses.swapTouched(nil) // others may be touched meanwhile: queues of dead letters
	slices.SortFunc(all, func(a, b *subscription) int { return compare(a.id, b.id) })
	first := 0
	for first < len(all) && all[first].id < dp.handTurn {
		first++
	}
	dp.handTurn = 0
	left := all[:0]
	order := append(append(make([]*subscription, 0, len(all)), all[first:]...), all[:first]...)
	for _, s := range order {
		used := 0
		if budget > 0 {
			used = dp.handOut(s, budget)
			budget -= used
		}
		s.touched = false
		if (budget <= 0 || dp.entry.scanBudget == 0) && dp.canHandOut(s) {
			if dp.handTurn == 0 {
				dp.handTurn = s.id
				if used > 0 { // it had its turn
					dp.handTurn++
				}
			}
			s.touched = true
			left = append(left, s)
		}
	}
	clear(all[len(left):])
	for _, s := range dp.addresses.touched {
		if s.touched = dp.canHandOut(s); s.touched {
			left = append(left, s)
		}
	}
	dp.addresses.swapTouched(left)
}

func compare[T command.Incarnation | uint64](a, b T) int {
	switch {
	case a < b:
		return -1
	case a > b:
		return 1
	}
	return 0
}

// canHandOut reports whether a link and a message for it are there, or may be: a selector has not looked at all of
// them.
func (dp *dispatcher) canHandOut(s *subscription) bool {
	if s.over() {
		return false
	}
	if s.sifts() || dp.backlog.overfull(s) {
		return true
	}
	if s.returning > 0 || s.paused() {
		return false
	}
	ready := s.ready
	if dp.policies.exclusive(s) {
		at := s.sole()
		if at < 0 {
			return false
		}
		if ready = ready[at : at+1]; dp.cluster.standbyHasGroups(s, ready[0]) {
			return true
		}
	}
	for _, l := range ready {
		switch {
		case l.filter != nil:
			if _, ok := dp.backlog.matched(s, l); ok || l.looksFurther() && s.waiting() > 0 {
				return true
			}
		case s.groups != nil:
			if _, ok, _ := s.pickyFor(l, 0, false); ok || dp.backlog.shelfFor(s, l) != 0 || dp.backlog.unseen(s, 0) >= 0 {
				return true
			}
		case s.count > 0 || s.fresh() > 0:
			return true
		case slices.ContainsFunc(s.picky, func(p pickyMessage) bool { return !p.wish.has(l.id) }):
			return true
		case len(s.picky) == 0:
			return false
		}
	}
	return false
}

// pickyFor is the message that l gets next, where it would be seq (if ok) but for those given back that some link must
// not get.
func (s *subscription) pickyFor(l *link, seq uint64, ok bool) (next uint64, found bool, passed int) {
	for i := range s.picky {
		p := &s.picky[i]
		if ok && order(p.seq) > order(seq) {
			break
		}
		if !p.wish.has(l.id) {
			return p.seq, true, passed
		}
		passed++
	}
	return seq, ok, passed
}

// passedPerStep is how many messages passed over make a step. (A message excludes at
// most eight links, so before a hand-out at most eight links are tried in vain.)
const passedPerStep = 64

// handOut gives waiting messages to the links with an allowance, in turn, and returns
// the steps that it took, about budget at most.
func (dp *dispatcher) handOut(s *subscription, budget int) (used int) {
	if s.over() {
		return 0
	}
	if s.sifts() {
		if used = dp.backlog.sift(s, budget); s.sifts() {
			return used
		}
	}
	if s.returning == 0 && !s.paused() && len(s.ready) > 0 {
		used += dp.serve(s, budget-used)
	}
	return used + dp.admission.trim(s, budget-used)
}

// serve is handOut to links that are ready.
func (dp *dispatcher) serve(s *subscription, budget int) (used int) {
	exclusive := dp.policies.exclusive(s)
	if exclusive {
		used = dp.backlog.releaseStandbyGroups(s, budget)
	}
	at, _ := slices.BinarySearchFunc(s.ready, s.turn+1, func(l *link, id uint64) int { return compare(l.id, id) })
	for tried, over := 0, 0; used < budget && len(s.ready) > 0 && tried < len(s.ready); {
		switch {
		case exclusive:
			if at = s.sole(); at < 0 {
				return used
			}
		case at >= len(s.ready):
			at = 0
		}
		l := s.ready[at]
		seq, ok, steps := dp.choose(s, l, &over, budget-used)
		used += steps
		if !ok {
			if exclusive || l.filter == nil && len(s.picky) == 0 && s.groups == nil {
				break
			}
			at++
			tried++
			continue
		}
		tried = 0
		used++
		if mi := dp.store.find(s.address, seq); mi != 0 && dp.store.expired(mi) {
			dp.admission.expire(mi)
			continue
		}
		dp.handTo(s, l, seq)
		s.turn = l.id
		dp.addresses.markPosition(s)
		if l.messages == 0 || l.bytes == 0 {
			s.ready = slices.Delete(s.ready, at, at+1)
		} else {
			at++
		}
	}
	return used
}

// choose finds the message that l gets next, and the steps that it took to find it, at most about budget; where that is
// not enough there is none yet. over are steps of less than one.
func (dp *dispatcher) choose(s *subscription, l *link, over *int, budget int) (seq uint64, ok bool, steps int) {
	if l.filter != nil {
		// Looking through ten million is for ticks, as jobs are: each entry in between would wait for a share of it.
		seq, ok, steps = dp.backlog.nextMatch(s, l, min(budget, dp.entry.scanBudget))
		dp.entry.scanBudget -= min(dp.entry.scanBudget, steps)
		return seq, ok, steps
	}
	skipped, done := dp.backlog.skipTaken(s, budget)
	passed := 0
	switch {
	case !done:
	case s.groups != nil:
		var cost int
		if seq, cost, done = dp.backlog.nextGrouped(s, l, budget); done {
			seq, ok, passed = s.pickyFor(l, seq, seq != 0)
		}
		passed += cost
	default:
		seq, ok, passed = dp.backlog.nextFor(s, l)
	}
	for *over += passed + skipped; *over >= passedPerStep; *over -= passedPerStep {
		steps++
	}
	if !done {
		steps = max(steps, budget)
	}
	return seq, ok, steps
}

// handTo hands message seq to l.
func (dp *dispatcher) handTo(s *subscription, l *link, seq uint64) {
	mi := dp.store.find(s.address, seq)
	if mi == 0 {
		panic("state: a waiting message isn't there")
	}
	code := dp.store.groupCode(mi)
	if code != 0 && (!s.grouping() && !l.shares || dp.store.excluded[dp.store.deliveryOf(s, mi)].n > 0) {
		code = 0 // it is of none here, or has left it
	}
	dp.backlog.take(s, seq, mi)
	di := dp.hold(l, mi)
	if code != 0 {
		dp.backlog.join(s, l, di, code)
	}
	l.messages--
	l.bytes -= min(l.bytes, uint64(dp.store.messages.at(mi).size&sizeMask))
	dp.links.markAllowance(l)
	dp.deliver(l, di)
}

// deliver tells l's home of a delivery that l holds.
func (dp *dispatcher) deliver(l *link, di uint32) {
	d := dp.store.deliveries.at(di)
	l.told++
	d.told = l.told
	p := dp.store.messages.at(d.message)
	e := dp.entry.emit(l.conn, command.EffectDeliver)
	e.Link = l.number
	e.Ref = command.DeliveryRef{Message: p.seq, Attempt: d.attempt}
	e.Count = d.count
	e.FirstAcquirer = d.flags&deliverySeen == 0
	dp.totals.traffic.deliver(e.FirstAcquirer)
	l.sub.address.traffic.deliver(e.FirstAcquirer)
	e.Incarnation = l.sub.address.inc
	e.Size = p.size & sizeMask
	e.Number = dp.store.remainingTTL(d.message)
	if p.size&flagOverlay != 0 || len(dp.store.remarks) > 0 {
		e.Overlay = dp.store.overlayOf(l.sub, d.message)
	}
	if p.fresh() != 0 {
		e.Payload = dp.store.dirty.created[p.fresh()-1].payload
	}
}
