package state

import (
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/seqnum"
	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/forward"
)

// This file moves dead, expired and evicted messages to other queues. Each such move is called a death, and is
// recorded in the message's overlay: the annotations that are merged over its own when it is delivered. mi and di
// are the slab indexes of a message and of a delivery, which is a message's state in one subscription. A step is
// the unit in which the work of a log entry is limited, roughly the cost of touching one message.

// All temporary queues share one default dead-letter queue, and so do all temporary topics. Otherwise each
// temporary address could leave a dead-letter queue of its own.
const (
	deadTemporaryQueue = DeadLetterPrefix + "temp-queue"
	deadTemporaryTopic = DeadLetterPrefix + "temp-topic"
)

// defaultDeadLetters returns the name of a's default dead-letter queue. For a default dead-letter queue, that
// is the queue itself.
func (a *address) defaultDeadLetters() string {
	switch {
	case a.isDLQ:
		return a.name
	case !a.owned():
		return DeadLetterPrefix + a.name
	case a.topic:
		return deadTemporaryTopic
	}
	return deadTemporaryQueue
}

// deadLetter moves a message from s to the dead-letter queue. di is its delivery, which no link may hold.
// description is the receiver's error text, if any. The address of s must not be its own dead-letter queue. If the
// disks cannot take the dead letter, the move happens later.
func (am *admission) deadLetter(s *subscription, di uint32, reason, description string) {
	if am.addresses.isOwnDLQ(s.address) {
		panic("state: dead-lettering from a queue that is its own dead-letter queue")
	}
	am.backlog.endHold(s, di)
	am.backlog.leaveGroup(s, di) // it may be in back-off
	mi := am.deliveries.records.At(di).message
	if am.lacksSpace(s, mi) && am.cluster.has(command.DeathsAwaitSpace) {
		am.postponeDeath(s, di, reason, description)
		return
	}
	am.totals.countDeadLetter(s.address)
	am.forward(s, mi, am.addresses.deadLetters(s.address), reason, description)
	am.deliveries.drop(s, di)
	am.backlog.unref(s, mi)
}

// expireFor counts a message that expires in s, and forwards it to the expiry address. Nothing is forwarded if
// the policy names no such address, or names the queue itself, unless the message expires between its retries. The
// caller removes the message from s.
func (am *admission) expireFor(s *subscription, mi uint32) {
	am.totals.counters.ExpiredMessages++
	name := am.policies.rulesOf(s.address).expiryAddress
	ownQueue := name == s.address.name && !s.address.topic
	switch {
	case name != "" && !ownQueue && (am.cluster.has(command.ForwardsAreAdmitted) || am.addresses.usableTarget(name)):
		am.forward(s, mi, name, reasonExpired, "")
	case am.expiresBetweenRetries(s, mi):
		am.totals.countDeadLetter(s.address)
		am.forward(s, mi, am.addresses.deadLetters(s.address), reasonExpired, am.deliveries.lastError(s, mi))
	default:
		am.addresses.noteExpired(s)
		am.history.record(s, mi, forward.Expired, "")
	}
}

// expiresBetweenRetries reports whether an expired message has had to pause, or to wait behind one that has. Retries
// that the broker schedules must not turn a message that fails into one that vanishes.
func (am *admission) expiresBetweenRetries(s *subscription, mi uint32) bool {
	r := am.policies.rulesOf(s.address)
	if !r.keepsOrder || am.addresses.isOwnDLQ(s.address) {
		return false
	}
	if am.deliveries.exists(s, am.store.messages.At(mi).seq) {
		d := am.deliveries.records.At(am.deliveries.of(s, mi))
		mayPause := r.redelivery.delay != 0 || r.holdsFailed
		if (mayPause && uint64(d.failures) > r.redelivery.atOnce) || d.timed || d.retry {
			return true
		}
	}
	return am.backlog.mayBeHeldUp(s, mi) && !am.lacksSpace(s, mi) // a whole backlog must not overdraw the disks
}

// forward admits a copy of a dead or expired message of s to the named queue, or to the default dead-letter
// queue if the named one cannot take it. The caller removes the message from s.
func (am *admission) forward(s *subscription, mi uint32, name, reason, description string) {
	in := am.departure(s, mi, reason, description)
	am.entry.steps += am.store.weightSteps(mi)
	if am.cluster.has(command.ForwardsAreAdmitted) && !am.canForward(s.address, name, &in) {
		name = s.address.defaultDeadLetters()
	}
	if reason == reasonExpired {
		am.history.record(s, mi, forward.Expired, name)
	} else {
		am.history.record(s, mi, forward.DeadLettered, name)
	}
	if name == s.address.name {
		am.store.forgetValue(mi) // otherwise the copy would compete with the original for its last-value key
	}
	if am.lacksSpace(s, mi) && !am.cluster.has(command.DeathsAwaitSpace) {
		am.totals.overdraw(in.writes())
	}
	am.admitFrom(s.address, am.addresses.queueNamed(name), &in)
	if reason == reasonExpired && !am.addresses.isLiveWork(name) {
		am.addresses.noteLost(s)
	}
}

