package state

import (
	"github.com/oncemq/oncemq/internal/broker/command"
)

// An incarnation is the ID of an address from its creation to its deletion. It is derived from the log entry's
// index and a position within that entry, so it is equal on all nodes. A command's check step only reads, and
// leaves its findings in the plan p for the change step, which cannot fail.

// autoIncarnation returns the incarnation for an address that is created as a side effect, such as a
// dead-letter queue. It uses the entry's highest positions, counting down, which commands never use for IDs.
// Feature level 1 keeps no count of the positions used, so it reuses that of an address that was deleted within
// the same entry.
func (ad *addressTable) autoIncarnation() command.Incarnation {
	lowest := 0
	if ad.cluster.has(command.ExtraIncarnations) {
		lowest = maxIDPosition + 1
	}
	for place := command.MaxPosition - ad.entry.autoIDs; place >= lowest; place-- {
		inc := command.Incarnation(command.IndexPosition(ad.entry.index, place))
		if ad.byInc[inc] == nil && !ad.entry.subscriptionIDs[uint64(inc)] {
			if ad.cluster.has(command.UniqueIncarnations) {
				ad.entry.autoIDs = command.MaxPosition - place + 1
			}
			return inc
		}
	}
	if lowest == 0 {
		// The positions of the entry's remaining commands are taken, so those must not create anything.
		ad.entry.position = max(ad.entry.position, maxIDPosition)
	}
	return ad.extraIncarnation()
}

// An extra incarnation has extraBit, which no entry index reaches. Below that bit are the low bits of the entry's
// index, and a count of extraCountBits bits.
const (
	extraBit       = 1 << 62
	extraCountBits = 22
)

// extraIncarnation returns an unused incarnation for an entry that has run out of positions. It applies at every
// feature level, because released nodes stop at an entry that needs it below level 6.
func (ad *addressTable) extraIncarnation() command.Incarnation {
	for {
		ad.entry.autoIDs++
		number := ad.entry.index<<extraCountBits + uint64(ad.entry.autoIDs)
		inc := command.Incarnation(extraBit | number%extraBit)
		if ad.byInc[inc] == nil {
			return inc
		}
	}
}

// checkQueue looks up the address that a command deletes, purges or pauses.
func (ad *addressTable) checkQueue(name string, p *plan) checkResult {
	if p.address = ad.byName[name]; p.address == nil {
		return p.refuse(refusal(command.CondNotFound, "there is no queue %.300q", name))
	}
	return proceed
}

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

// queuesOverQuota returns a refusal if n more queues, topics or subscriptions would exceed a user's quota, and
// otherwise nil.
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

// addressOverQuota is queuesOverQuota for one new address.
func (ad *addressTable) addressOverQuota(x *account, name string, routing command.Routing) *command.Refusal {
	return ad.queuesOverQuota(x, x.newQueues(name, routing))
}

// consumerOverQuota returns a refusal if the user's quota does not allow the address and the subscription that
// a new consumer needs, and otherwise nil.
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

// plannedAddress returns a placeholder for an address that a command will create, so that its limits can be
// checked.
func plannedAddress(name string, routing command.Routing) *address {
	return &address{name: name, topic: routing == command.Multicast, isDLQ: isDeadLetterName(name), queue: &subscription{}}
}
