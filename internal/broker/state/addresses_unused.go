package state

import "github.com/oncemq/oncemq/internal/broker/command"

// This file decides when an address is no longer used, and must be deleted. That applies to auto-delete and wildcard
// addresses, and to temporary ones whose lifetime can end before their connection does.

// autoDeletes reports whether an address was created under auto-delete and has been used.
func (a *address) autoDeletes() bool {
	return a.temporary != nil && !a.owned() && a.temporary.creatorLink != neverUsed
}

// neverUsed is the value of temporary.creatorLink for an auto-delete address that has had neither a link nor a
// message yet. Such an address is not deleted, although it is empty. The value cannot be mistaken for link
// number 1, because only an address with an owner records its creating link.
const neverUsed = 1

// autoCreate creates an address because a client uses its name. creatorLink is 0, which means "used", if a link
// is attaching to it, and otherwise neverUsed.
func (ad *addressTable) autoCreate(
	inc command.Incarnation, name string, routing command.Routing, creatorLink uint32, user *account,
) *address {
	a := ad.addAddress(inc, name, routing)
	ad.access.noteCreator(a, user)
	if !a.wildcard && ad.policies.rulesOf(a).autoDelete {
		a.temporary = &temporary{lifetime: command.UntilUnlinkedAndEmpty, creatorLink: creatorLink}
	}
	return a
}

// considerDeletion is called when a loses a link, a subscription or its last message. It makes the end of the
// log entry check whether a should be deleted. It also records that an auto-delete address has now been used.
func (ad *addressTable) considerDeletion(a *address) {
	t := a.temporary
	if t != nil && t.owner == nil && t.creatorLink == neverUsed {
		t.creatorLink = 0
		ad.markAddress(a)
	}
	if !a.candidate && (a.wildcard || (t != nil && t.lifetime != command.UntilClosed)) {
		a.candidate = true
		ad.candidates = append(ad.candidates, a)
	}
}

// shouldDelete reports whether a must be deleted: a temporary address whose lifetime has ended, or a wildcard
// address without subscriptions. An auto-delete address stays while it has subscriptions, routes or prepared sends, or
// if its policy no longer asks for auto-delete.
func (ad *addressTable) shouldDelete(a *address) bool {
	t := a.temporary
	switch {
	case a.deleting, ad.routes.uses(a.name):
		return false
	case a.wildcard:
		return len(a.subs) == 0
	}
	if t == nil || !t.lifetimeEnded(a) {
		return false
	}
	if t.owner != nil {
		return true
	}
	abandoned := t.creatorLink != neverUsed && a.liveSubs == 0
	return abandoned && ad.policies.rulesOf(a).autoDelete && ad.branches.reservedAt(a).messages == 0
}

// reviewCandidate reports whether one of ad.candidates must be deleted. considerDeletion may then list it again.
func (ad *addressTable) reviewCandidate(a *address) bool {
	a.candidate = false
	return ad.shouldDelete(a)
}

// clearCandidates empties the list that considerDeletion fills.
func (ad *addressTable) clearCandidates() { ad.candidates = resetList(ad.candidates) }
