package state

import "math"

// Serial groups (rule C30 in internal/rules.md). With the policy groups=serial, no link owns a group. A delivery
// locks its group instead, while a link holds it and during its back-off. A locked group has the owner lockedGroup,
// which is no link, so mayReceive gives its other messages to nobody. It is forgotten as soon as it is unlocked.
//
// Where the rules keep the order, a sticky group waits for a back-off too. It keeps its owner meanwhile, and goes on as
// soon as the back-off ends, even if that link still holds others of its messages.
//
// The flag deliveryGrouped stores the lock, so a delivery writes no more keys than one without a group.
// di is the slab index of a delivery.

// lockedGroup is the owner of a serial group that has a message in flight or in back-off.
const lockedGroup = math.MaxUint64

// haltedGroups counts the groups of s that are locked, or wait for a back-off.
func (s *subscription) haltedGroups() int {
	if s.groups == nil {
		return 0
	}
	return s.groups.locked + s.groups.backingOff
}

// isHalted reports whether g counts in haltedGroups. g may be nil.
func (g *group) isHalted() bool { return g != nil && (g.owner == lockedGroup || g.backoffs > 0) }

func (gs *groups) addBackoff(g *group) {
	if g.backoffs++; g.backoffs == 1 {
		gs.backingOff++
	}
}

// removeBackoff undoes addBackoff, and reports whether that was the last one of g.
func (gs *groups) removeBackoff(g *group) bool {
	if g.backoffs--; g.backoffs == 0 {
		gs.backingOff--
	}
	return g.backoffs == 0
}

// lockGroup lets a delivery lock its message's group, unless it counts in that group already. It does nothing for a
// message without a group, or one that has left its group by being undeliverable-here.
func (bl *backlog) lockGroup(s *subscription, di uint32) {
	d := bl.deliveries.records.At(di)
	code := bl.store.groupCode(d.message)
	if code == 0 || d.flags&deliveryGrouped != 0 || bl.deliveries.excluded[di].n > 0 {
		return
	}
	isSticky := d.phase.isSetAside() && !bl.policies.serial(s.address)
	if isSticky && !s.grouping() {
		bl.joinHeldGroups(s)
	}
	g := bl.ensureGroup(s, code)
	g.held++
	d.flags |= deliveryGrouped
	bl.deliveries.mark(di)
	if isSticky && g.owner != 0 && g.owner != lockedGroup {
		s.groups.addBackoff(g)
	} else {
		bl.makeLocked(s, g)
	}
}

// makeLocked makes lockedGroup the owner of g, which must have a delivery that counts in it.
func (bl *backlog) makeLocked(s *subscription, g *group) {
	if g.owner == lockedGroup {
		return
	}
	if g.owner != 0 || g.stored {
		bl.markGroup(s, g) // it still needs a record if it is in groups.passed
	}
	if g.owner != 0 {
		bl.disown(s, g)
	}
	if g.backoffs > 0 {
		g.backoffs = 0
		s.groups.backingOff--
	}
	g.owner = lockedGroup
	s.groups.locked++
	bl.totals.groupsKnown++
	bl.enqueueGroup(s, g)
}

// reviewLock makes a delivery in back-off lock its group, or unlock it, as the policy demands.
func (bl *backlog) reviewLock(s *subscription, di uint32) {
	d := bl.deliveries.records.At(di)
	switch {
	case bl.policies.groupsWait(s.address):
		if d.death == 0 && !bl.store.expired(d.message) {
			bl.lockGroup(s, di)
		}
	case d.flags&deliveryGrouped != 0:
		bl.leaveGroup(s, di)
		bl.deliveries.mark(di)
	}
}

// lockHeldGroups is called when a topic becomes serial. Its unshared subscriptions have ignored groups until now, so
// their deliveries in flight count in none.
func (bl *backlog) lockHeldGroups(topic *address) {
	for _, l := range topic.allLinks {
		for di := l.first; di != 0 && !l.sub.unreachable(); di = bl.deliveries.records.At(di).next {
			bl.entry.steps++
			bl.lockGroup(l.sub, di)
		}
	}
}

// hasFormerOwners reports whether s is serial, and links still own groups from before. It delivers nothing until
// dropFormerOwners has finished.
func (bl *backlog) hasFormerOwners(s *subscription) bool {
	return s.groups != nil && len(s.groups.byAge.Items) > 0 && bl.policies.serial(s.address)
}

// dropFormerOwners takes up to budget groups from their links, and returns how many it took.
func (bl *backlog) dropFormerOwners(s *subscription, budget int) (used int) {
	for ; used < budget && bl.hasFormerOwners(s); used++ {
		bl.takeFromOwner(s, s.groups.byAge.Items[0])
	}
	return used
}

// takeFromOwner ends a link's ownership of g, which is then locked for as long as any delivery counts in it.
func (bl *backlog) takeFromOwner(s *subscription, g *group) {
	if g.held > 0 {
		bl.makeLocked(s, g)
	} else {
		bl.forgetGroup(s, g)
	}
}

// locksFillMemory reports whether the halted groups of s take half of the memory budget. They cannot be paged out, so s
// then delivers nothing until one is unlocked (C19). A retry that comes due unlocks its group, and so is not held up.
// Neither is a message whose hold has ended.
func (bl *backlog) locksFillMemory(s *subscription) bool {
	return bl.groupsFillMemory(uint64(s.haltedGroups()) - s.retries.countReleased())
}

// groupsFillMemory reports whether so many groups take half of the memory budget.
func (bl *backlog) groupsFillMemory(groups uint64) bool {
	budget := bl.totals.capacity.budget
	return budget != 0 && groups*groupCost > budget/2
}
