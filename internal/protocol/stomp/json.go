package stomp

import (
	"encoding/json"
	"fmt"
	"math"

	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/jms"
)

// structureAsJSON returns the body of a message that is neither text nor bytes, as JSON. It returns nil for any other
// message, and for an AMQP value that exceeds the limits of decoding.
func structureAsJSON(m *jms.Message, stored []byte) []byte {
	var value any
	switch {
	case m.Type == jms.BodyMap, m.Type == jms.BodyStream:
		value = itemsForJSON(m)
	case m.Type == jms.BodyBytes && len(m.Body) > 0 && m.Body[0] == message.CodeDescribed:
		// This may be the encoded section of a value that JMS cannot express, such as a nested map.
		s, err := message.ParseSections(stored, message.Limits{})
		if err != nil || s.BodyKind != message.BodyValue {
			return nil
		}
		decoded, err := s.Value(message.Limits{})
		if _, binary := decoded.([]byte); err != nil || binary {
			return nil
		}
		value = forJSON(decoded)
	default:
		return nil
	}
	body, _ := json.Marshal(value) // it is nil for a value that JSON cannot express
	return body
}

// itemsForJSON turns a map message into an object, and a stream message into an array.
func itemsForJSON(m *jms.Message) any {
	object, array := map[string]any{}, []any{}
	for _, item := range m.Items {
		text := valueText(item.Value)
		var value any = text
		switch item.Value.Kind {
		case jms.KindNull:
			value = nil
		case jms.KindString, jms.KindBytes, jms.KindChar:
		default:
			if json.Valid([]byte(text)) { // NaN and the infinities stay strings
				value = json.RawMessage(text)
			}
		}
		object[textOf(item.Name)], array = value, append(array, value)
	}
	if m.Type == jms.BodyMap {
		return object
	}
	return array
}

// forJSON replaces the parts of an AMQP value that package json would refuse or garble.
func forJSON(v any) any {
	switch x := v.(type) {
	case message.Map:
		object := make(map[string]any, len(x))
		for _, pair := range x {
			object[fmt.Sprint(forJSON(pair.Key))] = forJSON(pair.Value)
		}
		return object
	case message.List:
		array := make([]any, len(x))
		for i := range x {
			array[i] = forJSON(x[i])
		}
		return array
	case message.Array:
		return forJSON(message.List(x.Items))
	case message.UUID:
		return string(jms.AppendUUID(nil, x))
	case message.Char:
		return string(rune(x))
	case float64:
		if math.IsNaN(x) || math.IsInf(x, 0) {
			return fmt.Sprint(x)
		}
	}
	return v
}
