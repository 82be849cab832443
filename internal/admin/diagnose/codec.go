package diagnose

import (
	"cmp"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/input"
	"github.com/oncemq/oncemq/internal/message"
)

// These limit a description, because a sender chooses the values and a browser has to show them.
const (
	maxValueRunes = 2000
	maxValues     = 200
)

// typeNames has the AMQP names of the Go types that selectors can compare.
var typeNames = map[string]string{
	"string": "string", "bool": "boolean", "float32": "float", "float64": "double", "int8": "byte", "int16": "short",
	"int32": "int", "int64": "long", "uint8": "ubyte", "uint16": "ushort", "uint32": "uint", "uint64": "ulong",
}

// Describe implements [admin.Codec].
func (Service) Describe(queue string, m *adminapi.Message) adminapi.MessageDetail {
	decoded := Parse(m)
	d := adminapi.MessageDetail{Headers: shortValues(headersOf(decoded)), Annotations: shortValues(decoded.Annotations)}
	d.BodyType, d.Body = bodyOf(decoded)
	d.Message = summarize(queue, m, decoded, string(d.Body[:min(len(d.Body), 256)]))
	d.Message.Properties = shortValues(decoded.Properties)
	d.PropertyTypes = map[string]string{}
	for name := range d.Message.Properties {
		d.PropertyTypes[name] = typeNames[fmt.Sprintf("%T", decoded.Properties[name])]
	}
	if d.Message.ID != nil {
		*d.Message.ID = shorten(*d.Message.ID)
	}
	return d
}

// Summarize implements [admin.Codec].
func (Service) Summarize(queue string, m *adminapi.Message) adminapi.MessageSummary {
	return Summarize(queue, m)
}

func shorten(text string) string {
	if short := fmt.Sprintf("%.*s", maxValueRunes, text); len(short) < len(text) {
		return short + "…"
	}
	return text
}

func shortValues(all map[string]any) map[string]string {
	shown := map[string]string{}
	for i, name := range slices.Sorted(maps.Keys(all)) {
		if i == maxValues {
			shown["…"] = fmt.Sprintf("%d more", len(all)-i)
			break
		}
		shown[shorten(name)] = shorten(fmt.Sprint(all[name]))
	}
	return shown
}

func headersOf(m *oncemq.Message) map[string]any {
	headers := map[string]any{
		"duplicate-id": m.DuplicateID, "user-id": string(m.UserID), "to": m.To, "subject": m.Subject,
		"reply-to": m.ReplyTo, "content-type": m.ContentType, "content-encoding": m.ContentEncoding,
		"group-id": m.GroupID, "reply-to-group-id": m.ReplyToGroupID, "durable": !m.Transient,
	}
	for name, t := range map[string]time.Time{"created": m.CreatedAt, "expires": m.ExpiresAt, "due": m.DeliveryTime} {
		if !t.IsZero() {
			headers[name] = t.UTC().Format(time.RFC3339Nano)
		}
	}
	if m.CorrelationID != nil {
		headers["correlation-id"] = idText(m.CorrelationID)
	}
	if m.HasPriority {
		headers["priority"] = m.Priority
	}
	if m.TTL != 0 {
		headers["ttl"] = m.TTL
	}
	if m.GroupSequence != 0 {
		headers["group-sequence"] = m.GroupSequence
	}
	maps.DeleteFunc(headers, func(_ string, v any) bool { return v == "" })
	return headers
}

// withTextKeys returns a copy of an AMQP value whose maps JSON can hold.
func withTextKeys(value any) any {
	switch v := value.(type) {
	case message.Map:
		converted := make(map[string]any, len(v))
		for _, pair := range v {
			converted[fmt.Sprint(pair.Key)] = withTextKeys(pair.Value)
		}
		return converted
	case []any:
		converted := make([]any, len(v))
		for i, item := range v {
			converted[i] = withTextKeys(item)
		}
		return converted
	}
	return value
}

// bodyOf returns the values of MessageDetail.BodyType and Body.
func bodyOf(m *oncemq.Message) (kind string, body []byte) {
	value := m.Value
	if m.Sequence != nil {
		value = m.Sequence
	}
	switch v := value.(type) {
	case nil:
		if m.Data == nil {
			return "none", []byte{}
		}
		return "binary", m.Data
	case string:
		return "text", []byte(v)
	case []byte:
		return "binary", v
	}
	text, err := json.Marshal(withTextKeys(value))
	if err != nil { // JSON has no NaN
		text = fmt.Append(nil, value)
	}
	return "value", text
}

// PropertyValue returns what a person means by a property's text: an integer if it is written like one.
func PropertyValue(text string) any {
	if n, err := strconv.ParseInt(text, 10, 64); err == nil && strconv.FormatInt(n, 10) == text {
		return n
	}
	return text
}

// MaxPriority is the highest priority that a queue tells apart.
const MaxPriority = 9

// Compose implements [admin.Codec].
func (Service) Compose(t *adminapi.TextMessage) (encoded []byte, err error) {
	m := oncemq.NewText(t.Body)
	m.ID = cmp.Or(t.ID, "ID:"+rand.Text())
	m.DuplicateID = t.DuplicateID
	m.CreatedAt = time.Now()
	m.ReplyTo = t.ReplyTo
	m.GroupID = t.GroupID
	if t.CorrelationID != "" {
		m.CorrelationID = t.CorrelationID
	}
	if t.Priority != nil {
		m.Priority, m.HasPriority = *t.Priority, true
	}
	if m.Priority > MaxPriority {
		return nil, fmt.Errorf("priority %d: want 0 to %d", m.Priority, MaxPriority)
	}
	m.Properties = map[string]any{}
	for name, text := range t.Properties {
		m.Properties[name] = PropertyValue(text)
	}
	if m.TTL, err = input.Duration(cmp.Or(t.TTL, "0s")); err != nil {
		return nil, fmt.Errorf("ttl %.60q: %w", t.TTL, err)
	}
	if m.DeliveryDelay, err = input.Duration(cmp.Or(t.Delay, "0s")); err != nil {
		return nil, fmt.Errorf("delay %.60q: %w", t.Delay, err)
	}
	return m.MarshalBinary()
}
