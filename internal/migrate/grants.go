package migrate

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/pattern"
)

// roles is the translation of the old broker's roles.
type roles struct {
	access map[string]adminapi.Access
	// names has the roles that represent each role of the old broker.
	names map[string][]string
	// joint has the sets of old roles that users have, by jointKey.
	joint map[string]jointRole
}

// allowed returns the permissions that a user with these roles had on every address that p represents. On a temporary
// address only send can be granted, so the others are harmless.
func (p *probe) allowed(management ruling, roles ...string) command.Permission {
	permissions := command.AllPerms
	for _, x := range p.rulings {
		permissions &= x.gives(roles)
	}
	if p.temporary() {
		permissions |= command.AllPerms &^ command.PermSend
	}
	return permissions | management.gives(roles)
}

// grantable returns the permissions that a grant on the pattern of p is made for. OncemQ creates dead-letter queues
// with other addresses' messages, so a rule that merely happens to match their names opens none.
func (p *probe) grantable() command.Permission {
	switch {
	case p.temporary():
		return command.PermSend
	case p.incidental, !p.declared && isDeadLetterQueue(p.name+".") && !p.rulings[0].namesDeadLetters:
		return 0
	}
	return command.AllPerms
}

// granter finds the widest grants that give no role more than it had. Grants add up and have no exceptions, so a
// pattern is granted only if the role had the permission on every probe that the pattern matches.
type granter struct {
	r          *report
	management ruling
	// matched has the probes that the pattern of each probe matches.
	matched map[*probe][]*probe
	// grants is by role, and granted by probe and role.
	grants  map[string][]command.Grant
	granted map[*probe]map[string]command.Permission
	// first has the rule from which each role got its first grant, for notes.
	first map[string]*element
}

func writeRoles(r *report, probes []*probe, management ruling, u *users) roles {
	g := granter{
		r: r, management: management, matched: map[*probe][]*probe{}, grants: map[string][]command.Grant{},
		granted: map[*probe]map[string]command.Permission{}, first: map[string]*element{},
	}
	var index pattern.Index[*probe]
	for _, p := range probes {
		index.Put(p.pattern, p)
		g.granted[p] = map[string]command.Permission{}
	}
	for _, p := range probes {
		for _, wider := range index.Matching(p.name) {
			g.matched[wider] = append(g.matched[wider], p)
		}
	}
	for _, p := range probes {
		for _, x := range []ruling{p.rulings[0], management} {
			for role := range x.permissions {
				g.grant(p, role, x.from)
			}
		}
	}
	g.reportWithheld(probes)
	for _, role := range slices.Sorted(maps.Keys(g.grants)) {
		g.reportGains(probes, role)
	}
	all := g.roles()
	all.joint = g.jointRoles(probes, u, all.access)
	return all
}

// grant gives a role what it may have on the whole pattern of p, and does not have yet.
func (g *granter) grant(p *probe, role string, from *element) {
	permissions := g.missing(p, g.granted[p][role], role)
	if permissions == 0 {
		return
	}
	if !canName(p.pattern) {
		g.r.note(Unsupported, from, "no grant can name the address %.300q", p.pattern)
		return
	}
	permit := command.Permit{Grants: []command.Grant{{Pattern: p.pattern, Perms: permissions}}}
	g.grants[role], g.first[role] = append(g.grants[role], permit.Grants...), cmp.Or(g.first[role], from)
	for _, other := range g.matched[p] {
		if permit.Allows(permissions, other.name) {
			g.granted[other][role] |= permissions
		}
	}
}

// missing returns what a user with these roles may have on the whole pattern of p, beyond the permissions that it has.
func (g *granter) missing(p *probe, has command.Permission, roles ...string) command.Permission {
	permissions := p.grantable() &^ has
	for _, other := range g.matched[p] {
		if permissions &= other.allowed(g.management, roles...); permissions == 0 {
			break
		}
	}
	return permissions
}

