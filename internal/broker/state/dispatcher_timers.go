package state

import (
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/message/forward"
)

// This file handles the timers of messages: the end of a delay that the sender asked for, the end of a back-off
// after a failed attempt, and expiry. mi and di are the slab indexes of a message and of a delivery, which is a
// message's state in one subscription. A step is the unit in which the work of a log entry is limited, roughly the
// cost of touching one message.

// endDelay makes a delayed message available, because it is now due. In a topic, it need not visit the subscriptions
// that have yet to reach the message.
func (dp *dispatcher) endDelay(mi uint32) {
	msg := dp.store.messages.At(mi)
	a := dp.addresses.bySlot[msg.address]
	if a.deleting || (a.topic && dp.endDelayInPart(mi)) {
		return
	}
	if a.isSchedule {
		dp.admission.publishScheduled(a, mi)
		return
	}
	dp.store.setDue(mi, 0)
	dp.store.markMessage(a, mi)
	if !a.topic {
		dp.makeAvailable(a.queue, mi)
		return
	}
	dp.entry.steps += dp.cluster.readSteps() + dp.store.weightSteps(mi)
	// The message is freed if all subscriptions drop it, so the loop must stop there. A subscription with a back-off
	// timer of its own is left to that timer.
	subs := dp.deliveries.subscriptionsWith(mi)
	for left, at := *msg.refCount(), 0; left > 0 && at < len(subs); at++ {
		s := subs[at]
		di := dp.deliveries.of(s, mi)
		delayed := di != 0 && dp.deliveries.records.At(di).phase.isSetAside() && !dp.deliveries.wasHeld(s, mi)
		if !delayed || s.deleting || dp.deliveries.backoffs[di] != 0 {
			continue
		}
		if !dp.makeAvailable(s, mi) {
			left--
		}
	}
}

// endDelayInPart handles a topic's message that is delayed in too many subscriptions for one turn. It makes the message
// available in the first of them, and leaves its timer due. For any other message it does nothing and returns false.
func (dp *dispatcher) endDelayInPart(mi uint32) bool {
	turn, msg := dp.store.timerTurn(), dp.store.messages.At(mi)
	if int(*msg.refCount()) <= turn {
		return false
	}
	var delayed []*subscription
	for _, s := range dp.deliveries.subscriptionsWith(mi) {
		if s.deleting || !s.delayed.Has(msg.seq) || dp.deliveries.backoffs[dp.deliveries.of(s, mi)] != 0 {
			continue
		}
		if len(delayed) < turn {
			delayed = append(delayed, s)
			continue
		}
		for _, first := range delayed {
			dp.makeAvailable(first, mi) // s still has the message, so this cannot free it
		}
		dp.store.rearm(mi)
		return true
	}
	return false
}

// makeAvailable ends the delay or back-off of a message in s. It returns false if the message left s instead,
// for example because it was purged in the meantime or does not match the selector.
func (dp *dispatcher) makeAvailable(s *subscription, mi uint32) bool {
	di := dp.deliveries.of(s, mi)
	d := dp.deliveries.records.At(di)
	dp.entry.steps += 1 + dp.store.weightSteps(mi)
	dp.backlog.leaveGroup(s, di)
	if d.gen != s.purgeGen || !dp.store.selects(s, mi) {
		dp.history.recordIfSelected(s, mi, forward.Purged)
		dp.backlog.dropDelivery(s, di)
		dp.backlog.unref(s, mi)
		return false
	}
	if d.death != 0 {
		dp.admission.retryDeath(s, di)
		return d.flags&deliveryGone == 0
	}
	// An expired message that has waited for disk space has a back-off too, but is no retry.
	mayBeRetry := d.isFailing() || !dp.cluster.has(command.RetriesTakeTurns)
	isPaced := dp.policies.sharesTime(s) && (d.retry || dp.policies.rulesOf(s.address).pacesRetries())
	if d.phase == phaseBackingOff && mayBeRetry && isPaced {
		d.retry = true
		dp.joinLine(d)
	}
	dp.deliveries.setPhase(s, di, phaseMoving)
	dp.deliveries.forgetBackoff(di)
	dp.deliveries.mark(di)
	dp.requeue(s, di)
	if d.flags&deliveryGone != 0 {
		return false
	}
	// In a last-value queue, the message now replaces the older one with its key. From feature level 3 on, that
	// applies only before its first delivery, because it keeps its key during a back-off, and only if it has
	// not expired.
	arrivesNow := d.attempt == 0 && !dp.store.expired(mi)
	if s.isQueue() && (arrivesNow || !dp.cluster.has(command.LateValueDoesNotReplace)) {
		if hash, ok := dp.store.storedValue(s.address, mi); ok {
			dp.backlog.takeValue(s.address, mi, hash)
		}
	}
	return true
}

// In an address with more than deepBacklog messages, a timer in another chunk than the one before probably needs a
// random read from disk. It costs seekSteps more, so that a backlog with scattered times does not hold up other queues.
const (
	deepBacklog = 10_000
	seekSteps   = 8
)

// runExpiries handles the message timers that are due, until entry.steps reaches limit. If a link holds the
// message, its timer is only removed from the heap. That must cost no steps: all nodes must count the same
// steps, and a restarted node has such timers in the heap again. The same goes for stalling a timer.
func (dp *dispatcher) runExpiries(limit int) {
	var last chunkKey
	for dp.entry.steps < limit {
		i := dp.store.dueTimer()
		if i == 0 {
			return
		}
		t := dp.store.timers.At(i)
		dp.store.disarm(i)
		slot, seq := t.position(dp.store)
		before, deep := dp.entry.steps, dp.addresses.bySlot[slot].depth > deepBacklog
		switch {
		case dp.totals.forwardsWait() && dp.admission.timerForwards(dp.addresses.bySlot[slot], t):
			dp.store.stall(i)
		// The timer stands for messages that are paged out of memory.
		case t.alarm != 0:
			dp.pager.wake(*t)
		// The timer ends the back-off of one subscription of a topic.
		case t.subscription != 0:
			if s := dp.subscriptions.bySlot[t.subscription]; !s.unreachable() {
				dp.makeAvailable(s, t.message)
			}
		case dp.store.messages.At(t.message).size&flagDelayed != 0:
			dp.endDelay(t.message)
		default:
			dp.admission.expire(t.message)
		}
		if at := (chunkKey{slot, seq >> chunkBits}); deep && at != last && dp.entry.steps > before {
			last = at
			dp.entry.steps += seekSteps * dp.cluster.readSteps()
		}
	}
}
