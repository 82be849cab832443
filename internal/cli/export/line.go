package export

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"reflect"
	"strings"

	"github.com/oncemq/oncemq/internal/input"
	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/jms"
)

// line is the JSON form of a message. Absent sections are omitted.
type line struct {
	// Queue, Position, DeliveryCount, Held and Arrived describe the message's place in its queue. An import
	// ignores them.
	Queue         string `json:"queue,omitempty"`
	Position      count  `json:"position,omitempty"`
	DeliveryCount count  `json:"delivery-count,omitempty"`
	Held          bool   `json:"held,omitempty"`
	Arrived       string `json:"arrived,omitempty"`

	Header                map[string]any `json:"header,omitempty"`
	DeliveryAnnotations   any            `json:"delivery-annotations,omitempty"`
	MessageAnnotations    any            `json:"message-annotations,omitempty"`
	Properties            map[string]any `json:"properties,omitempty"`
	ApplicationProperties any            `json:"application-properties,omitempty"`
	// Data (in base64) and Sequence have one element per section. Value wraps its value in an object, because
	// null is a valid body.
	Data     []string   `json:"data,omitempty"`
	Sequence []any      `json:"sequence,omitempty"`
	Value    *valueBody `json:"value,omitempty"`
	Footer   any        `json:"footer,omitempty"`
	// Encoded is the message in wire format. It is set if the sections above cannot represent the message
	// exactly, and then takes precedence over them.
	Encoded string `json:"encoded,omitempty"`
}

// count is a number that may be written in quotes.
type count uint64

// UnmarshalJSON implements json.Unmarshaler.
func (c *count) UnmarshalJSON(text []byte) error {
	n, err := input.Number(string(text))
	if err != nil && string(text) != "null" {
		return fmt.Errorf("%.100s: %w", text, err)
	}
	*c = count(n)
	return nil
}

// valueBody is an amqp-value body.
type valueBody struct {
	Is any `json:"is"`
}

// The field names of the two sections that are lists, in wire order.
var (
	headerFields     = []string{"durable", "priority", "ttl", "first-acquirer", "delivery-count"}
	propertiesFields = []string{
		"message-id", "user-id", "to", "subject", "reply-to", "correlation-id", "content-type", "content-encoding", "absolute-expiry-time",
		"creation-time", "group-id", "group-sequence", "reply-to-group-id",
	}
)

// limits is generous, because the broker has already accepted these messages.
var limits = msgcodec.Limits{MaxBytes: 256 << 20, MaxElements: 1 << 24}

// section is one section of a message, decoded.
type section struct {
	code  uint64
	value any
}

// sections decodes a message. Trailing null fields of a list are removed, so that equivalent messages compare
// equal.
func sections(message []byte) (all []section, err error) {
	for len(message) > 0 {
		v, n, err := msgcodec.DecodeValue(message, limits)
		if err != nil {
			return nil, err
		}
		message = message[n:]
		d, ok := v.(*msgcodec.Described)
		if !ok {
			return nil, fmt.Errorf("%w: a section without a descriptor", errValue)
		}
		code, known := msgcodec.SectionCode(d.Descriptor)
		if !known {
			return nil, fmt.Errorf("%w: a section %v", errValue, d.Descriptor)
		}
		if l, ok := d.Value.(msgcodec.List); ok && (code == msgcodec.SectionHeader || code == msgcodec.SectionProperties) {
			for len(l) > 0 && l[len(l)-1] == nil {
				l = l[:len(l)-1]
			}
			d.Value = l
		}
		all = append(all, section{code, d.Value})
	}
	return all, nil
}

// encode returns the JSON line for a message whose place in the queue is in l. It adds the wire format if the
// JSON sections cannot represent the message exactly.
func (l line) encode(message []byte) ([]byte, error) {
	exact := l
	all, err := sections(message)
	if err == nil {
		err = exact.setSections(all)
	}
	if err == nil {
		if text, same := exact.roundTrips(message, all); same {
			return text, nil
		}
	} else {
		exact = l
	}
	exact.Encoded = base64.StdEncoding.EncodeToString(message)
	return json.Marshal(&exact)
}

// roundTrips returns the line's JSON text and reports whether it decodes to the same message.
func (l *line) roundTrips(message []byte, all []section) (text []byte, same bool) {
	text, err := json.Marshal(l)
	if err != nil {
		return nil, false
	}
	read, err := parse(text)
	if err != nil {
		return nil, false
	}
	again, err := read.message()
	if err != nil || bytes.Equal(again, message) {
		return text, err == nil
	}
	back, err := sections(again)
	return text, err == nil && reflect.DeepEqual(all, back) && sameInJMS(message, again)
}

// sameInJMS reports whether JMS consumers get the same content from two encodings of one message. They get the encoding
// itself of a value that JMS has no type for, and half of a surrogate pair is recorded by its offset.
func sameInJMS(a, b []byte) bool {
	var x, y jms.Message
	if x.Read(a, nil, 0) != nil {
		return true // no consumer can get it
	}
	return y.Read(b, nil, 0) == nil && bytes.Equal(x.Body, y.Body) && reflect.DeepEqual(x.Items, y.Items) &&
		reflect.DeepEqual(x.Properties, y.Properties)
}

