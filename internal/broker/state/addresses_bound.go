package state

import (
	"github.com/oncemq/oncemq/internal/broker/command"
)

// The policy setting queue-of binds a queue to an address whose routes feed it, as Artemis binds queues to addresses.
// Consumers that name the address then read the queue. Without that they would wait at an address that stores nothing,
// or get a subscription of their own while the queue fills up.

// isQueueOf reports whether q is a queue that is bound to a.
func (ad *addressTable) isQueueOf(q, a *address) bool {
	return q != a && !q.topic && ad.cluster.has(command.BoundQueues) && ad.policies.rulesFor(q.name).queueOf == a.name
}

// firstBound returns the queue that a consumer or browser of the queue a reads: the first bound one by name, or else a.
func (ad *addressTable) firstBound(a *address) *address {
	if source := ad.routes.sources[a.name]; source != nil {
		for _, name := range source.reach {
			if q := ad.byName[name]; ad.isQueueOf(q, a) {
				return q
			}
		}
	}
	return a
}

// boundQueue is firstBound for a reader that needs a permission.
func (ad *addressTable) boundQueue(a *address, c *conn, right command.Permission) (*address, *command.Refusal) {
	if q := ad.firstBound(a); q != a {
		return q, ad.checkBoundReader(q, a, c, right)
	}
	return a, nil
}

// readQueues returns the queues that consumers can get by naming a.
func (ad *addressTable) readQueues(a *address) (all []*address) {
	if !a.topic {
		return []*address{ad.firstBound(a)}
	}
	for r := range ad.routes.from.Of(a.name).From(0) {
		if q := ad.byName[r.To]; ad.isQueueOf(q, a) {
			all = append(all, q)
		}
	}
	return all
}

// checkBoundReader checks the permission on q. The gateway has checked only the one on a.
func (ad *addressTable) checkBoundReader(q, a *address, c *conn, right command.Permission) *command.Refusal {
	if c != nil && (c.client.key.principal == command.Anonymous || ad.access.permitOf(c).Allows(right, q.name)) {
		return nil
	}
	return refusal(command.CondUnauthorized, "the queue %+q holds the messages of %+q, and this user lacks the %s "+
		"permission on it", q.name, a.name, right)
}

// boundTo returns the address to which q is bound, or nil.
func (ad *addressTable) boundTo(q *address) *address {
	if a := ad.byName[ad.policies.rulesOf(q).queueOf]; a != nil && ad.isQueueOf(q, a) {
		return a
	}
	return nil
}

// checkSendOnly refuses a new consumer of an address with that setting. a is nil if the consumer would create it.
func (ad *addressTable) checkSendOnly(c *command.LinkOpen, a *address) *command.Refusal {
	if c.Address == "" || c.Bridge != nil || !ad.cluster.has(command.BoundQueues) {
		return nil
	}
	if a == nil {
		a = plannedAddress(c.Address, c.Routing)
	}
	if !ad.policies.rulesOf(a).sendOnly {
		return nil
	}
	return refusal(command.CondNotAllowed, "%+.300q has the policy send-only: consume from a target of its routes", a.name)
}
