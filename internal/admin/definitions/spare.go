package definitions

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/pattern"
)

// ProbeQueue is the queue that "oncemq check probe" creates.
const ProbeQueue = "oncemq.probe"

// Kept is something that a prune leaves as it is, although the file does not ask for it.
type Kept struct {
	// Kind is queue, topic, subscription, role or user.
	Kind   string `json:"kind"`
	Name   string `json:"name"`
	Reason string `json:"reason"`
}

// creators finds the addresses that would come back by themselves if a prune removed them.
type creators struct {
	targets    map[string]string // the reason, by the name of the queue
	usedBy     map[string]string // the subscription, route, schedule or bridge, by the name of an address that it uses
	autoCreate pattern.Index[autoCreate]
}

type autoCreate struct {
	pattern string
	on      bool
}

func newCreators(want *File) *creators {
	c := &creators{
		targets: map[string]string{ProbeQueue: `"oncemq check probe" creates it`}, usedBy: map[string]string{},
	}
	for _, p := range slices.Sorted(maps.Keys(want.Policies)) {
		for _, setting := range []string{"dead-letter-address", "expiry-address"} {
			if name, _ := want.Policies[p][setting].(string); name != "" && c.targets[name] == "" {
				c.targets[name] = fmt.Sprintf("it is the %s of policy %s", setting, p)
			}
		}
		if on, given := want.Policies[p]["auto-create"].(bool); given {
			c.autoCreate.Put(p, autoCreate{p, on})
		}
	}
	for _, s := range want.Subscriptions {
		c.usedBy[s.Topic] = "subscription " + s.Name
	}
	for _, name := range slices.Sorted(maps.Keys(want.Bridges)) {
		c.usedBy[want.Bridges[name].From] = "bridge " + name
		target, _, _ := strings.Cut(want.Bridges[name].To, "::")
		c.usedBy[target] = "bridge " + name
	}
	for _, name := range slices.Sorted(maps.Keys(want.Routes)) {
		c.usedBy[want.Routes[name].From] = "route " + name
		c.usedBy[want.Routes[name].To] = "route " + name
	}
	for _, name := range slices.Sorted(maps.Keys(want.Schedules)) {
		c.usedBy[want.Schedules[name].To] = "schedule " + name
	}
	return c
}

// reason returns why an address is kept, or "" if it is not. Automatic creation counts only if the file asks
// for it: it is the default, so otherwise nothing could be pruned.
func (c *creators) reason(q *adminapi.Queue) string {
	if name := c.usedBy[q.Name]; name != "" {
		return name + " uses it"
	}
	if reason := c.targets[q.Name]; reason != "" && q.Kind == adminapi.KindQueue {
		return reason
	}
	if matching := c.autoCreate.Matching(q.Name); len(matching) > 0 {
		winner := slices.MaxFunc(matching, func(a, b autoCreate) int { return pattern.Compare(a.pattern, b.pattern) })
		if winner.on {
			return fmt.Sprintf("policy %s sets auto-create", winner.pattern)
		}
	}
	return ""
}

// administers reports whether a user of the file may manage the cluster, and therefore its users.
func (f *File) administers(user string) bool {
	return f.permitOf(user).Allows(command.PermManage, command.ClusterAddress)
}

// permitOf returns the grants of a user and of its roles. It has none if the file lacks that user.
func (f *File) permitOf(user string) *command.Permit {
	grantsOf := func(a adminapi.Access) []command.Grant {
		parsed, _ := a.Parse() // Parse or the cluster has checked it
		return parsed.Grants
	}
	grants := grantsOf(f.Users[user])
	for _, role := range f.Users[user].Roles {
		grants = append(grants, grantsOf(f.Roles[role])...)
		if builtin := command.BuiltinRoles[role]; builtin != nil {
			grants = append(grants, builtin.Grants...)
		}
	}
	return &command.Permit{Grants: grants}
}

// keepAdministrator returns want, extended so that an administrator who can log in today remains one. A user that the
// file adds does not count, because it has no password yet.
func keepAdministrator(have, want *File) (*File, []Kept) {
	admins := slices.DeleteFunc(slices.Sorted(maps.Keys(have.Users)), func(u string) bool { return !have.administers(u) })
	// A user with neither password nor token may have a certificate. Such users count only if no administrator
	// has a password or token.
	if sure := slices.DeleteFunc(slices.Clone(admins), func(u string) bool { return !have.hasSecret[u] }); len(sure) > 0 {
		admins = sure
	}
	promoted := func(u string) bool { return have.hasSecret[u] && want.administers(u) }
	if len(admins) == 0 || slices.ContainsFunc(admins, want.administers) ||
		slices.ContainsFunc(slices.Collect(maps.Keys(want.Users)), promoted) {
		return want, nil
	}
	// Keeping a user that the file omits contradicts it less than keeping one that it demotes.
	unlisted := slices.IndexFunc(admins, func(u string) bool { _, listed := want.Users[u]; return !listed })
	user := admins[max(unlisted, 0)]
	extended := *want
	extended.Users, extended.Roles = map[string]adminapi.Access{}, map[string]adminapi.Access{}
	maps.Copy(extended.Users, want.Users)
	maps.Copy(extended.Roles, want.Roles)
	extended.Users[user] = have.Users[user]
	kept := []Kept{{"user", user, "it is the last administrator who can log in"}}
	for _, overrule := range []bool{false, true} { // first the roles that the file omits, then those that it changes
		for _, role := range have.Users[user].Roles {
			was, custom := have.Roles[role]
			to, listed := extended.Roles[role]
			if custom && (!listed || (overrule && !extended.administers(user) && !same(was, to))) {
				extended.Roles[role] = was
				kept = append(kept, Kept{"role", role, fmt.Sprintf("the last administrator, %s, has it", user)})
			}
		}
	}
	return &extended, kept
}

// administratorsLast orders the removals of users and roles. One of the administrators may be the caller, who can
// change nothing once removed.
func administratorsLast(have *File, users, roles []Change) []Change {
	const administrator, itsRole = 1, 2
	rank := map[[2]string]int{}
	for _, u := range users {
		if have.administers(u.Name) {
			rank[[2]string{"user", u.Name}] = administrator
			for _, role := range have.Users[u.Name].Roles {
				rank[[2]string{"role", role}] = itsRole
			}
		}
	}
	all := slices.Concat(users, roles)
	slices.SortStableFunc(all, func(a, b Change) int {
		return cmp.Compare(rank[[2]string{a.Kind, a.Name}], rank[[2]string{b.Kind, b.Name}])
	})
	return all
}
