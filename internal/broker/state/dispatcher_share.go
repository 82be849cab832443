package state

// Due retries get a quarter of the consumers' time while other messages wait (rule C30 in internal/rules.md). Those
// others are called first attempts here, although some have been returned. A retry is due when its back-off ends, or at
// once if it has none and has failed in a worker with several handlers. dispatcher_line.go decides which retry goes.
//
// A due retry never goes before an earlier first attempt. It lets later ones of its priority pass until it is the
// retries' turn. A retry that goes out of turn has found no first attempt, so it uses spare time and costs nothing.
//
// Time is charged when a delivery ends. So a retry that hangs takes nothing from the others. di is the slab index of a
// delivery.

const (
	// attemptsPerRetry is how many first attempts follow a retry, and how many times as long they may take.
	attemptsPerRetry = 3
	// maxCharge limits the ms that one delivery counts for, so that retries go on soon after one has hung for hours.
	maxCharge = 5 * 60_000
)

// retryShare is what a subscription's retries owe to its first attempts. It is their turn when both are 0.
type retryShare struct {
	millis     uint64 // of the consumers' time
	deliveries uint8  // at most attemptsPerRetry
}

// retryYields reports whether the message seq is a due retry that must let first attempts pass.
func (dp *dispatcher) retryYields(s *subscription, seq uint64) bool {
	if !s.retries.isDue(seq) || !dp.policies.sharesTime(s) {
		return false
	}
	// The group of a due retry takes memory, so no further group may start once they fill their part of it (C19).
	if s.groups != nil && dp.backlog.groupsFillMemory(uint64(s.haltedGroups())+s.retries.countDue()) {
		return false
	}
	return s.retries.share != retryShare{}
}

// passesOver reports whether l gets nothing until it has finished a retry. If that fails, a JMS client returns all that
// it has prefetched, and has no credit for a moment. A first attempt could then move from behind one failing retry to
// behind another for ever. So one that has bounced waits for a link that is not at work on a retry.
func (dp *dispatcher) passesOver(s *subscription, l *link) bool {
	return dp.policies.holdsForBounced(s) && len(s.links) > 1 && l.first != 0 &&
		dp.deliveries.records.At(l.first).retry && dp.isInOrder(l)
}

// isInOrder reports whether l, which must hold a delivery, seems to handle one at a time. A consumer works on several
// at once if a later delivery has left it before its oldest.
func (dp *dispatcher) isInOrder(l *link) bool {
	return l.dispatched-dp.deliveries.records.At(l.first).order+1 == uint64(l.held)
}

// beginWork starts the clock of a new delivery to l, if retries and first attempts compete.
func (dp *dispatcher) beginWork(l *link, di uint32) {
	s := l.sub
	if s.retries == nil || !dp.policies.sharesTime(s) {
		return
	}
	d, owed := dp.deliveries.records.At(di), &s.retries.share
	isTheirTurn := *owed == retryShare{}
	switch {
	case d.retry && isTheirTurn:
		owed.deliveries = attemptsPerRetry
	case d.retry, isTheirTurn && s.retries.countDue() == 0:
		return
	case l.filter != nil && len(l.filter.retries) == 0 && s.retries.countDue() > 0:
		return // the due retries are for other selectors, whose own consumers must make up for them
	case owed.deliveries > 0:
		owed.deliveries--
	}
	d.began = dp.workClock()
	dp.subscriptions.markPosition(s)
}

// cancelWork stops the clock of a delivery that its consumer has only prefetched. A retry gets its turn back.
func (dp *dispatcher) cancelWork(s *subscription, di uint32) {
	d := dp.deliveries.records.At(di)
	if d.began != 0 && d.retry && !s.unreachable() {
		s.ensureRetries().share.deliveries = 0
		dp.subscriptions.markPosition(s)
	}
	d.began = 0
}

// endWork charges for a delivery that l still holds, and is about to lose.
func (dp *dispatcher) endWork(l *link, di uint32) {
	d := dp.deliveries.records.At(di)
	if dp.policies.holdsForBounced(l.sub) {
		dp.subscriptions.requestDispatch(l.sub)
	}
	if di == l.first && d.next != 0 && dp.deliveries.records.At(d.next).began != 0 && dp.isInOrder(l) {
		dp.deliveries.records.At(d.next).began = dp.workClock() // it has only waited until now
		dp.deliveries.mark(d.next)
	}
	if d.began == 0 {
		return
	}
	took := uint64(min(max(dp.workClock()-d.began, 1), maxCharge))
	d.began = 0
	if l.sub.unreachable() {
		return
	}
	owed := &l.sub.ensureRetries().share
	if d.retry {
		owed.millis += attemptsPerRetry * took
	} else {
		owed.millis -= min(owed.millis, took)
	}
	dp.subscriptions.markPosition(l.sub)
}

// workClock returns the low bits of the cluster's uptime in ms, but never 0.
func (dp *dispatcher) workClock() uint32 { return max(uint32(dp.cluster.uptime), 1) }

// encode returns the stored form of r, which is 0 only for the zero value.
func (r retryShare) encode() uint64 { return r.millis<<2 | uint64(r.deliveries) }

func decodeRetryShare(n uint64) retryShare {
	return retryShare{millis: n >> 2, deliveries: uint8(n & 3)}
}