func (l *line) setSections(all []section) error {
	for _, s := range all {
		var m msgcodec.Map
		var list msgcodec.List
		ok := true
		switch s.code {
		case msgcodec.SectionHeader, msgcodec.SectionProperties, msgcodec.SectionAMQPSequence:
			list, ok = s.value.(msgcodec.List)
		case msgcodec.SectionData, msgcodec.SectionAMQPValue:
		default:
			m, ok = s.value.(msgcodec.Map)
		}
		if !ok {
			return fmt.Errorf("%w: a section of another type", errValue)
		}
		var err error
		switch s.code {
		case msgcodec.SectionHeader:
			l.Header, err = named(headerFields, list)
		case msgcodec.SectionProperties:
			l.Properties, err = named(propertiesFields, list)
		case msgcodec.SectionDeliveryAnnotations:
			l.DeliveryAnnotations = typedMap(m)
		case msgcodec.SectionMessageAnnotations:
			l.MessageAnnotations = typedMap(m)
		case msgcodec.SectionApplicationProperties:
			l.ApplicationProperties = typedMap(m)
		case msgcodec.SectionFooter:
			l.Footer = typedMap(m)
		case msgcodec.SectionAMQPSequence:
			l.Sequence = append(l.Sequence, typedList(list))
		case msgcodec.SectionAMQPValue:
			l.Value = &valueBody{typed(s.value)}
		case msgcodec.SectionData:
			b, ok := s.value.([]byte)
			if !ok {
				return fmt.Errorf("%w: data that isn't binary", errValue)
			}
			l.Data = append(l.Data, base64.StdEncoding.EncodeToString(b))
		default:
			return fmt.Errorf("%w: a section %#x", errValue, s.code)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// named returns the fields of a list by name. An empty list gives an empty object.
func named(names []string, list msgcodec.List) (map[string]any, error) {
	if len(list) > len(names) {
		return nil, fmt.Errorf("%w: %d fields of %d", errValue, len(list), len(names))
	}
	all := map[string]any{}
	for i, v := range list {
		if v != nil {
			all[names[i]] = typed(v)
		}
	}
	return all, nil
}

// parse reads a line.
func parse(text []byte) (l line, err error) {
	err = input.JSON(text, &l)
	return l, err
}

// decodeBase64 reads the value of key.
func decodeBase64(key, text string) ([]byte, error) {
	b, err := base64.StdEncoding.DecodeString(input.Trim(text))
	if err != nil {
		return nil, fmt.Errorf(`%w: %q must be base64 (%w); for a text body write {"value":{"is":"text"}}`,
			errValue, key, err)
	}
	return b, nil
}

// message encodes what the line holds.
func (l *line) message() ([]byte, error) {
	if l.Encoded != "" {
		return decodeBase64("encoded", l.Encoded)
	}
	e := encoder{}
	e.fields(msgcodec.SectionHeader, headerFields, l.Header)
	e.pairs(msgcodec.SectionDeliveryAnnotations, l.DeliveryAnnotations)
	e.pairs(msgcodec.SectionMessageAnnotations, l.MessageAnnotations)
	e.fields(msgcodec.SectionProperties, propertiesFields, l.Properties)
	e.pairs(msgcodec.SectionApplicationProperties, l.ApplicationProperties)
	for _, text := range l.Data {
		b, err := decodeBase64("data", text)
		e.add(msgcodec.SectionData, b, err)
	}
	for _, x := range l.Sequence {
		list, err := untypedList(x)
		e.add(msgcodec.SectionAMQPSequence, msgcodec.List(list), err)
	}
	if l.Value != nil {
		v, err := untyped(l.Value.Is)
		e.add(msgcodec.SectionAMQPValue, v, err)
	}
	e.pairs(msgcodec.SectionFooter, l.Footer)
	return e.b, e.err
}

// encoder encodes sections and keeps the first error.
type encoder struct {
	b   []byte
	err error
}

func (e *encoder) add(code uint64, v any, err error) {
	if err == nil {
		err = msgcodec.CheckValue(v)
	}
	if e.err == nil {
		e.err = err
	}
	if e.err == nil {
		e.b = msgcodec.AppendValue(e.b, &msgcodec.Described{Descriptor: code, Value: v})
	}
}

// pairs adds a section that is a map, if there is one.
func (e *encoder) pairs(code uint64, v any) {
	if v == nil {
		return
	}
	m, err := untypedMap(v)
	e.add(code, m, err)
}

// fields adds a section that is a list, if there is one.
func (e *encoder) fields(code uint64, names []string, fields map[string]any) {
	if fields == nil {
		return
	}
	list, found := msgcodec.List{}, 0
	for i, name := range names {
		v, ok := fields[name]
		if !ok {
			continue
		}
		found++
		x, err := untyped(v)
		if err != nil && e.err == nil {
			e.err = err
		}
		for len(list) < i {
			list = append(list, nil)
		}
		list = append(list, x)
	}
	if found != len(fields) && e.err == nil {
		e.err = fmt.Errorf("%w: a field that isn't one of %s", errValue, strings.Join(names, ", "))
	}
	e.add(code, list, nil)
}
