// Package match pairs messages with selectors that test by = or IN, without trying each against each. A [Table]
// finds the selectors for a message, and an [Index] finds the messages for a selector. Both compare hashes, so they
// return candidates, on which the caller still evaluates the selector.
//
// Package state calls it while it applies the log. The set of candidates and the costs therefore depend only on the
// contents, never on the order of insertion, and change only with a feature level. Nothing here is safe for
// concurrent use. The package must not know about queues or links.
package match

import (
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/oncemq/oncemq/internal/message/selector"
)

// Key stands for the equalities of a selector, or else for one of its IN lists. It is zero if there is neither.
type Key struct {
	Fields string // the names that are compared, as selector.Selector.Key encodes them
	// Hashes has the hash of each combination of values that they may have, once. It must not be changed.
	Hashes []uint64
	Listed bool // it stands for an IN list
}

// KeyOf returns a selector's key.
func KeyOf(s *selector.Selector) Key {
	if fields, values := s.Key(); fields != "" {
		return Key{Fields: fields, Hashes: []uint64{xxhash.Sum64(values)}}
	}
	fields, choices := s.ListKey()
	hashes := make([]uint64, len(choices))
	for i, values := range choices {
		hashes[i] = xxhash.Sum64(values)
	}
	slices.Sort(hashes)
	return Key{Fields: fields, Hashes: slices.Compact(hashes), Listed: fields != ""}
}

// reader returns the decoded fields of a result of KeyOf.
func (k Key) reader() *selector.Fields {
	fields, err := selector.DecodeFields(k.Fields)
	if err != nil {
		panic("match: a selector's own key is malformed: " + err.Error())
	}
	return fields
}

// hashOf returns the hash that a key with these fields needs in order to match m. ok is false if none can.
func hashOf(fields *selector.Fields, m *selector.Message) (hash uint64, ok bool) {
	var buf [128]byte
	values, ok := fields.AppendValues(buf[:0], m)
	return xxhash.Sum64(values), ok
}
