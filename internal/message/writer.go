package message

import (
	"encoding/binary"
	"strings"
	"unicode/utf8"
)

// The append functions below write one value with its constructor, in its smallest encoding.

func appendBool(dst []byte, v bool) []byte {
	if v {
		return append(dst, 0x41)
	}
	return append(dst, 0x42)
}

func appendUint(dst []byte, v uint32) []byte {
	switch {
	case v == 0:
		return append(dst, 0x43)
	case v < 256:
		return append(dst, 0x52, byte(v))
	}
	return binary.BigEndian.AppendUint32(append(dst, 0x70), v)
}

func appendUlong(dst []byte, v uint64) []byte {
	switch {
	case v == 0:
		return append(dst, 0x44)
	case v < 256:
		return append(dst, 0x53, byte(v))
	}
	return binary.BigEndian.AppendUint64(append(dst, 0x80), v)
}

func appendInt(dst []byte, v int32) []byte {
	if v == int32(int8(v)) {
		return append(dst, 0x54, byte(v))
	}
	return binary.BigEndian.AppendUint32(append(dst, 0x71), uint32(v))
}

func appendLong(dst []byte, v int64) []byte {
	if v == int64(int8(v)) {
		return append(dst, 0x55, byte(v))
	}
	return binary.BigEndian.AppendUint64(append(dst, 0x81), uint64(v))
}

// appendSized writes a value with a size prefix. code is the constructor for a 1-byte size, and code+0x10 is
// the one for a 4-byte size.
func appendSized[T string | Symbol | []byte](dst []byte, code byte, v T) []byte {
	if len(v) < 256 {
		dst = append(dst, code, byte(len(v)))
	} else {
		dst = binary.BigEndian.AppendUint32(append(dst, code+0x10), uint32(len(v)))
	}
	return append(dst, v...)
}

func appendBinary(dst, v []byte) []byte { return appendSized(dst, 0xa0, v) }

func appendString(dst []byte, v string) []byte { return appendSized(dst, 0xa1, validString(v)) }

func appendSymbol(dst []byte, v Symbol) []byte { return appendSized(dst, 0xa3, validSymbol(v)) }

// validString replaces invalid UTF-8 in v. An error text can quote untrusted bytes, and the peer would
// otherwise reject the frame.
func validString(v string) string {
	if utf8.ValidString(v) {
		return v
	}
	return strings.ToValidUTF8(v, "\uFFFD")
}

// validSymbol replaces non-ASCII characters in v, for the same reason as validString.
func validSymbol(v Symbol) Symbol {
	for i := 0; i < len(v); i++ {
		if v[i] >= 0x80 {
			return Symbol(strings.Map(func(c rune) rune {
				if c >= 0x80 {
					return '?'
				}
				return c
			}, string(v)))
		}
	}
	return v
}

// compoundHeaderSize is the size of a compound's short header: one byte each for the constructor, size and
// count.
const compoundHeaderSize = 3

// openCompound reserves space for the short header of a list, map or array.
func openCompound(dst []byte) []byte { return append(dst, 0, 0, 0) }

// closeCompound writes the header of the compound that begins at start. It uses the constructor small if the
// size and count each fit in a byte. Otherwise it uses large, and shifts the elements to fit the longer header.
func closeCompound(dst []byte, start, count int, small, large byte) []byte {
	body := len(dst) - start - compoundHeaderSize
	if body < 255 && count < 256 {
		dst[start] = small
		dst[start+1] = byte(body + 1)
		dst[start+2] = byte(count)
		return dst
	}
	dst = append(dst, 0, 0, 0, 0, 0, 0)
	copy(dst[start+9:], dst[start+compoundHeaderSize:start+compoundHeaderSize+body])
	dst[start] = large
	binary.BigEndian.PutUint32(dst[start+1:], uint32(body+4))
	binary.BigEndian.PutUint32(dst[start+5:], uint32(count))
	return dst
}

// ListWriter writes the fields of one composite, in order. Absent fields at the end are left out.
type ListWriter struct {
	dst []byte
	// start is the offset of the list's constructor, and fields counts the fields written so far. kept counts
	// the fields up to the last one that is present, and keptEnd is the offset at which they end.
	start, fields, kept, keptEnd int
}

// NewListWriter appends a numeric descriptor to dst and begins the list of its fields.
func NewListWriter(dst []byte, code byte) ListWriter {
	dst = append(dst, 0x00, 0x53, code)
	return openFields(dst)
}

// NewSymbolicListWriter is NewListWriter for a symbolic descriptor.
func NewSymbolicListWriter(dst []byte, name Symbol) ListWriter {
	return openFields(appendSymbol(append(dst, 0x00), name))
}

func openFields(dst []byte) ListWriter {
	start := len(dst)
	dst = openCompound(dst)
	return ListWriter{dst: dst, start: start, keptEnd: len(dst)}
}

// Close ends the list and returns the buffer.
func (w *ListWriter) Close() []byte {
	if w.kept == 0 {
		dst := w.dst[:w.start+1]
		dst[w.start] = 0x45
		return dst
	}
	return closeCompound(w.dst[:w.keptEnd], w.start, w.kept, 0xc0, 0xd0)
}

// Null writes an absent field.
func (w *ListWriter) Null() {
	w.dst = append(w.dst, 0x40)
	w.fields++
}

// Buffer returns the bytes written so far. A caller appends one encoded field to them and passes the result to Put.
func (w *ListWriter) Buffer() []byte { return w.dst }

