package state

import (
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/pattern"
	"github.com/oncemq/oncemq/internal/broker/state/compact"
)

// This file finds the objects whose rules depend on one policy, without visiting the others.

// ruled is an object that gets its rules by the name of an address. It is ordered by that name.
type ruled[T any] interface {
	comparable
	compact.Ordered[T]
	addressName() string
}

func (a *address) addressName() string         { return a.name }
func (w *duplicateWindow) addressName() string { return w.name }

// reachedBy returns those of all whose rules can depend on the policy with the pattern text, sorted by name. That
// includes dead-letter queues, which inherit a setting from their origins (see policyTable.rulesFor). It examines only
// the names that start with the words before the pattern's first wildcard.
func reachedBy[T ruled[T]](text string, level uint32, all *compact.Sorted[T]) (found []T) {
	for _, before := range []string{"", DeadLetterPrefix} {
		for _, x := range appendCandidates(nil, all, before, text) {
			if command.PolicyApplies(level, text, x.addressName()[len(before):]) {
				found = append(found, x)
			}
		}
	}
	return sortedOnce(found)
}

// appendCandidates appends those of all whose names start with before, and go on in a way that text may match.
func appendCandidates[T ruled[T]](dst []T, all *compact.Sorted[T], before, text string) []T {
	words := pattern.Prefix(text)
	start := before + words
	if words == "" {
		return appendWhile(dst, all, start, strings.HasPrefix)
	}
	dst = appendWhile(dst, all, start, func(name, start string) bool { return name == start })
	if words == text {
		return dst
	}
	return appendWhile(dst, all, start+".", strings.HasPrefix)
}

// appendWhile appends those of all from the name start on, for as long as fits is true.
func appendWhile[T ruled[T]](dst []T, all *compact.Sorted[T], start string, fits func(name, start string) bool) []T {
	for x := range all.Seek(func(x T) bool { return x.addressName() >= start }) {
		if !fits(x.addressName(), start) {
			break
		}
		dst = append(dst, x)
	}
	return dst
}

// rulesWith merges the policies of an address as if the existing one with the pattern text had other values.
func (pt *policyTable) rulesWith(name, text string, other []command.PolicyValue) rules {
	r := defaultRules
	for _, p := range pt.applying(name) {
		values := p.values
		if p.pattern == text {
			values = other
		}
		for i := range values {
			r.set(&values[i])
		}
	}
	return r
}
