package state

import (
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
	if !x.browses || r.Permit.Allows(command.PermManage, command.ClusterAddress) { // it could log in as anyone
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
	committed, _ := command.SplitIndexPosition(r.Commit)
	created, _ := command.SplitIndexPosition(x.current)
	left := max(r.Index, committed)
	// A topic's schedule has an incarnation of its own.
	exists := x.current != 0 && (r.Incarnation == x.current || r.Scheduled && left > created)
	browses := x.browses && (exists || x.browsesSince < left)
	manages := x.manages && (exists || x.managesSince < left)
	owns := r.Owner == x.user && x.userSince < left
	return browses && (r.SubscriptionID == 0 || owns || manages)
}
