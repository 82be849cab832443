package oncesql

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"slices"

	"github.com/oncemq/oncemq/internal/message"
)

// bodyHash returns the hash of the body in a message's valid sections. docs/format/sql.md defines it, and
// testdata/body-hashes.json has the examples for all languages.
func bodyHash(sections []byte) string {
	hash := sha256.New()
	for len(sections) > 0 {
		section, value, rest := message.CutSection(sections)
		sections = rest
		switch text, isText := value.Text(); {
		case section < message.SectionData || section > message.SectionAMQPValue || value.IsNull():
		case isText:
			hash.Write(text)
		case section == message.SectionAMQPSequence:
			list := new(values(value)).next()
			hash.Write(list[1 : len(list)-1])
		default:
			hash.Write(new(values(value)).next())
		}
	}
	return hex.EncodeToString(hash.Sum(nil)[:8])
}

// values is valid AMQP that is left to read.
type values []byte

const (
	codeArray32 = 0xf0
	endOfItems  = 0xff // follows the items of a list or map in their canonical form
)

// next returns the canonical form of the next value.
func (v *values) next() []byte {
	descriptors, code := v.constructor()
	return append(descriptors, v.content(code)...)
}

func (v *values) constructor() (descriptors []byte, code byte) {
	for code = v.take(1)[0]; code == message.CodeDescribed; code = v.take(1)[0] {
		descriptors = append(append(descriptors, code), v.next()...)
	}
	return descriptors, code
}

// content returns the canonical form of what follows a constructor.
func (v *values) content(code byte) []byte {
	switch {
	case code == message.CodeList0:
		return []byte{message.CodeList32, endOfItems}
	case code < message.CodeBinary8:
		width := 1 << (code>>4 - 4) / 2
		return message.Encoded(append([]byte{code}, v.take(width)...)).AppendCanonical(nil)
	}
	size := v.size(code)
	if code < message.CodeList8 {
		return append(binary.BigEndian.AppendUint32([]byte{message.CodeBinary32}, uint32(size)), v.take(size)...)
	}
	head, count, item := []byte{message.CodeList32}, v.size(code), v.next
	switch code | 0x10 {
	case message.CodeMap32:
		head[0], count, item = message.CodeMap32, count/2, func() []byte { return append(v.next(), v.next()...) }
	case codeArray32:
		descriptors, element := v.constructor()
		item = func() []byte { return v.content(element) }
		if len(descriptors) > 0 { // repeating them for each element could take gigabytes
			head = append([]byte{codeArray32}, descriptors...)
		}
	}
	items := make([][]byte, count)
	for i := range items {
		items[i] = item()
	}
	if head[0] == message.CodeMap32 {
		slices.SortFunc(items, bytes.Compare)
	}
	return slices.Concat(head, bytes.Join(items, nil), []byte{endOfItems})
}

// size reads a size or a count, whose width depends on the constructor.
func (v *values) size(code byte) int {
	if code&0x10 == 0 {
		return int(v.take(1)[0])
	}
	return int(binary.BigEndian.Uint32(v.take(4)))
}

func (v *values) take(n int) (taken []byte) {
	taken, *v = (*v)[:n], (*v)[n:]
	return taken
}
