package jms

import (
	"encoding/binary"
	"math"
	"slices"
	"unicode/utf8"

	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/forward"
)

// serializedNull is the Java stream of a null object, which is how Qpid JMS sends an object message without a body.
const serializedNull = "\xac\xed\x00\x05\x70"

// Append appends the stored form of m. The result is well-formed whatever m holds, because invalid text is repaired.
// It moves the property _ONCEMQ_VIA to m's annotations.
func (m *Message) Append(dst []byte) []byte {
	if via, ok := m.Properties.Take(propertyVia); ok {
		m.Annotations.Add(m.Keep(message.ViaAnnotation), via)
	}
	start := len(dst)
	dst = m.appendHead(slices.Grow(dst, m.encodedSize()), nil)
	w := contentWriter{buf: dst, start: len(dst)}
	w.content(m)
	if w.surrogates == nil {
		return w.buf
	}
	return slices.Replace(w.buf, start, w.start, m.appendHead(nil, w.surrogateRecord())...)
}

// encodedSize returns enough bytes for the stored form of a message whose text is valid.
func (m *Message) encodedSize() int {
	const fixed = 288 // descriptors, sizes, times, the content type and the names of annotations
	return fixed + len(m.MessageID) + len(m.CorrelationID) + len(m.CorrelationBytes) + len(m.JMSType) +
		len(m.GroupID) + len(m.UserID) + len(m.To.Name) + len(m.ReplyTo.Name) + len(m.Body) + len(m.ContentType) +
		m.Properties.encodedSize() + m.Annotations.encodedSize() + m.Items.encodedSize()
}

// appendHead appends the header, the message annotations and the properties section.
func (m *Message) appendHead(dst, surrogates []byte) []byte {
	h := message.Header{Durable: m.Durable, Priority: m.Priority}
	// The state prefers a ttl to the expiry time, so the sender's clock does not have to agree with the cluster's.
	if m.Timestamp > 0 && m.Expiration > m.Timestamp && m.Expiration-m.Timestamp <= math.MaxUint32 {
		h.TTL = message.Some(uint32(m.Expiration - m.Timestamp))
	}
	return m.appendProperties(m.appendAnnotations(message.AppendHeader(dst, &h), surrogates))
}

func (m *Message) appendAnnotations(dst, surrogates []byte) []byte {
	w := contentWriter{buf: dst}
	at, count := w.open(message.SectionMessageAnnotations), 0
	add := func(name string, v Value) {
		w.buf = appendSized(w.buf, message.CodeSymbol8, name)
		w.value(v)
		count += 2
	}
	add(annotationType, Byte(int8(m.Type)))
	if m.To.Kind != UnknownKind {
		add(annotationTo, Byte(int8(m.To.Kind-Queue)))
	}
	if m.ReplyTo.Name != nil && m.ReplyTo.Kind != UnknownKind {
		add(annotationReplyTo, Byte(int8(m.ReplyTo.Kind-Queue)))
	}
	if m.DeliveryTime > 0 {
		add(forward.DeliveryTime, Long(m.DeliveryTime))
	}
	if surrogates != nil {
		add(annotationSurrogates, Bytes(surrogates))
	}
	for _, f := range m.Annotations {
		if plainPrefix(f.Name) == len(f.Name) {
			add(string(f.Name), f.Value)
		}
	}
	w.close(at, count, message.CodeMap8)
	return w.buf
}

func (m *Message) appendProperties(dst []byte) []byte {
	w := message.NewListWriter(dst, message.SectionProperties)
	putID(&w, m.MessageID)
	w.Bin(m.UserID)
	putString(&w, m.To.Name)
	putString(&w, m.JMSType)
	putString(&w, m.ReplyTo.Name)
	if m.CorrelationBytes != nil {
		w.Bin(m.CorrelationBytes)
	} else {
		putID(&w, m.CorrelationID)
	}
	switch {
	case m.ContentType != nil:
		w.Put(appendSized(w.Buffer(), message.CodeSymbol8, m.ContentType))
	case m.Type == BodyBytes:
		w.NeedSym(contentBytes)
	case m.Type == BodyObject:
		w.NeedSym(contentObject)
	default:
		w.Null()
	}
	w.Null() // content-encoding
	w.OptTimestamp(message.Opt[message.Timestamp]{V: message.Timestamp(m.Expiration), Set: m.Expiration != 0})
	w.OptTimestamp(message.Opt[message.Timestamp]{V: message.Timestamp(m.Timestamp), Set: m.Timestamp != 0})
	putString(&w, m.GroupID)
	w.OptUint(message.Opt[uint32]{V: uint32(m.GroupSequence.V), Set: m.GroupSequence.Set})
	return w.Close()
}

func putID(w *message.ListWriter, id []byte) {
	if id == nil {
		w.Null()
		return
	}
	w.Put(appendID(w.Buffer(), id))
}

func putString(w *message.ListWriter, text []byte) {
	if text == nil {
		w.Null()
		return
	}
	w.Put(appendString(w.Buffer(), text))
}

func appendString(dst, text []byte) []byte {
	w := contentWriter{buf: dst}
	w.text(text)
	return w.buf
}

// appendSized appends a string, symbol or binary. small is its constructor with a size of one byte.
func appendSized[T string | []byte](dst []byte, small byte, data T) []byte {
	if len(data) <= math.MaxUint8 {
		return append(append(dst, small, byte(len(data))), data...)
	}
	return append(binary.BigEndian.AppendUint32(append(dst, small+0x10), uint32(len(data))), data...)
}

