package openwire

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/oncemq/oncemq/internal/message/jms"
)

// The type bytes of the values in properties, maps and streams.
const (
	valueNull = iota
	valueBool
	valueByte
	valueChar
	valueShort
	valueInt
	valueLong
	valueDouble
	valueFloat
	valueString
	valueBytes
	valueMap
	valueList
	valueLongString
)

// valueKinds has the kind for each type byte, and valueTypes the reverse. Read only.
var (
	valueKinds = [...]jms.Kind{
		valueNull: jms.KindNull, valueBool: jms.KindBool, valueByte: jms.KindByte, valueChar: jms.KindChar,
		valueShort: jms.KindShort, valueInt: jms.KindInt, valueLong: jms.KindLong, valueDouble: jms.KindDouble,
		valueFloat: jms.KindFloat, valueString: jms.KindString, valueBytes: jms.KindBytes, valueMap: jms.KindMap,
		valueList: jms.KindList,
	}
	valueTypes = func() (types [jms.KindList + 1]byte) {
		for t, kind := range valueKinds {
			types[kind] = byte(t)
		}
		return types
	}()
)

// maxShortString is the size in bytes from which a string gets a length of four bytes, as in the Java client.
const maxShortString = math.MaxInt16 / 4

// valueLimits limits the number of decoded fields, and how deep maps and lists may nest.
type valueLimits struct{ fields, nesting int }

// ParseMap decodes properties, which cannot nest. The fields may alias b. The error wraps ErrMalformed.
func ParseMap(b []byte) (jms.Fields, error) {
	c := newReader(b)
	fields := c.readMap(nil, valueLimits{fields: jms.MaxFields})
	c.end()
	if c.Failed() {
		return nil, fmt.Errorf("%w: %s", ErrMalformed, c.Failure)
	}
	return fields, nil
}

// readMap consumes a map, and appends its entries to dst. Empty input and a negative count are the null map.
func (c *coder) readMap(dst jms.Fields, limits valueLimits) jms.Fields {
	if len(c.Rest) == 0 {
		return dst
	}
	for left := int32(c.Number(4)); left > 0 && !c.Failed(); left-- {
		dst = c.readField(dst, true, limits)
	}
	return dst
}

// readField consumes a value, and appends it to dst with all that is nested in it.
func (c *coder) readField(dst jms.Fields, named bool, limits valueLimits) jms.Fields {
	if len(dst) == limits.fields {
		c.Fail(fmt.Sprintf("there are more than %d values", limits.fields))
		return dst
	}
	var name []byte
	if named {
		name = c.readText(2)
	}
	v := c.readValue()
	dst.Add(name, v)
	if v.Kind != jms.KindMap && v.Kind != jms.KindList {
		return dst
	}
	if limits.nesting == 0 {
		c.Fail(fmt.Sprintf("nested maps and lists are supported only in the body of a MapMessage, to a depth of %d",
			jms.MaxNesting))
	}
	limits.nesting--
	for left := v.Bits; left > 0 && !c.Failed(); left-- {
		dst = c.readField(dst, v.Kind == jms.KindMap, limits)
	}
	return dst
}

// readValue consumes a value, but only the count of a map or list.
func (c *coder) readValue() jms.Value {
	switch t := c.Number(1); {
	case t == valueString:
		return jms.String(c.readText(2))
	case t == valueLongString:
		return jms.String(c.readText(4))
	case t == valueBytes:
		return jms.Bytes(c.Sized(4))
	case t == valueMap || t == valueList:
		return jms.Value{Kind: valueKinds[t], Bits: int64(c.Number(4))}
	case t > valueLongString:
		c.Fail("a value has an unknown type")
	default:
		if b := c.Take(valueKinds[t].Width()); b != nil {
			return jms.Primitive(valueKinds[t], b)
		}
	}
	return jms.Value{}
}

// AppendMap appends properties, or the body of a map message. A name loses its end if it exceeds 65,535 bytes.
func AppendMap(dst []byte, fields jms.Fields) []byte { return appendMap(dst, fields, false) }

// appendMap writes the strings that are not nested in standard UTF-8 if standard is set.
func appendMap(dst []byte, fields jms.Fields, standard bool) []byte {
	start := len(dst)
	dst = append(dst, 0, 0, 0, 0)
	var count uint32
	for ; len(fields) > 0; count++ {
		dst = jms.AppendTruncatedUTF(dst, fields[0].Name)
		if v := fields[0].Value; standard && v.Kind == jms.KindString {
			dst, fields = appendStandardString(dst, v.Data), fields[1:]
		} else {
			dst, fields = appendValue(dst, fields)
		}
	}
	binary.BigEndian.PutUint32(dst[start:], count)
	return dst
}

func appendStandardString(dst, text []byte) []byte {
	if len(text) >= maxShortString {
		return appendSized(append(dst, valueLongString), text)
	}
	return append(binary.BigEndian.AppendUint16(append(dst, valueString), uint16(len(text))), text...)
}

// appendValue appends the value of the first field with all that is nested in it, and returns the remaining fields.
func appendValue(dst []byte, fields jms.Fields) ([]byte, jms.Fields) {
	v, rest := fields[0].Value, fields[1:]
	if v.Kind == jms.KindString && len(v.Data) >= maxShortString {
		return appendLongText(append(dst, valueLongString), v.Data), rest
	}
	dst = append(dst, valueTypes[v.Kind])
	switch v.Kind {
	case jms.KindString:
		dst = jms.AppendTruncatedUTF(dst, v.Data)
	case jms.KindBytes:
		dst = appendSized(dst, v.Data)
	case jms.KindMap, jms.KindList:
		dst = binary.BigEndian.AppendUint32(dst, uint32(v.Bits))
		for range v.Bits {
			if v.Kind == jms.KindMap {
				dst = jms.AppendTruncatedUTF(dst, rest[0].Name)
			}
			dst, rest = appendValue(dst, rest)
		}
	default:
		dst = v.AppendPrimitive(dst)
	}
	return dst, rest
}
