package selector

import (
	"encoding/binary"
	"math"

	"github.com/oncemq/oncemq/internal/varint"
)

// formVersion is the first byte of the parsed form. Any change that gives an operation a different result for
// some message needs a new version.
const formVersion = 1

// appendTo appends the parsed form, which docs/format/selector.md describes.
func (p *program) appendTo(dst []byte) []byte {
	dst = append(dst, formVersion)
	dst = appendNames(dst, p.names)
	dst = binary.AppendUvarint(dst, uint64(len(p.items)))
	for i := range p.items {
		dst = p.items[i].appendTo(dst)
	}
	return dst
}

func appendNames(dst []byte, names []name) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(names)))
	for _, n := range names {
		dst = append(dst, byte(n.field))
		if n.field.keyed() {
			dst = appendText(dst, n.key)
		}
	}
	return dst
}

func (it *item) appendTo(dst []byte) []byte {
	dst = append(dst, byte(it.op))
	switch it.op {
	case opName:
		dst = binary.AppendUvarint(dst, it.bits)
	case opInteger:
		dst = binary.AppendVarint(dst, int64(it.bits))
	case opFloat:
		dst = binary.BigEndian.AppendUint64(dst, it.bits)
	case opString:
		dst = appendText(dst, it.text)
	case opLike:
		dst = binary.AppendUvarint(appendText(dst, it.text), it.bits)
	case opInStrings:
		dst = binary.AppendUvarint(dst, uint64(len(it.strings)))
		for _, s := range it.strings {
			dst = appendText(dst, s)
		}
	case opInNumbers:
		dst = binary.AppendUvarint(dst, uint64(len(it.numbers)))
		for i := range it.numbers {
			dst = it.numbers[i].appendTo(dst)
		}
	default: // the other operations have no operands
	}
	return dst
}

func appendText(dst []byte, s string) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(s))), s...)
}

// formReader reads a parsed form. It refuses padded numbers, so that a selector has only one form. That is why its own
// methods replace the embedded reader's Uint, Int, Count and Bytes.
type formReader struct{ varint.Reader }

func newFormReader(form []byte) formReader { return formReader{varint.NewReader(form, ErrForm)} }

// int reads a signed number, and returns its bits.
func (r *formReader) int() uint64 {
	v := r.MinimalUint()
	return v>>1 ^ -(v & 1)
}

// float reads a finite float, and returns its bits.
func (r *formReader) float() uint64 {
	bits := r.BigEndian64()
	if f := math.Float64frombits(bits); math.IsNaN(f) || math.IsInf(f, 0) {
		r.Failf("a float that isn't finite")
	}
	return bits
}

// count reads the length of a list whose elements take at least one byte each.
func (r *formReader) count() int {
	v := r.MinimalUint()
	if v > uint64(r.Len()) {
		r.Failf("a count of %d with %d bytes left", v, r.Len())
		return 0
	}
	return int(v)
}

// text reads a string. The result aliases the form.
func (r *formReader) text() []byte { return r.Take(r.count()) }
