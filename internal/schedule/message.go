package schedule

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/message"
)

// The application properties that a schedule adds to its messages.
const (
	// DueProperty is the due time, in RFC 3339 with the offset of the schedule's zone.
	DueProperty = "schedule_due"
	// CountProperty is the number of due times that the message stands for. It is 0 if an operator has run the schedule.
	CountProperty = "schedule_count"

	duplicateIDProperty = "_AMQ_DUPL_ID"
)

// maxProperties limits a schedule's own properties.
const maxProperties = 100

// DueID returns the message ID and duplicate ID of a due time. Inboxes store it, so its form must never change.
func DueID(name string, due time.Time) string {
	return "schedule:" + name + ":" + due.UTC().Format(time.RFC3339)
}

// Run returns the ID and the message for an operator who runs a schedule at the time now. key must be unique.
func Run(s *command.Schedule, key string, now time.Time) (id string, encoded []byte, err error) {
	zone, err := loadZone(s.Zone)
	if err != nil {
		return "", nil, fmt.Errorf("zone %q: %w on this node", s.Zone, err)
	}
	id = "schedule:" + s.Name + ":run-" + key
	return id, compose(s, id, now.In(zone), 0, now.UnixMilli()), nil
}

// CheckMessage returns an error if the body or the properties of a schedule are not fit to be sent.
func CheckMessage(s *command.Schedule) error {
	if start := strings.TrimSpace(s.Body); strings.HasPrefix(start, "{") || strings.HasPrefix(start, "[") {
		if err := json.Unmarshal([]byte(s.Body), new(json.RawMessage)); err != nil {
			return fmt.Errorf("the body begins like JSON, but is not: %w", err)
		}
	}
	if len(s.Properties) > maxProperties {
		return fmt.Errorf("a schedule can have %d properties", maxProperties)
	}
	for _, p := range s.Properties {
		if p[0] == "" {
			return errors.New("a property has no name")
		}
		if slices.Contains([]string{DueProperty, CountProperty, duplicateIDProperty, "_HQ_DUPL_ID", "JMSXGroupID"}, p[0]) {
			return fmt.Errorf("the schedule itself sets the property %s: remove it", p[0])
		}
	}
	return nil
}

// compose encodes a schedule's message, as the clients encode a JSON message. now is in ms.
func compose(s *command.Schedule, id string, due time.Time, count int32, now int64) []byte {
	header := message.NewHeader()
	header.Durable = true
	fields := message.Properties{
		MessageID: id, To: s.To, GroupID: s.Name, CreationTime: message.Some(message.Timestamp(now)),
	}
	if json.Valid([]byte(s.Body)) {
		fields.ContentType = "application/json"
	}
	properties := message.Map{
		{Key: duplicateIDProperty, Value: id},
		{Key: DueProperty, Value: due.Format(time.RFC3339)},
		{Key: CountProperty, Value: count},
	}
	for _, p := range s.Properties {
		var value any = p[1]
		if n, err := strconv.ParseInt(p[1], 10, 64); err == nil && strconv.FormatInt(n, 10) == p[1] {
			value = n // as in every other message that an operator types
		}
		properties = append(properties, message.Pair{Key: p[0], Value: value})
	}
	encoded := message.AppendProperties(message.AppendHeader(nil, &header), &fields)
	return message.AppendAMQPValue(message.AppendApplicationProperties(encoded, properties), s.Body)
}
