package migrate

import (
	"cmp"
	"regexp"
	"strings"

	"github.com/oncemq/oncemq/internal/admin"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/pattern"
)

// syntax is the old broker's wildcard syntax.
type syntax struct{ delimiter, one, many string }

func readSyntax(r *report, config *element) syntax {
	e := config.take("wildcard-addresses")
	s := syntax{
		delimiter: cmp.Or(r.text(e.take("delimiter")), "."),
		one:       cmp.Or(r.text(e.take("single-word")), pattern.One),
		many:      cmp.Or(r.text(e.take("any-words")), pattern.Many),
	}
	if s != (syntax{".", pattern.One, pattern.Many}) {
		r.note(Changed, e, "the matches were translated, but clients must subscribe with *, # and dots")
	}
	return s
}

// match is the match attribute of an address setting or a security setting.
type match struct {
	text string
	// pattern is OncemQ's pattern for it, or empty if its wildcards cannot be translated.
	pattern string
	// kind is admin.KindQueue or admin.KindTopic if a prefix restricts it to those.
	kind string
	// temporary is "temp-queue" or "temp-topic" if a prefix restricts it to those. internal is set if it is for the
	// old broker's own addresses. pattern is empty for both.
	temporary string
	internal  bool

	expression *regexp.Regexp
	// generality is 0 without wildcards, 1 with only those for one word, and 2 otherwise.
	generality int
}

// jmsPrefix matches what HornetQ and Artemis 1 put before the name of a JMS destination, or wildcards for that.
var jmsPrefix = regexp.MustCompile(`^jms\.(?:(queue|topic|tempqueue|temptopic|\*)\.|(#))`)

// isInternal reports whether an address or match is one of those through which the old broker is managed.
func isInternal(name string) bool {
	name = strings.TrimPrefix(name, "jms.queue.")
	for _, prefix := range []string{"activemq.", "hornetq."} {
		if rest, ok := strings.CutPrefix(name, prefix); ok {
			return rest == pattern.Many || strings.HasPrefix(rest, "management") ||
				strings.HasPrefix(rest, "notifications")
		}
	}
	return strings.HasPrefix(name, "$") || strings.HasPrefix(name, "mops.")
}

func (s syntax) parse(text string) *match {
	m := &match{text: text, expression: s.compile(text), internal: isInternal(text)}
	if strings.Contains(text, s.many) {
		m.generality = 2
	} else if strings.Contains(text, s.one) {
		m.generality = 1
	}
	translated := s.translate(text)
	if prefix := jmsPrefix.FindStringSubmatch(translated); prefix != nil {
		translated = prefix[2] + translated[len(prefix[0]):]
		m.kind = map[string]string{"queue": admin.KindQueue, "topic": admin.KindTopic}[prefix[1]]
		m.temporary = map[string]string{"tempqueue": "temp-queue", "temptopic": "temp-topic"}[prefix[1]]
	}
	translated, _ = command.CutPrefix(translated)
	if _, err := admin.ParsePolicy(translated, nil); err == nil && !m.internal && m.temporary == "" {
		m.pattern = translated
	}
	return m
}

// translate returns text in OncemQ's syntax, or the empty string if a wildcard is not a whole word between dots.
// Names keep their delimiters, because clients go on using them.
func (s syntax) translate(text string) string {
	if text == s.many {
		return pattern.Many
	}
	words := strings.Split(text, ".")
	for i, word := range words {
		switch {
		case word == s.many && s.delimiter == ".":
			words[i] = pattern.Many
		case word == s.one && s.delimiter == ".":
			words[i] = pattern.One
		case strings.Contains(word, s.many) || strings.Contains(word, s.one) || strings.ContainsAny(word, "*#"):
			return ""
		}
	}
	return strings.Join(words, ".")
}

// compile returns an expression for the addresses that the old broker matches with text.
func (s syntax) compile(text string) *regexp.Regexp {
	quote := func(text string) string { return regexp.QuoteMeta(strings.ToValidUTF8(text, "?")) }
	delimiter, many := quote(s.delimiter), quote(s.many)
	word := "[^" + strings.ReplaceAll(delimiter, "-", `\-`) + "]+"
	body := strings.NewReplacer(delimiter+many, "(?:"+delimiter+".*)?", many, ".*", quote(s.one),
		word).Replace(quote(text))
	expression, err := regexp.Compile("^" + body + "$")
	if err != nil { // a wildcard character that is part of an escape sequence
		return regexp.MustCompile("^" + quote(text) + "$")
	}
	return expression
}

// compareMatches orders matches from the least to the most specific, as the old broker does.
func compareMatches(a, b *match) int {
	return cmp.Or(cmp.Compare(b.generality, a.generality), cmp.Compare(len(a.text), len(b.text)))
}

// covers reports whether m matches all that other does.
func (m *match) covers(other *match) bool {
	if m.pattern == "" || other.pattern == "" {
		return m.expression.MatchString(other.text)
	}
	return (m.kind == "" || m.kind == other.kind) && pattern.Covers(m.pattern, other.pattern)
}

// mayOverlap reports whether m's pattern could match an address that other matched in the old broker.
func (m *match) mayOverlap(other *match) bool {
	switch {
	case other.internal || other.temporary != "":
		return false
	case other.pattern == "":
		return true
	default:
		return pattern.Overlaps(m.pattern, other.pattern)
	}
}
