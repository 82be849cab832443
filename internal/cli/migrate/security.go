package migrate

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/oncemq/oncemq/internal/admin"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/pattern"
	"github.com/oncemq/oncemq/internal/input"
)

// permissions has OncemQ's permissions for each of the old broker's. Read only.
var permissions = map[string][]string{
	"send": {"send"}, "consume": {"consume"}, "browse": {"browse"}, "view": {"view"},
	"createAddress": {"create"}, "createDurableQueue": {"create"},
	"deleteAddress": {"delete"}, "deleteDurableQueue": {"delete"},
	"manage": {"manage", "view"}, "edit": {"manage"},
}

// temporaryPermissions govern temporary queues and plain subscriptions. Read only.
var temporaryPermissions = []string{
	"createNonDurableQueue", "deleteNonDurableQueue", "createTempQueue",
	"deleteTempQueue",
}

// managementAddresses are where clients send requests to manage Artemis and HornetQ. Read only.
var managementAddresses = []string{"activemq.management", "jms.queue.hornetq.management"}

// holding is a role of the old broker with one of OncemQ's permissions.
type holding struct{ role, permission string }

// securityRule is a security setting with what it allows, sorted.
type securityRule struct {
	rule
	allows []holding
}

// roles is the translation of the security settings.
type roles struct {
	access map[string]admin.Access
	// names has the roles that stand for each role of the old broker.
	names map[string][]string
}

// readSecurity translates the security settings into roles. In the old broker only the most specific match of an
// address counts, while grants add up. A permission that a more specific match takes away is therefore granted only on
// declared addresses, rather than on too many.
func readSecurity(r *report, config *element, s syntax, declared *addresses) roles {
	ordinary, internal := readRules(r, config, s, "security-settings", "security-setting")
	for _, x := range internal {
		r.note(Manual, x.e, "it is for the old broker's own addresses; give operators the role admin or monitor")
	}
	var management *element // the rule that decided who may manage the old broker
	for _, x := range slices.Concat(ordinary, internal) {
		if slices.ContainsFunc(managementAddresses, x.expression.MatchString) {
			management = x.e
		}
	}
	var rules []securityRule
	for _, x := range ordinary {
		rules = append(rules, securityRule{x, readPermissions(r, x, x.e == management)})
	}
	g := granter{r: r, rules: rules, grants: map[string]map[string][]string{}, governed: make([][]string, len(rules))}
	for _, a := range declared.sorted() {
		for i, x := range slices.Backward(rules) {
			if x.expression.MatchString(a.oldName) {
				g.governed[i] = append(g.governed[i], a.name)
				break
			}
		}
	}
	for i := range rules {
		g.grantRule(i)
	}
	return g.roles()
}

func readPermissions(r *report, x rule, governsManagement bool) (allows []holding) {
	elements := x.e.all("permission")
	hasBrowse := slices.ContainsFunc(elements, func(e *element) bool { return e.label() == "browse" })
	for _, e := range elements {
		kind, holders := r.required(e, "type"), input.List(r.text(e.take("roles")))
		granted := permissions[kind]
		switch {
		case slices.Contains(temporaryPermissions, kind):
			r.note(Changed, e, "every user who may send or consume can use temporary queues; subscribing needs consume")
		case granted == nil:
			r.note(Unsupported, e, "there is no such permission%s",
				input.DidYouMean(kind, slices.Sorted(maps.Keys(permissions))))
		case kind == "manage" && !governsManagement:
			r.note(Unneeded, e, "it had no effect, because this match did not govern the management address")
			granted = nil
		case kind == "consume" && !hasBrowse:
			granted = []string{"consume", "browse"}
		}
		for _, role := range holders {
			for _, permission := range granted {
				if role != "" && !slices.Contains(allows, holding{role, permission}) {
					allows = append(allows, holding{role, permission})
				}
			}
		}
	}
	return allows
}

// granter turns rules into grants.
type granter struct {
	r     *report
	rules []securityRule
	// governed has the declared addresses for which each rule is the most specific.
	governed [][]string
	// grants has the permissions by role and pattern.
	grants map[string]map[string][]string
	// first has the rule in which each role first got a grant, for notes.
	first map[string]*element
}

