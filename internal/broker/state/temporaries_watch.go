package state

import "github.com/oncemq/oncemq/internal/broker/command"

// This file lists the temporary addresses for the connections that watch them (command.TemporaryWatch).

type temporaryByAge struct{ address *address }

// Compare puts the older address first.
func (t temporaryByAge) Compare(other temporaryByAge) int {
	return compareAddresses(t.address, other.address)
}

// ownerName returns the user that owns a temporary address.
func (a *address) ownerName() string {
	if c := a.temporary.owner; c != nil {
		return c.client.key.principal
	}
	return a.temporary.absent.key.client.principal
}

// list lists a new or loaded address that has an owner.
func (tt *temporaryTable) list(a *address) {
	tt.byOwner.Add(a.ownerName(), temporaryByAge{a})
	if command.IsNamedTemporary(a.name) {
		tt.named.Add(temporaryByAge{a})
	}
	tt.changes = append(tt.changes, command.TemporaryChange{Address: a.name, Owner: a.ownerName()})
}

// unlist undoes list.
func (tt *temporaryTable) unlist(a *address) {
	tt.byOwner.Remove(a.ownerName(), temporaryByAge{a})
	tt.named.Remove(temporaryByAge{a})
	tt.changes = append(tt.changes, command.TemporaryChange{Address: a.name, Owner: a.ownerName(), Gone: true})
}

// takeChanges returns the changes since the last call. The caller owns them.
func (tt *temporaryTable) takeChanges() []command.TemporaryChange {
	changes := tt.changes
	tt.changes = nil
	return changes
}

// visibleTo returns the answer to a user's TemporaryWatch.
func (tt *temporaryTable) visibleTo(user string) (all []command.TemporaryChange) {
	own, named := tt.byOwner.Of(user), &tt.named
	for t := range own.From(max(0, own.Len()-command.MaxWatched)) {
		all = append(all, command.TemporaryChange{Address: t.address.name, Owner: user})
	}
	for t := range named.From(max(0, named.Len()-command.MaxWatched)) {
		if owner := t.address.ownerName(); owner != user {
			all = append(all, command.TemporaryChange{Address: t.address.name, Owner: owner})
		}
	}
	tt.entry.steps += len(all) / passedPerStep
	return all
}
