package forward

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/oncemq/oncemq/internal/message"
)

// Entries are the entries of a map in their original encoding, so that editing one leaves the others as they were.
type Entries []entry

type entry struct{ key, value message.Encoded }

// EntriesOf returns the entries of a valid section that is a map, or none for nil. They alias the section.
func EntriesOf(section []byte) Entries { return pairs(split(message.ScanMapSection(section))) }

// split returns the values that a cursor has left, up to the first malformed one.
func split(c message.Cursor, _ uint32) (values []message.Encoded) {
	for rest := c.Rest(); len(rest) > 0; {
		size, err := message.SkipValue(rest, message.Limits{})
		if err != nil {
			break
		}
		values = append(values, rest[:size:size])
		rest = rest[size:]
	}
	return values
}

func pairs(values []message.Encoded) Entries {
	all := make(Entries, len(values)/2)
	for i := range all {
		all[i] = entry{values[2*i], values[2*i+1]}
	}
	return all
}

// Get returns the value of the string or symbol name, or nil.
func (e Entries) Get(name string) message.Encoded {
	for _, x := range e {
		if string(x.key.Name()) == name {
			return x.value
		}
	}
	return nil
}

// Remove removes the entries whose key is the string or symbol name.
func (e *Entries) Remove(name string) {
	*e = slices.DeleteFunc(*e, func(x entry) bool { return string(x.key.Name()) == name })
}

// Put adds or replaces an entry. key and value are anything that message.AppendValue accepts.
func (e *Entries) Put(key, value any) {
	e.put(entry{message.AppendValue(nil, key), message.AppendValue(nil, value)})
}

func (e *Entries) put(x entry) {
	var wanted, other [64]byte
	key := x.key.AppendCanonical(wanted[:0])
	for i, old := range *e {
		if bytes.Equal(old.key.AppendCanonical(other[:0]), key) {
			(*e)[i] = x
			return
		}
	}
	*e = append(*e, x)
}

// Section encodes the entries as the section with the given code. It returns nil if there are none.
func (e Entries) Section(code byte) []byte {
	if len(e) == 0 {
		return nil
	}
	return e.appendMap([]byte{message.CodeDescribed, message.CodeUlong8, code})
}

func (e Entries) appendMap(dst []byte) []byte {
	values := make([]message.Encoded, 0, 2*len(e))
	for _, x := range e {
		values = append(values, x.key, x.value)
	}
	return appendCompound(dst, message.CodeMap32, values)
}

// appendCompound appends a list or a map with sizes of four bytes.
func appendCompound(dst []byte, code byte, values []message.Encoded) []byte {
	size := 4 // of the count
	for _, v := range values {
		size += len(v)
	}
	dst = append(slices.Grow(dst, 5+size), code)
	dst = binary.BigEndian.AppendUint32(dst, uint32(size))
	dst = binary.BigEndian.AppendUint32(dst, uint32(len(values)))
	for _, v := range values {
		dst = append(dst, v...)
	}
	return dst
}
