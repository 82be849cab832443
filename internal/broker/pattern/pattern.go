// Package pattern is the algebra of address patterns. Grants, policies and wildcard subscriptions all use it, so
// that they agree on what a pattern means.
//
// An address is a list of words with dots between them. In a pattern, * stands for exactly one word and # for any
// number of words, including none. A pattern therefore denotes a set of addresses: [Match] tests membership,
// [Covers] inclusion and [Overlaps] intersection. An [Index] finds all patterns that match an address.
//
// The package knows nothing of reserved names or permissions; package command adds those rules. The replicated
// state calls it, so no result may ever change.
package pattern

import (
	"cmp"
	"strings"
)

// The wildcard words.
const (
	One  = "*" // exactly one word
	Many = "#" // any number of words, including none
)

// MaxWords limits the number of words in a pattern.
const MaxWords = 32

// HasWildcard reports whether one of the words of p is a wildcard.
func HasWildcard(p string) bool {
	if !strings.ContainsAny(p, One+Many) {
		return false
	}
	for word := range strings.SplitSeq(p, ".") {
		if word == One || word == Many {
			return true
		}
	}
	return false
}

// Prefix returns the words of p before its first wildcard. Every name that p matches or covers starts with them.
func Prefix(p string) string {
	for at := 0; at <= len(p); {
		word, next := wordAt(p, at)
		if word == One || word == Many {
			return p[:max(0, at-1)]
		}
		at = next
	}
	return p
}

// Match reports whether p matches an address. Every word of the address is literal, even * and #, so a name that
// may itself be a pattern needs [Covers] instead. Match does not allocate.
func Match(p, address string) bool { return walk(p, address, true) }

// Covers reports whether p matches every address that q matches. For a q without wildcards it equals [Match].
//
// Covers compares word by word, and true is always right. False is right too, unless p has a * next to a #: Covers
// does not see that a.*.# and a.#.* denote the same set. Covers does not allocate.
func Covers(p, q string) bool { return walk(p, q, false) }

// walk matches the words of name against p, backtracking to the last #. literal lets a * take the word #.
func walk(p, name string, literal bool) bool {
	at, w := 0, 0       // where the next words of p and of name begin
	many, from := -1, 0 // the place after the last # in p, and after the words that it has taken
	for w <= len(name) {
		want, next := wordAt(p, at)
		word, after := wordAt(name, w)
		starTakesIt := want == One && (literal || word != Many)
		switch {
		case want == Many:
			at = next
			many = next
			from = w
		case at <= len(p) && (want == word || starTakesIt):
			at, w = next, after
		case many >= 0:
			_, from = wordAt(name, from)
			at, w = many, from
		default:
			return false
		}
	}
	for want := Many; want == Many; want, at = wordAt(p, at) {
		if at > len(p) {
			return true
		}
	}
	return false
}

// wordAt returns the word that begins at a byte offset, and the offset of the next word. After the last word that
// offset is greater than len(name).
func wordAt(name string, at int) (word string, next int) {
	word, _, _ = strings.Cut(name[min(at, len(name)):], ".")
	return word, at + len(word) + 1
}

// Overlaps reports whether some address matches both p and q.
func Overlaps(p, q string) bool {
	words := strings.Split(q, ".")
	// common[j] is true if the words of p so far and the first j words of q match a common list of words.
	common := make([]bool, len(words)+1)
	common[0] = true
	passMany(common, words)
	for word := range strings.SplitSeq(p, ".") {
		next := make([]bool, len(common))
		for j := range common {
			switch {
			case word == Many: // it takes any number of the words of q
				next[j] = common[j] || (j > 0 && next[j-1])
			case !common[j] || j == len(words):
			case words[j] == Many:
				next[j] = true
			case word == words[j] || word == One || words[j] == One:
				next[j+1] = true
			}
		}
		common = next
		passMany(common, words)
	}
	return common[len(words)]
}

// passMany lets each # among words end where it has been reached.
func passMany(reached []bool, words []string) {
	for j, word := range words {
		if word == Many && reached[j] {
			reached[j+1] = true
		}
	}
}

// Compare orders patterns from the least to the most specific. At the first word that differs, a literal word is
// more specific than *, * is more specific than the end of the pattern, and the end is more specific than #. Two
// literal words compare as strings, so only equal patterns give 0.
func Compare(p, q string) int {
	for i, j := 0, 0; i <= len(p) || j <= len(q); {
		a, afterA := wordAt(p, i)
		b, afterB := wordAt(q, j)
		if c := cmp.Or(cmp.Compare(rank(a, i > len(p)), rank(b, j > len(q))), cmp.Compare(a, b)); c != 0 {
			return c
		}
		i, j = afterA, afterB
	}
	return 0
}

func rank(word string, ended bool) int {
	switch {
	case word == Many:
		return 0
	case ended:
		return 1
	case word == One:
		return 2
	}
	return 3
}
