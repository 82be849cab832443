package jms

import (
	"bytes"
	"fmt"
	"math"
	"strconv"
	"unicode/utf8"

	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/forward"
)

const maxPriority = 9

// Read replaces m with the view of a stored message, which it aliases. overlay is an encoded map of annotations that
// replace the stored ones, or nil. expires is the Expiration of a message that has a ttl but no expiry time. A message
// that has left its first queue has no Expiration, because clients would discard it.
//
// Read fails only if stored is malformed. Properties beyond MaxFields are left out.
func (m *Message) Read(stored, overlay []byte, expires int64) error {
	return m.read(stored, overlay, expires, 0)
}

// ReadNested is like Read, but a map whose values include maps and lists remains a map message.
func (m *Message) ReadNested(stored, overlay []byte, expires int64) error {
	return m.read(stored, overlay, expires, MaxNesting)
}

func (m *Message) read(stored, overlay []byte, expires int64, nesting int) error {
	m.Reset()
	s, err := message.ParseSections(stored, message.Limits{})
	if err != nil {
		return fmt.Errorf("read a stored message: %w", err)
	}
	h, _ := message.DecodeHeader(s.Header) // ParseSections has checked it
	m.Durable, m.Priority = h.Durable, min(h.Priority, maxPriority)
	if h.TTL.V != 0 {
		m.Expiration = expires
	}
	r := reader{m: m, nesting: nesting}
	r.properties(s.Properties)
	r.annotations(valuesOf(message.ScanMapSection(s.MessageAnnotations)), false)
	if len(overlay) > 0 {
		r.annotations(valuesOf(message.ScanMap(overlay)), true)
	}
	content := s.Bare[len(s.Properties):]
	restore := recordMatches(r.surrogates, content)
	if restore {
		content = bytes.Clone(content)
		s.ApplicationProperties, s.Body = content[:len(s.ApplicationProperties)], content[len(s.ApplicationProperties):]
	}
	r.applicationProperties(s.ApplicationProperties)
	if via, ok := m.Annotations.Take(message.ViaAnnotation); ok {
		m.Properties.Take(propertyVia)
		m.Properties.Add(m.Keep(propertyVia), via)
	}
	r.body(&s)
	if restore {
		restoreSurrogates(r.surrogates, content)
	}
	return nil
}

// reader holds what Read learns from the head of a message for reading its content.
type reader struct {
	m           *Message
	declared    message.Opt[BodyType]
	contentType []byte
	surrogates  []byte
	// nesting is how deep maps and lists may nest in a map message.
	nesting int
}

// values is a series of encoded AMQP values.
type values []byte

func valuesOf(c message.Cursor, _ uint32) values { return c.Rest() }

// encodedNull is the value null. Read only.
var encodedNull = message.Encoded{message.CodeNull}

// next removes the first value. At the end, and at a malformed value, it returns null and leaves v empty.
func (v *values) next() message.Encoded {
	if len(*v) == 0 {
		return encodedNull
	}
	size, err := 1, error(nil)
	if (*v)[0] != message.CodeNull {
		size, err = message.SkipValue(*v, message.Limits{})
	}
	if err != nil {
		*v = nil
		return encodedNull
	}
	first := (*v)[:size:size]
	*v = (*v)[size:]
	return message.Encoded(first)
}

func (v *values) nextText() []byte {
	text, _ := v.next().Text()
	return text
}

func (r *reader) properties(section []byte) {
	m, fields := r.m, valuesOf(message.ScanListSection(section))
	m.MessageID = m.readID(fields.next(), true)
	m.UserID = fields.nextText()
	m.To.Name = fields.nextText()
	m.JMSType = fields.nextText()
	m.ReplyTo.Name = fields.nextText()
	correlation := fields.next()
	m.CorrelationID = m.readID(correlation, false)
	if isBinary(correlation) {
		m.CorrelationBytes, _ = correlation.Text()
	}
	r.contentType = fields.nextText()
	if t := string(r.contentType); t != contentBytes && t != contentObject {
		m.ContentType = r.contentType
	}
	fields.next() // content-encoding
	if at := fields.next().Integer(); at != 0 {
		m.Expiration = at
	}
	m.Timestamp = fields.next().Integer()
	m.GroupID = fields.nextText()
	if sequence := fields.next(); !sequence.IsNull() {
		m.GroupSequence = message.Some(int32(sequence.Uint()))
	}
}

// maxAnnotations limits Message.Annotations, which an overlay searches once for each of its entries.
const maxAnnotations = 4 << 10

