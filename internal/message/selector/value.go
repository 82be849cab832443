package selector

import (
	"bytes"
	"encoding/hex"
	"math"
	"strconv"
)

type valueType uint8

// The order matters: the types up to typeNull are NULL, and those from typeString on have a text.
const (
	typeAbsent valueType = iota // not found in the message yet
	typeNull
	typeBoolean
	typeInteger
	typeFloat
	typeString
	typeUUID  // its text is in lower case, with hyphens
	typeUlong // a numeric JMS ID; its text is the decimal digits
)

// value is the content of a value register. Its text aliases the message or the selector.
type value struct {
	// text holds a string, or the 16 bytes of a UUID.
	text []byte
	// bits holds a boolean (0 or 1), an integer, the bits of a float, or a ulong.
	bits uint64
	kind valueType
}

func (v *value) null() bool { return v.kind <= typeNull }

func (v *value) number() bool { return v.kind == typeInteger || v.kind == typeFloat }

// float converts a number to a float, as Java's numeric promotion does.
func (v *value) float() float64 {
	if v.kind == typeInteger {
		return float64(int64(v.bits))
	}
	return math.Float64frombits(v.bits)
}

// uuidLength is the length in bytes of a UUID's text, which is the longest text that value.string formats.
const uuidLength = 36

// string returns the text of a value, or nil if its type has none. It formats a UUID or ulong in buf.
func (v *value) string(buf *[uuidLength]byte) []byte {
	switch v.kind {
	case typeUUID:
		for i, at := range [...]int{0, 2, 4, 6, 9, 11, 14, 16, 19, 21, 24, 26, 28, 30, 32, 34} {
			hex.Encode(buf[at:at+2], v.text[i:i+1])
		}
		for _, at := range [...]int{8, 13, 18, 23} {
			buf[at] = '-'
		}
		return buf[:]
	case typeUlong:
		return strconv.AppendUint(buf[:0], v.bits, 10)
	case typeString:
		return v.text
	case typeAbsent, typeNull, typeBoolean, typeInteger, typeFloat:
	}
	return nil
}

func condOf(b bool) cond {
	if b {
		return condTrue
	}
	return condFalse
}

// compare evaluates a comparison (JMS 3.8.1.2). The result is unknown if either operand is NULL. It is false if
// the types are not comparable, or if an ordering operator is applied to strings or booleans.
func compare(o op, a, b *value) cond {
	if a.kind == typeInteger && b.kind == typeInteger {
		return condOf(ordered(o, int64(a.bits), int64(b.bits)))
	}
	switch {
	case a.null() || b.null():
		return condUnknown
	case a.number() && b.number():
		return condOf(ordered(o, a.float(), b.float()))
	case o != opEqual && o != opNotEqual:
		return condFalse
	case a.kind >= typeString && b.kind >= typeString:
		return condOf(sameText(a, b) == (o == opEqual))
	case a.kind == typeBoolean && b.kind == typeBoolean:
		return condOf((a.bits == b.bits) == (o == opEqual))
	}
	return condFalse
}

// ordered compares two numbers of the same type. NaN is unequal to every number, and unordered.
func ordered[T int64 | float64](o op, a, b T) bool {
	switch o {
	case opEqual:
		return a == b
	case opNotEqual:
		return a != b
	case opLess:
		return a < b
	case opLessOrEqual:
		return a <= b
	case opGreater:
		return a > b
	case opGreaterOrEqual:
		return a >= b
	default:
		return false
	}
}

func sameText(a, b *value) bool {
	if a.kind == typeString && b.kind == typeString {
		return bytes.Equal(a.text, b.text)
	}
	var bufA, bufB [uuidLength]byte
	return bytes.Equal(a.string(&bufA), b.string(&bufB))
}

// between evaluates a >= low AND a <= high, and notBetween a < low OR a > high, as JMS defines them.
func between(a, low, high *value) cond {
	return min(compare(opGreaterOrEqual, a, low), compare(opLessOrEqual, a, high))
}

func notBetween(a, low, high *value) cond {
	return max(compare(opLess, a, low), compare(opGreater, a, high))
}

// inStrings evaluates v IN set. The set must be sorted.
func inStrings(v *value, set [][]byte) cond {
	if v.null() {
		return condUnknown
	}
	if v.kind < typeString {
		return condFalse
	}
	var buf [uuidLength]byte
	text := v.string(&buf)
	low, high := 0, len(set)
	for low < high {
		middle := int(uint(low+high) / 2)
		switch bytes.Compare(set[middle], text) {
		case 0:
			return condTrue
		case -1:
			low = middle + 1
		default:
			high = middle
		}
	}
	return condFalse
}

func inNumbers(v *value, set []value) cond {
	if v.null() {
		return condUnknown
	}
	for i := range set {
		if compare(opEqual, v, &set[i]) == condTrue {
			return condTrue
		}
	}
	return condFalse
}

// truth converts a value to a condition: x alone means x = TRUE.
func truth(v *value) cond {
	if v.null() {
		return condUnknown
	}
	return condOf(v.kind == typeBoolean && v.bits != 0)
}

// valueOf converts a condition to a value.
func valueOf(c cond) value {
	if c == condUnknown {
		return value{kind: typeNull}
	}
	return value{kind: typeBoolean, bits: uint64(c >> 1)}
}

// arithmetic applies an operator to two numbers, and yields NULL if either operand is not a number. Integers
// wrap around like a Java long, and an integer division by zero yields NULL. The float64 conversions force
// rounding, so that no platform fuses operations [4.3].
func arithmetic(o op, a, b *value) value {
	if a.kind == typeInteger && b.kind == typeInteger {
		return integers(o, int64(a.bits), int64(b.bits))
	}
	if !a.number() || !b.number() {
		return value{kind: typeNull}
	}
	x, y := a.float(), b.float()
	switch o {
	case opAdd:
		x = float64(x + y)
	case opSubtract:
		x = float64(x - y)
	case opMultiply:
		x = float64(x * y)
	default:
		x = float64(x / y)
	}
	return value{kind: typeFloat, bits: math.Float64bits(x)}
}

func integers(o op, x, y int64) value {
	switch o {
	case opAdd:
		x += y
	case opSubtract:
		x -= y
	case opMultiply:
		x *= y
	default:
		if y == 0 {
			return value{kind: typeNull}
		}
		x /= y
	}
	return value{kind: typeInteger, bits: uint64(x)}
}

// signedValue applies a unary plus or minus. It yields NULL if v is not a number.
func signedValue(v *value, negative bool) value {
	switch {
	case !v.number():
		return value{kind: typeNull}
	case !negative:
		return *v
	case v.kind == typeInteger:
		return value{kind: typeInteger, bits: -v.bits}
	}
	return value{kind: typeFloat, bits: v.bits ^ 1<<63}
}
