package rescue

import (
	"bytes"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/cluster/stored"
)

// overlay keeps changes to a stored state in memory. It implements state.Changes. Its IterateRange does not see those
// changes, which is enough for loading the state at the start.
type overlay struct {
	stored.Keys
	// Changes of the keys with ignoreFrom <= key < ignoreTo are dropped.
	ignoreFrom, ignoreTo []byte

	changes map[string]change
	// Deleting a range must not visit all changes. So the deletions are numbered, and spans, which is sorted, has the
	// latest one for each part of the key space.
	rangesDeleted int
	spans         []span
}

// change is the latest change of one key.
type change struct {
	value         []byte
	rangesDeleted int // at the time of the change
	deleted       bool
	inserted      bool // the key did not exist before, so its deletion needs no record
}

// span reaches from a key up to the next span. deletion is 0 if no deleted range covers it.
type span struct {
	from     string
	deletion int
}

// newOverlay returns an overlay without changes. Applying entries needs no message bodies, so keeping them is optional.
func newOverlay(base stored.Keys, keepBodies bool) *overlay {
	o := &overlay{Keys: base, changes: map[string]change{}, spans: []span{{}}}
	if !keepBodies {
		o.ignoreFrom, o.ignoreTo = state.BodyRange(stored.Group)
	}
	return o
}

func (o *overlay) Put(key, value []byte) {
	o.set(key, change{value: value, inserted: o.changes[string(key)].inserted})
}

func (o *overlay) Insert(key, value []byte) {
	_, changed := o.changes[string(key)]
	o.set(key, change{value: value, inserted: !changed})
}

func (o *overlay) Delete(key []byte) {
	if o.changes[string(key)].inserted {
		delete(o.changes, string(key))
		return
	}
	o.set(key, change{deleted: true})
}

func (o *overlay) set(key []byte, c change) {
	if bytes.Compare(key, o.ignoreFrom) >= 0 && bytes.Compare(key, o.ignoreTo) < 0 {
		return
	}
	c.value = bytes.Clone(c.value)
	c.rangesDeleted = o.rangesDeleted
	o.changes[string(key)] = c
}

func (o *overlay) DeleteRange(from, to []byte) {
	if bytes.Compare(from, to) >= 0 {
		return
	}
	o.rangesDeleted++
	first, last := o.spanOf(from), o.spanOf(to)
	if o.spans[first].from != string(from) {
		first++
	}
	rest := span{string(to), o.spans[last].deletion}
	o.spans = slices.Replace(o.spans, first, last+1, span{string(from), o.rangesDeleted}, rest)
}

// spanOf returns the index of the span that contains key.
func (o *overlay) spanOf(key []byte) int {
	at, found := slices.BinarySearchFunc(o.spans, string(key), func(s span, key string) int {
		return strings.Compare(s.from, key)
	})
	if found {
		return at
	}
	return at - 1
}

// Get implements state.Source.
func (o *overlay) Get(key, dst []byte) (value []byte, ok bool, err error) {
	c, changed := o.changes[string(key)]
	switch {
	case c.deleted || c.rangesDeleted < o.spans[o.spanOf(key)].deletion:
		return dst, false, nil
	case changed:
		return append(dst, c.value...), true, nil
	}
	return o.Keys.Get(key, dst)
}

// noKeys is an empty stored state.
type noKeys struct{}

func (noKeys) Get(_, dst []byte) ([]byte, bool, error)                  { return dst, false, nil }
func (noKeys) IterateRange(_, _ []byte, _ func(_, _ []byte) bool) error { return nil }
