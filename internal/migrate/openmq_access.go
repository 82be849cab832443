package migrate

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/pattern"
)

const accessControlVersion = "JMQFileAccessControlModel/100"

var (
	// accessKey gives the resource, the destination's kind and name, and whether a group or user is allowed or denied.
	accessKey = regexp.MustCompile(`^(connection\.(?:NORMAL|ADMIN|\*)|(?:queue|topic)\.create|` +
		`(queue|topic)\.(.+)\.(?:produce|consume|browse))\.(?:allow|deny)\.(user|group)$`)
	// topicWildcard is the syntax of the wildcards that Open MQ accepts.
	topicWildcard = regexp.MustCompile(`^(?:>|(?:\*\*?|[^.*>]+)(?:\.(?:\*\*?|[^.*>]+))*>?)$`)
)

// decision is the effect of a rule on a user.
type decision int

const (
	undecided decision = iota
	allow
	deny
)

// destinationRule represents the rules that name one destination, or one wildcard for topics.
type destinationRule struct {
	match
	from *element
}

// accessControl is Open MQ's access control file. Methods that list names accept a nil one.
type accessControl struct {
	file string
	// lists has the names in each line, by its key.
	lists map[string][]string
	// lines has the element of each line, by its key. Those that decide has consulted are taken.
	lines map[string]*element
	// destinations has the rules other than those for *, by kind and name.
	destinations map[string]map[string]*destinationRule
	// principals has the first line that names each user and each group, by "user" or "group".
	principals map[string]map[string]*element
	// rules represents all rules, in notes.
	rules *element
}

func readAccessControl(r *report, file, text string) (*accessControl, error) {
	a := &accessControl{
		file: file, lists: map[string][]string{}, rules: &element{name: "access control", file: file, line: 1},
		destinations: map[string]map[string]*destinationRule{adminapi.KindQueue: {}, adminapi.KindTopic: {}},
		principals:   map[string]map[string]*element{"user": {}, "group": {}},
	}
	a.lines = map[string]*element{}
	a.rules.taken = true
	a.rules.explain = func(*element) (Kind, string) { return Unneeded, "it decided nothing for any user" }
	r.track(a.rules)
	version := ""
	for _, p := range parseProperties(r, file, text) {
		from := &element{name: fmt.Sprintf("%.300s", p.key), file: file, line: p.line}
		m := accessKey.FindStringSubmatch(p.key)
		if p.key == "version" {
			version = p.value
		} else if m == nil {
			r.note(Unsupported, from, "Open MQ ignores it, because it is not a rule; is it misspelt?")
		} else {
			a.add(r, from, p, m[2], m[3], m[4])
		}
	}
	if version != accessControlVersion {
		return nil, fmt.Errorf("%s: Open MQ refuses it without the line version=%s", file, accessControlVersion)
	}
	return a, nil
}

func (a *accessControl) add(r *report, from *element, p entry, kind, name, principal string) {
	a.rules.add(from)
	a.lines[p.key], from.address = from, name
	if name == "*" {
		from.address = command.AnyWords
	}
	for who := range strings.SplitSeq(p.value, ",") {
		who = strings.TrimSpace(who)
		a.lists[p.key] = append(a.lists[p.key], who)
		if who != "" && who != "*" {
			a.principals[principal][who] = cmp.Or(a.principals[principal][who], from)
		}
	}
	if kind == "" || name == "*" || a.destinations[kind][name] != nil {
		return
	}
	x := &destinationRule{match{text: name, start: name}, from}
	switch wild := strings.ContainsAny(name, "*>"); {
	case !wild:
		x.pattern = patternOf(strings.Split(name, "."))
		if pattern.HasWildcard(x.pattern) {
			x.pattern = ""
		}
	case kind == adminapi.KindQueue:
		r.leaveOut(Unneeded, from, "it had no effect, because only topics have wildcards")
		return
	case !topicWildcard.MatchString(name):
		r.fault(from, "Open MQ refuses this wildcard, and with it every use of a topic; write it as in a.*, a.** or a>")
		return
	default:
		x.match = parseTopicWildcard(name)
		if x.pattern == "" {
			r.note(Changed, from, "no pattern has ** before its end; only the declared topics follow it exactly")
		}
	}
	a.destinations[kind][name] = x
}