// contentWriter encodes JMS values as AMQP values.
type contentWriter struct {
	buf []byte
	// start is the offset in buf that the entries of surrogates count from.
	start      int
	surrogates []byte
}

// content writes the application properties and the body.
func (w *contentWriter) content(m *Message) {
	if len(m.Properties) > 0 {
		w.entries(message.SectionApplicationProperties, m.Properties)
	}
	switch {
	case m.Type == BodyMap:
		w.entries(message.SectionAMQPValue, m.Items)
	case m.Type == BodyStream:
		at := w.open(message.SectionAMQPSequence)
		for i := range m.Items {
			w.value(m.Items[i].Value)
		}
		w.close(at, len(m.Items), message.CodeList8)
	case m.Type == BodyText && m.Body == nil:
		w.buf = message.AppendAMQPValue(w.buf, nil)
	case m.Type == BodyText:
		w.buf = append(w.buf, message.CodeDescribed, message.CodeUlong8, message.SectionAMQPValue)
		w.text(m.Body)
	case m.Type == BodyObject && len(m.Body) == 0:
		w.buf = message.AppendData(w.buf, []byte(serializedNull))
	case m.Type != BodyNone || len(m.Body) > 0:
		w.buf = message.AppendData(w.buf, m.Body)
	}
}

func (w *contentWriter) entries(section byte, fields Fields) {
	at := w.open(section)
	count := 0
	for ; len(fields) > 0; count++ {
		fields = w.element(fields, true)
	}
	w.close(at, 2*count, message.CodeMap8)
}

// element writes the first field with all that is nested in it, and returns the remaining fields.
func (w *contentWriter) element(fields Fields, named bool) Fields {
	if named {
		w.text(fields[0].Name)
	}
	v, rest := fields[0].Value, fields[1:]
	if v.Kind != KindMap && v.Kind != KindList {
		w.value(v)
		return rest
	}
	at := len(w.buf)
	w.buf = append(w.buf, make([]byte, largeHeader)...)
	for range v.Bits {
		rest = w.element(rest, v.Kind == KindMap)
	}
	if v.Kind == KindMap {
		w.close(at, 2*int(v.Bits), message.CodeMap8)
	} else {
		w.close(at, int(v.Bits), message.CodeList8)
	}
	return rest
}

// largeHeader is the size of the constructor, size and count of a list or map in its large encoding.
const largeHeader = 9

// open begins a section that is a list or map, and returns its offset for close.
func (w *contentWriter) open(section byte) int {
	w.buf = append(w.buf, message.CodeDescribed, message.CodeUlong8, section, 0, 0, 0, 0, 0, 0, 0, 0, 0)
	return len(w.buf) - largeHeader
}

// close writes the header of a list or map. The small encoding moves the elements, so it is not used once the offset
// of a surrogate has been recorded.
func (w *contentWriter) close(at, count int, small byte) {
	elements := w.buf[at+largeHeader:]
	if len(elements) < math.MaxUint8 && w.surrogates == nil {
		w.buf = append(append(w.buf[:at], small, byte(len(elements)+1), byte(count)), elements...)
		return
	}
	w.buf[at] = small + 0x10
	binary.BigEndian.PutUint32(w.buf[at+1:], uint32(len(elements)+4))
	binary.BigEndian.PutUint32(w.buf[at+5:], uint32(count))
}

const codeChar = byte(message.TypeChar)

// primitiveCodes has the constructors that are followed by the same bytes as Java writes. Read only.
var primitiveCodes = [...]byte{
	KindNull: message.CodeNull, KindByte: message.CodeByte, KindShort: message.CodeShort, KindInt: message.CodeInt,
	KindLong: message.CodeLong, KindFloat: message.CodeFloat, KindDouble: message.CodeDouble,
}

func (w *contentWriter) value(v Value) {
	isSmall := v.Bits == int64(int8(v.Bits))
	switch {
	case v.Kind == KindString:
		w.text(v.Data)
	case v.Kind == KindBytes:
		w.buf = appendSized(w.buf, message.CodeBinary8, v.Data)
	case v.Kind == KindBool && v.Bits != 0:
		w.buf = append(w.buf, message.CodeTrue)
	case v.Kind == KindBool:
		w.buf = append(w.buf, message.CodeFalse)
	case v.Kind == KindChar:
		w.buf = v.AppendPrimitive(append(w.buf, codeChar, 0, 0))
	case v.Kind == KindInt && isSmall:
		w.buf = append(w.buf, message.CodeInt8, byte(v.Bits))
	case v.Kind == KindLong && isSmall:
		w.buf = append(w.buf, message.CodeLong8, byte(v.Bits))
	default:
		w.buf = v.AppendPrimitive(append(w.buf, primitiveCodes[v.Kind]))
	}
}

func (w *contentWriter) text(text []byte) {
	if utf8.Valid(text) {
		w.buf = appendSized(w.buf, message.CodeString8, text)
		return
	}
	w.buf = append(w.buf, message.CodeString32, 0, 0, 0, 0)
	at := len(w.buf)
	w.repair(text)
	binary.BigEndian.PutUint32(w.buf[at-4:], uint32(len(w.buf)-at))
}
