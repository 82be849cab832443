package state

import (
	"cmp"
	"iter"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/pattern"
)

// Who subscribes to a name with wildcards reads an address of that name, a topic that nobody sends to: what is sent to
// any other topic that matches is fed to it in the same step. So its subscriptions are like any others, and those of
// one name share their messages. The body of such a message is stored once, wherever it was first, as those of dead
// letters are. The address is made by its first subscription and goes with its last.

const (
	// maxWildcards bounds the addresses with wildcards: a new one is compared with all others.
	maxWildcards = 10_000
	// maxOverlap bounds how many others have a topic in common with a new one. A message is fed to each that matches,
	// in one step: so they are one more at most [4.9].
	maxOverlap = 100
)

// wildcards finds the addresses with wildcards that a topic's name matches. It is derived: nothing of it is stored.
type wildcards struct {
	index pattern.Index[*address]
	all   []*address // by incarnation
	// generation changes with all, so that topics know whether what they remember holds.
	generation uint64
}

// add makes an address one of those that are fed.
func (w *wildcards) add(a *address) {
	w.index.Put(a.name, a)
	at, _ := slices.BinarySearchFunc(w.all, a, compareAddresses)
	w.all = slices.Insert(w.all, at, a)
	w.generation++
}

// remove undoes add.
func (w *wildcards) remove(a *address) {
	w.index.Delete(a.name)
	if at, found := slices.BinarySearchFunc(w.all, a, compareAddresses); found {
		w.all = slices.Delete(w.all, at, at+1)
	}
	w.generation++
}

func compareAddresses(a, b *address) int { return cmp.Compare(a.inc, b.inc) }

// matching returns the wildcard addresses that match a topic's name, by incarnation.
func (w *wildcards) matching(name string) []*address {
	found := w.index.Matching(name)
	slices.SortFunc(found, compareAddresses)
	return found
}

// checkWildcard checks a consumer's address that has wildcards.
func (ad *addressTable) checkWildcard(c *command.LinkOpen) *command.Refusal {
	switch {
	case !command.IsWildcard(c.Address) || ad.byName[c.Address] != nil:
		return nil
	case c.Subscription.Existing:
		return refusal(command.CondNotFound, "nobody subscribes to %.300q", c.Address)
	case c.Routing != command.Multicast:
		return refusal(command.CondNotAllowed, "%.300q has wildcards, which only topics support: a consumer reads one queue",
			c.Address)
	case len(ad.wildcards.all) >= maxWildcards:
		return refusal(command.CondLimit,
			"%d wildcard names have subscriptions, which is the limit; delete some subscriptions", maxWildcards)
	}
	words := strings.Split(c.Address, ".")
	if len(words) > pattern.MaxWords {
		return refusal(command.CondInvalid, "a wildcard name can have at most %d words, not %d", pattern.MaxWords, len(words))
	}
	common := 0
	for _, a := range ad.wildcards.all {
		if pattern.Overlaps(c.Address, a.name) {
			common++
		}
	}
	if common >= maxOverlap {
		return refusal(command.CondLimit, "%d other subscribed wildcard names overlap with %.300q: "+
			"delete some subscriptions, or use one name with selectors", common, c.Address)
	}
	return nil
}

// refuseWildcard refuses what is for one address alone.
func (ad *addressTable) refuseWildcard(name string) *command.Refusal {
	if command.IsWildcard(name) {
		return ad.cluster.storedRefusal(command.CondNotAllowed, textWildcard, name)
	}
	return nil
}

// feeds are the addresses that get what a topic does.
func (ad *addressTable) feeds(a *address) []*address {
	w := &ad.wildcards
	if len(w.all) == 0 || !a.topic || a.wildcard || a.owned() {
		return nil
	}
	if a.fedAt != w.generation { // no steps: a restart has forgotten it
		a.fed, a.fedAt = ad.wildcardsOf(a.name), w.generation
	}
	return a.fed
}

// takers are the addresses that store what is sent to a.
func (ad *addressTable) takers(a *address) iter.Seq[*address] {
	return func(yield func(*address) bool) {
		if !yield(a) {
			return
		}
		for _, to := range ad.feeds(a) {
			if !yield(to) {
				return
			}
		}
	}
}

// wanted says whether a message from there would stay at a, or at an address that a is fed to.
func (ad *addressTable) wanted(a *address, from *clientKey) bool {
	for to := range ad.takers(a) {
		if to.wants(from) {
			return true
		}
	}
	return false
}
