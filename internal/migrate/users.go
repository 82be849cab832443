package migrate

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"path/filepath"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/input"
	"github.com/oncemq/oncemq/internal/security/auth"
)

// firstAdministrator is the user that every new cluster has. Applying a file that demotes it would lock its owner out.
const firstAdministrator = "admin"

// user is a user of the old broker.
type user struct {
	// from is where the user was first named.
	from *element
	// spelling is the name in the files, before it was prepared.
	spelling string
	roles    []string
	limits   adminapi.Limits
}

func (x *user) sortedRoles() []string { return slices.Compact(slices.Sorted(slices.Values(x.roles))) }

// users collects the users from all files. It never keeps a password.
type users struct {
	r      *report
	byName map[string]*user
	// passwordFlags ends the command that sets a password.
	passwordFlags string
}

func newUsers(r *report, passwordFlags string) *users {
	return &users{r: r, byName: map[string]*user{}, passwordFlags: passwordFlags}
}

// get returns the user with the given name, and creates it if necessary.
func (u *users) get(from *element, name string) *user {
	prepared, err := auth.Name(name)
	if err != nil {
		u.r.note(Unsupported, from, "%v", err)
		return &user{}
	}
	if u.byName[prepared] == nil {
		u.byName[prepared] = &user{from: from, spelling: name}
	}
	if other := u.byName[prepared].spelling; other != name {
		u.r.note(Unsupported, from, "OncemQ takes %+q and %+q for the same name; rename one", name, other)
		return &user{}
	}
	return u.byName[prepared]
}

// readProperties reads artemis-users.properties or artemis-roles.properties. Both have lines of the same form, so only
// the file's name can tell them apart. An application server lists the roles of each user, and Artemis the reverse.
func (u *users) readProperties(ctx context.Context, source Source, file string, appServer bool) error {
	base := strings.ToLower(filepath.Base(file))
	isRoles := strings.Contains(base, "role") || strings.Contains(base, "group")
	if isRoles == strings.Contains(base, "user") {
		return fmt.Errorf("%s: only the properties files of users and of roles are supported, and the name must "+
			"say which it is, as in artemis-users.properties and artemis-roles.properties", file)
	}
	byUser := appServer || strings.HasPrefix(base, "application-")
	text, err := readText(ctx, source, file)
	if err != nil {
		return err
	}
	for _, p := range parseProperties(u.r, file, text) {
		from := &element{name: fmt.Sprintf("user %.300q", p.key), file: file, line: p.line}
		if !isRoles {
			u.get(from, p.key)
			continue
		}
		list := nameList(p.value)
		if byUser {
			member := u.get(from, p.key)
			member.roles = append(member.roles, list...)
			continue
		}
		if len(list) == 0 {
			u.r.note(Unneeded, p.element(file), "the role has no users")
		}
		for _, name := range list {
			member := u.get(&element{name: fmt.Sprintf("user %.300q", name), file: file, line: p.line}, name)
			member.roles = append(member.roles, p.key)
		}
	}
	return nil
}

// nameList splits a list at its commas, and leaves out empty names.
func nameList(text string) []string {
	return slices.DeleteFunc(input.List(text), func(name string) bool { return name == "" })
}

// readXML reads the users of hornetq-users.xml, and the limits in broker.xml.
func (u *users) readXML(config *element) {
	for _, e := range slices.Concat(config.all("defaultuser"), config.all("user")) {
		member := u.get(e, u.r.required(e, "name"))
		u.r.accept(e.peek("password"))
		for _, role := range e.all("role") {
			member.roles = append(member.roles, u.r.required(role, "name"))
		}
		if e.name == "defaultuser" {
			u.r.note(Changed, e, "clients that give no name do not become this user")
		}
	}
	for _, e := range config.all("resource-limit-settings", "resource-limit-setting") {
		limits := &u.get(e, u.r.required(e, "match")).limits
		sessions := cmp.Or(e.take("max-sessions"), e.take("max-connections"))
		if limits.Connections = u.limit(sessions); limits.Connections > 0 {
			u.r.note(Changed, sessions, "the limit now counts connections, not sessions")
		}
		limits.Queues = u.limit(e.take("max-queues"))
	}
}

func (u *users) limit(e *element) uint32 {
	if u.r.text(e) == "0" {
		u.r.note(Unsupported, e, "a limit of 0 means no limit; revoke the user's permissions instead")
	}
	return uint32(min(u.r.count(e), math.MaxUint32))
}

// finish returns the users with the roles that represent their old ones.
func (u *users) finish(roles roles) map[string]adminapi.Access {
	all := map[string]adminapi.Access{}
	for _, name := range slices.Sorted(maps.Keys(u.byName)) {
		x := u.byName[name]
		access := adminapi.Access{Limits: x.limits}
		for _, old := range x.sortedRoles() {
			access.Roles = append(access.Roles, roles.names[old]...)
			if roles.names[old] == nil {
				u.r.note(Changed, x.from, "its role %.300q was left out, because it has no grants", old)
			}
		}
		slices.Sort(access.Roles)
		for _, joint := range roles.joint[jointKey(x.sortedRoles())].names {
			access.Roles = append(access.Roles, joint)
			u.r.note(Changed, x.from, "it also gets the role %q, for what its roles allowed only together; "+
				"take that away with any of them", joint)
		}
		if len(access.Roles) > command.MaxRoles {
			u.r.note(Unsupported, x.from, "a user can have %d roles; it lacks %q", command.MaxRoles,
				access.Roles[command.MaxRoles:])
			access.Roles = access.Roles[:command.MaxRoles]
		}
		if name == firstAdministrator {
			u.r.note(Changed, x.from,
				"it also has the built-in role admin, so that the cluster keeps its administrator")
			access.Roles = append([]string{command.RoleAdmin},
				access.Roles[:min(len(access.Roles), command.MaxRoles-1)]...)
		}
		u.r.note(Manual, x.from, "passwords are not copied; run: oncemq user passwd %s%s", shellWord(name),
			u.passwordFlags)
		all[name] = access
	}
	return all
}
