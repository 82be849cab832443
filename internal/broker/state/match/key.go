// Package match pairs messages with selectors that test for equality, without trying each against each. A [Table]
// finds the selectors for a message, and an [Index] finds the messages for a selector. Both compare hashes, so they
// return candidates, on which the caller still evaluates the selector.
//
// Package state calls it while it applies the log. The set of candidates and the costs therefore depend only on the
// contents, never on the order of insertion, and change only with a feature level. Nothing here is safe for
// concurrent use. The package must not know about queues or links.
package match

import (
	"github.com/cespare/xxhash/v2"

	"github.com/oncemq/oncemq/internal/message/selector"
)

// Key stands for the equalities of a selector. It is zero for a selector that has none.
type Key struct {
	Fields string // the names that are compared, as selector.Selector.Key encodes them
	Hash   uint64 // of the values that they must have
}

// KeyOf returns a selector's key.
func KeyOf(s *selector.Selector) Key {
	fields, values := s.Key()
	if fields == "" {
		return Key{}
	}
	return Key{fields, xxhash.Sum64(values)}
}

// reader returns the decoded fields of a result of KeyOf.
func (k Key) reader() *selector.Fields {
	fields, err := selector.DecodeFields(k.Fields)
	if err != nil {
		panic("match: a selector's own key is malformed: " + err.Error())
	}
	return fields
}

// hashOf returns the Key.Hash of the selectors with these fields that can match m. ok is false if none can.
func hashOf(fields *selector.Fields, m *selector.Message) (hash uint64, ok bool) {
	var buf [128]byte
	values, ok := fields.AppendValues(buf[:0], m)
	return xxhash.Sum64(values), ok
}