// parseTopicWildcard reads a name in which * is one word, ** is one or more, and a final > is any further words.
func parseTopicWildcard(text string) match {
	m := match{text: text, start: text[:strings.IndexAny(text, "*>")]}
	name, open := strings.CutSuffix(text, ">")
	body := strings.NewReplacer(`\*\*`, `\S+`, `\*`, `[\p{L}$_0-9]+`).Replace(regexp.QuoteMeta(name))
	words := strings.Split(name, ".")
	if words[len(words)-1] == "**" {
		words[len(words)-1] = pattern.One
	}
	switch {
	case name == "":
		body, words = `\S*`, []string{pattern.Many}
	case open && strings.HasSuffix(name, "*"):
		body, words = body+`\.\S*`, append(words, pattern.One, pattern.Many)
	case open:
		body, words = body+`(?:\.\S*)?`, append(words, pattern.Many)
	case strings.HasSuffix(name, "**"):
		words = append(words, pattern.Many)
	}
	m.expression = regexp.MustCompile("^" + body + "$")
	if !strings.Contains(text, pattern.Many) {
		m.pattern = patternOf(words)
	}
	return m
}

func (a *accessControl) rulesFor(kind string) map[string]*destinationRule {
	if a == nil {
		return nil
	}
	return a.destinations[kind]
}

// named returns the users or the groups that the rules name.
func (a *accessControl) named(principal string) []string {
	if a == nil {
		return nil
	}
	return slices.Sorted(maps.Keys(a.principals[principal]))
}

func (a *accessControl) names(principal, name string) bool {
	return a != nil && a.principals[principal][name] != nil
}

// decide applies the four lines of a resource. The user's name counts first, then its group, then * as a user, then *
// as a group. A name that is both allowed and denied does not count.
func (a *accessControl) decide(resource string, who account) decision {
	for _, x := range [][2]string{{"user", who.name}, {"group", who.group}, {"user", "*"}, {"group", "*"}} {
		if x[1] == "" || (x[0] == "group" && who.group == "") {
			continue
		}
		allowed := a.lineHas(resource+".allow."+x[0], x[1])
		if denied := a.lineHas(resource+".deny."+x[0], x[1]); denied && !allowed {
			return deny
		} else if allowed && !denied {
			return allow
		}
	}
	return undecided
}

func (a *accessControl) lineHas(key, name string) bool {
	if line := a.lines[key]; line != nil {
		line.taken = true
	}
	return slices.Contains(a.lists[key], name)
}

func (a *accessControl) mayConnect(who account, service string) bool {
	return cmp.Or(a.decide("connection."+service, who), a.decide("connection.*", who)) == allow
}

// permissions returns what a user may do with a destination. A topic has no browsers, so consume covers browse.
func (a *accessControl) permissions(who account, old *oldAddress) (permissions command.Permission) {
	if !a.mayConnect(who, "NORMAL") {
		return 0
	}
	operations := map[command.Permission]string{
		command.PermSend: "produce", command.PermConsume: "consume", command.PermBrowse: "browse",
	}
	if old.kind == adminapi.KindTopic {
		operations[command.PermBrowse] = "consume"
	}
	for permission, operation := range operations {
		if a.allows(who, old, operation) {
			permissions |= permission
		}
	}
	if a.decide(old.kind+".create", who) == allow {
		permissions |= command.PermCreate
	}
	return permissions
}

// allows lets the rules that match a name override those for *. Open MQ applies several that match in no fixed order,
// so any denial counts.
func (a *accessControl) allows(who account, old *oldAddress, operation string) bool {
	allowed := a.decide(old.kind+".*."+operation, who) == allow
	for name, x := range a.destinations[old.kind] {
		if c := x.test(old.name); c != never {
			d := a.decide(old.kind+"."+name+"."+operation, who)
			if d == deny {
				return false
			}
			allowed = allowed || (d == allow && c == always)
		}
	}
	return allowed
}
