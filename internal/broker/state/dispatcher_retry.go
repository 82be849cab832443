package state

import (
	"github.com/oncemq/oncemq/internal/broker/command"
)

// This file executes the command BackoffEnd, with which an operator acts on messages that wait for a retry.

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
	case len(c.Positions) > command.MaxMoved || (c.DeadLetter && len(c.Positions) != 1):
		return refusal(command.CondInvalid, "name up to %d messages to retry, or one to dead-letter", command.MaxMoved)
	case c.DeadLetter && dp.addresses.isOwnDLQ(a):
		return refusal(command.CondPrecondition, "%+.300q is its own dead-letter queue: use oncemq msg move", c.Address)
	}
	p.subscription = s
	return nil
}

func (dp *dispatcher) changeBackoffEnd(c *command.BackoffEnd, p *plan) command.Effect {
	s := p.subscription
	var ended uint64
	for _, seq := range c.Positions {
		dp.entry.steps++
		if !s.retrying.Has(seq) && !(c.DeadLetter && dp.takeFailing(s, seq)) {
			continue
		}
		ended++
		switch mi := dp.pager.find(s.address, seq); {
		case c.DeadLetter:
			dp.admission.deadLetter(s, dp.deliveries.of(s, mi), reasonRejected, dp.deliveries.lastError(s, mi))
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
