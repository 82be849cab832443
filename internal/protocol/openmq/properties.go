package openmq

import (
	"encoding/binary"

	"github.com/oncemq/oncemq/internal/message/jms"
	"github.com/oncemq/oncemq/internal/protocol/wire"
)

// Properties are the parameters of a request or reply, or the application's properties in a message. They stay in their
// encoding. The client casts each value, so a property must be added with exactly the type that it expects.
type Properties struct {
	entries []byte // each is a name, a type and a value
	count   int
	// own is the buffer for entries that are added. Parsed entries alias the packet, which must not be overwritten.
	own []byte
}

const propertiesVersion = 1

// The types of property that are not primitive.
const (
	propertyString = 8
	propertyObject = 9 // a Java stream of one value
)

// propertyKinds has the kinds of the primitive types of property, and propertyTypes is its inverse. Read only.
var (
	propertyKinds = [propertyString]jms.Kind{
		1: jms.KindBool, 2: jms.KindByte, 3: jms.KindShort, 4: jms.KindInt, 5: jms.KindLong, 6: jms.KindFloat,
		7: jms.KindDouble,
	}
	propertyTypes = [jms.KindBytes + 1]byte{
		jms.KindBool: 1, jms.KindByte: 2, jms.KindShort: 3, jms.KindInt: 4, jms.KindLong: 5, jms.KindFloat: 6,
		jms.KindDouble: 7,
	}
)

func (p *Properties) emptied() Properties { return Properties{own: p.own[:0]} }

func (p *Properties) parse(b []byte) error {
	if len(b) == 0 {
		return nil
	}
	in := wire.Reader{Rest: b}
	version, count := in.Number(4), in.Number(4)
	if version != propertiesVersion || count > jms.MaxFields {
		return malformed("properties of version %d with %d entries", version, count)
	}
	entries := in.Rest
	for i := range count {
		if _, _, ok := nextProperty(&in); !ok {
			return malformed("property %d of %d is incomplete or has an unknown type", i+1, count)
		}
	}
	if in.Failed() || len(in.Rest) > 0 {
		return malformed("the properties do not have the size that the packet declares")
	}
	p.entries, p.count = entries, int(count)
	return nil
}

// nextProperty reads one entry. Names and strings are still in modified UTF-8, and KindBytes means a Java
// stream.
func nextProperty(in *wire.Reader) (name []byte, v jms.Value, ok bool) {
	name = in.Sized(2)
	switch code := in.Number(2); {
	case code == propertyString:
		v = jms.String(in.Sized(2))
	case code == propertyObject:
		v = jms.Bytes(in.Sized(4))
	case code > 0 && code < propertyString:
		v = readPrimitive(in, propertyKinds[code])
	default:
		return nil, v, false
	}
	return name, v, !in.Failed()
}

func (p *Properties) find(name string) (jms.Value, bool) {
	for in := (wire.Reader{Rest: p.entries}); len(in.Rest) > 0; {
		if key, v, _ := nextProperty(&in); string(key) == name {
			return v, true
		}
	}
	return jms.Value{}, false
}

// Has reports whether there is a property with this name, of any type.
func (p *Properties) Has(name string) bool {
	_, ok := p.find(name)
	return ok
}

// Long returns a property of any integer type. It reports false if there is none.
func (p *Properties) Long(name string) (int64, bool) {
	if v, _ := p.find(name); v.IsInteger() {
		return v.Bits, true
	}
	return 0, false
}

// Int is like Long, but also reports false if the value does not fit.
func (p *Properties) Int(name string) (int32, bool) {
	if n, ok := p.Long(name); ok && n == int64(int32(n)) {
		return int32(n), true
	}
	return 0, false
}

// Bool reports whether a property is the boolean true.
func (p *Properties) Bool(name string) bool {
	v, _ := p.find(name)
	return v.Kind == jms.KindBool && v.Bits != 0
}

// String returns a string property as valid UTF-8. It reports false if there is none, or if its encoding is wrong.
func (p *Properties) String(name string) (string, bool) {
	if v, _ := p.find(name); v.Kind == jms.KindString {
		return decodeUTF(v.Data)
	}
	return "", false
}

// AddInt adds an int and returns p.
func (p *Properties) AddInt(name string, v int32) *Properties { return p.add(name, jms.Int(v)) }

// AddLong adds a long and returns p.
func (p *Properties) AddLong(name string, v int64) *Properties { return p.add(name, jms.Long(v)) }

// AddBool adds a boolean and returns p.
func (p *Properties) AddBool(name string, v bool) *Properties { return p.add(name, jms.Bool(v)) }

// AddString adds a string and returns p. A string that would exceed 65,535 bytes is truncated.
func (p *Properties) AddString(name, v string) *Properties {
	return p.put(appendTruncatedUTF(append(p.begin(name), 0, propertyString), v))
}

func (p *Properties) add(name string, v jms.Value) *Properties {
	return p.put(v.AppendPrimitive(append(p.begin(name), 0, propertyTypes[v.Kind])))
}

// begin returns the entries in p's own buffer, followed by the name of a new one.
func (p *Properties) begin(name string) []byte {
	if len(p.own) == 0 {
		p.own = append(p.own, p.entries...)
	}
	return appendTruncatedUTF(p.own, name)
}

func (p *Properties) put(entries []byte) *Properties {
	p.own, p.entries = entries, entries
	p.count++
	return p
}

func (p *Properties) append(dst []byte) []byte {
	if p.count == 0 {
		return dst
	}
	return append(appendPropertiesHeader(dst, p.count), p.entries...)
}

func appendPropertiesHeader(dst []byte, count int) []byte {
	return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(dst, propertiesVersion), uint32(count))
}
