package pattern

import (
	"cmp"
	"math/big"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// allNames returns every name of 1 to most words from an alphabet.
func allNames(most int, alphabet ...string) (all []string) {
	last := alphabet
	for range most {
		all = append(all, last...)
		var longer []string
		for _, name := range last {
			for _, word := range alphabet {
				longer = append(longer, name+"."+word)
			}
		}
		last = longer
	}
	return all
}

// bruteMatch is the definition of a pattern, and tries every length for each #.
func bruteMatch(p, name []string) bool {
	switch {
	case len(p) == 0:
		return len(name) == 0
	case p[0] == Many:
		return bruteMatch(p[1:], name) || len(name) > 0 && bruteMatch(p, name[1:])
	}
	return len(name) > 0 && (p[0] == One || p[0] == name[0]) && bruteMatch(p[1:], name[1:])
}

func words(name string) []string { return strings.Split(name, ".") }

func TestMatchFollowsTheDefinition(t *testing.T) {
	names := allNames(4, "a", "", One, Many)
	for _, p := range allNames(4, "a", "", One, Many) {
		for _, name := range names {
			if got, want := Match(p, name), bruteMatch(words(p), words(name)); got != want {
				t.Fatalf("Match(%q, %q) = %v, want %v", p, name, got, want)
			}
		}
	}
}

// Two patterns of four words differ, or meet, on an address of at most seven; c is a word that neither contains.
func TestCoversAndOverlapsAgreeWithSetsOfAddresses(t *testing.T) {
	patterns, names := allNames(4, "a", "b", One, Many), allNames(7, "a", "b", "c")
	sets := make([]big.Int, len(patterns))
	for at, name := range names {
		of := words(name)
		for i, p := range patterns {
			if bruteMatch(words(p), of) {
				sets[i].SetBit(&sets[i], at, 1)
			}
		}
	}
	var both big.Int
	for i, p := range patterns {
		exact := !strings.Contains(p, "*.#") && !strings.Contains(p, "#.*")
		for j, q := range patterns {
			both.And(&sets[i], &sets[j])
			if got, want := Overlaps(p, q), both.Sign() != 0; got != want {
				t.Fatalf("Overlaps(%q, %q) = %v, want %v", p, q, got, want)
			}
			if got, want := Covers(p, q), both.Cmp(&sets[j]) == 0; got != want && (got || exact || p == q) {
				t.Fatalf("Covers(%q, %q) = %v, want %v", p, q, got, want)
			}
		}
	}
}

// A grant covers a policy, and the policy covers a subscription: then the grant must cover the subscription.
func TestCoversIsTransitive(t *testing.T) {
	patterns := allNames(3, "a", "b", One, Many)
	for _, p := range patterns {
		for _, q := range patterns {
			if !Covers(p, q) {
				continue
			}
			for _, r := range patterns {
				if Covers(q, r) && !Covers(p, r) {
					t.Fatalf("%q covers %q, which covers %q, but the first does not cover the last", p, q, r)
				}
			}
		}
	}
}

func TestIndexFindsWhatMatches(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	patterns, names := allNames(4, "a", "", One, Many), allNames(5, "a", "b", "")
	var index Index[string]
	var present []string
	for i := range 2000 {
		p := patterns[r.IntN(len(patterns))]
		if at, found := slices.BinarySearch(present, p); found {
			index.Delete(p)
			present = slices.Delete(present, at, at+1)
		} else {
			index.Put(p, p)
			present = slices.Insert(present, at, p)
		}
		name := names[r.IntN(len(names))]
		want := slices.DeleteFunc(slices.Clone(present), func(p string) bool { return !Match(p, name) })
		if got := slices.Sorted(slices.Values(index.Matching(name))); !slices.Equal(got, want) {
			t.Fatalf("%q matches %q, want %q", name, got, want)
		}
		if i%10 != 0 { // Overlaps is slow
			continue
		}
		q := patterns[r.IntN(len(patterns))]
		want = slices.DeleteFunc(slices.Clone(present), func(p string) bool { return !Overlaps(q, p) })
		if got := index.CountOverlapping(q); got != len(want) {
			t.Fatalf("%q overlaps with %d patterns, want %d", q, got, len(want))
		}
	}
	for _, p := range present {
		index.Delete(p)
	}
	if len(index.root.next) != 0 {
		t.Errorf("an empty index keeps %d nodes", len(index.root.next))
	}
}

func TestCompareOrdersBySpecificity(t *testing.T) {
	rising := []string{"#", "#.a", "*.#", "*", "*.a", "a.#", "a", "a.*", "a.", "a.b.#", "a.b", "a.b.c", "b"}
	for i, p := range rising {
		for j, q := range rising {
			if got, want := Compare(p, q), cmp.Compare(i, j); got != want {
				t.Errorf("Compare(%q, %q) = %d, want %d", p, q, got, want)
			}
		}
	}
}

func TestOnlyWholeWordsAreWildcards(t *testing.T) {
	for name, want := range map[string]bool{"a": false, "a*.#b": false, "**": false, "*": true, "a.#.b": true} {
		if got := HasWildcard(name); got != want {
			t.Errorf("HasWildcard(%q) = %v", name, got)
		}
	}
}
