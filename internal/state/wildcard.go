package state

import (
	"cmp"
	"iter"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/command"
)

// Who subscribes to a name with wildcards reads an address of that name, a topic that nobody sends to: what is sent to any other topic that matches is
// fed to it in the same step. So its subscriptions are like any others, and those of one name share their messages. The body of such a message is stored once, wherever it was
// first, as those of dead letters are. The address is made by its first subscription and goes with its last.

const (
	// maxWildcards bounds the addresses with wildcards: a new one is compared with all others.
	maxWildcards = 10_000
	// maxOverlap bounds how many others have a topic in common with a new one. A message is fed to each that matches, in one step: so they are one more at most [4.9].
	maxOverlap = 100
)

// wildcards finds the addresses with wildcards that a topic's name matches. It is derived: nothing of it is stored.
type wildcards struct {
	root wildcardNode
	all  []*address // by incarnation
	// generation changes with all, so that topics know whether what they remember holds.
	generation uint64
	looks      uint64 // how many places of names were looked at, ever
}

// wildcardNode is the place behind some words.
type wildcardNode struct {
	next  map[string]*wildcardNode
	ends  *address // whose last word it is, nil: nobody's
	many  bool     // it is behind a #, which takes any number of words more
	visit uint64   // the last look that has come here
}

// add makes an address one of those that are fed.
func (w *wildcards) add(a *address) {
	n := &w.root
	for word := range strings.SplitSeq(a.name, ".") {
		next := n.next[word]
		if next == nil {
			next = &wildcardNode{many: word == command.AnyWords}
			if n.next == nil {
				n.next = make(map[string]*wildcardNode)
			}
			n.next[word] = next
		}
		n = next
	}
	n.ends = a
	at, _ := slices.BinarySearchFunc(w.all, a, compareAddresses)
	w.all = slices.Insert(w.all, at, a)
	w.generation++
}

// remove undoes add.
func (w *wildcards) remove(a *address) {
	w.root.remove(strings.Split(a.name, "."))
	if at, found := slices.BinarySearchFunc(w.all, a, compareAddresses); found {
		w.all = slices.Delete(w.all, at, at+1)
	}
	w.generation++
}

// remove takes what ends behind words out, and says whether nothing is left.
func (n *wildcardNode) remove(words []string) bool {
	if len(words) == 0 {
		n.ends = nil
	} else if next := n.next[words[0]]; next != nil && next.remove(words[1:]) {
		delete(n.next, words[0])
	}
	return n.ends == nil && len(n.next) == 0
}

func compareAddresses(a, b *address) int { return cmp.Compare(a.inc, b.inc) }

// matching are the addresses that a name matches, by incarnation. It goes through the words once, with all places where their beginning may have led to.
func (w *wildcards) matching(name string) (found []*address) {
	w.looks++
	here := w.root.reach(nil, w.looks)
	for word := range strings.SplitSeq(name, ".") {
		before := here
		here = nil
		w.looks++
		for _, n := range before {
			if n.many {
				here = n.reach(here, w.looks)
			}
			here = n.next[word].reach(here, w.looks)
			here = n.next[command.AnyWord].reach(here, w.looks)
		}
	}
	for _, n := range here {
		if n.ends != nil {
			found = append(found, n.ends)
		}
	}
	slices.SortFunc(found, compareAddresses)
	return found
}

// reach appends a place, and those that a # leads to without a word, each once in a look.
func (n *wildcardNode) reach(list []*wildcardNode, look uint64) []*wildcardNode {
	for ; n != nil && n.visit != look; n = n.next[command.AnyWords] {
		n.visit = look
		list = append(list, n)
	}
	return list
}

// overlap says that some name matches both.
func overlap(a, b []string) bool {
	// can[j] says that the words of a so far and the first j of b have a name in common.
	can := make([]bool, len(b)+1)
	can[0] = true
	for i := 0; ; i++ {
		for j := range b { // b's # takes no word, or another one
			if b[j] == command.AnyWords && can[j] {
				can[j+1] = true
			}
		}
		if i == len(a) {
			return can[len(b)]
		}
		next := make([]bool, len(b)+1)
		for j := range can {
			switch {
			case !can[j]:
			case a[i] == command.AnyWords: // it takes none, or any that b has
				for k := j; k < len(next); k++ {
					next[k] = true
				}
			case j == len(b):
			case b[j] == command.AnyWords:
				next[j] = true
			case a[i] == b[j] || a[i] == command.AnyWord || b[j] == command.AnyWord:
				next[j+1] = true
			}
		}
		can = next
	}
}

// checkWildcard checks a consumer's address that has wildcards.
func (m *Machine) checkWildcard(c *command.LinkOpen) *command.Refusal {
	switch {
	case !command.IsWildcard(c.Address) || m.byName[c.Address] != nil:
		return nil
	case c.Subscription.Existing:
		return refusal(condNotFound, "nobody subscribes to %.300q", c.Address)
	case c.Routing != command.Multicast:
		return refusal(condNotAllowed, "%.300q has wildcards, which are for topics: a consumer reads one queue", c.Address)
	case len(m.wildcards.all) >= maxWildcards:
		return refusal(condLimit, "%d names with wildcards are subscribed to; end some subscriptions", maxWildcards)
	}
	words := strings.Split(c.Address, ".")
	if len(words) > maxPattern {
		return refusal(condInvalid, "a name with wildcards has at most %d words, not %d", maxPattern, len(words))
	}
	common := 0
	for _, a := range m.wildcards.all {
		if overlap(words, strings.Split(a.name, ".")) {
			common++
		}
	}
	if common >= maxOverlap {
		return refusal(condLimit, "%d other names with wildcards that are subscribed to match what %.300q does: end some subscriptions, or use the same name with selectors", common, c.Address)
	}
	return nil
}

// refuseWildcard refuses what is for one address alone.
func refuseWildcard(name string) *command.Refusal {
	if command.IsWildcard(name) {
		return refusal(condNotAllowed, "%+.300q has wildcards, which are for consumers of topics: it can't be sent to or made by itself", name)
	}
	return nil
}

// feeds are the addresses that get what a topic does.
func (m *Machine) feeds(a *address) []*address {
	w := &m.wildcards
	if len(w.all) == 0 || !a.topic || a.wildcard || a.owned() {
		return nil
	}
	if a.fedAt != w.generation { // no steps: a restart has forgotten it
		a.fed, a.fedAt = m.wildcardsOf(a.name), w.generation
	}
	return a.fed
}

// takers are the addresses that store what is sent to a.
func (m *Machine) takers(a *address) iter.Seq[*address] {
	return func(yield func(*address) bool) {
		if !yield(a) {
			return
		}
		for _, to := range m.feeds(a) {
			if !yield(to) {
				return
			}
		}
	}
}