// canForward reports whether the named queue can take a message from the address from. It cannot if the name is
// unusable, the move would continue a loop, or the queue is full. Limits are ignored if from is a dead-letter
// queue, because its messages have no other queue to fall back on.
func (am *admission) canForward(from *address, name string, in *incoming) bool {
	if !am.addresses.usableTarget(name) || loops(in.overlay, name) {
		return false
	}
	to := am.addresses.byName[name]
	if to == nil {
		to = plannedAddress(name, command.Anycast)
	}
	return from.isDLQ || am.checkForward(to, in) == nil
}

// reread prepares a message of a for admission to another address, without its overlay and its delay. The body
// stays where it is stored, unless the message came with this log entry and has not been written yet.
func (am *admission) reread(a *address, mi uint32) incoming {
	msg := am.store.messages.At(mi)
	in := incoming{
		rawHead: am.store.head(nil, mi), size: msg.size & sizeMask, priority: seqnum.Priority(msg.seq),
		group: am.store.groupCode(mi), payer: am.access.accounts.payerOf(mi),
	}
	in.sentBy, in.part = am.history.sentBy(mi)
	am.forwards++
	in.head = msgcodec.SplitHead(in.rawHead)
	if a.history != nil {
		in.priority = in.head.Priority()
	}
	if msg.created() != 0 {
		in.payload = am.store.dirty.created[msg.created()-1].payload
	}
	if in.payload == nil {
		in.body = am.store.bodyOf(a, mi)
	}
	in.expires = am.store.lifetimeOf(mi).own
	return in
}

// departure prepares a message of s for admission to another queue, and adds a death to its overlay.
func (am *admission) departure(s *subscription, mi uint32, reason, description string) incoming {
	in := am.reread(s.address, mi)
	in.overlay = am.deliveries.withDeath(s, mi, &in.head, reason, description)
	life := am.store.lifetimeOf(mi)
	if am.deliveries.scheduled(s, mi) && !am.cluster.wall.reached(life.due) {
		in.due = life.due
	}
	in.pass(forward.StepOf(reason))
	return in
}

// pass ends the message's own expiry and delay, if the forwarding table says that the step does.
func (in *incoming) pass(step forward.Step) {
	if step.Rule(forward.Expiry) == forward.Cleared {
		in.expires = 0
	}
	if step.Rule(forward.Delay) == forward.Cleared {
		in.due = 0
	}
}

// evict removes messages from a subscription until it is within its limit, and returns the steps used. It stops
// early after about budget steps, or at a dead letter that the disks cannot take.
func (am *admission) evict(s *subscription, budget int) (used int) {
	for used < budget && am.backlog.overLimit(s) {
		mi, steps := am.backlog.victim(s, budget-used)
		used += steps
		if mi == 0 {
			break
		}
		used += 1 + am.store.weightSteps(mi)
		if am.policies.rulesOf(s.address).whenFull == command.FullDeadLetter {
			if am.lacksSpace(s, mi) {
				break
			}
			am.totals.countDeadLetter(s.address)
			am.forward(s, mi, am.addresses.deadLetters(s.address), reasonFull, "")
		} else {
			am.addresses.countDisplaced(s.address)
			am.history.record(s, mi, forward.Dropped, "")
		}
		am.backlog.removeWaiting(s, mi)
	}
	return used
}

// expire removes an expired message from every subscription in which it is waiting. A link that holds it may
// still settle it; if the link returns it, it expires then. If too many subscriptions have it for one turn, its timer
// stays due.
func (am *admission) expire(mi uint32) {
	msg := am.store.messages.At(mi)
	a := am.addresses.bySlot[msg.address]
	if a.deleting {
		return
	}
	if !a.topic {
		if di := *msg.queueDelivery(); di == 0 || am.deliveries.records.At(di).link == 0 {
			am.expireIn(a.queue, mi)
		}
		return
	}
	// The message is freed with the last subscription that has it, so the loop must stop there.
	count, seq := *msg.refCount(), msg.seq
	steps := 1 + am.store.weightSteps(mi)
	turn := max(1, am.store.timerTurn()/steps)
	for _, s := range am.backlog.audience(a, mi) {
		di := am.deliveries.of(s, mi)
		switch {
		case s.deleting: // its deletion job releases the message
		case am.deliveries.wasHeld(s, mi):
		case di != 0 && (am.deliveries.records.At(di).link != 0 || am.deliveries.records.At(di).phase == phaseSkipped):
		case di != 0 || seq >= s.priority(seq).cursor:
			if turn == 0 {
				am.store.rearm(mi)
				return
			}
			turn--
			am.entry.steps += steps
			am.expireIn(s, mi)
			if count--; count == 0 {
				return
			}
		}
	}
}

// expireIn removes an expired message, which no link holds, from s. From feature level 3 on, the message is
// neither counted nor forwarded if it was purged from s or the subscription's selector rejects it.
func (am *admission) expireIn(s *subscription, mi uint32) {
	if !am.cluster.has(command.ExpiryHonoursSelectors) || am.backlog.has(s, mi) {
		am.expireFor(s, mi)
	} else {
		am.history.recordIfSelected(s, mi, forward.Purged)
	}
	am.backlog.removeWaiting(s, mi)
}
