package diagnose

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/forward"
)

// Parse decodes a stored message. It returns an empty one if the Go client cannot represent it.
func Parse(m *adminapi.Message) *oncemq.Message {
	decoded, _ := oncemq.ParseMessage(m.Encoded)
	return cmp.Or(decoded, new(oncemq.Message))
}

// BodyText returns the body of a message as text. Binary data is returned unchanged.
func BodyText(m *oncemq.Message) string {
	switch {
	case m.Value != nil:
		return fmt.Sprint(m.Value)
	case m.Sequence != nil:
		return fmt.Sprint(m.Sequence)
	}
	return string(m.Data)
}

// Summarize returns the summary of a message in the given queue.
func Summarize(queue string, m *adminapi.Message) adminapi.MessageSummary {
	decoded := Parse(m)
	return summarize(queue, m, decoded, BodyText(decoded))
}

func summarize(queue string, m *adminapi.Message, decoded *oncemq.Message, body string) adminapi.MessageSummary {
	s := adminapi.MessageSummary{
		Queue: queue, Position: strconv.FormatUint(m.Position, 10), Count: m.Count, Held: m.Held, Delayed: m.Delayed,
		Bytes: len(m.Encoded), Body: body, Properties: map[string]string{}, Deaths: Deaths(m), Arrived: m.Arrived,
	}
	if utf8.RuneCountInString(s.Body) > 60 {
		s.Body = fmt.Sprintf("%.59s…", s.Body)
	}
	for name, value := range decoded.Properties {
		s.Properties[name] = fmt.Sprint(value)
	}
	if decoded.ID != nil {
		id := idText(decoded.ID)
		s.ID = &id
	}
	last := LastDeath(s.Deaths)
	s.From = last.Queue
	s.Reason = last.Reason
	s.Description = last.Description
	if address, isHistory := command.CutHistory(queue); isHistory {
		summarizeRecord(&s, address, m.Overlay)
	}
	return s
}

// summarizeRecord makes a summary say how a message in a history has left its address.
func summarizeRecord(s *adminapi.MessageSummary, address string, overlay []byte) {
	r, _ := forward.RecordOf(overlay)
	s.From, s.Reason = address, r.Reason.String()
	s.Selector = r.Selector()
	if r.SubscriptionID != 0 {
		s.SubscriptionID = strconv.FormatUint(r.SubscriptionID, 16)
	}
	if r.Subscription != "" {
		s.From += "::" + r.Subscription
	}
	var parts []string
	if r.To != "" {
		parts = append(parts, "to "+r.To)
	}
	if r.User != "" {
		parts = append(parts, "by "+r.User)
	}
	s.Description = strings.Join(parts, " ")
}

// idText writes UUIDs and binary IDs as JMS does.
func idText(id any) string {
	switch id := id.(type) {
	case oncemq.UUID:
		return fmt.Sprintf("ID:AMQP_UUID:%x-%x-%x-%x-%x", id[:4], id[4:6], id[6:8], id[8:10], id[10:])
	case []byte:
		return fmt.Sprintf("ID:AMQP_BINARY:%X", id)
	}
	return fmt.Sprint(id)
}

// Deaths returns the deaths that the broker has recorded for a message, the oldest first.
func Deaths(m *adminapi.Message) (all []adminapi.Death) {
	v, _, _ := message.DecodeValue(m.Overlay, message.Limits{})
	for _, item := range field[message.List](v, forward.DeathAnnotation) {
		subscription := ""
		if id := field[uint64](item, "subscription"); id != 0 {
			subscription = strconv.FormatUint(id, 16)
		}
		all = append(all, adminapi.Death{
			Queue:        field[string](item, "queue"),
			Reason:       string(field[message.Symbol](item, "reason")),
			Description:  field[string](item, "description"),
			Time:         time.UnixMilli(int64(field[message.Timestamp](item, "time"))).UTC(),
			Subscription: subscription,
		})
	}
	return all
}

func field[T any](of any, key string) T {
	pairs, _ := of.(message.Map)
	v, _ := pairs.Lookup(key)
	x, _ := v.(T)
	return x
}

// LastDeath returns the last of all that is not an operator's move, or the last move if there are only moves. A dead
// letter that was moved aside thus still names the queue where it failed.
func LastDeath(all []adminapi.Death) (last adminapi.Death) {
	for _, d := range all {
		if d.Reason != "moved" || last.Reason == "" || last.Reason == "moved" {
			last = d
		}
	}
	return last
}
