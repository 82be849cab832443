package migrate

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"
)

// accountLine is a line of Open MQ's user file: name, password hash, group, and 1 if the user is active.
var accountLine = regexp.MustCompile(`(?m)^[ \t]*([^:#\s][^:\n]*):[^:\n]+:([^:\n]+):([01])[ \t]*$`)

// account is a user of Open MQ. Without a name it represents the members of a group that no rule names.
type account struct {
	name, group string
	active      bool
	from        *element
}

func (o *openMQ) readUserFile(file, text string) error {
	for i, line := range strings.Split(text, "\n") {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		m := accountLine.FindStringSubmatch(line)
		if m == nil {
			return fmt.Errorf("%s: line %d: it is not NAME:PASSWORD:GROUP:ACTIVE, as imqusermgr writes it", file, i+1)
		}
		from := &element{name: fmt.Sprintf("user %.300q", m[1]), file: file, line: i + 1}
		o.accounts = append(o.accounts, account{m[1], strings.TrimSpace(m[2]), m[3] == "1", from})
	}
	return nil
}

// readAccounts gives each user one role. That is its group, unless a rule names the user: a rule can deny what the
// group may do, so such a user needs a role of its own.
func (o *openMQ) readAccounts(users *users) {
	login := cmp.Or(o.r.text(o.config.peek("imq.jms.authentication.type")),
		o.r.text(o.config.peek("imq.authentication.type")), "digest")
	listed := o.accounts
	if e := o.config.take("imq.authentication." + login + ".user_repository"); o.r.text(e) == "ldap" {
		o.directory, o.accounts = readOpenMQLDAP(o.r, o.config, e), nil
	} else if e != nil && o.r.text(e) != "file" {
		o.r.note(Unsupported, e, "users are kept in the cluster; add each one, with the role of one group, because "+
			"several roles add up without their groups' denials")
		o.accounts = nil
	}
	for _, a := range listed[len(o.accounts):] {
		o.r.note(Unneeded, a.from, "the broker did not take its users from this file")
	}
	o.principals = map[string]account{}
	last := map[string]account{}
	for _, a := range o.accounts {
		if a.active {
			last[a.name] = a
		}
	}
	for _, group := range o.access.named("group") {
		o.principals[group] = account{group: group}
	}
	for _, a := range o.accounts {
		role := a.group
		switch {
		case !a.active:
			o.r.note(Unneeded, a.from, "it is not active")
			continue
		case last[a.name] != a:
			o.r.note(Unneeded, a.from, "it had no effect, because line %d has the same name", last[a.name].from.line)
			continue
		case o.access.names("user", a.name) || role == "":
			role = "user:" + a.name // a group in this file cannot have a colon
			o.principals[role] = a
		default:
			o.principals[role] = account{group: role}
		}
		users.get(a.from, a.name).roles = []string{role}
	}
	if len(o.accounts) == 0 {
		o.principals["user"] = account{group: "user"}
	}
	for _, name := range o.access.named("user") {
		if _, ok := last[name]; !ok {
			o.r.note(Changed, o.access.principals["user"][name], "%q is not an active user, so it gets no role", name)
		}
	}
}
