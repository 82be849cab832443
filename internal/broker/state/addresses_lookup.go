package state

import "github.com/oncemq/oncemq/internal/broker/command"

// This file finds the address that a send, a link or a dead letter refers to. An incarnation is the ID of an
// address from its creation to its deletion. A send over an attached link names its address by incarnation, and a
// send with incarnation 0 by name.

// usableTarget reports whether a policy's dead-letter or expiry address names a queue that exists or can be
// created. From feature level 3 on, clients must also be able to attach to that name.
func (ad *addressTable) usableTarget(name string) bool {
	if to := ad.byName[name]; name == "" || (to != nil && to.topic) {
		return false
	}
	return !ad.cluster.has(command.AttachableTargets) || command.IsAttachable(name)
}

// deadLetters returns the name of a's dead-letter queue: the one that its policy names if that is usable, and
// otherwise the default.
func (ad *addressTable) deadLetters(a *address) string {
	if name := ad.policies.rulesOf(a).deadLetters; ad.usableTarget(name) {
		return name
	}
	return a.defaultDeadLetters()
}

// isOwnDLQ reports whether a is its own dead-letter queue, as a default dead-letter queue is. Its messages then
// cannot be dead-lettered.
func (ad *addressTable) isOwnDLQ(a *address) bool { return ad.deadLetters(a) == a.name }

// queueNamed returns the queue with that name, which it creates if necessary.
func (ad *addressTable) queueNamed(name string) *address {
	if a := ad.byName[name]; a != nil {
		return a
	}
	return ad.addAddress(ad.autoIncarnation(), name, command.Anycast)
}

// checkRouting refuses a queue where the client expects a topic, and the reverse.
func (ad *addressTable) checkRouting(a *address, routing command.Routing) *command.Refusal {
	if actual := a.routing(); routing != command.AnyRouting && routing != actual {
		return ad.cluster.storedRefusal(command.CondNotAllowed, textWrongKind, a.name, actual, routing)
	}
	return nil
}

// checkAutoCreate returns why an address that does not exist cannot be created by attaching or sending to it,
// or nil if it can. create is true if the client asked for that.
//
// The texts quote names in ASCII (%+q). They must be equal on all nodes, because some refusals are stored, and
// %q escapes different characters in different Go versions.
func (ad *addressTable) checkAutoCreate(name string, routing command.Routing, create bool) *command.Refusal {
	switch {
	case routing == command.Multicast && isDeadLetterName(name):
		return ad.cluster.storedRefusal(command.CondNotAllowed, textDeadLetterTopic, name)
	case command.IsTemporary(name):
		return ad.cluster.storedRefusal(command.CondNotFound, textNoTemporary, name)
	// An event topic is always created on demand.
	case isEvents(name) && routing == command.Multicast && ad.cluster.has(command.EventTopics):
	case !create:
		return refusal(command.CondNotFound, "there is no queue %+.300q", name)
	case !validName(name):
		return ad.cluster.storedRefusal(command.CondNotAllowed, textBadName, name)
	case !command.IsWildcard(name) && !ad.policies.rulesFor(name).autoCreate:
		return ad.cluster.storedRefusal(command.CondNotFound, textNoAutoCreate, name)
	}
	return nil
}

// autoCreates reports whether the policy of an existing address has auto-create.
func (ad *addressTable) autoCreates(a *address) bool { return ad.policies.rulesOf(a).autoCreate }

// missingAddress returns the detail for a refused SenderOpen, which tells the client whether the address could
// be created. It is nil unless the address does not exist and the client did not ask to create it.
func (ad *addressTable) missingAddress(c *command.SenderOpen) any {
	if c.Create || c.Address == "" || ad.sentTo(c.Address) != nil || command.IsWildcard(c.Address) {
		return nil
	}
	return &command.AddressMissing{Uncreatable: ad.checkAutoCreate(c.Address, c.Routing, true)}
}

// dropsSend reports whether a message is dropped without an error, because it is sent by name to a temporary
// address that is gone. allowed is the send's Create flag, with which the sender opts in to this.
func (ad *addressTable) dropsSend(inc command.Incarnation, name string, allowed bool) bool {
	return allowed && inc == 0 && command.IsTemporary(name) && ad.byName[name] == nil &&
		ad.cluster.has(command.GoneTemporaryDrops)
}

// resolveTarget returns the address of a send, or the reason why it is refused. If both results are nil, the
// send will create the address.
func (ad *addressTable) resolveTarget(
	inc command.Incarnation, name string, routing command.Routing, create bool, size int,
) (*address, *command.Refusal) {
	if size > maxMessage {
		return nil, refusal(command.CondTooLarge, "a message of %d bytes; the limit is %d", size, maxMessage)
	}
	if inc != 0 {
		if a := ad.byInc[inc]; a != nil && !a.deleting && !a.wildcard && a.history == nil {
			return a, nil
		}
		return nil, refusal(command.CondDeleted, "the queue that the link was attached to was deleted; attach again")
	}
	if refused := ad.refuseWildcard(name); refused != nil {
		return nil, refused
	}
	if refused := ad.checkQualifiedSend(name); refused != nil {
		return nil, refused
	}
	if a := ad.sentTo(name); a != nil {
		return a, ad.checkRouting(a, routing)
	}
	return nil, ad.checkAutoCreate(name, routing, create)
}

// findOrCreate returns the address of a send that resolveTarget has accepted, and creates it if necessary.
func (ad *addressTable) findOrCreate(
	inc command.Incarnation, name string, routing command.Routing, sender *account,
) *address {
	if inc != 0 {
		return ad.byInc[inc]
	}
	if a := ad.sentTo(name); a != nil {
		return a
	}
	a := ad.autoCreate(ad.autoIncarnation(), name, routing, neverUsed, sender)
	if a.topic && ad.cluster.has(command.UnreadTopicsAreDeleted) {
		ad.considerDeletion(a) // without subscriptions it stores no message, so nothing else would auto-delete it
	}
	return a
}
