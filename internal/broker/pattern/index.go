package pattern

import "strings"

// Index maps patterns to values, and finds those that match an address without testing each one. The zero value is
// empty. It is not safe for concurrent use, not even by concurrent calls of Matching.
type Index[V any] struct {
	root   node[V]
	visits uint64 // steps of all searches so far
}

// node is the place in the trie after some words.
type node[V any] struct {
	next    map[string]*node[V]
	value   V
	pattern string // the one that ends here
	ends    bool   // a pattern ends here, and value is set
	many    bool   // the last word was #, which can take further words
	visited uint64 // the last step that reached this node
}

// Put sets the value of a pattern.
func (x *Index[V]) Put(p string, value V) {
	n := &x.root
	for word := range strings.SplitSeq(p, ".") {
		next := n.next[word]
		if next == nil {
			next = &node[V]{many: word == Many}
			if n.next == nil {
				n.next = make(map[string]*node[V])
			}
			n.next[word] = next
		}
		n = next
	}
	n.value, n.ends = value, true
	n.pattern = p
}

// Delete removes a pattern if it is present.
func (x *Index[V]) Delete(p string) { x.root.delete(strings.Split(p, ".")) }

// delete removes the pattern that ends after words, and reports whether n has become empty.
func (n *node[V]) delete(words []string) bool {
	if len(words) == 0 {
		var zero V
		n.value, n.ends = zero, false
	} else if next := n.next[words[0]]; next != nil && next.delete(words[1:]) {
		delete(n.next, words[0])
	}
	return !n.ends && len(n.next) == 0
}

// Matching returns, in a new slice, the value of each pattern for which [Match] is true. It reads the address once,
// and tracks all nodes that the words so far can lead to.
func (x *Index[V]) Matching(address string) (found []V) {
	x.visits++
	here := x.root.reach(nil, x.visits)
	for word := range strings.SplitSeq(address, ".") {
		before := here
		here = nil
		x.visits++
		for _, n := range before {
			if n.many {
				here = n.reach(here, x.visits)
			}
			here = n.next[word].reach(here, x.visits)
			here = n.next[One].reach(here, x.visits)
		}
	}
	for _, n := range here {
		if n.ends {
			found = append(found, n.value)
		}
	}
	return found
}

// reach appends n, which may be nil, and the nodes that an empty # leads to from there, each once per step.
func (n *node[V]) reach(list []*node[V], step uint64) []*node[V] {
	for ; n != nil && n.visited != step; n = n.next[Many] {
		n.visited = step
		list = append(list, n)
	}
	return list
}

// CountOverlapping counts the patterns for which [Overlaps] with p is true. It tests only those that agree with p up to
// the first # of either.
func (x *Index[V]) CountOverlapping(p string) int {
	return x.root.countOverlapping(p, strings.Split(p, "."))
}

// countOverlapping counts at n and below it. rest holds the words of p that the path to n has not used up.
func (n *node[V]) countOverlapping(p string, rest []string) (count int) {
	if n == nil {
		return 0
	}
	if n.ends && Overlaps(p, n.pattern) {
		count++
	}
	switch {
	case n.many || (len(rest) > 0 && rest[0] == Many):
		rest = []string{Many}
	case len(rest) == 0:
		return count + n.next[Many].countOverlapping(p, nil)
	case rest[0] == One:
		rest = rest[1:]
	default:
		for _, word := range []string{rest[0], One, Many} {
			count += n.next[word].countOverlapping(p, rest[1:])
		}
		return count
	}
	for _, next := range n.next {
		count += next.countOverlapping(p, rest)
	}
	return count
}
