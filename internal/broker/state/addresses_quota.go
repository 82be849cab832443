package state

import "github.com/oncemq/oncemq/internal/broker/command"

// queuesOf counts the addresses and subscriptions that a user has created, and the addresses that its prepared
// transactions will create.
func (ad *addressTable) queuesOf(x *account) int {
	n := x.queues
	for _, name := range sortedKeys(x.preparedTo) {
		if ad.byName[name] == nil && !command.IsTemporary(name) {
			n++
		}
	}
	return n
}

// queuesOverQuota checks that a user may create n more queues, topics or subscriptions.
func (ad *addressTable) queuesOverQuota(x *account, n int) *command.Refusal {
	if x.quotas.Queues == 0 || n <= 0 {
		return nil
	}
	have := ad.queuesOf(x)
	if int64(have+n) <= int64(x.quotas.Queues) {
		return nil
	}
	return refusal(command.CondLimit,
		"user %+q would exceed its quota queues=%d: it has %d queues, topics and subscriptions "+
			"and needs %d more; delete some, or have the quota raised", x.name, x.quotas.Queues, have, n)
}

// addressOverQuota checks that a user may create an address.
func (ad *addressTable) addressOverQuota(x *account, name string, routing command.Routing) *command.Refusal {
	return ad.queuesOverQuota(x, x.newQueues(name, routing))
}

// consumerOverQuota checks that a user may create the address and subscription that a new consumer needs.
func (ad *addressTable) consumerOverQuota(c *command.LinkOpen, p *plan) *command.Refusal {
	x, n := p.conn.account, 0
	topic := c.Routing == command.Multicast
	switch {
	case c.Dynamic == command.DynamicTopic:
		n, topic = 1, true
	case c.Dynamic != command.DynamicNone: // checkDynamic has already checked the quota
		return nil
	case p.address == nil:
		n = x.newQueues(c.Address, c.Routing)
	default:
		topic = p.address.topic
	}
	if topic && p.subscription == nil && p.replace == nil && !replacesSubscription(c, p) {
		n++
	}
	return ad.queuesOverQuota(x, n)
}
