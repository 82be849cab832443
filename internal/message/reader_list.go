package message

// ListReader tracks the position in a list of fields while a Reader reads it.
type ListReader struct {
	name  string
	left  uint32
	outer int
}

// Left returns the number of fields that have not been read.
func (l *ListReader) Left() int { return int(l.left) }

// OpenList begins a list of at most max fields. The caller reads the fields in order, then calls CloseList. Errors
// refer to the list by name.
func (r *Reader) OpenList(name string, max uint32) ListReader {
	l := ListReader{name: name, outer: r.end}
	c := r.byte()
	if r.err != nil {
		return l
	}
	if c != 0x45 && c != 0xc0 && c != 0xd0 {
		r.Fail(name + " is not a list")
		return l
	}
	r.enter()
	count, end := r.compound(c, 1)
	if count > max {
		r.Fail(name + " has more fields than it can have")
	}
	r.Charge(1+count, 0)
	if r.err == nil {
		l.left, r.end = count, end
	}
	return l
}

// CloseList ends a list. The Reader fails if bytes of the list are left.
func (r *Reader) CloseList(l *ListReader) {
	if r.err == nil && r.off != r.end {
		r.Fail(l.name + " has bytes after its last field")
	}
	r.end = l.outer
	r.leave()
}

// next reads the constructor of the next field. It reports false if the field is absent or null.
func (r *Reader) next(l *ListReader) (byte, bool) {
	if l.left == 0 || r.err != nil {
		return 0, false
	}
	l.left--
	c := r.byte()
	return c, c != 0x40 && r.err == nil
}

// FailField fails with a reason that names the list and the field, followed by problem.
func (r *Reader) FailField(l *ListReader, field, problem string) {
	r.Fail(l.name + "." + field + " " + problem)
}

// Mistyped fails because a field has the wrong type.
func (r *Reader) Mistyped(l *ListReader, field string) {
	r.FailField(l, field, "has the wrong type")
}

func (r *Reader) missing(l *ListReader, field string) {
	r.FailField(l, field, "is mandatory")
}

// OutOfRange fails because a field has a value that the specification does not define.
func (r *Reader) OutOfRange(l *ListReader, field string) {
	r.FailField(l, field, "has a value that is not defined")
}

// OptUint reads an optional uint.
func (r *Reader) OptUint(l *ListReader, field string) Opt[uint32] {
	c, ok := r.next(l)
	if !ok {
		return Opt[uint32]{}
	}
	switch c {
	case 0x70:
		return Some(r.u32())
	case 0x52:
		return Some(uint32(r.byte()))
	case 0x43:
		return Some(uint32(0))
	}
	r.Mistyped(l, field)
	return Opt[uint32]{}
}

// NeedUint reads a mandatory uint.
func (r *Reader) NeedUint(l *ListReader, field string) uint32 {
	o := r.OptUint(l, field)
	if !o.Set {
		r.missing(l, field)
	}
	return o.V
}

// UintOr reads a uint, or returns def if the field is absent.
func (r *Reader) UintOr(l *ListReader, field string, def uint32) uint32 {
	return r.OptUint(l, field).Or(def)
}

// UintMax reads a uint of at most max, or returns 0 if the field is absent.
func (r *Reader) UintMax(l *ListReader, field string, max uint32) uint32 {
	v := r.UintOr(l, field, 0)
	if v > max {
		r.OutOfRange(l, field)
	}
	return v
}

// OptUlong reads an optional ulong.
func (r *Reader) OptUlong(l *ListReader, field string) Opt[uint64] {
	c, ok := r.next(l)
	if !ok {
		return Opt[uint64]{}
	}
	switch c {
	case 0x80:
		return Some(r.u64())
	case 0x53:
		return Some(uint64(r.byte()))
	case 0x44:
		return Some(uint64(0))
	}
	r.Mistyped(l, field)
	return Opt[uint64]{}
}

// NeedUlong reads a mandatory ulong.
func (r *Reader) NeedUlong(l *ListReader, field string) uint64 {
	o := r.OptUlong(l, field)
	if !o.Set {
		r.missing(l, field)
	}
	return o.V
}

// UlongOr reads a ulong, or returns def if the field is absent.
func (r *Reader) UlongOr(l *ListReader, field string, def uint64) uint64 {
	return r.OptUlong(l, field).Or(def)
}

// OptUshort reads an optional ushort.
func (r *Reader) OptUshort(l *ListReader, field string) Opt[uint16] {
	c, ok := r.next(l)
	if !ok {
		return Opt[uint16]{}
	}
	if c != 0x60 {
		r.Mistyped(l, field)
		return Opt[uint16]{}
	}
	return Some(r.u16())
}

