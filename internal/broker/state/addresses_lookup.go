package state

import "github.com/oncemq/oncemq/internal/broker/command"

// usableTarget reports whether a policy's dead-letter or expiry address names a queue that exists or can be created.
// Before level 3 that included names that no client can attach to.
func (ad *addressTable) usableTarget(name string) bool {
	if to := ad.byName[name]; name == "" || to != nil && to.topic {
		return false
	}
	return !ad.cluster.uniformAdmission() || command.IsAttachable(name)
}

// deadLetters returns the name of the queue for a's dead letters.
func (ad *addressTable) deadLetters(a *address) string {
	if name := ad.policies.rulesOf(a).deadLetters; ad.usableTarget(name) {
		return name
	}
	return a.defaultDeadLetters()
}

// keepsDead reports whether a is its own dead-letter queue, so that its messages cannot become dead letters.
func (ad *addressTable) keepsDead(a *address) bool { return ad.deadLetters(a) == a.name }

// queueNamed returns the queue with that name, which it creates if necessary.
func (ad *addressTable) queueNamed(name string) *address {
	if a := ad.byName[name]; a != nil {
		return a
	}
	return ad.addAddress(ad.madeIncarnation(), name, command.Anycast)
}

// notAs refuses an address that isn't what it is taken for.
func (ad *addressTable) notAs(a *address, routing command.Routing) *command.Refusal {
	if is := a.routing(); routing != command.AnyRouting && routing != is {
		return ad.cluster.storedRefusal(command.CondNotAllowed, textWrongKind, a.name, is, routing)
	}
	return nil
}

// usable says why an address that isn't there can't be made by using it, by a link or a message; nil where it can.
// Names stand in ASCII alone: refusals are kept with the numbers of sends, and what else is printable depends on the
// toolchain [4.3].
func (ad *addressTable) usable(name string, routing command.Routing, create bool) *command.Refusal {
	switch {
	case routing == command.Multicast && isDead(name):
		return ad.cluster.storedRefusal(command.CondNotAllowed, textDeadLetterTopic, name)
	case command.IsTemporary(name):
		return ad.cluster.storedRefusal(command.CondNotFound, textNoTemporary, name)
	case isEvents(name) && routing == command.Multicast && ad.cluster.level.number >= levelAccess:
	case !create:
		return refusal(command.CondNotFound, "there is no queue %+.300q", name)
	case !validName(name):
		return ad.cluster.storedRefusal(command.CondNotAllowed, textBadName, name)
	case !command.IsWildcard(name) && !ad.policies.rulesFor(name).autoCreate:
		return ad.cluster.storedRefusal(command.CondNotFound, textNoAutoCreate, name)
	}
	return nil
}

// missingAddress is the detail of a refused SenderOpen: nil unless the address is absent and was not to be created.
func (ad *addressTable) missingAddress(c *command.SenderOpen) any {
	if c.Create || c.Address == "" || ad.byName[c.Address] != nil || command.IsWildcard(c.Address) {
		return nil
	}
	return &command.AddressMissing{Uncreatable: ad.usable(c.Address, c.Routing, true)}
}

// drops reports whether a message is dropped, because its temporary address is gone and its sender allows that.
func (ad *addressTable) drops(inc command.Incarnation, name string, allowed bool) bool {
	return allowed && inc == 0 && command.IsTemporary(name) && ad.byName[name] == nil && ad.cluster.since(command.Level4)
}

// target finds where a message goes, or says why it doesn't. Neither: the send makes its address.
func (ad *addressTable) target(
	inc command.Incarnation, name string, routing command.Routing, create bool, size int,
) (*address, *command.Refusal) {
	if size > maxMessage {
		return nil, refusal(command.CondTooLarge, "a message of %d bytes; the limit is %d", size, maxMessage)
	}
	if inc != 0 {
		if a := ad.byInc[inc]; a != nil && !a.dying && !a.wildcard {
			return a, nil
		}
		return nil, refusal(command.CondDeleted, "the queue that the link was attached to was deleted; attach again")
	}
	if no := ad.refuseWildcard(name); no != nil {
		return nil, no
	}
	if a := ad.byName[name]; a != nil {
		return a, ad.notAs(a, routing)
	}
	return nil, ad.usable(name, routing, create)
}

// relayed is where a message goes whose target was found, or will be made now.
func (ad *addressTable) relayed(
	inc command.Incarnation, name string, routing command.Routing, sender *account,
) *address {
	if inc != 0 {
		return ad.byInc[inc]
	}
	if a := ad.byName[name]; a != nil {
		return a
	}
	return ad.addByUse(ad.madeIncarnation(), name, routing, unused, sender)
}
