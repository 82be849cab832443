package migrate

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
	"unicode/utf16"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/pattern"
)

// The paths of the rules in a configuration. Read only.
var (
	settingsPath = []string{"address-settings", "address-setting"}
	securityPath = []string{"security-settings", "security-setting"}
)

// syntax is the old broker's wildcard syntax.
type syntax struct {
	delimiter, one, many string
	// hornetQ is set for HornetQ, whose # represents at least one character.
	hornetQ bool
}

func readSyntax(r *report, config *element) syntax {
	e := config.take("wildcard-addresses")
	character := func(name, usual string) string { return string([]rune(cmp.Or(r.text(e.take(name)), usual))[:1]) }
	s := syntax{
		delimiter: character("delimiter", "."), one: character("single-word", pattern.One),
		many: character("any-words", pattern.Many),
	}
	if s != (syntax{delimiter: ".", one: pattern.One, many: pattern.Many}) {
		r.note(Changed, e, "the matches were translated, but clients must subscribe with *, # and dots")
	}
	s.hornetQ = slices.ContainsFunc(config.children, func(e *element) bool { return e.space == hornetQSpace })
	return s
}

// rule is an address setting or a security setting.
type rule struct {
	match
	e *element
	// rank orders the rules from the least to the most specific. The old broker leaves the order of equal ones to
	// chance.
	rank []int
}

// The first numbers of a rank.
const (
	rankMany = iota
	rankOne
	rankLiteral
	rankExact
)

// parse reads the match of a rule. literal has the two characters that mark a match without wildcards, or nothing.
func (s syntax) parse(e *element, text string, literal []rune) *rule {
	x := &rule{match: match{text: text, start: text}, e: e, rank: []int{rankExact}}
	length := len(utf16.Encode([]rune(text)))
	switch runes := []rune(text); {
	case len(literal) == 2 && len(runes) > 2 && runes[0] == literal[0] && runes[len(runes)-1] == literal[1]:
		x.start, x.rank = string(runes[1:len(runes)-1]), []int{rankLiteral}
	case strings.Contains(text, "::"):
	case strings.Contains(text, s.many):
		x.rank = []int{rankMany, length}
	case strings.Contains(text, s.one) && s.hornetQ:
		x.rank = []int{rankOne}
	case strings.Contains(text, s.one):
		x.rank = []int{rankOne}
		for word := range strings.SplitSeq(text, s.delimiter) { // the first literal word wins, and then the shorter text
			x.rank = append(x.rank, 1)
			if word == s.one {
				x.rank[len(x.rank)-1] = 0
			}
		}
		x.rank = append(x.rank, -length)
	}
	if x.rank[0] <= rankOne {
		x.match = s.parseWildcard(text)
	} else if !strings.ContainsAny(x.start, pattern.One+pattern.Many) {
		x.pattern = patternOf(strings.Split(x.start, "."))
	}
	return x
}

// parseWildcard builds the regular expression that the old broker builds. That one quotes only dots and dollars.
func (s syntax) parseWildcard(text string) match {
	m := match{text: text, expression: regexp.MustCompile("")}
	if text == s.many {
		m.pattern = pattern.Many
		return m
	}
	delimiter := regexp.QuoteMeta(s.delimiter)
	many := ".+"
	if !s.hornetQ {
		text, many = strings.ReplaceAll(text, s.delimiter+s.many, s.many), "(?:"+delimiter+".+)*"
	}
	body := strings.NewReplacer(s.one, "[^"+delimiter+"]+", s.many, many, ".", `\.`, "$", `\$`).Replace(text)
	if expression, err := regexp.Compile("^(?:" + body + ")$"); err == nil {
		m.expression = expression
	}
	if strings.ContainsAny(strings.NewReplacer(s.one, "", s.many, "").Replace(text), `\+*?()[]{}|^`) {
		return m
	}
	m.start = text[:strings.IndexAny(text, s.one+s.many)]
	if s.delimiter == "." {
		m.pattern = s.translate(text)
	}
	return m
}

// translate returns the pattern for the text that parseWildcard has prepared, or the empty string.
func (s syntax) translate(text string) string {
	text, open := strings.CutSuffix(text, s.many)
	if open && s.hornetQ {
		text += s.one
	}
	words := strings.Split(text, ".")
	for i, word := range words {
		if word == s.one {
			words[i] = pattern.One
		} else if strings.ContainsAny(word, s.one+s.many+pattern.One+pattern.Many) {
			return ""
		}
	}
	if open {
		words = append(words, pattern.Many)
	}
	return patternOf(words)
}

// readRules returns the rules among elements from the least to the most specific. Of several with the same match, the
// first counts.
func (n *artemisNames) readRules(r *report, elements []*element, literal []rune) (rules []*rule) {
	first := map[string]*element{}
	for _, e := range elements {
		text := r.required(e, "match")
		if other := first[text]; other != nil {
			r.leaveOut(Unneeded, e, "it had no effect, because line %d has the same match", other.line)
		} else if text != "" {
			first[text] = e
			rules = append(rules, n.syntax.parse(e, text, literal))
		}
	}
	slices.SortStableFunc(rules, func(a, b *rule) int { return slices.Compare(a.rank, b.rank) })
	return rules
}

// isForManagement reports whether a rule is only for the addresses through which the old broker is managed.
func (n *artemisNames) isForManagement(x *rule) bool {
	if x.expression == nil {
		return n.isManagement(x.start)
	}
	return n.isManagement(strings.TrimSuffix(x.start, ".") + ".")
}

// applies is test, except that a rule for the old broker's own addresses never applies to a witness of other names.
func (n *artemisNames) applies(x *rule, name string) certainty {
	c := x.test(name)
	if c == sometimes && n.isForManagement(x) && !n.owns(name) {
		return never
	}
	return c
}

// namesDeadLetters reports whether a rule was written for names that begin with DLQ.
func (x *rule) namesDeadLetters() bool {
	text, _ := command.CutPrefix(x.text)
	return isDeadLetterQueue(x.start+".") || isDeadLetterQueue(text+".")
}

const wholeWords = "a wildcard must be a whole word between dots"
