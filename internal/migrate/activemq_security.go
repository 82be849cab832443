package migrate

import (
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/pattern"
)

const (
	// anyGroup stands for all groups in an authorization entry.
	anyGroup = "*"
	// allUsers is the role of every user of a broker that checked no permissions.
	allUsers = "all-users"

	classicRead  = command.PermConsume | command.PermBrowse
	classicAdmin = command.PermCreate | command.PermDelete
	classicAll   = command.PermSend | classicRead | classicAdmin
)

// jaasPlugins has the plugins that read login.config. Read only.
var jaasPlugins = []string{
	"jaasAuthenticationPlugin", "jaasCertificateAuthenticationPlugin", "jaasDualAuthenticationPlugin",
}

// readClassicUsers reads the users of the broker's authentication plugin. It returns its LDAP login, or nil.
func readClassicUsers(
	ctx context.Context, source Source, u *users, broker *element, loginFiles []string,
) (directory *ldapLogin, err error) {
	var jaas []*element
	for _, name := range jaasPlugins {
		jaas = append(jaas, broker.all("plugins", name)...)
	}
	simple := broker.all("plugins", "simpleAuthenticationPlugin")
	switch plugins := slices.Concat(jaas, simple); {
	case len(plugins) == 0:
		u.r.note(Manual, broker, "no users were found, and clients must log in; run: oncemq user add NAME --role client")
	case len(plugins) > 1:
		u.r.fault(plugins[1], "line %d has an authentication plugin too; keep the one whose users you want", plugins[0].line)
	case simple != nil:
		readSimpleUsers(u, simple[0])
	case loginFiles == nil:
		u.r.note(Manual, jaas[0], "to translate its users, also give login.config, users.properties and groups.properties")
	}
	for _, e := range jaas {
		if e.name != jaasPlugins[0] {
			u.r.note(Manual, e, `for logins by certificate, set "tls-client-ca" and "tls-subjects" in the node's settings`)
		}
	}
	for _, file := range loginFiles {
		switch {
		case jaas == nil:
			_, err = source.Read(ctx, file)
			u.r.note(Unneeded, &element{name: "the file", file: file, line: 1}, "the broker has no JAAS plugin that reads it")
		case strings.EqualFold(filepath.Ext(file), ".config"):
			directory, err = readLoginConfig(ctx, source, u.r, file, directory)
		default:
			err = u.readProperties(ctx, source, file, false)
		}
		if err != nil {
			return nil, err
		}
	}
	return directory, nil
}

func readSimpleUsers(u *users, plugin *element) {
	for _, e := range plugin.all("users", "authenticationUser") {
		u.r.accept(e.peek("password"))
		u.get(e, u.r.required(e, "username")).roles = nameList(u.r.text(e.take("groups"))) // the last entry counts
	}
}

// authorizationEntry gives groups permissions on one destination.
type authorizationEntry struct {
	destination
	e      *element
	groups map[string]command.Permission
}

// authorization works out permissions as Classic does: those of all matching entries add up.
type authorization struct {
	// entries is sorted from the least to the most specific.
	entries   []authorizationEntry
	temporary authorizationEntry
}

func readAuthorization(r *report, broker *element, u *users) *authorization {
	a := &authorization{}
	plugins := broker.all("plugins", "authorizationPlugin")
	if e := findOpaqueCheck(r, broker, plugins); e != nil {
		r.leaveOut(Unsupported, e, "it can refuse clients in ways that the file does not show, so no permissions were "+
			"translated; write the roles yourself, or translate a copy of the file without it")
		for _, plugin := range plugins {
			if plugin != e {
				r.leaveOut(Unsupported, plugin, "it was not translated, because of line %d", e.line)
			}
		}
		return a
	}
	a.temporary = authorizationEntry{e: broker, groups: map[string]command.Permission{anyGroup: classicAll}}
	if plugins == nil {
		for _, member := range u.byName {
			member.roles = []string{allUsers}
			r.note(Changed, broker, "it checked no permissions, so the role %q may use every address", allUsers)
		}
		a.addDefault(a.temporary)
	} else {
		a.readMap(r, plugins[0].take("map").take("authorizationMap"))
	}
	a.expandAnyGroup(u)
	slices.SortStableFunc(a.entries, func(x, y authorizationEntry) int { return pattern.Compare(x.pattern, y.pattern) })
	return a
}

// findOpaqueCheck returns an element that may decide on access in a way that cannot be translated, or nil.
func findOpaqueCheck(r *report, broker *element, plugins []*element) *element {
	for _, name := range []string{"messageAuthorizationPolicy", "property", "include"} {
		if e := broker.peek(name); e != nil {
			return e
		}
	}
	for _, connector := range broker.all("transportConnectors", "transportConnector") {
		if e := connector.peek("messageAuthorizationPolicy"); e != nil {
			return e
		}
	}
	for _, list := range broker.all("plugins") {
		if list.isAttribute {
			return list
		}
		for _, e := range list.children {
			if !e.taken && !hasHint(pluginHints, e) {
				return e
			}
		}
	}
	switch {
	case plugins == nil:
		return nil
	case len(plugins) > 1 || plugins[0].peek("map").peek("authorizationMap") == nil:
		return plugins[len(plugins)-1]
	}
	return findOpaqueEntry(r, plugins[0])
}

