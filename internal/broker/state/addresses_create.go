package state

import (
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// madeIncarnation is the incarnation of a queue that no command asked for. Places of
// an entry above those of its commands are for these; one entry makes few. At level 1 the place
// of one that was deleted within the entry is given again.
func (ad *addressTable) madeIncarnation() command.Incarnation {
	for place := command.MaxPlace - ad.entry.autoIDs; place >= 0; place-- {
		inc := command.Incarnation(command.IndexPlace(ad.entry.index, place))
		if ad.byInc[inc] == nil {
			if ad.cluster.level.number >= levelAccess {
				ad.entry.autoIDs = command.MaxPlace - place + 1
			}
			return inc
		}
	}
	panic("state: an entry makes too many queues")
}

func (ad *addressTable) checkQueueCreate(c *command.QueueCreate, p *plan) checkResult {
	if no := ad.refuseWildcard(c.Name); no != nil {
		return p.refuse(no)
	}
	if p.address = ad.byName[c.Name]; p.address != nil {
		if is := p.address.routing(); c.Routing != command.AnyRouting && c.Routing != is {
			return p.refuse(refusal(command.CondNotAllowed, "%q is a %s, not a %s", c.Name, is, c.Routing))
		}
		return proceed
	}
	if c.Routing == command.Multicast && isDead(c.Name) {
		return p.refuse(refusal(command.CondNotAllowed,
			"%.300q can't be the name of a topic: it is reserved for a dead-letter queue", c.Name))
	}
	if !validName(c.Name) {
		return p.refuse(refusal(command.CondNotAllowed,
			"%.300q can't be the name of a queue: use 1 to 255 bytes of UTF-8 without control characters or ::, "+
				"not beginning with $, temp-queue: or temp-topic:", c.Name))
	}
	if p.conn != nil && !ad.policies.rulesFor(c.Name).autoCreate {
		return p.refuse(refusal(command.CondNotFound, "there is no queue %q, and its policy disables auto-create", c.Name))
	}
	if ad.entry.position > maxIDPosition {
		return p.refuse(refusal(command.CondLimit, "too many commands in one entry; try again"))
	}
	if no := ad.addressOverQuota(ad.access.creatorOf(c, p), c.Name, c.Routing); no != nil {
		return p.refuse(no)
	}
	return proceed
}

func (ad *addressTable) changeQueueCreate(c *command.QueueCreate, p *plan) {
	existed := p.address != nil
	a := p.address
	if !existed {
		inc := command.Incarnation(command.IndexPlace(ad.entry.index, ad.entry.position))
		if p.conn != nil { // a client of the anonymous relay, or a browser
			a = ad.addByUse(inc, c.Name, c.Routing, unused, p.conn.account)
		} else {
			a = ad.addAddress(inc, c.Name, c.Routing)
			ad.access.noteCreator(a, ad.access.creatorOf(c, p))
		}
	}
	e := ad.entry.emitReply(p.conn, command.EffectQueue)
	e.Request, e.Existed, e.Incarnation = c.Request, existed, a.inc
}

// checkQueue is for delete and purge.
func (ad *addressTable) checkQueue(name string, p *plan) checkResult {
	if p.address = ad.byName[name]; p.address == nil {
		return p.refuse(refusal(command.CondNotFound, "there is no queue %.300q", name))
	}
	return proceed
}

// work puts s among those with a job.
func (ad *addressTable) work(s *subscription) {
	if at, found := ad.jobOf(s); !found {
		ad.working = slices.Insert(ad.working, at, s)
	}
}

// jobOf is the place of s among those with a job, and whether it is there.
func (ad *addressTable) jobOf(s *subscription) (at int, found bool) {
	return slices.BinarySearchFunc(ad.working, s.id, func(x *subscription, id uint64) int { return compare(x.id, id) })
}