// reportWithheld reports the permissions that a rule gave and the grants do not. Each role gets one note for each rule
// and permission.
func (g *granter) reportWithheld(probes []*probe) {
	type holder struct {
		from *element
		role string
	}
	reported := map[holder]command.Permission{}
	for _, p := range probes {
		advice := "add grants for the addresses that are not declared"
		if p.declared {
			advice = "add a grant if it needs one"
		}
		for _, x := range p.rulings {
			for _, role := range slices.Sorted(maps.Keys(x.permissions)) {
				lost := x.permissions[role] & p.grantable() &^ g.granted[p][role] &^ reported[holder{x.from, role}]
				for scope, part := g.obstacle(p, role, lost); part != 0; scope, part = g.obstacle(p, role, lost) {
					lost &^= part
					reported[holder{x.from, role}] |= part
					g.r.note(Changed, x.from, "the role %q has %s here but not on %s, so it gets no grant on %q; %s",
						role, strings.Join(part.Names(), ", "), scope, p.pattern, advice)
				}
			}
		}
	}
}

// obstacle names addresses within the pattern of p on which a role lacked some of the permissions, and returns those.
func (g *granter) obstacle(p *probe, role string, permissions command.Permission) (scope string,
	lacking command.Permission,
) {
	for i := 0; permissions != 0 && i < len(g.matched[p]); i++ {
		other := g.matched[p][i]
		for _, x := range other.rulings {
			if lacking = permissions &^ other.allowed(g.management, role) &^ x.permissions[role]; lacking != 0 {
				return x.scope, lacking
			}
			if other != p && x.confined[role] && permissions&command.PermConsume != 0 {
				return "all messages of " + strconv.Quote(other.name), command.PermConsume
			}
		}
	}
	return "", 0
}

// reportGains writes one note if a role can now create subscriptions or temporary addresses where it could not before.
// No grant can prevent that.
func (g *granter) reportGains(probes []*probe, role string) {
	isClient := slices.ContainsFunc(g.grants[role], func(x command.Grant) bool {
		return x.Perms&(command.PermSend|command.PermConsume) != 0
	})
	var subscriptions, temporary string
	for _, p := range probes { // declared addresses come last, and make the better example
		for _, x := range p.rulings {
			if x.lacked == nil {
				continue
			}
			switch lacked := strings.Join(x.lacked(role), ", "); {
			case lacked == "":
			case p.temporary() && isClient:
				temporary = "temporary queues and topics (it lacked " + lacked + ")"
			case !p.temporary() && g.granted[p][role]&command.PermConsume != 0:
				subscriptions = "subscriptions wherever it may consume (it lacked " + lacked + " on " + x.scope + ")"
			}
		}
	}
	gains := slices.DeleteFunc([]string{subscriptions, temporary}, func(s string) bool { return s == "" })
	if len(gains) > 0 {
		g.r.note(Changed, g.first[role], "the role %q can now create %s", role, strings.Join(gains, ", and "))
	}
}

// roles names the roles, and splits those that have too many grants.
func (g *granter) roles() roles {
	all := roles{access: map[string]adminapi.Access{}, names: map[string][]string{}}
	for _, old := range slices.Sorted(maps.Keys(g.grants)) {
		if !canNameRole(old) {
			g.r.note(Unsupported, g.first[old], "the name of the role %.60q is too long, or has control characters",
				old)
			continue
		}
		all.names[old] = g.addRoles(all.access, old, g.grants[old])
		if names := all.names[old]; len(names) > 1 {
			g.r.note(Changed, g.first[old], "the role %q has more than %d grants, so it became the roles %q",
				old, command.MaxGrants, names)
		} else if names[0] != old {
			g.r.note(Changed, g.first[old], "the role %q became %q, because a built-in role has its name", old,
				names[0])
		}
	}
	return all
}

// canNameRole reports whether a role can have a name, even with a number after it.
func canNameRole(name string) bool {
	return len(name) <= command.MaxUserName-len("-1000") && !strings.ContainsFunc(name, unicode.IsControl)
}

// addRoles adds as many roles to access as the grants need, and returns their names, which begin with stem.
func (g *granter) addRoles(access map[string]adminapi.Access, stem string, grants []command.Grant) (names []string) {
	for part := range slices.Chunk(grants, command.MaxGrants) {
		name := g.freeName(stem, access)
		access[name] = adminapi.ShowAccess(&command.Access{Grants: part})
		names = append(names, name)
	}
	return names
}

// freeName returns old, with a number after it if the name is in use.
func (g *granter) freeName(old string, used map[string]adminapi.Access) string {
	for name, n := old, 2; ; name, n = old+"-"+strconv.Itoa(n), n+1 {
		if _, exists := used[name]; !exists && command.BuiltinRoles[name] == nil &&
			(name == old || g.grants[name] == nil) {
			return name
		}
	}
}
