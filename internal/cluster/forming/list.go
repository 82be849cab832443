package forming

import (
	"slices"
	"strings"
)

// Item is one listed member. Site is empty at the main site.
type Item struct{ Name, Peer, Site string }

// List is a node's setting members. It is empty on a node that has only the secret.
type List []Item

// String returns the canonical form, which nodes send to each other.
func (l List) String() string {
	items := make([]string, len(l))
	for i, x := range l {
		items[i] = strings.TrimSuffix(x.Name+"="+x.Peer+"@"+x.Site, "@")
	}
	return strings.Join(items, ",")
}

// parseList is the inverse of List.String.
func parseList(text string) (l List) {
	for item := range strings.SplitSeq(text, ",") {
		if name, rest, ok := strings.Cut(item, "="); ok {
			peer, site, _ := strings.Cut(rest, "@")
			l = append(l, Item{name, peer, site})
		}
	}
	return l
}

// named returns the item with that name, or the zero Item.
func (l List) named(name string) Item {
	for _, x := range l {
		if x.Name == name {
			return x
		}
	}
	return Item{}
}

// has reports whether the list has x's name at x's address.
func (l List) has(x Item) bool { return x.Peer != "" && l.named(x.Name).Peer == x.Peer }

// partOf reports whether other has all items of the list.
func (l List) partOf(other List) bool {
	return !slices.ContainsFunc(l, func(x Item) bool { return !other.has(x) })
}

// admits reports whether a member with this list may admit the node with the given name and list. It must list that
// node, unless the node's list extends its own: a cluster grows before its members restart with the longer list.
func (l List) admits(name string, other List) bool {
	return l.has(other.named(name)) || (l.partOf(other) && l.mayGrow())
}

// mayGrow is false for a list of one. Its node would create a second cluster if it lost its volume while the others
// are down.
func (l List) mayGrow() bool { return len(l) != 1 }
