package core

import (
	"encoding/binary"
	"fmt"
	"iter"
	"math"

	"github.com/oncemq/oncemq/internal/message/jms"
)

// Properties holds typed values by name, in their wire encoding. It is a message's properties, or a map message's body.
// The zero value is empty.
//
// A value is nil, a bool, an int8, int16, int32 or int64, a float32 or float64, a string, a []byte, or a uint16 for
// Java's char.
type Properties struct {
	count   int32
	entries []byte
}

// Len returns the number of properties.
func (p Properties) Len() int { return int(p.count) }

// Add returns p with one more property. Like append, it may write to p's spare capacity, of which decoded Properties
// have none. It panics for a value of another type than those listed at Properties.
func (p Properties) Add(name string, value any) Properties {
	p.add([]byte(name), jmsValue(value))
	return p
}

func (p *Properties) add(name []byte, v jms.Value) {
	p.entries = appendValue(appendName(p.entries, name), v)
	p.count++
}

// Get returns the value of a property, and whether it exists.
func (p Properties) Get(name string) (any, bool) {
	if v, ok := p.find(name); ok {
		return goValue(v), true
	}
	return nil, false
}

// All iterates over the properties in wire order.
func (p Properties) All() iter.Seq2[string, any] {
	return func(yield func(string, any) bool) {
		for c := p.reader(); len(c.Rest) > 0; {
			name, v := readEntry(&c)
			if !yield(string(jms.AppendFromUTF16LE(nil, name)), goValue(v)) {
				return
			}
		}
	}
}

// find returns the first value with the given name. The Data of a string is still UTF-16.
func (p Properties) find(name string) (jms.Value, bool) {
	var buf [64]byte
	want := jms.AppendUTF16LE(buf[:0], []byte(name))
	for c := p.reader(); len(c.Rest) > 0; {
		if key, v := readEntry(&c); string(key) == string(want) {
			return v, true
		}
	}
	return jms.Value{}, false
}

// decode appends the properties to fields. Their text is kept in m's scratch memory.
func (p Properties) decode(fields *jms.Fields, m *jms.Message) {
	for c := p.reader(); len(c.Rest) > 0; {
		name, v := readEntry(&c)
		if v.Kind == jms.KindString {
			v.Data = m.FromUTF16LE(v.Data)
		}
		fields.Add(m.FromUTF16LE(name), v)
	}
}

func (p Properties) reader() coder { return newReader(p.entries) }

// readEntry consumes one property. Its name, and the Data of a string, are still UTF-16.
func readEntry(c *coder) (name []byte, v jms.Value) {
	name = c.encodedName()
	return name, readValue(c, c.Number(1))
}

// code checks every entry when it reads, so the other methods can rely on them.
func (p *Properties) code(c *coder) {
	if !c.present(p.count > 0) {
		return
	}
	c.int(&p.count)
	if !c.reading {
		c.out = append(c.out, p.entries...)
		return
	}
	if p.count < 0 || p.count > jms.MaxFields {
		c.Fail("properties have a wrong count")
	}
	entries := c.Rest
	for i := int32(0); i < p.count && !c.Failed(); i++ {
		readEntry(c)
	}
	if size := len(entries) - len(c.Rest); !c.Failed() && size > 0 {
		p.entries = entries[:size:size]
	} else {
		*p = Properties{}
	}
}

// appendFields appends fields in the encoding of Properties.
func appendFields(dst []byte, fields jms.Fields) []byte {
	dst = binary.BigEndian.AppendUint32(append(dst, 1), uint32(len(fields)))
	for i := range fields {
		dst = appendValue(appendName(dst, fields[i].Name), fields[i].Value)
	}
	return dst
}

func jmsValue(value any) jms.Value {
	switch v := value.(type) {
	case nil:
		return jms.Value{}
	case bool:
		return jms.Bool(v)
	case int8:
		return jms.Byte(v)
	case int16:
		return jms.Short(v)
	case uint16:
		return jms.Char(v)
	case int32:
		return jms.Int(v)
	case int64:
		return jms.Long(v)
	case float32:
		return jms.Float(v)
	case float64:
		return jms.Double(v)
	case string:
		return jms.String([]byte(v))
	case []byte:
		return jms.Bytes(v)
	default:
		panic(fmt.Sprintf("core: a property cannot be a %T", value))
	}
}

// goValue converts a result of readValue.
func goValue(v jms.Value) any {
	switch v.Kind {
	case jms.KindBool:
		return v.Bits != 0
	case jms.KindByte:
		return int8(v.Bits)
	case jms.KindShort:
		return int16(v.Bits)
	case jms.KindChar:
		return uint16(v.Bits)
	case jms.KindInt:
		return int32(v.Bits)
	case jms.KindLong:
		return v.Bits
	case jms.KindFloat:
		return math.Float32frombits(uint32(v.Bits))
	case jms.KindDouble:
		return math.Float64frombits(uint64(v.Bits))
	case jms.KindString:
		return string(jms.AppendFromUTF16LE(nil, v.Data))
	case jms.KindBytes:
		return v.Data
	default:
		return nil
	}
}
