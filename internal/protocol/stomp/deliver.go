package stomp

import (
	"encoding/base64"
	"math"
	"strconv"
	"strings"

	"github.com/oncemq/oncemq/internal/message/jms"
)

// AddMessage adds the headers of m to a MESSAGE frame, and sets its body, which may alias that of m. stored is what m
// was read from. The caller has added the headers of the delivery, and reply-to.
func (f *Frame) AddMessage(m *jms.Message, stored []byte) {
	contentType := string(m.ContentType)
	f.Body = m.Body
	if body := structureAsJSON(m, stored); body != nil {
		f.Body, contentType = body, "application/json"
	}
	f.Add(contentLength, strconv.Itoa(len(f.Body)))
	if m.Type == jms.BodyText {
		f.Add("amq-msg-type", "text")
	}
	f.Add("content-type", contentType)
	f.Add(messageID, textOf(m.MessageID))
	f.Add("correlation-id", textOf(m.CorrelationID))
	f.Add("type", textOf(m.JMSType))
	f.Add("JMSXUserID", textOf(m.UserID))
	f.Add("JMSXGroupID", textOf(m.GroupID))
	if m.GroupSequence.Set {
		f.Add("JMSXGroupSeq", strconv.Itoa(int(m.GroupSequence.V)))
	}
	f.Add("priority", strconv.Itoa(int(m.Priority)))
	f.Add("persistent", strconv.FormatBool(m.Durable))
	f.Add("expires", strconv.FormatInt(m.Expiration, 10))
	if _, own := m.Properties.Get("timestamp"); !own && m.Timestamp != 0 {
		f.Add("timestamp", strconv.FormatInt(m.Timestamp, 10))
	}
	standard := Frame{Headers: f.Headers}
	for _, fields := range [...]*jms.Fields{&m.Annotations, &m.Properties} {
		for _, p := range *fields {
			name := textOf(p.Name)
			if name == "JMSXUserID" && fields == &m.Annotations { // any earlier consumer can add an annotation
				continue
			}
			if _, taken := standard.Lookup(name); !taken && name != "" && !describesFrame(name) &&
				p.Value.Kind != jms.KindNull {
				f.Headers = append(f.Headers, Header{name, valueText(p.Value)})
			}
		}
	}
}

// textOf returns JMS text as UTF-8, which cannot hold half of a surrogate pair.
func textOf(text []byte) string { return strings.ToValidUTF8(string(text), "\uFFFD") }

// valueText writes a value as a header's text. Bytes are in Base64.
func valueText(v jms.Value) string {
	switch v.Kind {
	case jms.KindString:
		return textOf(v.Data)
	case jms.KindBytes:
		return base64.StdEncoding.EncodeToString(v.Data)
	case jms.KindBool:
		return strconv.FormatBool(v.Bits != 0)
	case jms.KindChar:
		return string(rune(v.Bits))
	case jms.KindFloat:
		return strconv.FormatFloat(float64(math.Float32frombits(uint32(v.Bits))), 'g', -1, 32)
	case jms.KindDouble:
		return strconv.FormatFloat(math.Float64frombits(uint64(v.Bits)), 'g', -1, 64)
	default:
		return strconv.FormatInt(v.Bits, 10)
	}
}
