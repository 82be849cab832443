package migrate

import (
	"context"
	"regexp"
	"slices"
	"strings"
)

// jaasToken matches a comment, an option, punctuation, or a word.
var jaasToken = regexp.MustCompile(
	`(?s)//[^\n]*|/\*.*?\*/|([\w.-]+)\s*=\s*(?:"((?:[^"\\]|\\.)*)"|([^\s;]+))|[;{}]|[\w.$-]+`)

// jaasHints explains the options of login modules that no reader takes. Read only.
var jaasHints = []hint{
	newHint(Manual, `.*\.jaas\.properties\..*|baseDir`, "check that the file that you gave is the one that it names"),
	newHint(Changed, "(user|role)SearchSubtree|expandRoles.*", "whole subtrees are searched, and nested groups count"),
	newHint(Changed, "roleName", "a group's name is the first value of its DN"),
	newHint(Changed, "authentication|connectionProtocol", "a node binds with a password, and always over TLS"),
	newHint(Unneeded, "debug|reload|initialContextFactory|connectionPool|.*Timeout|.*[cC]odec|decrypt|noCacheExceptions",
		"no setting corresponds to it"),
}

// parseLoginConfig returns the realms of a JAAS file. Their children are modules, whose text is their flag.
func parseLoginConfig(file, text string) (realms []*element) {
	var realm, module *element
	line, counted := 1, 0
	for _, at := range jaasToken.FindAllStringIndex(text, -1) {
		m := jaasToken.FindStringSubmatch(text[at[0]:at[1]])
		line, counted = line+strings.Count(text[counted:at[0]], "\n"), at[0]
		e := &element{file: file, line: line}
		switch {
		case m[0][0] == '/' || m[0] == "{":
		case m[0] == "}":
			realm, module = nil, nil
		case m[0] == ";":
			module = nil
		case m[1] != "" && module != nil:
			e.name, e.text = m[1], strings.NewReplacer(`\\`, `\`, `\"`, `"`).Replace(m[2]+m[3])
			module.add(e)
		case m[1] != "":
			e.name = m[1]
			realms = append(realms, e)
		case realm == nil:
			e.name, realm = "realm "+m[0], e
			realms = append(realms, e)
		case module == nil:
			e.name, module = m[0][strings.LastIndex(m[0], ".")+1:], e
			realm.add(e)
		default:
			module.text += strings.ToLower(m[0])
		}
	}
	return realms
}

// readLoginConfig reads a JAAS file. It returns l, or else the file's first LDAP login, or nil.
func readLoginConfig(ctx context.Context, source Source, r *report, file string, l *ldapLogin) (*ldapLogin, error) {
	text, err := readText(ctx, source, file)
	if err != nil {
		return nil, err
	}
	realms := parseLoginConfig(file, text)
	for _, realm := range realms {
		r.track(realm)
		realm.taken = len(realm.children) > 0
		if len(realms) > 1 {
			r.note(Changed, realm, "all realms were read; if clients did not use this one, remove it from a copy of the file")
		}
		for _, e := range realm.children {
			r.accept(e)
			e.explain = func(option *element) (Kind, string) { return findHint(jaasHints, option) }
			if !slices.Contains([]string{"sufficient", "optional"}, e.text) && len(realm.children) > 1 {
				r.note(Changed, e, "every login had to pass it; now one source of users is enough")
			}
			switch {
			case e.name == "LDAPLoginModule" && l == nil:
				l = &ldapLogin{r: r, from: e, options: e, settings: map[string]string{}}
				l.readArtemis()
			case e.name == "TextFileCertificateLoginModule":
				r.leaveOut(Manual, e, `name its file of users in the node's setting "tls-subjects"`)
			case e.name == "GuestLoginModule":
				r.leaveOut(Unsupported, e, `only a node with "dev" admits clients without a login`)
			case e.name != "PropertiesLoginModule":
				r.leaveOut(Unsupported, e, "a node has local users, one directory and one OpenID Connect provider")
			}
		}
	}
	return l, nil
}