// Put accepts dst, which is the result of Buffer with one more field appended.
func (w *ListWriter) Put(dst []byte) {
	w.dst = dst
	w.fields++
	w.kept, w.keptEnd = w.fields, len(dst)
}

// Uint writes a uint.
func (w *ListWriter) Uint(v uint32) { w.Put(appendUint(w.dst, v)) }

// UintOr writes a uint, or an absent field if it equals def.
func (w *ListWriter) UintOr(v, def uint32) {
	if v == def {
		w.Null()
		return
	}
	w.Uint(v)
}

// OptUint writes a uint, or an absent field if o is not set.
func (w *ListWriter) OptUint(o Opt[uint32]) {
	if !o.Set {
		w.Null()
		return
	}
	w.Uint(o.V)
}

// Ulong writes a ulong.
func (w *ListWriter) Ulong(v uint64) { w.Put(appendUlong(w.dst, v)) }

// UlongOr writes a ulong, or an absent field if it equals def.
func (w *ListWriter) UlongOr(v, def uint64) {
	if v == def {
		w.Null()
		return
	}
	w.Ulong(v)
}

// OptUshort writes a ushort, or an absent field if o is not set.
func (w *ListWriter) OptUshort(o Opt[uint16]) {
	if !o.Set {
		w.Null()
		return
	}
	w.Put(append(w.dst, 0x60, byte(o.V>>8), byte(o.V)))
}

// UshortOr writes a ushort, or an absent field if it equals def.
func (w *ListWriter) UshortOr(v, def uint16) { w.OptUshort(Opt[uint16]{V: v, Set: v != def}) }

// Ubyte writes a ubyte.
func (w *ListWriter) Ubyte(v uint8) { w.Put(append(w.dst, 0x50, v)) }

// OptUbyte writes a ubyte, or an absent field if o is not set.
func (w *ListWriter) OptUbyte(o Opt[uint8]) {
	if !o.Set {
		w.Null()
		return
	}
	w.Ubyte(o.V)
}

// UbyteOr writes a ubyte, or an absent field if it equals def.
func (w *ListWriter) UbyteOr(v, def uint8) { w.OptUbyte(Opt[uint8]{V: v, Set: v != def}) }

// Bool writes a boolean.
func (w *ListWriter) Bool(v bool) { w.Put(appendBool(w.dst, v)) }

// OptBool writes a boolean, or an absent field if o is not set.
func (w *ListWriter) OptBool(o Opt[bool]) {
	if !o.Set {
		w.Null()
		return
	}
	w.Bool(o.V)
}

// BoolOr writes a boolean, or an absent field if it equals def.
func (w *ListWriter) BoolOr(v, def bool) { w.OptBool(Opt[bool]{V: v, Set: v != def}) }

// OptTimestamp writes a timestamp, or an absent field if o is not set.
func (w *ListWriter) OptTimestamp(o Opt[Timestamp]) {
	if !o.Set {
		w.Null()
		return
	}
	w.Put(binary.BigEndian.AppendUint64(append(w.dst, 0x83), uint64(o.V)))
}

// NeedStr writes a string, even an empty one.
func (w *ListWriter) NeedStr(v string) { w.Put(appendString(w.dst, v)) }

// Str writes a string, or an absent field if it is empty.
func (w *ListWriter) Str(v string) { w.OptStr(Opt[string]{V: v, Set: v != ""}) }

// OptStr writes a string, or an absent field if o is not set.
func (w *ListWriter) OptStr(o Opt[string]) {
	if !o.Set {
		w.Null()
		return
	}
	w.NeedStr(o.V)
}

// NeedSym writes a symbol, even an empty one.
func (w *ListWriter) NeedSym(v Symbol) { w.Put(appendSymbol(w.dst, v)) }

// SymOr writes a symbol, or an absent field if it is empty or equals def.
func (w *ListWriter) SymOr(v, def Symbol) {
	if v == "" || v == def {
		w.Null()
		return
	}
	w.NeedSym(v)
}

// NeedBin writes a binary, even an empty one.
func (w *ListWriter) NeedBin(v []byte) { w.Put(appendBinary(w.dst, v)) }

// Bin writes a binary, or an absent field for nil.
func (w *ListWriter) Bin(v []byte) {
	if v == nil {
		w.Null()
		return
	}
	w.NeedBin(v)
}

// Syms writes an array of symbols, or an absent field for nil.
func (w *ListWriter) Syms(v []Symbol) {
	if v == nil {
		w.Null()
		return
	}
	w.NeedSyms(v)
}

// NeedSyms writes an array even for a single symbol, because not every peer accepts a single value.
func (w *ListWriter) NeedSyms(v []Symbol) { w.Put(appendSymbols(w.dst, v)) }

// Map writes a map, or an absent field for nil.
func (w *ListWriter) Map(m Map) {
	if m == nil {
		w.Null()
		return
	}
	w.Put(appendMap(w.dst, m))
}

// Any writes a value as AppendValue does, or an absent field for nil.
func (w *ListWriter) Any(v any) {
	if v == nil {
		w.Null()
		return
	}
	w.Put(AppendValue(w.dst, v))
}

// Composite writes x if present is true, and an absent field otherwise. Only the caller can tell whether x holds a nil
// pointer.
func (w *ListWriter) Composite(present bool, x Composite) {
	if !present {
		w.Null()
		return
	}
	w.Put(x.AppendAMQP(w.dst))
}
