package core

import "github.com/oncemq/oncemq/internal/message/jms"

// The type bytes of the values in properties, maps and streams.
const (
	valueNull   = 0
	valueBool   = 2
	valueByte   = 3
	valueBytes  = 4
	valueShort  = 5
	valueInt    = 6
	valueLong   = 7
	valueFloat  = 8
	valueDouble = 9
	valueString = 10
	valueChar   = 11
)

// primitiveKinds has the kind for the type byte of each primitive type, and primitiveTypes the reverse. Read only.
var (
	primitiveKinds = [...]jms.Kind{
		valueBool: jms.KindBool, valueByte: jms.KindByte, valueShort: jms.KindShort, valueInt: jms.KindInt,
		valueLong: jms.KindLong, valueFloat: jms.KindFloat, valueDouble: jms.KindDouble, valueChar: jms.KindChar,
	}
	primitiveTypes = [...]byte{
		jms.KindBool: valueBool, jms.KindByte: valueByte, jms.KindShort: valueShort, jms.KindInt: valueInt,
		jms.KindLong: valueLong, jms.KindFloat: valueFloat, jms.KindDouble: valueDouble, jms.KindChar: valueChar,
	}
)

// readValue consumes a value of the given type. The Data of a string is still UTF-16.
func readValue(c *coder, valueType uint64) jms.Value {
	switch {
	case valueType == valueNull:
	case valueType == valueString:
		return jms.String(c.encodedName())
	case valueType == valueBytes:
		return jms.Bytes(c.Sized(4))
	case valueType >= uint64(len(primitiveKinds)) || primitiveKinds[valueType] == jms.KindNull:
		c.Fail("a value has an unknown type")
	default:
		kind := primitiveKinds[valueType]
		if b := c.Take(kind.Width()); b != nil {
			return jms.Primitive(kind, b)
		}
	}
	return jms.Value{}
}

// appendValue appends a value with its type byte.
func appendValue(dst []byte, v jms.Value) []byte {
	switch v.Kind {
	case jms.KindString:
		return appendName(append(dst, valueString), v.Data)
	case jms.KindBytes:
		return appendSized(append(dst, valueBytes), v.Data)
	default:
		return v.AppendPrimitive(append(dst, primitiveTypes[v.Kind]))
	}
}