func (r *reader) annotations(entries values, isOverlay bool) {
	m := r.m
	for len(entries) > 0 {
		name := entries.next().Name()
		encoded := entries.next()
		v, ok := m.readValue(encoded)
		switch string(name) {
		case annotationType:
			if v.IsInteger() && v.Bits >= 0 && v.Bits <= int64(BodyText) {
				r.declared = message.Some(BodyType(v.Bits))
			}
		case annotationTo:
			m.To.Kind = destinationKind(v)
		case annotationReplyTo:
			m.ReplyTo.Kind = destinationKind(v)
		case forward.DeliveryTime:
			if v.IsInteger() {
				m.DeliveryTime = max(0, v.Bits)
			}
		case annotationSurrogates:
			r.surrogates = v.Data
		case forward.DeathAnnotation:
			m.Failure = latestFailure(encoded)
			if isOverlay && !forward.KeepsExpiry(encoded) {
				m.Expiration = 0
			}
		default:
			if isOverlay {
				m.Annotations.Take(string(name))
			}
			if ok && name != nil && (isOverlay || len(m.Annotations) < maxAnnotations) {
				m.Annotations.Add(name, v)
			}
		}
	}
}

// latestFailure returns the description in the last of a list of deaths, or nil.
func latestFailure(deaths message.Encoded) (text []byte) {
	for items := valuesOf(message.ScanList(deaths)); len(items) > 0; {
		text = items.next().Lookup("description").Name()
	}
	return text
}

func destinationKind(v Value) DestinationKind {
	if !v.IsInteger() || v.Bits < 0 || v.Bits > int64(TemporaryTopic-Queue) {
		return UnknownKind
	}
	return Queue + DestinationKind(v.Bits)
}

func (r *reader) applicationProperties(section []byte) {
	m, entries := r.m, valuesOf(message.ScanMapSection(section))
	for len(entries) > 0 && len(m.Properties) < MaxFields {
		name, encoded := entries.nextText(), entries.next()
		v, ok := m.readValue(encoded)
		if !ok {
			v = Bytes(encoded)
		}
		m.Properties.Add(name, v)
	}
}

func isBinary(v message.Encoded) bool {
	return v[0] == message.CodeBinary8 || v[0] == message.CodeBinary32
}

// unsigned decodes a big-endian number of up to eight bytes.
func unsigned(b []byte) (n uint64) {
	for _, c := range b {
		n = n<<8 | uint64(c)
	}
	return n
}

// primitiveKinds has the kinds of the constructors that are followed by the same bytes as Java writes. Read only.
var primitiveKinds = [256]Kind{
	message.CodeBoolean: KindBool, message.CodeByte: KindByte, message.CodeShort: KindShort, message.CodeInt: KindInt,
	message.CodeLong: KindLong, message.CodeTimestamp: KindLong, message.CodeFloat: KindFloat,
	message.CodeDouble: KindDouble,
}

// readValue converts a valid AMQP value, and reports false if JMS has no type for it.
func (m *Message) readValue(v message.Encoded) (Value, bool) {
	if kind := primitiveKinds[v[0]]; kind != KindNull {
		return Primitive(kind, v[1:]), true
	}
	if data, ok := v.Text(); ok && isBinary(v) {
		return Bytes(data), true
	} else if ok {
		return String(data), true
	}
	switch v[0] {
	case message.CodeNull:
		return Value{}, true
	case message.CodeTrue, message.CodeFalse:
		return Bool(v[0] == message.CodeTrue), true
	case message.CodeInt8:
		return Int(int32(int8(v[1]))), true
	case message.CodeLong8:
		return Long(int64(int8(v[1]))), true
	case message.CodeUbyte:
		return Short(int16(v[1])), true
	case message.CodeUshort:
		return Int(int32(unsigned(v[1:]))), true
	case message.CodeUint0, message.CodeUint8, message.CodeUint, message.CodeUlong0, message.CodeUlong8,
		message.CodeUlong:
		n := unsigned(v[1:])
		if n > math.MaxInt64 {
			return String(m.Commit(strconv.AppendUint(m.Scratch(), n, 10))), true
		}
		return Long(int64(n)), true
	case codeChar:
		r := unsigned(v[1:])
		if r > math.MaxUint16 {
			return String(m.Commit(utf8.AppendRune(m.Scratch(), rune(r)))), true
		}
		return Char(uint16(r)), true
	case message.CodeUUID:
		return String(m.Commit(AppendUUID(m.Scratch(), [16]byte(v[1:])))), true
	}
	return Value{}, false
}