// findOpaqueEntry looks for a bean, a reference, or names that are not those of groups.
func findOpaqueEntry(r *report, e *element) *element {
	isReference := e.isAttribute && strings.HasPrefix(e.text, "#")
	namesGroups := func() bool {
		return strings.HasSuffix(r.text(e), ".GroupPrincipal") || strings.HasSuffix(r.text(e), ".RolePrincipal")
	}
	if isReference || (!e.isAttribute && isIndirect(e)) || (e.name == "groupClass" && !namesGroups()) {
		return e
	}
	for _, child := range e.children {
		if found := findOpaqueEntry(r, child); found != nil {
			return found
		}
	}
	return nil
}

func (a *authorization) readMap(r *report, authorizationMap *element) {
	authorizationMap.take("groupClass")
	for _, e := range authorizationMap.all("authorizationEntries", "authorizationEntry") {
		x := readGroups(r, e)
		for _, x.destination = range parseDestinations(readTarget(r, e)) {
			if x.isAdvisory() {
				r.note(Manual, e, "it gives no grant; a client that replies through a pool of connections needs consume on "+
					"ActiveMQ.Advisory.TempQueue and ActiveMQ.Advisory.TempTopic")
				continue
			}
			a.entries = append(a.entries, x)
			if x.kind == adminapi.KindQueue && x.isWildcard() && strings.HasPrefix(x.name, "Consumer.") {
				r.note(Changed, e, "an undeclared queue of a virtual topic becomes a subscription, which needs consume on "+
					"the topic; to keep this entry in force, declare each queue with --queue")
			}
		}
	}
	for _, e := range authorizationMap.all("defaultEntry", "authorizationEntry") {
		a.addDefault(readGroups(r, e))
	}
	for _, e := range authorizationMap.all("tempDestinationAuthorizationEntry", "tempDestinationAuthorizationEntry") {
		a.temporary = readGroups(r, e)
	}
}

func readGroups(r *report, e *element) authorizationEntry {
	x := authorizationEntry{e: e, groups: map[string]command.Permission{}}
	e.take("groupClass")
	give := func(attribute string, permissions command.Permission) {
		for _, group := range nameList(r.text(e.take(attribute))) {
			x.groups[group] |= permissions
		}
	}
	give("read", classicRead)
	give("write", command.PermSend)
	give("admin", classicAdmin)
	if x.groups[anyGroup] != 0 {
		r.note(Changed, e, "* stands only for the groups that the files name")
	}
	return x
}

func (a *authorization) addDefault(x authorizationEntry) {
	for _, kind := range classicKinds {
		x.destination = destination{kind: kind, name: descendants, pattern: pattern.Many}
		a.entries = append(a.entries, x)
	}
}

// expandAnyGroup gives the permissions of * to every known group.
func (a *authorization) expandAnyGroup(u *users) {
	entries := append([]authorizationEntry{a.temporary}, a.entries...)
	var known []string
	for _, member := range u.byName {
		known = append(known, member.roles...)
	}
	for _, x := range entries {
		known = slices.AppendSeq(known, maps.Keys(x.groups))
	}
	for _, x := range entries {
		if permissions := x.groups[anyGroup]; permissions != 0 {
			for _, group := range known {
				x.groups[group] |= permissions
			}
			delete(x.groups, anyGroup)
		}
	}
}

// sum adds up the entries that apply.
func (a *authorization) sum(applies func(d destination) bool) ruling {
	all := ruling{permissions: map[string]command.Permission{}, namesDeadLetters: true}
	for _, x := range a.entries {
		if applies(x.destination) {
			all.from = x.e
			for group, permissions := range x.groups {
				all.permissions[group] |= permissions
			}
		}
	}
	return all
}

func (a *authorization) temporaryRuling() ruling {
	groups := a.temporary.groups
	lacked := func(role string) (names []string) {
		if groups[role]&classicAdmin == 0 {
			names = append(names, "admin")
		}
		if groups[role]&classicRead == 0 {
			names = append(names, "read")
		}
		return names
	}
	return ruling{from: a.temporary.e, scope: "temporary destinations", permissions: groups, lacked: lacked}
}

func (c *classic) permissions(name string) (all []ruling) {
	declared := c.declared.byName[name] != nil
	if !declared && (name == temporaryQueue || name == temporaryTopic) {
		return []ruling{c.access.temporaryRuling()}
	}
	addresses := c.oldAddresses(name)
	for _, old := range addresses {
		x := c.access.sum(func(d destination) bool { return d.test(old) == always })
		x.scope = fmt.Sprintf("the %s %q", old.kind, showWitness(old.name))
		if !declared && len(addresses) > 1 {
			x.scope += " (if there is none, say so with --queue or --topic)"
		}
		all = append(all, x)
	}
	for _, p := range c.displacedInto(name) {
		there := c.access.sum(func(d destination) bool { return d.kind == p.kind && pattern.Covers(d.pattern, p.pattern) })
		x := all[0]
		x.scope = fmt.Sprintf("the %s %q, whose messages can now reach %q", p.kind, p.pattern, showWitness(name))
		x.together = func(roles []string) command.Permission {
			return all[0].gives(roles) &^ (classicRead &^ there.gives(roles))
		}
		x.permissions = maps.Clone(x.permissions)
		for role := range x.permissions {
			x.permissions[role] = x.together([]string{role})
		}
		all = append(all, x)
	}
	return all
}
