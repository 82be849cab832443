package state

import (
	"math"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/varint"
)

// A history outlives its address, and names are used again. So the state remembers since which log entry each user
// has had the permissions that open records (history_access.go).

// notGranted is the index since which a subject has a permission that it lacks.
const notGranted = math.MaxUint64

// datedPerms are the permissions that open records.
var datedPerms = [...]command.Permission{command.PermBrowse, command.PermManage}

// accessDates holds log indexes for an access record: that of its creation, one for each of its roles, and for each of
// its grants one for each of datedPerms. It is nil if all are older than any record of any history.
type accessDates []uint64

func (d accessDates) at(i int) uint64 {
	if i >= len(d) {
		return 0
	}
	return d[i]
}

// roleSince returns the index since which the subject has had a role without a break.
func (a *AccessInfo) roleSince(role string) uint64 {
	if i := slices.Index(a.Roles, role); i >= 0 {
		return a.dates.at(1 + i)
	}
	return notGranted
}

// grantedSince returns the index since which one of the subject's own grants has given one of datedPerms on an
// address or pattern.
func (a *AccessInfo) grantedSince(perm command.Permission, name string) uint64 {
	since, first := uint64(notGranted), 1+len(a.Roles)+slices.Index(datedPerms[:], perm)
	for i := range a.Grants {
		if one := (command.Permit{Grants: a.Grants[i : i+1]}); one.Allows(perm, name) {
			since = min(since, a.dates.at(first+i*len(datedPerms)))
		}
	}
	return since
}

// allowedSince is grantedSince for a user together with its roles.
func (ac *accessControl) allowedSince(user *AccessInfo, perm command.Permission, name string) uint64 {
	since := user.grantedSince(perm, name)
	for _, held := range user.Roles {
		role, _ := ac.subjectInfo(command.Subject{Role: true, Name: held})
		since = min(since, max(user.roleSince(held), role.grantedSince(perm, name)))
	}
	return since
}

// datesFor returns the dates of the access that is about to replace that of s.
func (ac *accessControl) datesFor(s command.Subject, next *command.Access) accessDates {
	now := ac.entry.index
	old, _ := ac.subjectInfo(s)
	dates := accessDates{now}
	if old.Revision != 0 {
		dates[0] = old.dates.at(0)
	}
	for _, role := range next.Roles {
		dates = append(dates, min(now, old.roleSince(role)))
	}
	for _, g := range next.Grants {
		for _, perm := range datedPerms {
			dates = append(dates, min(now, old.grantedSince(perm, g.Pattern)))
		}
	}
	return dates
}

// encodeRevision puts the dates, if there are any, before the revision. They start with a 0, which no revision is.
func (a *AccessInfo) encodeRevision(dst []byte) []byte {
	if a.dates != nil {
		dst = putUint(putUint(dst, 0), uint64(len(a.dates)))
		for _, index := range a.dates {
			dst = putUint(dst, index)
		}
	}
	return putUint(dst, a.Revision)
}

// readRevision is the inverse of encodeRevision.
func readRevision(v *varint.Reader) (revision uint64, dates accessDates) {
	if revision = v.Uint(); revision != 0 {
		return revision, nil
	}
	for range v.UintUpTo(uint64(v.Len())) {
		dates = append(dates, v.Uint())
	}
	return v.Uint(), dates
}
