package migrate

import (
	"errors"
	"maps"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/pattern"
)

// anyWord stands, in a witness, for all words that no pattern names at that position. It has only letters, because
// Open MQ's wildcards match nothing else.
const anyWord = "anyʘword"

// maxWitnesses limits the work for patterns that overlap in very many ways.
const maxWitnesses = 100_000

// certainty indicates whether a match applies to the names that a witness represents.
type certainty int

const (
	never certainty = iota
	sometimes
	always
)

// match is the set of addresses to which a rule of the old broker applies.
type match struct {
	text string
	// expression is the old broker's own test. Without it, the match is the one name in start.
	expression *regexp.Regexp
	// pattern denotes the same set, and has no # before its end. It is empty if there is no such pattern.
	pattern string
	// start is the text with which all matching names begin.
	start string
}

// test is exact for a real name.
func (m *match) test(name string) certainty {
	known, _, isWitness := strings.Cut(name, anyWord)
	switch {
	case isWitness && m.pattern == "":
		if strings.HasPrefix(known, m.start) || strings.HasPrefix(m.start, known) {
			return sometimes
		}
	case m.expression == nil && name == m.start,
		m.expression != nil && strings.HasPrefix(name, m.start) && m.expression.MatchString(name):
		return always
	}
	return never
}

// patternOf joins words. It returns the empty string unless they form a pattern short enough to append ".#".
func patternOf(words []string) string {
	for i, word := range words {
		wildcard := word == pattern.One || (word == pattern.Many && i == len(words)-1)
		if word == "" || (!wildcard && strings.ContainsAny(word, pattern.One+pattern.Many)) {
			return ""
		}
	}
	p := strings.Join(words, ".")
	if len(words) >= pattern.MaxWords || len(p+".#") > command.MaxName || !utf8.ValidString(p) {
		return ""
	}
	return p
}

// showWitness returns a witness as a pattern, for notes.
func showWitness(name string) string {
	if start, ok := strings.CutSuffix(name, anyWord+"."+anyWord); ok {
		for strings.HasSuffix(start, anyWord+".") {
			start = strings.TrimSuffix(start, anyWord+".")
		}
		name = start + pattern.Many
	}
	return strings.ReplaceAll(name, anyWord, pattern.One)
}

// witness is a name that represents all names whose most specific pattern, among those of all witnesses, is pattern.
type witness struct {
	pattern, name string
	// incidental is set if pattern is a name on the way to a longer pattern, or adds a # that no pattern has there.
	incidental bool
}

// witnesses divides all names into sets that the patterns cannot tell apart, and returns a witness of each.
//
// It walks the tree of the patterns' words: first the names that go on with words that no pattern has, then the name
// that ends here, then *, then each literal word. That is the order in which OncemQ ranks patterns, so a policy for
// one witness's pattern never overrides a policy for a later one.
func witnesses(patterns []string) ([]witness, error) {
	var w witnessWalk
	var rests [][]string
	for _, p := range slices.Compact(slices.Sorted(slices.Values(patterns))) {
		rests = append(rests, strings.Split(p, "."))
		w.depth = max(w.depth, strings.Count(p, ".")+1)
	}
	w.visit(nil, rests)
	if len(w.found) > maxWitnesses {
		return nil, errors.New("the wildcards of the rules overlap in too many ways to be checked; remove some of them")
	}
	return w.found, nil
}

type witnessWalk struct {
	// depth is the number of words in the longest pattern.
	depth int
	found []witness
}

// visit adds the witnesses that begin with path. rests has the remaining words of the patterns that match so far.
func (w *witnessWalk) visit(path []string, rests [][]string) {
	if len(w.found) > maxWitnesses {
		return
	}
	path = slices.Clip(path)
	beyond := slices.Repeat([]string{pattern.One}, w.depth+2-len(path))
	open := slices.ContainsFunc(rests, func(rest []string) bool { return len(rest) > 0 && rest[0] == pattern.Many })
	ends := slices.ContainsFunc(rests, func(rest []string) bool { return len(rest) == 0 })
	w.add(append(path, pattern.Many), append(path, beyond...), len(path) > 0 && !open)
	if len(path) > 0 {
		w.add(path, path, !open && !ends && !slices.Contains(path, pattern.One))
	}
	next := map[string][][]string{}
	for _, rest := range rests {
		if len(rest) > 0 && rest[0] != pattern.Many {
			next[rest[0]] = append(next[rest[0]], rest[1:])
		}
	}
	stars := next[pattern.One]
	delete(next, pattern.One)
	if stars != nil {
		w.visit(append(path, pattern.One), stars)
	}
	for _, word := range slices.Sorted(maps.Keys(next)) {
		w.visit(append(path, word), append(next[word], stars...))
	}
}

func (w *witnessWalk) add(patternWords, nameWords []string, incidental bool) {
	name := strings.ReplaceAll(strings.Join(nameWords, "."), pattern.One, anyWord)
	w.found = append(w.found, witness{strings.Join(patternWords, "."), name, incidental})
}
