package state

import (
	"github.com/oncemq/oncemq/internal/broker/command"
	msgcodec "github.com/oncemq/oncemq/internal/message"
)

// The default dead-letter queues that all temporary queues and all temporary topics share, so that none is left
// behind for each temporary address that has gone.
const (
	deadTemporaryQueue = DeadLetterPrefix + "temp-queue"
	deadTemporaryTopic = DeadLetterPrefix + "temp-topic"
)

// defaultDeadLetters returns the name of a's default dead-letter queue. A dead-letter queue is its own.
func (a *address) defaultDeadLetters() string {
	switch {
	case a.dead:
		return a.name
	case !a.owned():
		return DeadLetterPrefix + a.name
	case a.topic:
		return deadTemporaryTopic
	}
	return deadTemporaryQueue
}

// deadLetter moves a message that nobody holds, and of which s has a delivery, to the dead-letter queue. said is the
// receiver's description. s must not belong to a queue that keeps its dead letters.
func (am *admission) deadLetter(s *subscription, di uint32, reason, said string) {
	if am.addresses.keepsDead(s.address) {
		panic("state: this message can't be a dead letter")
	}
	mi := am.store.deliveries.at(di).message
	am.totals.counters.DeadLettered++
	am.forward(s, mi, am.addresses.deadLetters(s.address), reason, said)
	am.store.dropDelivery(s, di)
	am.backlog.finish(s, mi)
}

// expireFor counts a message that expires for s and forwards it to the expiry address. The caller removes it from s.
func (am *admission) expireFor(s *subscription, mi uint32) {
	am.totals.counters.ExpiredMessages++
	name := am.policies.rulesOf(s.address).expired
	ownQueue := name == s.address.name && !s.address.topic
	if name != "" && !ownQueue && (am.cluster.uniformAdmission() || am.addresses.usableTarget(name)) {
		am.forward(s, mi, name, reasonExpired, "")
	}
}

// forward admits a copy of a dead or expired message of s to the named queue, or to the default dead-letter queue if
// that one cannot take it. The caller removes the message from s.
func (am *admission) forward(s *subscription, mi uint32, name, reason, said string) {
	in := am.departure(s, mi, reason, said)
	if am.cluster.uniformAdmission() && !am.canForward(s.address, name, &in) {
		name = s.address.defaultDeadLetters()
	}
	if name == s.address.name {
		am.store.forgetValue(mi) // or the copy would compete with it
	}
	am.admit(am.addresses.queueNamed(name), &in)
}

// canForward reports whether a message that leaves from may go to the named queue. A dead-letter queue has no other
// place for it, so there only a loop or an unusable name stops it.
func (am *admission) canForward(from *address, name string, in *arrival) bool {
	if !am.addresses.usableTarget(name) || loops(in.history, name) {
		return false
	}
	to := am.addresses.byName[name]
	if to == nil {
		to = plannedAddress(name, command.Anycast)
	}
	return from.dead || am.lacksRoom(to, in) == nil
}

// departure returns a message of s as an arrival for another queue, with its history extended. Its body stays where it
// is, unless it came with this entry and is not stored yet. Its own expiry time does not travel along.
func (am *admission) departure(s *subscription, mi uint32, reason, said string) arrival {
	p := am.store.messages.at(mi)
	in := arrival{
		rawHead: am.store.head(nil, mi), size: p.size & sizeMask, priority: priorityOf(p.seq), group: am.store.groupCode(mi),
		history: am.store.story(s, mi, reason, said), payer: am.access.accounts.payerOf(mi),
	}
	in.head = msgcodec.SplitHead(in.rawHead)
	if p.fresh() != 0 {
		in.payload = am.store.dirty.created[p.fresh()-1].payload
	}
	if from, moved := am.store.moved[mi]; in.payload == nil && moved {
		in.body = from
	} else if in.payload == nil {
		in.body = origin{s.address.inc, p.seq, s.address.topic}
	}
	if due := am.store.lifetimeOf(mi).due; reason != reasonExpired && am.store.scheduled(s, mi) &&
		!am.cluster.civil.reached(due) {
		in.due = due
	}
	return in
}

// trim evicts from a subscription that is over its limit, for about budget steps.
func (am *admission) trim(s *subscription, budget int) (used int) {
	for used < budget && am.backlog.overfull(s) {
		mi, steps := am.backlog.victim(s, budget-used)
		if used += steps; mi == 0 {
			break
		}
		used++
		if am.policies.rulesOf(s.address).whenFull == command.FullDeadLetter {
			am.totals.counters.DeadLettered++
			am.forward(s, mi, am.addresses.deadLetters(s.address), reasonFull, "")
		} else {
			am.totals.counters.Displaced++
		}
		am.backlog.leave(s, mi)
	}
	return used
}

// expire takes a message whose moment has come from all for whom it waits; who holds it may settle it still, and where
// it is given back it goes then.
func (am *admission) expire(mi uint32) {
	p := am.store.messages.at(mi)
	a := am.addresses.bySlot[p.address]
	if a.dying {
		return
	}
	if !a.topic {
		if di := p.delivery; di == 0 || am.store.deliveries.at(di).link == 0 {
			am.expireIn(a.queue, mi)
		}
		return
	}
	count, seq := p.delivery, p.seq
	for _, s := range a.subs {
		di := am.store.deliveryOf(s, mi)
		switch {
		case s.dying: // its job has it
		case di != 0 && (am.store.deliveries.at(di).link != 0 || am.store.deliveries.at(di).flags&deliverySkipped != 0):
		case di != 0 || seq >= s.lane(seq).cursor:
			am.entry.steps++
			am.expireIn(s, mi)
			if count--; count == 0 {
				return
			}
		}
	}
}

// expireIn removes an expired message that is not held from s. From level 3 on, one that was purged, or that the
// subscription's selector rejects, does not count as expired.
func (am *admission) expireIn(s *subscription, mi uint32) {
	if !am.cluster.coversAllStates() || am.backlog.has(s, mi) {
		am.expireFor(s, mi)
	}
	am.backlog.leave(s, mi)
}
