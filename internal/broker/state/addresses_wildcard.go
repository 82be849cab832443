package state

import (
	"cmp"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/pattern"
)

// A subscription to a pattern belongs to a wildcard address: a topic that is named after the pattern, and to
// which clients cannot send. Each message sent to a matching topic is also added to the wildcard address, in
// the same entry. Wildcard subscriptions therefore work like any others, and those with the same pattern share
// their messages. The body is stored only once, under the first address that receives it.
//
// A wildcard address is created with its first subscription and deleted with its last.

const (
	// maxWildcards limits the number of wildcard addresses, because a new one may be compared with all others.
	maxWildcards = 10_000
	// maxOverlap limits how many existing patterns a new one may overlap. That bounds the work of a send, which
	// adds its message to every matching wildcard address at once.
	maxOverlap = 100
)

// wildcards finds the wildcard addresses that match a topic's name. It is rebuilt on load, and not stored.
type wildcards struct {
	index pattern.Index[*address]
	count int
	// generation rises whenever a wildcard address is added or removed. That invalidates the matches that
	// topics have cached.
	generation uint64
}

// add registers a wildcard address.
func (w *wildcards) add(a *address) {
	w.index.Put(a.name, a)
	w.count++
	w.generation++
}

// remove undoes add.
func (w *wildcards) remove(a *address) {
	w.index.Delete(a.name)
	w.count--
	w.generation++
}

func compareAddresses(a, b *address) int { return cmp.Compare(a.inc, b.inc) }

// matching returns the wildcard addresses that match a topic's name, by incarnation.
func (w *wildcards) matching(name string) []*address {
	found := w.index.Matching(name)
	slices.SortFunc(found, compareAddresses)
	return found
}

// checkWildcard checks that the wildcard address that a consumer asks for exists or can be created.
func (ad *addressTable) checkWildcard(c *command.LinkOpen) *command.Refusal {
	switch {
	case !command.IsWildcard(c.Address) || ad.byName[c.Address] != nil:
		return nil
	case c.Subscription.Existing:
		return refusal(command.CondNotFound, "nobody subscribes to %.300q", c.Address)
	case c.Routing != command.Multicast:
		return refusal(command.CondNotAllowed, "%.300q has wildcards, which only topics support: a consumer reads one queue",
			c.Address)
	case ad.wildcards.count >= maxWildcards:
		return refusal(command.CondLimit,
			"%d wildcard names have subscriptions, which is the limit; delete some subscriptions", maxWildcards)
	}
	words := strings.Split(c.Address, ".")
	if len(words) > pattern.MaxWords {
		return refusal(command.CondInvalid, "a wildcard name can have at most %d words, not %d", pattern.MaxWords, len(words))
	}
	if common := ad.wildcards.index.CountOverlapping(c.Address); common >= maxOverlap {
		return refusal(command.CondLimit, "%d other subscribed wildcard names overlap with %.300q: "+
			"delete some subscriptions, or use one name with selectors", common, c.Address)
	}
	return nil
}

// refuseWildcard refuses a pattern where a single address is required.
func (ad *addressTable) refuseWildcard(name string) *command.Refusal {
	if command.IsWildcard(name) {
		return ad.cluster.storedRefusal(command.CondNotAllowed, textWildcard, name)
	}
	return nil
}

// wildcardTargets returns the wildcard addresses that also receive the messages sent to a.
func (ad *addressTable) wildcardTargets(a *address) []*address {
	w := &ad.wildcards
	if w.count == 0 || !a.topic || a.wildcard || a.owned() {
		return nil
	}
	// Filling the cache is not charged to the entry's work budget. All nodes must count the same work, and a
	// restarted node has an empty cache.
	if a.wildcardGen != w.generation {
		a.wildcardCache, a.wildcardGen = ad.wildcardsOf(a.name), w.generation
	}
	return a.wildcardCache
}

// wildcardsOf returns the wildcard addresses that match the topic with that name. A topic of broker events
// matches only patterns that start with the event prefix. Reading events needs a permission of its own, which a
// subscriber to # may not have.
func (ad *addressTable) wildcardsOf(name string) []*address {
	all := ad.wildcards.matching(name)
	if !isEvents(name) {
		return all
	}
	return slices.DeleteFunc(all, func(a *address) bool { return !isEvents(a.name) })
}
