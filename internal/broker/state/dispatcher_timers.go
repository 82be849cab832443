package state

// arrive makes a message whose time has come wait.
func (dp *dispatcher) arrive(mi uint32) {
	p := dp.store.messages.at(mi)
	a := dp.addresses.bySlot[p.address]
	if a.dying {
		return
	}
	dp.store.setDue(mi, 0)
	dp.store.markMessage(a, mi)
	if !a.topic {
		dp.land(a.queue, mi)
		return
	}
	for left, at := p.delivery, 0; left > 0 && at < len(a.subs); at++ {
		s := a.subs[at]
		di := dp.store.deliveryOf(s, mi)
		if di == 0 || s.dying || dp.store.deliveries.at(di).flags&deliveryDelayed == 0 || dp.store.backoffs[di] != 0 {
			continue
		}
		if !dp.land(s, mi) {
			left--
		}
	}
}

// land makes it wait in s; false: it isn't for s, since it was purged meanwhile or doesn't fit the selector.
func (dp *dispatcher) land(s *subscription, mi uint32) bool {
	di := dp.store.deliveryOf(s, mi)
	d := dp.store.deliveries.at(di)
	dp.entry.steps++
	if d.gen != s.purgeGen || !dp.store.selects(s, mi) {
		dp.store.dropDelivery(s, di)
		dp.backlog.finish(s, mi)
		return false
	}
	if s.delayed--; s.delayed == 0 && !s.idle.all {
		s.idle.keys = nil
	}
	d.flags &^= deliveryDelayed
	dp.store.forgetBackoff(di)
	dp.store.markDelivery(di)
	dp.comeBack(s, di)
	if d.flags&deliveryGone != 0 {
		return false
	}
	// From level 3 on, a message keeps its key through a back-off, and one that is only due to expire takes none.
	if s.slot == 0 && (!dp.cluster.coversAllStates() || d.attempt == 0 && !dp.store.expired(mi)) {
		if sum, ok := dp.store.storedValue(s.address, mi); ok {
			dp.backlog.takeValue(s.address, mi, sum)
		}
	}
	return true
}

// runExpiries brings what is due, and expires what has to, until the entry has done limit steps. What links hold is
// passed over, and costs nothing: a machine that was loaded may have more of it.
func (dp *dispatcher) runExpiries(limit int) {
	for dp.entry.steps < limit {
		h := &dp.store.expiries[0]
		if !h.reached(dp.store) {
			h = &dp.store.expiries[1]
		}
		if !h.reached(dp.store) {
			return
		}
		t := dp.store.timers.at((*h)[0])
		h.remove(dp.store, (*h)[0])
		switch {
		case t.page != 0:
			dp.store.pager.wake(dp.store, t)
		case t.delivery != 0:
			if s := dp.store.subscriptionOf(dp.store.deliveries.at(t.delivery)); !s.over() {
				dp.land(s, t.message)
			}
		case dp.store.messages.at(t.message).size&flagDelayed != 0:
			dp.arrive(t.message)
		default:
			dp.admission.expire(t.message)
		}
	}
}
