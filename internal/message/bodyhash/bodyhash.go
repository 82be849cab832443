// Package bodyhash hashes what a message's body means, whichever way a client has encoded it.
//
// The replicated state stores the results, so they must never change. docs/format/state.md defines them.
package bodyhash

import (
	"cmp"
	"encoding/binary"

	"github.com/cespare/xxhash/v2"

	"github.com/oncemq/oncemq/internal/message"
)

// maxDepth limits the nesting that is followed. Values below it are compared by their encoding.
const maxDepth = 64

// Of returns the hash of the sections that follow a message's head. It ignores a footer, and accepts malformed input.
// Text and bytes with the same content are equal, because some protocols and bridges turn one into the other.
func Of(body []byte) uint64 {
	var content xxhash.Digest
	content.Reset()
	var structure uint64
	for len(body) > 0 {
		section, value, rest := message.CutSection(body)
		text, isText := value.Text()
		switch {
		case value == nil:
			return pair(structure, xxhash.Sum64(body))
		case section == message.SectionFooter, value.IsNull():
		case isText:
			_, _ = content.Write(text) // it cannot fail
		case section == message.SectionAMQPSequence:
			items, _ := message.ScanList(value)
			structure = ofItems(cmp.Or(structure, message.CodeList8), items, maxDepth)
		default:
			structure = ofValue(value, maxDepth)
		}
		body = rest
	}
	return pair(structure, content.Sum64())
}

func pair(a, b uint64) uint64 {
	var both [16]byte
	binary.BigEndian.PutUint64(both[:], a)
	binary.BigEndian.PutUint64(both[8:], b)
	return xxhash.Sum64(both[:])
}

func ofValue(v message.Encoded, depth int) uint64 {
	if v[0] != message.CodeDescribed {
		return ofData(v[0], v[1:], depth)
	}
	return ofItems(message.CodeDescribed, message.CursorAt(v[1:]), depth-1)
}

// ofData hashes a value by its constructor, and the bytes after that.
func ofData(code byte, data []byte, depth int) uint64 {
	width := 1 // of a size or a count
	if code&0x10 != 0 {
		width = 4
	}
	switch {
	case code == message.CodeList0:
		return message.CodeList8
	case code < message.CodeBinary8:
		var encoded, canonical [17]byte
		v := message.Encoded(append(append(encoded[:0], code), data...))
		return xxhash.Sum64(v.AppendCanonical(canonical[:0]))
	case code == message.CodeBinary8, code == message.CodeBinary32:
		return pair(message.CodeBinary8, xxhash.Sum64(data[width:]))
	case code < message.CodeList8:
		return pair(message.CodeString8, xxhash.Sum64(data[width:]))
	case depth <= 0 || len(data) < 2*width:
		return xxhash.Sum64(data)
	}
	items := message.CursorAt(data[2*width:])
	switch code {
	case message.CodeList8, message.CodeList32:
		return ofItems(message.CodeList8, items, depth-1)
	case message.CodeMap8, message.CodeMap32:
		var sum uint64 // addition ignores the order
		for key, value := items.NextPair(); key != nil; key, value = items.NextPair() {
			sum += pair(ofValue(key, depth-1), ofValue(value, depth-1))
		}
		return pair(message.CodeMap8, sum)
	}
	return ofArray(data[width:], width, depth-1)
}

// ofItems continues a hash with each of the values.
func ofItems(hash uint64, items message.Cursor, depth int) uint64 {
	if depth < 0 {
		return xxhash.Sum64(items.Rest())
	}
	for item := items.NextEncoded(); item != nil; item = items.NextEncoded() {
		hash = pair(hash, ofValue(item, depth))
	}
	return hash
}

// ofArray takes an array from its count on, which has that width. An array equals the list of its elements, unless
// those are described or take no bytes. The count of the latter could otherwise cause any amount of work.
func ofArray(data []byte, width, depth int) uint64 {
	if len(data) == width || data[width] < message.CodeUbyte {
		return xxhash.Sum64(data)
	}
	code, elements := data[width], message.CursorAt(data[width+1:])
	hash := uint64(message.CodeList8)
	for element := elements.NextElement(code); element != nil; element = elements.NextElement(code) {
		hash = pair(hash, ofData(code, element, depth))
	}
	return hash
}
