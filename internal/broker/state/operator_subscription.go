package state

import "github.com/oncemq/oncemq/internal/broker/command"

// This file executes the command SubscriptionTransfer, which hands a durable subscription to another user.

// checkSubscriptionTransfer leaves the subscription in p.subscription.
func (op *operator) checkSubscriptionTransfer(c *command.SubscriptionTransfer, p *plan) *command.Refusal {
	s := op.subscriptions.byID[c.ID]
	if s == nil || s.address.name != c.Topic || !s.options.Durable || op.subscriptions.named[s.key] != s {
		return refusal(command.CondNotFound, "topic %+.300q has no such durable subscription", c.Topic)
	}
	p.subscription = s
	key := s.key
	key.principal = c.User
	switch own := op.subscriptions.named[key]; {
	case c.User != command.Anonymous && op.access.users[c.User] == nil:
		return refusal(command.CondNotFound, "there is no user %+.300q", c.User)
	case own == s:
		return nil
	case s.key.principal == command.BridgePrincipal:
		return refusal(command.CondNotAllowed, "subscription %q belongs to a bridge", s.fullName())
	case own != nil:
		return refusal(command.CondPrecondition, "user %s has a subscription %q of its own: let its readers empty that "+
			"one, and delete it first (oncemq sub rm); messages that are in both will come twice", c.User, own.fullName())
	case s.attached() > 0:
		return refusal(command.CondLocked, "subscription %q is in use: close its consumers first", s.fullName())
	}
	return op.addresses.queuesOverQuota(op.access.accounts.find(c.User), 1)
}

func (op *operator) changeSubscriptionTransfer(c *command.SubscriptionTransfer, p *plan) command.Effect {
	if p.subscription.key.principal == c.User {
		return command.Effect{Existed: true}
	}
	op.subscriptions.pass(p.subscription, c.User)
	return command.Effect{}
}