func (g *granter) grantRule(i int) {
	x := g.rules[i]
	narrowed := map[[2]string][]string{} // permissions by role and the match that lacks them
	for _, h := range x.allows {
		switch exception := g.exception(i, h); {
		case x.temporary != "":
			if h.permission == "send" {
				g.grant(x.e, h, x.temporary)
			}
		case x.pattern == "":
			g.grant(x.e, h, g.governed[i]...)
		case exception != "":
			key := [2]string{h.role, exception}
			narrowed[key] = append(narrowed[key], h.permission)
			g.grant(x.e, h, g.governed[i]...)
		default:
			g.grant(x.e, h, x.pattern)
		}
	}
	switch {
	case x.temporary != "":
		g.r.note(Changed, x.e, "send became a grant on %s; the other permissions belong to the creator", x.temporary)
	case x.pattern == "":
		g.r.note(Changed, x.e, "%s; it grants only on the declared addresses that match (%d)", wholeWords,
			len(g.governed[i]))
	case x.kind != "" && pattern.HasWildcard(x.pattern):
		g.r.note(Changed, x.e, "it became %q, which matches both queues and topics", x.pattern)
	}
	byText := func(a, b [2]string) int { return slices.Compare(a[:], b[:]) }
	for _, key := range slices.SortedFunc(maps.Keys(narrowed), byText) {
		g.r.note(Changed, x.e, "the role %q has %s here but not on %q, and grants have no exceptions; it has them "+
			"only on the declared addresses (%d), so add grants for any others",
			key[0], strings.Join(narrowed[key], ", "), key[1], len(g.governed[i]))
	}
}

// exception returns a match that denied h on addresses that the pattern of rule i covers, or the empty string.
func (g *granter) exception(i int, h holding) string {
	x := g.rules[i]
	if x.pattern == "" || h.permission == "manage" || h.permission == "view" {
		return "" // the old broker checked these two on its management address alone
	}
	for j, other := range g.rules {
		// A pattern that has lost its prefix also covers the other kind of address, which a weaker match governed.
		widened := x.kind != "" && other.kind != x.kind && pattern.HasWildcard(x.pattern)
		if j != i && (j > i || widened) && x.mayOverlap(other.match) && !slices.Contains(other.allows, h) {
			return other.text
		}
	}
	return ""
}

func (g *granter) grant(from *element, h holding, patterns ...string) {
	if g.first == nil {
		g.first = map[string]*element{}
	}
	if g.grants[h.role] == nil {
		g.grants[h.role], g.first[h.role] = map[string][]string{}, from
	}
	for _, p := range patterns {
		if _, err := admin.ParsePolicy(p, nil); err != nil {
			g.r.note(Unsupported, from, "no grant can name the address %.300q", p)
		} else if !slices.Contains(g.grants[h.role][p], h.permission) {
			g.grants[h.role][p] = append(g.grants[h.role][p], h.permission)
		}
	}
}

// roles names the roles, and splits those that have too many grants.
func (g *granter) roles() roles {
	all := roles{access: map[string]admin.Access{}, names: map[string][]string{}}
	for _, old := range slices.Sorted(maps.Keys(g.grants)) {
		if len(old) > command.MaxUserName-len("-1000") || strings.ContainsFunc(old, unicode.IsControl) {
			g.r.note(Unsupported, g.first[old], "the name of the role %.60q is too long, or has control characters",
				old)
			continue
		}
		for patterns := range slices.Chunk(slices.Sorted(maps.Keys(g.grants[old])), command.MaxGrants) {
			access := admin.Access{Grants: map[string][]string{}}
			for _, p := range patterns {
				access.Grants[p] = g.grants[old][p]
			}
			parsed, _ := access.Parse() // grant has checked the patterns
			name := g.freeName(old, all.access)
			all.access[name], all.names[old] = admin.ShowAccess(&parsed), append(all.names[old], name)
		}
		if names := all.names[old]; len(names) > 1 {
			g.r.note(Changed, g.first[old], "the role %q has more than %d grants, so it became the roles %q",
				old, command.MaxGrants, names)
		} else if len(names) == 1 && names[0] != old {
			g.r.note(Changed, g.first[old], "the role %q became %q, because a built-in role has its name", old,
				names[0])
		}
	}
	return all
}

// freeName returns old, with a number after it if the name is in use.
func (g *granter) freeName(old string, used map[string]admin.Access) string {
	for name, n := old, 2; ; name, n = old+"-"+strconv.Itoa(n), n+1 {
		if _, exists := used[name]; !exists && command.BuiltinRoles[name] == nil &&
			(name == old || g.grants[name] == nil) {
			return name
		}
	}
}
