package jms

import (
	"math"
	"slices"
)

// Kind is the Java type of a Value.
type Kind uint8

// The types of properties, and of the items of map and stream messages.
const (
	KindNull Kind = iota
	KindBool
	KindByte
	KindShort
	KindChar
	KindInt
	KindLong
	KindFloat
	KindDouble
	KindString
	KindBytes
	// KindMap and KindList extend JMS, and occur only in the Items of a map message. Bits counts their elements, which
	// follow them in Items. Message.Read never returns them.
	KindMap
	KindList
)

// Width returns the number of bytes that Java writes for a primitive type, and 0 for the other kinds.
func (k Kind) Width() int {
	switch k {
	case KindBool, KindByte:
		return 1
	case KindShort, KindChar:
		return 2
	case KindInt, KindFloat:
		return 4
	case KindLong, KindDouble:
		return 8
	default:
		return 0
	}
}

// Value is a property, or an item of a body. The zero Value is null.
type Value struct {
	Kind Kind
	// Bits is an integer, 0 or 1 for a boolean, the UTF-16 unit of a char, or the IEEE 754 bits of a float or double.
	Bits int64
	// Data is the content of a string or byte array.
	Data []byte
}

// Bool returns a boolean value.
func Bool(v bool) Value {
	if v {
		return Value{Kind: KindBool, Bits: 1}
	}
	return Value{Kind: KindBool}
}

// Byte returns a byte value.
func Byte(v int8) Value { return Value{Kind: KindByte, Bits: int64(v)} }

// Short returns a short value.
func Short(v int16) Value { return Value{Kind: KindShort, Bits: int64(v)} }

// Char returns a char value for a UTF-16 unit.
func Char(v uint16) Value { return Value{Kind: KindChar, Bits: int64(v)} }

// Int returns an int value.
func Int(v int32) Value { return Value{Kind: KindInt, Bits: int64(v)} }

// Long returns a long value.
func Long(v int64) Value { return Value{Kind: KindLong, Bits: v} }

// Float returns a float value.
func Float(v float32) Value { return Value{Kind: KindFloat, Bits: int64(math.Float32bits(v))} }

// Double returns a double value.
func Double(v float64) Value { return Value{Kind: KindDouble, Bits: int64(math.Float64bits(v))} }

// String returns a string value that aliases text.
func String(text []byte) Value { return Value{Kind: KindString, Data: text} }

// Bytes returns a byte array value that aliases data.
func Bytes(data []byte) Value { return Value{Kind: KindBytes, Data: data} }

// Primitive decodes a value of a primitive kind from the first k.Width() bytes of b, which are big-endian.
func Primitive(k Kind, b []byte) Value {
	var bits int64
	for _, c := range b[:k.Width()] {
		bits = bits<<8 | int64(c)
	}
	switch k {
	case KindBool:
		return Bool(bits != 0)
	case KindByte, KindShort, KindInt:
		unused := 64 - 8*k.Width()
		bits = bits << unused >> unused
	default:
	}
	return Value{Kind: k, Bits: bits}
}

// AppendPrimitive is the inverse of Primitive. It appends nothing for null, strings and byte arrays.
func (v Value) AppendPrimitive(dst []byte) []byte {
	for shift := 8*v.Kind.Width() - 8; shift >= 0; shift -= 8 {
		dst = append(dst, byte(v.Bits>>shift))
	}
	return dst
}

// IsInteger reports whether v is a byte, short, int or long.
func (v Value) IsInteger() bool {
	return v.Kind == KindByte || v.Kind == KindShort || v.Kind == KindInt || v.Kind == KindLong
}

// MaxFields limits the number of a message's properties, and of the items in its body. A Field takes far more memory
// than its shortest encoding, so every parser must apply this limit.
const MaxFields = 1 << 20

// MaxNesting limits the depth of maps and lists within a map message. Every parser must apply it.
const MaxNesting = 16

// Field is a value with its name. The items of a stream message have no name.
type Field struct {
	Name  []byte
	Value Value
}

// Fields is a list of fields in the order of the wire.
type Fields []Field

// Add appends a field that aliases name.
func (f *Fields) Add(name []byte, v Value) { *f = append(*f, Field{name, v}) }

// Get returns the value of the first field with the given name.
func (f Fields) Get(name string) (Value, bool) {
	if i := f.index(name); i >= 0 {
		return f[i].Value, true
	}
	return Value{}, false
}

// Take is like Get, but also removes the field.
func (f *Fields) Take(name string) (Value, bool) {
	i := f.index(name)
	if i < 0 {
		return Value{}, false
	}
	v := (*f)[i].Value
	*f = slices.Delete(*f, i, i+1)
	return v, true
}

func (f Fields) index(name string) int {
	for i := range f {
		if string(f[i].Name) == name {
			return i
		}
	}
	return -1
}

// emptied returns an empty list that reuses the memory of f, unless that is large.
func (f Fields) emptied() Fields {
	if cap(f) > 1024 {
		return nil
	}
	clear(f)
	return f[:0]
}

// encodedSize returns an upper limit for the AMQP encoding of fields whose text is valid.
func (f Fields) encodedSize() int {
	size := 14 * len(f)
	for i := range f {
		size += len(f[i].Name) + len(f[i].Value.Data)
	}
	return size
}
