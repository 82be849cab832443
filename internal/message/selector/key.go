package selector

import (
	"cmp"
	"encoding/binary"
	"math"
	"slices"
)

// maxListed is the number of members up to which an IN list can be a key. It bounds the work of each use of a key.
const maxListed = 32

// Key returns the equalities that every matching message satisfies, so that selectors and messages can be indexed.
// They are the comparisons of a name with a literal that the selector consists of, or joins with AND at its top
// level. Annotations and delivery counts are left out, because they change while a message waits.
//
// fields encodes the names for DecodeFields, and is empty if there is no such equality. values is what
// Fields.AppendValues yields for every matching message. Replicas must agree on both (docs/format/selector.md).
func (s *Selector) Key() (fields string, values []byte) {
	fixed := s.fixedNames()
	var names []name
	literals := make(map[name]*value)
	for _, in := range s.implied() {
		slot, literal := min(in.a, in.b), max(in.a, in.b)
		if in.op != opEqual || int(literal) < s.names || int(literal) >= s.names+s.constants {
			continue
		}
		if n, ok := fixed[slot]; ok && literals[n] == nil {
			names = append(names, n)
			literals[n] = &s.values[literal]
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

// ListKey is like Key, for the first IN list of at most 32 members that every matching message satisfies.
// Fields.AppendValues yields one of choices for every matching message.
func (s *Selector) ListKey() (fields string, choices [][]byte) {
	fixed := s.fixedNames()
	for _, in := range s.implied() {
		n, ok := fixed[in.a]
		switch {
		case ok && in.op == opInStrings && len(s.sets[in.index]) <= maxListed:
			for _, text := range s.sets[in.index] {
				choices = append(choices, appendTextKey(nil, text))
			}
		case ok && in.op == opInNumbers && len(s.numbers[in.index]) <= maxListed:
			for _, number := range s.numbers[in.index] {
				choices = append(choices, number.appendKey(nil))
			}
		}
		if len(choices) > 0 {
			return string(appendNames(nil, []name{n})), choices
		}
	}
	return "", nil
}

// fixedNames returns the names whose values do not change while a message waits, by their registers.
func (s *Selector) fixedNames() map[int32]name {
	fixed := make(map[int32]name)
	for _, w := range slices.Concat(s.header, s.properties) {
		fixed[w.slot] = name{field: w.field}
	}
	for _, w := range s.application {
		fixed[w.slot] = name{fieldApplication, w.name}
	}
	return fixed
}

// implied returns the tests by = and IN that are true whenever the selector is, from left to right.
func (s *Selector) implied() []instr {
	implied := make([][]instr, len(s.conds))
	for _, in := range s.code {
		switch in.op {
		case opEqual, opInStrings, opInNumbers:
			implied[in.dst] = []instr{in}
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
	return appendTextKey(dst, v.string(&buf))
}

func appendTextKey(dst, text []byte) []byte {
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
