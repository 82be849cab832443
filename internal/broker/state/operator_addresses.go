package state

import "github.com/oncemq/oncemq/internal/broker/command"

func (op *operator) checkQueueDelete(c *command.QueueDelete, p *plan) checkResult {
	if refused := op.routes.checkUnused(c.Name); refused != nil {
		return p.refuse(refused)
	}
	if result := op.addresses.checkQueue(c.Name, p); result != proceed {
		return result
	}
	if refused := p.address.checkAllowance(c.Allowed, p.address.info().Depth); refused != nil {
		return p.refuse(refused)
	}
	return proceed
}

func (op *operator) checkQueuePurge(c *command.QueuePurge, p *plan) checkResult {
	if p.address = op.addresses.readable(c.Name); p.address == nil {
		if op.addresses.isEmptyHistory(c.Name) {
			return proceed
		}
		return op.addresses.checkQueue(c.Name, p)
	}
	q := p.address.info()
	if !q.Topic { // a message that one subscription's consumer holds may still wait in another
		q.Depth -= q.InFlight
	}
	if refused := p.address.checkAllowance(c.Allowed, q.Depth); refused != nil {
		return p.refuse(refused)
	}
	return proceed
}

func (op *operator) checkQueuePause(c *command.QueuePause, p *plan) *command.Refusal {
	op.addresses.checkQueue(c.Name, p)
	return p.refusal
}

func (op *operator) changeQueuePause(c *command.QueuePause, p *plan) command.Effect {
	op.subscriptions.pauseAddress(p.address, c.Paused)
	return command.Effect{}
}

func (op *operator) changeSubscriptionCreate(c *command.SubscriptionCreate, p *plan) command.Effect {
	existed := p.subscription != nil
	if !existed {
		key, options := createdAs(c)
		p.subscription = op.subscriptions.create(p.address, key, options, p.filter)
	} else if p.subscription.filter == nil && p.filter != nil {
		op.subscriptions.addFilter(p.subscription, p.filter)
		existed = false
	}
	op.subscriptions.makeExplicit(p.subscription)
	op.subscriptions.declare(p.subscription)
	dropped := op.subscriptions.dropDisposal(p.subscription) // an operator relies on it from now on
	op.subscriptions.noteFilterText(p.subscription, c.FilterText)
	return command.Effect{Existed: existed, MadePermanent: dropped}
}

func (op *operator) checkSubscriptionChange(c *command.SubscriptionChange, p *plan) *command.Refusal {
	s := op.subscriptions.byID[c.ID]
	switch {
	case s == nil || s.unreachable() || s.address.name != c.Topic:
		return refusal(command.CondNotFound, "topic %+.300q has no such subscription", c.Topic)
	case c.Action > command.SubscriptionResume:
		return refusal(command.CondInvalid, "there is no action %d for a subscription", c.Action)
	case c.Action == command.SubscriptionDelete && s.attached() > 0:
		return refusal(command.CondLocked, "subscription %q is in use: close its consumers first", s.fullName())
	}
	p.subscription = s
	return s.address.checkAllowance(c.Allowed, s.waiting()+s.notDue())
}

func (op *operator) changeSubscriptionChange(c *command.SubscriptionChange, p *plan) command.Effect {
	return command.Effect{Detail: command.Removed(op.changeSubscription(p.subscription, c.Action))}
}
