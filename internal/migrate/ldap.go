package migrate

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// ldapLogin translates the options of an old broker's LDAP login into a node's settings.
type ldapLogin struct {
	r *report
	// from stands for the login as a whole, and options has its options as children.
	from, options *element
	// prefix begins the name of every option.
	prefix   string
	settings map[string]string
}

func (l *ldapLogin) text(option string) string { return l.r.text(l.options.take(l.prefix + option)) }

func (l *ldapLogin) set(setting, value string) {
	if value != "" {
		l.settings[setting] = value
	}
}

// setServers takes URLs or HOST:PORT, separated by spaces. The latter get the scheme.
func (l *ldapLogin) setServers(list, scheme string) {
	servers := strings.Fields(list)
	for i, server := range servers {
		own, rest, isURL := strings.Cut(server, "://")
		if !isURL {
			own, rest = scheme, server
		}
		host, path, _ := strings.Cut(rest, "/")
		servers[i] = own + "://" + host[strings.LastIndex(host, "@")+1:]
		if path != "" {
			l.r.note(Changed, l.from, `a server's URL has a DN; append it to "ldap-base" and "ldap-group-base"`)
		}
		if own == "ldap" {
			l.r.note(Changed, l.from, "ldap:// now uses StartTLS, which the server must offer")
		}
	}
	l.set("ldap-url", strings.Join(servers, ","))
}

func (l *ldapLogin) setAccount(dn, passwordOption string) {
	l.r.accept(l.options.peek(l.prefix + passwordOption))
	l.set("ldap-bind-dn", dn)
	if dn != "" {
		l.set("ldap-password-file", "ldap-password")
		l.r.note(Manual, l.from, `the password is not copied; put it into the file that "ldap-password-file" names`)
	}
}

// finish gives each translated role to the group of its old name, and adds the settings to the result.
func (l *ldapLogin) finish(result *Result) {
	if l == nil || result == nil {
		return
	}
	var pairs []string
	for _, group := range slices.Sorted(maps.Keys(result.roles)) {
		if strings.ContainsAny(group, ",=*") {
			l.r.note(Unsupported, l.from, `"ldap-roles" cannot name the group %.300q`, group)
			continue
		}
		for _, role := range result.roles[group] {
			pairs = append(pairs, group+"="+role)
		}
	}
	l.set("ldap-roles", strings.Join(pairs, ","))
	l.r.note(Changed, l.from, "users and groups are searched in whole subtrees, nested groups count, and a group's "+
		`name is the first value of its DN; check some users with "oncemq user test", and replace the names in `+
		`"ldap-roles" by the DNs that it prints`)
	for _, name := range slices.Sorted(maps.Keys(l.settings)) {
		l.r.note(Manual, l.from, "add to each node's settings: %s: %q", name, l.settings[name])
	}
	result.Settings = l.settings
}

func parenthesized(filter string) string {
	if filter == "" || strings.HasPrefix(filter, "(") {
		return filter
	}
	return "(" + filter + ")"
}

// both returns a filter that requires a, and b unless that is empty.
func both(a, b string) string {
	if b == "" {
		return a
	}
	return "(&" + a + parenthesized(b) + ")"
}

// nameAttribute finds the attribute that a filter compares with the user's name.
var nameAttribute = regexp.MustCompile(`\(([\w-]+)=\{name\}\)`)

func (l *ldapLogin) readArtemis() {
	l.setServers(l.text("connectionURL"), "ldap")
	l.setAccount(l.text("connectionUsername"), "connectionPassword")
	l.set("ldap-base", l.text("userBase"))
	users := parenthesized(strings.ReplaceAll(l.text("userSearchMatching"), "{0}", "{name}"))
	l.set("ldap-user-filter", users)
	if m := nameAttribute.FindStringSubmatch(users); m != nil {
		l.set("ldap-user-attribute", m[1])
	}
	l.set("ldap-group-base", l.text("roleBase"))
	groups := strings.NewReplacer("{0}", "{dn}", "{1}", "{name}").Replace(l.text("roleSearchMatching"))
	l.set("ldap-group-filter", parenthesized(groups))
	if groups == "" && l.options.peek("userRoleName") != nil &&
		strings.EqualFold(l.text("userRoleName"), "memberOf") {
		l.set("ldap-group-filter", "memberOf")
	} else if groups == "" {
		l.r.note(Changed, l.from, "it searched for no groups; roles now come from groups only")
	}
}

// readOpenMQLDAP reads the properties of an LDAP user repository, which from has selected.
func readOpenMQLDAP(r *report, config, from *element) *ldapLogin {
	l := &ldapLogin{r: r, from: from, options: config, prefix: "imq.user_repository.ldap.", settings: map[string]string{}}
	scheme := "ldap"
	if l.text("ssl.enabled") == "true" {
		scheme = "ldaps"
	}
	l.setServers(l.text("server"), scheme)
	l.setAccount(l.text("principal"), "password")
	l.set("openmq-login", "basic")
	l.set("ldap-base", l.text("base"))
	attribute := cmp.Or(l.text("uidattr"), "uid")
	l.set("ldap-user-attribute", attribute)
	l.set("ldap-user-filter", both("("+attribute+"={name})", l.text("usrfilter")))
	l.set("ldap-group-base", l.text("grpbase"))
	l.set("ldap-group-filter", both("("+cmp.Or(l.text("memattr"), "uniqueMember")+"={dn})", l.text("grpfilter")))
	if l.text("grpsearch") != "true" {
		r.note(Changed, from, "it searched for no groups; roles now come from groups only")
	}
	r.note(Changed, from, "a user in several groups gets all their roles, without their denials; rules that name "+
		"a user no longer apply to it")
	return l
}
