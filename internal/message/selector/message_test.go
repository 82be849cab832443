package selector

import (
	"encoding/binary"
	"math"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/message"
)

// The AMQP types that have no counterpart among Go's built-in types.
type (
	symbol    string
	timestamp int64
	uuid      [16]byte
	char      rune
	// raw is an encoded value.
	raw []byte
)

// encode encodes a Go value as the corresponding AMQP type, and nil as null.
func encode(v any) []byte {
	be := binary.BigEndian
	switch v := v.(type) {
	case nil:
		return []byte{message.CodeNull}
	case bool:
		if v {
			return []byte{message.CodeTrue}
		}
		return []byte{message.CodeFalse}
	case int8:
		return []byte{message.CodeByte, byte(v)}
	case uint8:
		return []byte{message.CodeUbyte, v}
	case int16:
		return be.AppendUint16([]byte{message.CodeShort}, uint16(v))
	case uint16:
		return be.AppendUint16([]byte{message.CodeUshort}, v)
	case int32:
		return be.AppendUint32([]byte{message.CodeInt}, uint32(v))
	case uint32:
		return be.AppendUint32([]byte{message.CodeUint}, v)
	case int:
		return encode(int64(v))
	case int64:
		return be.AppendUint64([]byte{message.CodeLong}, uint64(v))
	case uint64:
		return be.AppendUint64([]byte{message.CodeUlong}, v)
	case timestamp:
		return be.AppendUint64([]byte{message.CodeTimestamp}, uint64(v))
	case float32:
		return be.AppendUint32([]byte{message.CodeFloat}, math.Float32bits(v))
	case float64:
		return be.AppendUint64([]byte{message.CodeDouble}, math.Float64bits(v))
	case char:
		return be.AppendUint32([]byte{0x73}, uint32(v))
	case uuid:
		return append([]byte{message.CodeUUID}, v[:]...)
	case raw:
		return v
	case string:
		return variable(message.CodeString8, message.CodeString32, v)
	case symbol:
		return variable(message.CodeSymbol8, message.CodeSymbol32, string(v))
	case []byte:
		return variable(message.CodeBinary8, message.CodeBinary32, string(v))
	}
	panic("a type that the tests don't encode")
}

func variable(code8, code32 byte, s string) []byte {
	if len(s) < 256 {
		return append([]byte{code8, byte(len(s))}, s...)
	}
	return append(binary.BigEndian.AppendUint32([]byte{code32}, uint32(len(s))), s...)
}

// section encodes a section that is a list or map of the given elements.
func section(descriptor, code byte, elements ...any) []byte {
	var body []byte
	for _, e := range elements {
		body = append(body, encode(e)...)
	}
	b := binary.BigEndian.AppendUint32([]byte{0, 0x53, descriptor, code}, uint32(len(body)+4))
	return append(binary.BigEndian.AppendUint32(b, uint32(len(elements))), body...)
}

func header(fields ...any) []byte       { return section(0x70, message.CodeList32, fields...) }
func annotations(pairs ...any) []byte   { return section(0x72, message.CodeMap32, pairs...) }
func properties(fields ...any) []byte   { return section(0x73, message.CodeList32, fields...) }
func applications(pairs ...any) []byte  { return section(0x74, message.CodeMap32, pairs...) }
func withProperties(ps ...any) *Message { return &Message{ApplicationProperties: applications(ps...)} }

// result evaluates text for m. It also checks that encoding and decoding leave the parsed form unchanged.
func result(t testing.TB, text string, m *Message) cond {
	t.Helper()
	parsed, err := Parse(text)
	if err != nil {
		t.Errorf("%.80s: %v", text, err)
		return condFalse
	}
	s, err := Decode(parsed.AppendTo(nil))
	if err != nil {
		t.Errorf("%.80s: %v", text, err)
		return condFalse
	}
	if a, b := string(parsed.AppendTo(nil)), string(s.AppendTo(nil)); a != b {
		t.Errorf("%.80s: form %x became %x", text, a, b)
	}
	checkKey(t, s, m)
	s.fill(m)
	c := s.run()
	if s.Match(m) != (c == condTrue) || parsed.Match(m) != (c == condTrue) || s.Match(m) != (c == condTrue) {
		t.Errorf("%.80s: evaluated to %s, but Match says otherwise", text, c)
	}
	return c
}

// String returns the name of a condition.
func (c cond) String() string { return [...]string{"false", "unknown", "true"}[c] }

func condNamed(s string) cond { return cond(strings.Index("FUT", s)) }
