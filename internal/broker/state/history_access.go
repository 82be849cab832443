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
	browsesHistory   bool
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
		browsesHistory: r.Permit.BrowsesHistoryOf(name),
	}
	if a := v.addresses.byName[name]; a != nil {
		x.current = uint64(a.inc)
	}
	// An administrator could log in as anyone.
	if (!x.browses && !x.manages) || r.Permit.Allows(command.PermManage, command.ClusterAddress) {
		return x
	}
	user, _ := v.access.subjectInfo(command.Subject{Name: r.User})
	x.userSince = user.dates.at(0)
	x.browsesSince = v.access.allowedSince(&user, command.PermBrowse, name)
	x.managesSince = v.access.allowedSince(&user, command.PermManage, name)
	return x
}

// Allows reports whether the reader may see a record. That needs browse. A subscription is private, so its records also
// need manage, or browse on the history's own name, except for its own user. If the address has been deleted, the
// permissions must be older than the record: later ones were meant for another address with that name. A grant on the
// history's name has no date of its own, so it then opens nothing.
func (x *RecordAccess) Allows(r *forward.Record) bool {
	left, exists := x.originOf(r)
	browses := x.browses && (exists || x.browsesSince < left)
	manages := x.manages && (exists || x.managesSince < left)
	owns := r.Owner == x.user && x.userSince < left
	seesAll := x.browsesHistory && exists
	return browses && (r.SubscriptionID == 0 || owns || manages || seesAll)
}

// originOf returns the log index at which a record's message left, and whether its address still exists.
func (x *RecordAccess) originOf(r *forward.Record) (left uint64, exists bool) {
	committed, _ := command.SplitIndexPosition(r.Commit)
	created, _ := command.SplitIndexPosition(x.current)
	left = max(r.Index, committed)
	// A topic's schedule has an incarnation of its own.
	fromItsSchedule := r.Scheduled && left > created
	return left, x.current != 0 && (r.Incarnation == x.current || fromItsSchedule)
}

// MayErase reports whether a user who manages a name may erase the records at some positions of its history, or with
// no positions all of them. As for reading, that permission must be older than the records of a deleted address. It
// returns false if the records cannot be read from disk.
func (v *View) MayErase(r *Reader, name string, positions []uint64) bool {
	x := v.RecordAccess(r, name)
	isPending := func(a *address) bool { return a.name == name && x.managesSince >= a.deletedIn }
	if len(positions) == 0 && slices.ContainsFunc(v.recordedDeletions(), isPending) {
		return false
	}
	h := v.addresses.histories.byOrigin[name]
	if h == nil {
		return true
	}
	if v.store.disk.failed != nil {
		return false
	}
	defer catchPageFault(&v.store.disk.failed)
	isProtected := func(position uint64) bool {
		mi := v.pager.find(h.address, position)
		if mi == 0 {
			return false
		}
		record := v.store.recordOf(mi)
		left, exists := x.originOf(&record)
		return !exists && x.managesSince >= left
	}
	if len(positions) == 0 {
		// The records of earlier addresses come first, unless they were late.
		late := h.succession.firstLate
		return !isProtected(h.first) && (late == 0 || x.managesSince < late)
	}
	return !slices.ContainsFunc(positions, isProtected)
}

// recordedDeletions returns the deleted addresses whose messages have yet to be recorded.
func (v *View) recordedDeletions() (deleted []*address) {
	for _, s := range v.subscriptions.cleanups {
		if s.address.deletedIn != 0 {
			deleted = append(deleted, s.address)
		}
	}
	return deleted
}

// HistoriesShortenedBy returns the names whose histories may get a lower limit if a policy had these values.
func (v *View) HistoriesShortenedBy(pattern string, values []command.PolicyValue) (names []string) {
	_, exists := v.Policy(pattern)
	var reached []string
	for _, h := range reachedBy(pattern, v.cluster.level.number, &v.addresses.histories.order) {
		reached = append(reached, h.origin)
	}
	for _, a := range v.recordedDeletions() {
		if command.PolicyApplies(v.cluster.level.number, pattern, a.name) {
			reached = append(reached, a.name)
		}
	}
	for _, name := range reached {
		was, next := v.policies.rulesFor(name), v.policies.rulesWith(name, pattern, values)
		if !exists { // a more specific policy may override it, so this errs on the safe side
			for i := range values {
				next.set(&values[i])
			}
		}
		isSmaller := next.historyBytes != 0 && (was.historyBytes == 0 || next.historyBytes < was.historyBytes)
		if next.history < was.history || isSmaller {
			names = append(names, name)
		}
	}
	return names
}
