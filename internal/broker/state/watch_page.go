package state

import (
	"cmp"
	"iter"
	"math"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/compact"
)

// This file reads parts of the admin API's lists, at a cost that follows the size of the part. Each method returns the
// items of a page, and the length of the whole list. now is the current wall-clock time in ms.

// Page selects at most Limit items of a list, after the first Offset.
type Page struct{ Offset, Limit int }

// WholeList is the page that has all items.
var WholeList = Page{Limit: math.MaxInt}

// orderedList is a list that can be read from any position.
type orderedList[T any] interface {
	Len() int
	From(skip int) iter.Seq[T]
}

// sliceList makes a slice an orderedList.
type sliceList[T any] []T

func (s sliceList[T]) Len() int                  { return len(s) }
func (s sliceList[T]) From(skip int) iter.Seq[T] { return slices.Values(s[min(skip, len(s)):]) }

// describePage describes the items of one page of a list.
func describePage[T, Info any](list orderedList[T], p Page, describe func(T) Info) (items []Info, total int) {
	items = make([]Info, 0, max(0, min(p.Limit, list.Len()-p.Offset)))
	for x := range list.From(p.Offset) {
		if len(items) == p.Limit {
			break
		}
		items = append(items, describe(x))
	}
	return items, list.Len()
}

// whole drops the length from the result for WholeList.
func whole[Info any](items []Info, _ int) []Info { return items }

// WatchPage is like Watch for addresses in the order of their names. routing selects queues, topics or both.
func (v *View) WatchPage(routing command.Routing, p Page, now int64) ([]Watched, int) {
	return describePage(v.addresses.order.of(routing), p, func(a *address) Watched { return v.watch(a, now) })
}

// WatchLastingPage is like WatchPage without the temporary addresses.
func (v *View) WatchLastingPage(routing command.Routing, p Page, now int64) ([]Watched, int) {
	list := lastingList{v.addresses.order.of(routing)}
	return describePage(list, p, func(a *address) Watched { return v.watch(a, now) })
}

// lastingList is the orderedList of the addresses that are not temporary.
type lastingList struct{ all *compact.Sorted[*address] }

func (l lastingList) Len() int {
	queues := appendWhile(nil, l.all, command.TemporaryQueuePrefix, strings.HasPrefix)
	topics := appendWhile(nil, l.all, command.TemporaryTopicPrefix, strings.HasPrefix)
	return l.all.Len() - len(queues) - len(topics)
}

func (l lastingList) From(skip int) iter.Seq[*address] {
	return func(yield func(*address) bool) {
		for a := range l.all.From(0) {
			switch {
			case command.IsTemporary(a.name):
			case skip > 0:
				skip--
			case !yield(a):
				return
			}
		}
	}
}

// WatchPrefix is like WatchAll for the addresses whose names start with prefix.
func (v *View) WatchPrefix(prefix string, now int64) (all []Watched) {
	for _, a := range appendWhile(nil, &v.addresses.order.all, prefix, strings.HasPrefix) {
		all = append(all, v.watch(a, now))
	}
	return all
}

// SubscriptionsPage lists the subscriptions of all topics, by topic and ID.
func (v *View) SubscriptionsPage(p Page, now int64) ([]SubscriptionInfo, int) {
	var topic *address
	var delays delayIndex
	return describePage(&v.subscriptions.order, p, func(x listedSubscription) SubscriptionInfo {
		if x.s.address != topic {
			topic, delays = x.s.address, v.delaysOf(x.s.address)
		}
		return v.describeSubscription(x.s, delays, now)
	})
}

// listedSubscription orders a subscription by the name of its topic, and then by ID.
type listedSubscription struct{ s *subscription }

func (x listedSubscription) Compare(y listedSubscription) int {
	return cmp.Or(x.s.address.Compare(y.s.address), x.s.Compare(y.s))
}

// LinksPage lists the consumers that have not ended, by address and ID.
func (v *View) LinksPage(p Page, now int64) ([]LinkInfo, int) {
	return describePage(&v.links.live, p, func(l *link) LinkInfo { return v.describeLink(l, now) })
}

// Compare orders links by the name of their address, and then by ID.
func (l *link) Compare(other *link) int {
	return cmp.Or(l.sub.address.Compare(other.sub.address), cmp.Compare(l.id, other.id))
}

// PoliciesPage lists the policies, least specific first.
func (v *View) PoliciesPage(p Page, _ int64) ([]PolicyInfo, int) {
	return describePage(sliceList[*policy](v.policies.list), p, (*policy).info)
}

// RoutesPage lists the routes by name.
func (v *View) RoutesPage(p Page, _ int64) ([]RouteInfo, int) {
	return describePage(sliceList[*route](v.routes.list), p, v.routes.describe)
}

// UsersPage lists the local and external users by name.
func (v *View) UsersPage(p Page, _ int64) ([]UserInfo, int) {
	return describePage(&v.access.userOrder, p, (*user).info)
}

// RolesPage lists the names of the built-in roles, and then those of the others.
func (v *View) RolesPage(p Page, _ int64) ([]string, int) {
	names, builtin := describePage(sliceList[string](sortedKeys(command.BuiltinRoles)), p, strings.Clone)
	rest := Page{Offset: max(0, p.Offset-builtin), Limit: p.Limit - len(names)}
	more, others := describePage(&v.access.roleOrder, rest, func(a *access) string { return a.Subject.Name })
	return append(names, more...), builtin + others
}

// BridgesPage lists the bridges by name.
func (v *View) BridgesPage(p Page, now int64) ([]BridgeInfo, int) {
	return describePage(&v.bridges.order, p, func(b *bridge) BridgeInfo {
		x, _ := v.Bridge(b.Name, now)
		return x
	})
}

// BranchesPage lists the same transactions as Branches.
func (v *View) BranchesPage(p Page, _ int64) ([]BranchInfo, int) {
	return describePage(&v.branches.waiting, p, v.branchInfo)
}
