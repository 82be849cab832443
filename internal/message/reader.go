package message

import (
	"encoding/binary"
	"unicode/utf8"
)

// Reader decodes and validates encoded values under a budget. After the first error every method returns a zero value,
// so a decoder needs no checks between fields. Other packages use it to read the fields of their own composite types. A
// field that is null counts as absent.
type Reader struct {
	buf []byte
	// Invariant: 0 <= off <= end <= len(buf). end is the end of the innermost list, map or array.
	off, end int
	depth    int
	// elems and mem are what is left of the budget.
	elems, mem int
	err        *DecodeError
	known      SymbolSet
}

// NewReader returns a Reader of buf[off:]. The offsets in its errors count from the start of buf.
func NewReader(buf []byte, off int, lim Limits, known SymbolSet) Reader {
	return Reader{buf: buf, off: off, end: len(buf), elems: lim.maxElements(), mem: lim.maxBytes(), known: known}
}

func newReader(buf []byte, lim Limits) Reader { return NewReader(buf, 0, lim, knownSymbols) }

// Rest returns the bytes that have not been read, without spare capacity.
func (r *Reader) Rest() []byte { return r.buf[r.off:r.end:r.end] }

// Failed reports whether the Reader has an error.
func (r *Reader) Failed() bool { return r.err != nil }

// Err returns the first error, a *DecodeError, or nil.
func (r *Reader) Err() error {
	if r.err == nil {
		return nil
	}
	return r.err
}

// Fail records an error at the current offset, unless there already is one.
func (r *Reader) Fail(what string) {
	if r.err == nil {
		r.err = &DecodeError{Condition: CondDecodeError, Offset: r.off, What: what}
	}
	r.off = r.end
}

// Charge takes n values and size bytes from the budget, and fails if either is exhausted.
func (r *Reader) Charge(n uint32, size int) {
	if uint64(n) > uint64(r.elems) {
		r.Fail("more elements than the limit allows")
		return
	}
	if size > r.mem {
		r.Fail("more decoded bytes than the limit allows")
		return
	}
	r.elems -= int(n)
	r.mem -= size
}

func (r *Reader) enter() {
	r.depth++
	if r.depth > MaxDepth {
		r.Fail("nested too deep")
	}
}

func (r *Reader) leave() { r.depth-- }

func (r *Reader) byte() byte {
	if r.off >= r.end {
		r.Fail("bytes are missing")
		return 0
	}
	b := r.buf[r.off]
	r.off++
	return b
}

// take returns the next n bytes. The slice has no spare capacity, so appending to it cannot overwrite the
// input.
func (r *Reader) take(n uint32) []byte {
	if uint64(n) > uint64(r.end-r.off) {
		r.Fail("bytes are missing")
		return nil
	}
	b := r.buf[r.off : r.off+int(n) : r.off+int(n)]
	r.off += int(n)
	return b
}

func (r *Reader) u16() uint16 {
	if b := r.take(2); b != nil {
		return binary.BigEndian.Uint16(b)
	}
	return 0
}

func (r *Reader) u32() uint32 {
	if b := r.take(4); b != nil {
		return binary.BigEndian.Uint32(b)
	}
	return 0
}

func (r *Reader) u64() uint64 {
	if b := r.take(8); b != nil {
		return binary.BigEndian.Uint64(b)
	}
	return 0
}

// length reads the size prefix of a binary, string or symbol. The constructor determines whether it has 1 or 4
// bytes.
func (r *Reader) length(code byte) uint32 {
	if code < 0xb0 {
		return uint32(r.byte())
	}
	return r.u32()
}

// compound reads the size and count of a list, map or array, and returns the offset at which it ends. It fails
// if the size cannot hold count elements of minWidth bytes each.
func (r *Reader) compound(code byte, minWidth uint32) (count uint32, end int) {
	var size, width uint32
	switch code {
	case 0x45:
		return 0, r.off
	case 0xc0, 0xc1, 0xe0:
		size = uint32(r.byte())
		count = uint32(r.byte())
		width = 1
	default:
		size = r.u32()
		count = r.u32()
		width = 4
	}
	if r.err != nil {
		return 0, r.off
	}
	if size < width || uint64(size-width) > uint64(r.end-r.off) {
		r.Fail("a size that doesn't fit")
		return 0, r.off
	}
	if uint64(count)*uint64(minWidth) > uint64(size-width) {
		r.Fail("a count that its size can't hold")
		return 0, r.off
	}
	return count, r.off + int(size-width)
}

// text reads the bytes of a string, and fails unless they are valid UTF-8.
func (r *Reader) text(code byte) []byte {
	b := r.take(r.length(code))
	if !utf8.Valid(b) {
		r.Fail("a string that is not UTF-8")
		return nil
	}
	return b
}

// ascii reads the bytes of a symbol, and fails unless they are ASCII.
func (r *Reader) ascii(code byte) []byte {
	b := r.take(r.length(code))
	for _, c := range b {
		if c >= 0x80 {
			r.Fail("a symbol that is not ASCII")
			return nil
		}
	}
	return b
}

func (r *Reader) string(code byte) string {
	b := r.text(code)
	r.Charge(0, len(b))
	if r.err != nil {
		return ""
	}
	return string(b)
}

// symbol reads a symbol. It does not allocate if the symbol is in r.known.
func (r *Reader) symbol(code byte) Symbol {
	b := r.ascii(code)
	if s, ok := r.known[string(b)]; ok {
		return s
	}
	r.Charge(0, len(b))
	if r.err != nil {
		return ""
	}
	return Symbol(b)
}

func (r *Reader) boolean(code byte) bool {
	switch code {
	case 0x41:
		return true
	case 0x42:
		return false
	}
	b := r.byte()
	if b > 1 {
		r.Fail("a boolean that is neither 0 nor 1")
	}
	return b == 1
}

// NeedDescriptor reads the start of a described value and returns its code. If the value is not described, the Reader
// fails with the given reason. A symbol that is not in names yields a code that no type has.
func (r *Reader) NeedDescriptor(names Descriptors, reason string) uint64 {
	if r.byte() != 0x00 {
		r.Fail(reason)
	}
	return r.descriptor(names)
}

// OptionalDescriptor is like NeedDescriptor, but does not fail if the next value has no ulong or symbol as its
// descriptor. It then reads nothing, and returns a code that no type has.
func (r *Reader) OptionalDescriptor(names Descriptors) uint64 {
	b := r.Rest()
	if len(b) < 2 || b[0] != 0x00 || (typeOfCode[b[1]] != TypeUlong && typeOfCode[b[1]] != TypeSymbol) {
		return unknownDescriptor
	}
	r.off++
	return r.descriptor(names)
}

// descriptor reads a numeric descriptor or one of names, and returns unknownDescriptor for any other symbol.
func (r *Reader) descriptor(names Descriptors) uint64 {
	switch c := r.byte(); c {
	case 0x53:
		return uint64(r.byte())
	case 0x80:
		if v := r.u64(); v < FirstPrivateDescriptor {
			return v
		}
	case 0x44:
		return 0
	case 0xa3, 0xb3:
		if v, ok := names[string(r.ascii(c))]; ok {
			return v
		}
	default:
		r.Fail("a descriptor that is neither ulong nor symbol")
	}
	return unknownDescriptor
}
