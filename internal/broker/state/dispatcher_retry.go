package state

import (
	"cmp"

	"github.com/oncemq/oncemq/internal/broker/command"
	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/forward"
)

// This file decides the fate of a message that has failed for good. It also executes the command BackoffEnd, with which
// an operator acts on messages that wait for a retry or are on hold. di is the slab index of a delivery.

// mayHold reports whether a delivery of s that fails for good is put on hold. One that was so before is always put on
// hold again, because it still locks its group.
func (dp *dispatcher) mayHold(s *subscription, di uint32) bool {
	d := dp.deliveries.records.At(di)
	policyHolds := dp.policies.rulesOf(s.address).holdsFailed && !dp.addresses.isOwnDLQ(s.address) &&
		dp.store.groupCode(d.message) != 0 && dp.deliveries.excluded[di].n == 0
	return (policyHolds || d.wasHeld()) && !s.unreachable()
}

// giveUp makes a dead letter of a delivery that no link holds, or puts it on hold.
func (dp *dispatcher) giveUp(s *subscription, di uint32, reason, description string) {
	if !dp.mayHold(s, di) {
		dp.admission.deadLetter(s, di, reason, description)
		return
	}
	d := dp.deliveries.records.At(di)
	dp.entry.steps += 1 + dp.store.weightSteps(d.message)
	description = cmp.Or(description, dp.deliveries.lastError(s, d.message), reason)
	if !d.wasHeld() {
		// The death shows the hold in a trace, and hides the message's expiry from clients that would discard it.
		head := msgcodec.SplitHead(dp.store.head(nil, d.message))
		overlay := dp.deliveries.withDeath(s, d.message, &head, reasonMoved, forward.HeldAfter+description)
		dp.deliveries.replaceOverlay(s, di, overlay)
	}
	dp.deliveries.noteLastError(s, di, description)
	dp.backlog.hold(s, di)
}

func (dp *dispatcher) checkBackoffEnd(c *command.BackoffEnd, p *plan) *command.Refusal {
	a := dp.addresses.byName[c.Address]
	if a == nil {
		return refusal(command.CondNotFound, "there is no queue or topic %+.300q", c.Address)
	}
	s := a.queue
	if a.topic || c.Subscription != 0 {
		s = dp.subscriptions.byID[c.Subscription]
	}
	switch {
	case s == nil || s.unreachable() || s.address != a:
		return refusal(command.CondNotFound, "%+.300q has no such subscription", c.Address)
	case len(c.Positions) > command.MaxMoved || (c.DeadLetter && (len(c.Positions) != 1 || len(c.Body) > 0)):
		return refusal(command.CondInvalid, "name up to %d messages to retry, or one to dead-letter", command.MaxMoved)
	case c.DeadLetter && dp.addresses.isOwnDLQ(a):
		return refusal(command.CondPrecondition, "%+.300q is its own dead-letter queue: use oncemq msg move", c.Address)
	}
	p.subscription = s
	return checkCorrection(c.Body, c.Positions)
}

func (dp *dispatcher) changeBackoffEnd(c *command.BackoffEnd, p *plan) command.Effect {
	s := p.subscription
	var ended uint64
	for _, seq := range c.Positions {
		dp.entry.steps++
		isOnHold, inBackoff := s.retries.isOnHold(seq), s.retrying.Has(seq) && len(c.Body) == 0
		if !isOnHold && !inBackoff && !(c.DeadLetter && dp.takeFailing(s, seq)) {
			continue
		}
		ended++
		switch mi := dp.pager.find(s.address, seq); {
		case c.DeadLetter:
			dp.admission.deadLetter(s, dp.deliveries.of(s, mi), reasonRejected, dp.deliveries.lastError(s, mi))
		case len(c.Body) > 0:
			dp.backlog.release(s, dp.admission.correctHeld(s, dp.deliveries.of(s, mi), c.Body, c.User))
		case isOnHold:
			dp.backlog.release(s, dp.deliveries.of(s, mi))
		case s.isQueue():
			dp.endDelay(mi)
		default:
			dp.makeAvailable(s, mi)
		}
	}
	return command.Effect{Number: ended}
}

// takeFailing takes a message out of the backlog if it has failed and waits for a consumer, and reports whether it did.
func (dp *dispatcher) takeFailing(s *subscription, seq uint64) bool {
	if !dp.cluster.has(command.GiveUpAnyWaiting) || !dp.deliveries.exists(s, seq) {
		return false
	}
	mi := dp.pager.find(s.address, seq)
	if !dp.deliveries.isWaiting(s, seq, mi) || !dp.deliveries.records.At(dp.deliveries.of(s, mi)).isFailing() {
		return false
	}
	dp.backlog.take(s, seq, mi)
	return true
}
