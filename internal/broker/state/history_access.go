package state

import (
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/message/forward"
)

// Reader is a user who reads histories, with its present permissions.
type Reader struct {
	User   string
	Permit *command.Permit
}

// RecordAccess decides which records of one history a reader may see. It may be kept after its View. The zero value
// allows none.
type RecordAccess struct {
	user             string
	browses, manages bool
	// The log indexes since which the user has existed, and has had those permissions.
	userSince, browsesSince, managesSince uint64
	// current is the incarnation of the address that has the name now, or 0.
	current uint64
}

// RecordAccess returns a reader's access to the history of the address with that name. A nil reader sees all.
func (v *View) RecordAccess(r *Reader, name string) RecordAccess {
	if r == nil {
		return RecordAccess{browses: true, manages: true}
	}
	x := RecordAccess{
		user: r.User, browses: r.Permit.Allows(command.PermBrowse, name), manages: r.Permit.Allows(command.PermManage, name),
	}
	// An administrator could log in as anyone.
	if !x.browses && !x.manages || r.Permit.Allows(command.PermManage, command.ClusterAddress) {
		return x
	}
	user, _ := v.access.subjectInfo(command.Subject{Name: r.User})
	x.userSince = user.dates.at(0)
	x.browsesSince = v.access.allowedSince(&user, command.PermBrowse, name)
	x.managesSince = v.access.allowedSince(&user, command.PermManage, name)
	if a := v.addresses.byName[name]; a != nil {
		x.current = uint64(a.inc)
	}
	return x
}

// Allows reports whether the reader may see a record. That needs browse. A subscription is private, so its records also
// need manage, except for its own user. If the address has been deleted, the permissions must be older than the record:
// later ones were meant for another address with that name.
func (x *RecordAccess) Allows(r *forward.Record) bool {
	left, exists := leftFrom(r, x.current)
	browses := x.browses && (exists || x.browsesSince < left)
	manages := x.manages && (exists || x.managesSince < left)
	owns := r.Owner == x.user && x.userSince < left
	return browses && (r.SubscriptionID == 0 || owns || manages)
}

// leftFrom returns the log index at which a record's message left, and whether its address has the incarnation current.
func leftFrom(r *forward.Record, current uint64) (left uint64, exists bool) {
	committed, _ := command.SplitIndexPosition(r.Commit)
	created, _ := command.SplitIndexPosition(current)
	left = max(r.Index, committed)
	// A topic's schedule has an incarnation of its own.
	return left, current != 0 && (r.Incarnation == current || r.Scheduled && left > created)
}

// MayErase reports whether a user who manages a name may erase the records at some positions of its history, or with
// no positions all of them. As for reading, that permission must be older than the records of a deleted address. It
// returns false if the records cannot be read from disk.
func (v *View) MayErase(r *Reader, name string, positions []uint64) bool {
	h := v.addresses.histories.byOrigin[name]
	if h == nil {
		return true
	}
	if v.store.pager.failed != nil {
		return false
	}
	defer catchPageFault(&v.store.pager.failed)
	x := v.RecordAccess(r, name)
	isProtected := func(position uint64) bool {
		mi := v.store.find(h.address, position)
		if mi == 0 {
			return false
		}
		record := v.store.recordOf(mi)
		left, exists := leftFrom(&record, x.current)
		return !exists && x.managesSince >= left
	}
	if len(positions) == 0 {
		return !isProtected(h.first) // the records of earlier addresses come first
	}
	return !slices.ContainsFunc(positions, isProtected)
}

// HistoriesShortenedBy returns the names whose histories may get a lower limit if a policy had these values.
func (v *View) HistoriesShortenedBy(pattern string, values []command.PolicyValue) (names []string) {
	_, exists := v.Policy(pattern)
	for _, h := range reachedBy(pattern, v.cluster.level.number, &v.addresses.histories.order) {
		was, next := v.policies.rulesOf(h.address), v.policies.rulesWith(h.origin, pattern, values)
		if !exists { // a more specific policy may override it, so this errs on the safe side
			for i := range values {
				next.set(&values[i])
			}
		}
		isSmaller := next.historyBytes != 0 && (was.historyBytes == 0 || next.historyBytes < was.historyBytes)
		if next.history < was.history || isSmaller {
			names = append(names, h.origin)
		}
	}
	return names
}
