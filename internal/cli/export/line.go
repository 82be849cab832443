package export

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/input"
	msgcodec "github.com/oncemq/oncemq/internal/message"
)

// line is a message as a line of JSON. Sections that the message doesn't have are left out.
type line struct {
	// Queue, Position, DeliveryCount, Held and Arrived say where it was; an import passes over them.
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
	// Data has an element for each section, in base64; Sequence likewise; Value is an object around the value, as null is one.
	Data     []string `json:"data,omitempty"`
	Sequence []any    `json:"sequence,omitempty"`
	Value    *valued  `json:"value,omitempty"`
	Footer   any      `json:"footer,omitempty"`
	// Encoded is the message as it stood on the wire, where the sections above don't say it exactly. It counts, and they don't.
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

// valued is the body that is one value.
type valued struct {
	Is any `json:"is"`
}

// The names of the fields of the two sections that are lists, in their order.
var (
	headerFields     = []string{"durable", "priority", "ttl", "first-acquirer", "delivery-count"}
	propertiesFields = []string{
		"message-id", "user-id", "to", "subject", "reply-to", "correlation-id", "content-type", "content-encoding", "absolute-expiry-time",
		"creation-time", "group-id", "group-sequence", "reply-to-group-id",
	}
)

// limits are for messages that the broker has taken.
var limits = msgcodec.Limits{MaxBytes: 256 << 20, MaxElements: 1 << 24}

// section is one section of a message, decoded.
type section struct {
	code  uint64
	value any
}

// sections decodes a message; absent fields at the end of a list are cut, so that equal messages are equal.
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

// write is the line of a message: l says where it was. What the sections of a line can't say exactly is added as it is.
func (l line) write(message, overlay []byte) ([]byte, error) {
	message = unmarkRestored(message)
	if len(overlay) > 0 {
		var err error
		if message, err = annotated(message, overlay); err != nil {
			return nil, err
		}
	}
	exact := l
	all, err := sections(message)
	if err == nil {
		err = exact.setSections(all)
	}
	if err == nil {
		if text, same := exact.same(message, all); same {
			return text, nil
		}
	} else {
		exact = l
	}
	exact.Encoded = base64.StdEncoding.EncodeToString(message)
	return json.Marshal(&exact)
}

// same is the line's text, and whether it means the same message.
func (l *line) same(message []byte, all []section) (text []byte, same bool) {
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
	return text, err == nil && reflect.DeepEqual(all, back)
}

// annotated merges annotations that came later over those of the message. One that the broker has moved loses the
// expiry that it was sent with, as it does for consumers: otherwise it would expire as soon as it is imported.
func annotated(message, overlay []byte) ([]byte, error) {
	s, err := msgcodec.ParseSections(message, limits)
	if err != nil {
		return nil, err
	}
	v, _, err := msgcodec.DecodeValue(overlay, limits)
	over, ok := v.(msgcodec.Map)
	if err != nil || !ok {
		return nil, fmt.Errorf("%w: annotations of the broker", errValue)
	}
	stored, err := msgcodec.DecodeMessageAnnotations(s.MessageAnnotations, limits)
	if err != nil {
		return nil, err
	}
	deaths, moved := over.Lookup(command.DeathAnnotation)
	if sent, _ := stored.Lookup(command.DeathAnnotation); moved && !reflect.DeepEqual(deaths, sent) {
		s.Header, s.Properties = msgcodec.WithoutTTL(s.Header), msgcodec.WithoutExpiryTime(s.Properties)
	}
	for _, p := range over {
		at := slices.IndexFunc(stored, func(q msgcodec.Pair) bool { return reflect.DeepEqual(q.Key, p.Key) })
		if at < 0 {
			stored = append(stored, p)
		} else {
			stored[at] = p
		}
	}
	return slices.Concat(s.Header, s.DeliveryAnnotations, msgcodec.AppendMessageAnnotations(nil, stored), s.Properties,
		s.ApplicationProperties, s.Body, s.Footer), nil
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
			l.Value = &valued{typed(s.value)}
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

// named gives a list's fields their names; an empty list is an empty object.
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

// encoder encodes sections; the first error sticks.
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
