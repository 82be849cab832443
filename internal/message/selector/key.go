package selector

import (
	"cmp"
	"encoding/binary"
	"math"
	"slices"
)

// Key returns the equalities that every matching message satisfies, so that selectors and messages can be indexed.
// They are the comparisons of a name with a literal that the selector consists of, or joins with AND at its top
// level. Annotations and delivery counts are left out, because they change while a message waits.
//
// fields encodes the names for DecodeFields, and is empty if there is no such equality. values is what
// Fields.AppendValues yields for every matching message. Replicas must agree on both (docs/format/selector.md).
func (s *Selector) Key() (fields string, values []byte) {
	fixed := make(map[int32]name)
	for _, w := range slices.Concat(s.header, s.properties) {
		fixed[w.slot] = name{field: w.field}
	}
	for _, w := range s.application {
		fixed[w.slot] = name{fieldApplication, w.name}
	}
	var names []name
	literals := make(map[name]*value)
	for _, e := range s.equalities() {
		if n, ok := fixed[e.name]; ok && literals[n] == nil {
			names = append(names, n)
			literals[n] = &s.values[e.literal]
		}
	}
	if len(literals) == 0 {
		return "", nil
	}
	slices.SortFunc(names, func(a, b name) int {
		return cmp.Or(cmp.Compare(a.field, b.field), cmp.Compare(a.key, b.key))
	})
	for _, n := range names {
		values = literals[n].appendKey(values)
	}
	return string(appendNames(nil, names)), values
}

// equality holds the registers of a name and of the literal that it must equal.
type equality struct{ name, literal int32 }

// equalities returns the equalities that the selector implies, from left to right.
func (s *Selector) equalities() []equality {
	implied := make([][]equality, len(s.conds))
	for _, in := range s.code {
		switch in.op {
		case opEqual:
			implied[in.dst] = nil
			e := equality{min(in.a, in.b), max(in.a, in.b)}
			if int(e.name) < s.names && int(e.literal) >= s.names && int(e.literal) < s.names+s.constants {
				implied[in.dst] = []equality{e}
			}
		case opAnd:
			implied[in.dst] = append(implied[in.a], implied[in.b]...)
		case opAndTest, opOrTest, opValue, opAdd, opSubtract, opMultiply, opDivide, opNegate, opPlus:
			// These set no condition.
		default:
			implied[in.dst] = nil
		}
	}
	return implied[0]
}

// appendKey appends bytes that are the same for all values that equal v, which must not be NULL.
func (v *value) appendKey(dst []byte) []byte {
	switch {
	case v.kind == typeBoolean:
		return append(dst, byte(v.bits))
	case v.number():
		bits := uint64(0) // for both zeros, and for NaN, whose bits depend on the platform
		if f := v.float(); f < 0 || f > 0 {
			bits = math.Float64bits(f)
		}
		return binary.BigEndian.AppendUint64(append(dst, 2), bits)
	}
	var buf [uuidLength]byte
	text := v.string(&buf)
	return append(binary.AppendUvarint(append(dst, 3), uint64(len(text))), text...)
}

// Fields reads the fields of a selector's key from messages. It is not safe for concurrent use.
type Fields struct{ reader Selector }

// DecodeFields decodes the first result of Selector.Key. It is safe for any input. Errors wrap ErrForm.
func DecodeFields(fields string) (*Fields, error) {
	f := new(Fields)
	r := newFormReader([]byte(fields))
	f.reader.decodeNames(&r)
	if err := r.End(); err != nil {
		return nil, err
	}
	f.reader.values = make([]value, f.reader.names)
	return f, nil
}

// AppendValues appends a message's values of the fields to dst. ok is false if one is NULL, so that no selector with
// these fields matches. It does not retain m.
func (f *Fields) AppendValues(dst []byte, m *Message) (values []byte, ok bool) {
	f.reader.fill(m)
	defer clear(f.reader.values)
	for i := range f.reader.values {
		v := &f.reader.values[i]
		if v.null() {
			return dst, false
		}
		dst = v.appendKey(dst)
	}
	return dst, true
}
