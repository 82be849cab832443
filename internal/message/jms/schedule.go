package jms

import (
	"bytes"
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/forward"
)

// PublishWhenDue makes a delayed message go to the subscriptions that its topic has when the delay ends.
func (m *Message) PublishWhenDue() {
	if _, marked := m.Annotations.Get(forward.PublishWhenDue); !marked {
		m.Annotations.Add(m.Keep(forward.PublishWhenDue), Bool(true))
	}
}

// ScheduleOnce treats a message with a positive AMQ_SCHEDULED_DELAY as ActiveMQ Classic does: it is published and its
// TTL starts after that many ms. It loses its period, which only repeats would use. The caller sets the delay itself.
func (m *Message) ScheduleOnce(delay int64) {
	m.PublishWhenDue()
	m.Properties.Take("AMQ_SCHEDULED_PERIOD")
	if m.Expiration > 0 {
		m.Expiration += min(delay, math.MaxInt64-m.Expiration)
	}
}

// CheckSchedule returns an error if a stored message asks the scheduler of ActiveMQ for something that it would not
// get: repeats, an action, or a delay that its protocol has not translated. The error names the property or annotation.
// A message with one of the delivery annotations exempt passes. So does one that this scheduler has already delivered.
func CheckSchedule(stored []byte, exempt ...string) error {
	head := message.SplitHead(stored)
	suspect := bytes.Contains(head.ApplicationProperties, []byte("AMQ_SCHED")) ||
		bytes.Contains(head.MessageAnnotations, []byte("x-opt-delivery-"))
	marked := func(name string) bool { return message.SectionValue(head.DeliveryAnnotations).Lookup(name) != nil }
	if !suspect || slices.ContainsFunc(exempt, marked) {
		return nil
	}
	properties := message.SectionValue(head.ApplicationProperties)
	if firstSet(properties, "scheduledJobId") != "" { // ActiveMQ, too, ignores its schedule
		return nil
	}
	annotations := message.SectionValue(head.MessageAnnotations)
	annotation := firstSet(annotations, "x-opt-delivery-repeat", "x-opt-delivery-cron")
	property := firstSet(properties, "AMQ_SCHEDULED_REPEAT", "AMQ_SCHEDULED_CRON", "AMQ_SCHEDULER_ACTION")
	delayed := firstSet(annotations, forward.DeliveryDelay, forward.DeliveryTime) != ""
	if !delayed { // beside a delay, only repeats would use the period
		annotation = cmp.Or(annotation, firstSet(annotations, "x-opt-delivery-period"))
		property = cmp.Or(property, firstSet(properties, "AMQ_SCHEDULED_PERIOD"))
	}
	const once = "the %s %s is not supported: a message can be delayed, but not repeated or managed; " +
		"for recurring messages, see oncemq schedule"
	switch delay := firstSet(properties, "AMQ_SCHEDULED_DELAY"); {
	case annotation != "":
		return fmt.Errorf(once, "annotation", annotation)
	case property != "":
		return fmt.Errorf(once, "property", property)
	case delay != "" && !delayed:
		return fmt.Errorf("the property %s works only over OpenWire and STOMP: set the delivery delay instead", delay)
	}
	return nil
}

// firstSet returns the first of the names whose value in an encoded map is not null, zero or empty. Otherwise it
// returns "".
func firstSet(entries message.Encoded, names ...string) string {
	for _, name := range names {
		v := entries.Lookup(name)
		content, isText := v.Text()
		zero := "0"
		if !isText && v != nil {
			content, zero = v[1:], "\x00"
		}
		if len(bytes.TrimLeft(content, zero)) > 0 {
			return name
		}
	}
	return ""
}
