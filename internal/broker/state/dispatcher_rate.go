package state

// This file makes deliveries wait for the slots of subscriptions_pacer.go. While max-rate waits, its subscription
// delivers nothing. A group that waits for group-rate is paced, and the others go on. Neither counts as a delivery or
// a failure. mi is the slab index of a message, and a step is roughly the cost of touching one.

// takeSlots counts the delivery of a message, which is about to happen, against the rates of s.
func (dp *dispatcher) takeSlots(s *subscription, mi uint32) {
	x := dp.policies.limitsOf(s)
	if x.maxRate != 0 {
		dp.takeSlot(dp.subscriptions.ensurePacer(s, false), 0)
	}
	code := dp.store.groupCode(mi)
	if x.groupRate == 0 || code == 0 {
		return
	}
	if !s.grouping() {
		dp.backlog.joinHeldGroups(s)
	}
	dp.takeSlot(dp.subscriptions.ensurePacer(s, true), code>>1)
}

// takeSlot gives a delivery the next slot of its group.
func (dp *dispatcher) takeSlot(p *pacer, group uint32) {
	x, now := dp.subscriptions.spacingOf(p), dp.cluster.uptime*nanosPerMilli
	slot := now
	last, ok := p.paces[group]
	if p.keptUp = ok; ok {
		slot = min(max(last.slot+x.interval, now-x.slack), now) // the rate may have been lowered
	}
	dp.subscriptions.setPace(p, group, slot, slot+x.interval > now)
	dp.subscriptions.schedulePacer(p)
	dp.backlog.followPace(p, group)
}

// postponeOutsider starts a back-off for a chosen message if its group is paced, and reports whether it did. Only a
// message that is dispatched outside its group can have been chosen then: one that was on hold, or that excludes links.
func (dp *dispatcher) postponeOutsider(s *subscription, seq uint64) bool {
	p := dp.subscriptions.pacerOf(s, true)
	if p == nil {
		return false
	}
	mi := dp.pager.find(s.address, seq)
	last := p.paces[dp.store.groupCode(mi)>>1]
	if !last.waits {
		return false
	}
	left := (last.slot+dp.subscriptions.spacingOf(p).interval)/nanosPerMilli - dp.cluster.uptime
	dp.backlog.take(s, seq, mi)
	dp.backlog.startBackoff(s, dp.deliveries.of(s, mi), max(left, 1))
	return true
}

// runPacers ends the waits that are over, until entry.steps reaches limit. The pacers take turns, so that one with very
// many groups does not hold up the others.
func (dp *dispatcher) runPacers(limit int) {
	timers := &dp.subscriptions.pacerTimers
	for timers.Next() <= dp.cluster.uptime && dp.entry.steps < limit {
		var served []*pacer
		for timers.Next() <= dp.cluster.uptime && dp.entry.steps < limit {
			p := timers.Items[0]
			timers.Update(p, true)
			dp.runPacer(p, min(limit, dp.entry.steps+minTurn))
			served = append(served, p)
		}
		for _, p := range served {
			dp.subscriptions.schedulePacer(p)
		}
	}
}

// runPacer frees the groups whose next slot has come, and forgets those that have not used it.
func (dp *dispatcher) runPacer(p *pacer, limit int) {
	sb, s := dp.subscriptions, p.sub
	x, now := sb.spacingOf(p), dp.cluster.uptime*nanosPerMilli
	oldest := now - x.slack - x.interval
	for ; dp.entry.steps < limit; dp.entry.steps++ {
		if first, ok := firstOf(&p.free, oldest); ok {
			sb.forgetPace(p, first.group)
			dp.backlog.followPace(p, first.group)
			continue
		}
		first, ok := firstOf(&p.waiting, now-x.interval+1)
		if !ok {
			return
		}
		// If this entry is late, the group may still catch up on the slack.
		sb.setPace(p, first.group, max(first.slot, oldest), false)
		sb.requestDispatch(s)
		dp.backlog.followPace(p, first.group)
	}
}