// UshortOr reads a ushort, or returns def if the field is absent.
func (r *Reader) UshortOr(l *ListReader, field string, def uint16) uint16 {
	return r.OptUshort(l, field).Or(def)
}

// OptUbyte reads an optional ubyte of at most max.
func (r *Reader) OptUbyte(l *ListReader, field string, max uint8) Opt[uint8] {
	c, ok := r.next(l)
	if !ok {
		return Opt[uint8]{}
	}
	if c != 0x50 {
		r.Mistyped(l, field)
		return Opt[uint8]{}
	}
	v := r.byte()
	if v > max {
		r.OutOfRange(l, field)
	}
	return Some(v)
}

// NeedUbyte reads a mandatory ubyte of at most max.
func (r *Reader) NeedUbyte(l *ListReader, field string, max uint8) uint8 {
	o := r.OptUbyte(l, field, max)
	if !o.Set {
		r.missing(l, field)
	}
	return o.V
}

// UbyteOr reads a ubyte of at most max, or returns def if the field is absent.
func (r *Reader) UbyteOr(l *ListReader, field string, def, max uint8) uint8 {
	return r.OptUbyte(l, field, max).Or(def)
}

// OptBool reads an optional boolean.
func (r *Reader) OptBool(l *ListReader, field string) Opt[bool] {
	c, ok := r.next(l)
	if !ok {
		return Opt[bool]{}
	}
	if c != 0x41 && c != 0x42 && c != 0x56 {
		r.Mistyped(l, field)
		return Opt[bool]{}
	}
	return Some(r.boolean(c))
}

// NeedBool reads a mandatory boolean.
func (r *Reader) NeedBool(l *ListReader, field string) bool {
	o := r.OptBool(l, field)
	if !o.Set {
		r.missing(l, field)
	}
	return o.V
}

// BoolOr reads a boolean, or returns def if the field is absent.
func (r *Reader) BoolOr(l *ListReader, field string, def bool) bool {
	return r.OptBool(l, field).Or(def)
}

// OptTimestamp reads an optional timestamp.
func (r *Reader) OptTimestamp(l *ListReader, field string) Opt[Timestamp] {
	c, ok := r.next(l)
	if !ok {
		return Opt[Timestamp]{}
	}
	if c != 0x83 {
		r.Mistyped(l, field)
		return Opt[Timestamp]{}
	}
	return Some(Timestamp(r.u64()))
}

// OptStr reads an optional string.
func (r *Reader) OptStr(l *ListReader, field string) Opt[string] {
	c, ok := r.next(l)
	if !ok {
		return Opt[string]{}
	}
	if c != 0xa1 && c != 0xb1 {
		r.Mistyped(l, field)
		return Opt[string]{}
	}
	return Some(r.string(c))
}

// NeedStr reads a mandatory string.
func (r *Reader) NeedStr(l *ListReader, field string) string {
	o := r.OptStr(l, field)
	if !o.Set {
		r.missing(l, field)
	}
	return o.V
}

// Str reads a string, or returns "" if the field is absent.
func (r *Reader) Str(l *ListReader, field string) string { return r.OptStr(l, field).V }

// OptSym reads an optional symbol.
func (r *Reader) OptSym(l *ListReader, field string) Opt[Symbol] {
	c, ok := r.next(l)
	if !ok {
		return Opt[Symbol]{}
	}
	if c != 0xa3 && c != 0xb3 {
		r.Mistyped(l, field)
		return Opt[Symbol]{}
	}
	return Some(r.symbol(c))
}

// NeedSym reads a mandatory symbol.
func (r *Reader) NeedSym(l *ListReader, field string) Symbol {
	o := r.OptSym(l, field)
	if !o.Set {
		r.missing(l, field)
	}
	return o.V
}

// Sym reads a symbol, or returns "" if the field is absent.
func (r *Reader) Sym(l *ListReader, field string) Symbol { return r.OptSym(l, field).V }

// Bin reads a binary, which aliases the buffer. It is nil if absent, and not nil if empty.
func (r *Reader) Bin(l *ListReader, field string) []byte {
	c, ok := r.next(l)
	if !ok {
		return nil
	}
	if c != 0xa0 && c != 0xb0 {
		r.Mistyped(l, field)
		return nil
	}
	return r.take(r.length(c))
}

// NeedBin reads a mandatory binary.
func (r *Reader) NeedBin(l *ListReader, field string) []byte {
	b := r.Bin(l, field)
	if b == nil {
		r.missing(l, field)
	}
	return b
}
