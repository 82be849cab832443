package migrate

import (
	"cmp"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/pattern"
)

// descendants is Classic's wildcard for the rest of a name.
const descendants = ">"

// classicKinds has the kinds of address, which are also Classic's names for their elements and attributes. Read only.
var classicKinds = []string{adminapi.KindQueue, adminapi.KindTopic}

// destination is a name or a wildcard of Classic, in which queues and topics have separate names.
type destination struct {
	kind, name string
	// pattern has the names for which Classic's DestinationMap finds it. It is empty if there is no such pattern.
	pattern string
}

// parseDestinations returns the members of a list with commas, without its options.
func parseDestinations(kind, text string) (all []destination) {
	text, _, _ = strings.Cut(text, "?")
	for name := range strings.SplitSeq(text, ",") {
		d := destination{kind: kind, name: strings.TrimSpace(name)}
		if own, rest, ok := strings.Cut(d.name, "://"); ok && name != text && slices.Contains(classicKinds, own) {
			d.kind, d.name = own, rest
		}
		if d.name != "" {
			d.pattern = classicPattern(d.name)
			all = append(all, d)
		}
	}
	return all
}

func classicPattern(name string) string {
	words := strings.Split(name, ".")
	if slices.ContainsFunc(words, func(w string) bool { return w == pattern.Many || w != strings.TrimSpace(w) }) {
		return ""
	}
	if at := slices.Index(words, descendants); at == len(words)-1 {
		words[at] = pattern.Many
	} else if at >= 0 { // Classic ignores the later words, but then needs one in this place
		words = append(words[:at], pattern.One, pattern.Many)
	}
	return patternOf(words)
}

func (d destination) isWildcard() bool { return pattern.HasWildcard(d.pattern) }

func (d destination) isAdvisory() bool {
	return d.kind == adminapi.KindTopic && strings.HasPrefix(d.name, "ActiveMQ.Advisory.")
}

// test tells whether d applies to an address. One without a pattern may apply to any that is not declared.
func (d destination) test(old *oldAddress) certainty {
	switch {
	case d.kind != old.kind:
	case d.name == old.name, d.pattern != "" && pattern.Match(d.pattern, old.name):
		return always
	case d.pattern == "" && (strings.Contains(old.name, anyWord) || classicPattern(old.name) == ""):
		return sometimes
	}
	return never
}

// physicalName takes the name of a <queue> or <topic> element.
func physicalName(r *report, e *element) string {
	attribute := "physicalName"
	if e.peek(attribute) == nil && e.peek("name") != nil {
		attribute = "name"
	}
	return withoutOptions(r, e, r.required(e, attribute))
}

// withoutOptions reports and removes the options at the end of a destination's name.
func withoutOptions(r *report, e *element, text string) string {
	name, _, hasOptions := strings.Cut(text, "?")
	if hasOptions {
		r.note(Unsupported, e, "the options after its name are not used")
	}
	return name
}

// readTarget takes the destination of an entry. The text is empty if it names none.
func readTarget(r *report, e *element) (kind, text string) {
	for _, k := range classicKinds {
		own := withoutOptions(r, e, r.text(e.take(k)))
		for _, nested := range e.all("destination", k) {
			own = physicalName(r, nested)
		}
		if own != "" && text != "" {
			r.fault(e, "it names a queue and a topic, of which Classic uses only one; write an entry for each")
		}
		if own != "" {
			kind, text = k, own
		}
	}
	if temporary := cmp.Or(e.peek("tempQueue"), e.peek("tempTopic")); text == "" && temporary != nil {
		r.leaveOut(Unsupported, e, "temporary addresses have no entries of their own")
	} else if text == "" || temporary != nil {
		r.fault(e, "it must name either a queue or a topic")
	}
	for _, d := range parseDestinations(kind, text) {
		if d.pattern == "" {
			r.note(Changed, e, "no pattern can stand for %.300q; %s", d.name, wholeWords)
		}
	}
	return kind, text
}

// readDestinations reads those of the file, and those that the user has added.
func (c *classic) readDestinations(broker *element, source Source) {
	for i, given := range [][]string{source.Queues, source.Topics} {
		kind := classicKinds[i]
		for _, e := range broker.all("destinations", kind) {
			for _, d := range parseDestinations(kind, physicalName(c.r, e)) {
				c.declare(e, d)
			}
		}
		for _, text := range given {
			flag := &element{name: "--" + kind + " " + shellWord(text), file: broker.file, line: broker.line}
			for _, d := range parseDestinations(kind, text) {
				c.readHint(flag, d)
			}
		}
	}
	slices.SortFunc(c.hints, func(a, b destination) int { return pattern.Compare(b.pattern, a.pattern) })
}

func (c *classic) readHint(flag *element, d destination) {
	switch {
	case d.pattern == "" && strings.ContainsAny(d.name, "*#>"):
		c.r.fault(flag, "the wildcards are * and >, and %s", wholeWords)
	case slices.ContainsFunc(c.hints, func(h destination) bool { return h.pattern == d.pattern && h.kind != d.kind }):
		c.r.fault(flag, "these names cannot be both queues and topics")
	case d.isWildcard():
		c.hints = append(c.hints, d)
	default:
		c.declare(flag, d)
	}
}

// declare returns the name of d in OncemQ, or the empty string after a note.
func (c *classic) declare(e *element, d destination) string {
	if d.isWildcard() {
		c.r.note(Unsupported, e, "%q is a wildcard; name each %s", d.name, d.kind)
		return ""
	}
	name, _ := command.CutPrefix(d.name)
	if known := c.declared.byName[name]; known != nil && known[0].name == d.name && known[0].kind == d.kind {
		return name
	}
	_, name = c.declared.declare(e, d.name, d.kind)
	return name
}

// oldAddresses returns the destinations whose clients reach a name. An undeclared name can be a queue and a topic,
// and can have lost a prefix that some entry was written for.
func (c *classic) oldAddresses(name string) (all []*oldAddress) {
	if declared := c.declared.byName[name]; declared != nil {
		return declared
	}
	for _, kind := range c.kindsOf(name) {
		all = append(all, &oldAddress{name: name, kind: kind})
	}
	for _, d := range c.ruled() {
		if rest, routing := command.CutPrefix(d.name); routing != command.AnyRouting {
			if old := (&oldAddress{name: strings.TrimSuffix(d.name, rest) + name, kind: d.kind}); d.test(old) != never {
				all = append(all, old)
			}
		}
	}
	return all
}

// kindsOf returns the kinds that an undeclared name can have had. No client could use a kind that has no
// authorization entry.
func (c *classic) kindsOf(name string) []string {
	for _, hint := range c.hints {
		if pattern.Match(hint.pattern, name) {
			return []string{hint.kind}
		}
	}
	usable := slices.DeleteFunc(slices.Clone(classicKinds), func(kind string) bool {
		return !slices.ContainsFunc(c.access.entries, func(x authorizationEntry) bool {
			return x.test(&oldAddress{name: name, kind: kind}) != never
		})
	})
	if len(usable) == 0 {
		return classicKinds
	}
	return usable
}
