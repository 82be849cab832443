package jms

import (
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/message/forward"
)

func TestScheduleThatWouldBeIgnoredIsRefusedByName(t *testing.T) {
	for _, name := range []string{
		"AMQ_SCHEDULED_REPEAT", "AMQ_SCHEDULED_PERIOD", "AMQ_SCHEDULED_CRON", "AMQ_SCHEDULER_ACTION", "AMQ_SCHEDULED_DELAY",
		"x-opt-delivery-repeat", "x-opt-delivery-period", "x-opt-delivery-cron",
	} {
		check := func(v Value) error {
			var m Message
			fields := &m.Properties
			if strings.HasPrefix(name, "x-opt") {
				fields = &m.Annotations
			}
			fields.Add([]byte(name), v)
			return CheckSchedule(m.Append(nil), "exempt")
		}
		for _, v := range []Value{Int(3), Long(-1), Long(1 << 40), String([]byte("0 * * * *"))} {
			if err := check(v); err == nil || !strings.Contains(err.Error(), name) {
				t.Errorf("%s with %v: %v", name, v, err)
			} else if name != "AMQ_SCHEDULED_DELAY" && !strings.Contains(err.Error(), "oncemq schedule") {
				t.Errorf("%s: the error names no alternative: %v", name, err)
			}
		}
		for _, v := range []Value{{}, Int(0), Long(0), String([]byte("0")), String(nil)} {
			if err := check(v); err != nil {
				t.Errorf("%s with %v: %v", name, v, err)
			}
		}
	}
}

func TestDelayPropertyPassesBesideADeliveryTimeOrInAnImport(t *testing.T) {
	var m Message
	m.Properties.Add([]byte("AMQ_SCHEDULED_DELAY"), Long(5))
	var marks forward.Entries
	marks.Put("exempt", true)
	var properties forward.Entries
	properties.Put("AMQ_SCHEDULED_DELAY", int64(5))
	const deliveryAnnotations, applicationProperties = 0x71, 0x74
	imported := append(marks.Section(deliveryAnnotations), properties.Section(applicationProperties)...)
	if CheckSchedule(imported, "exempt") != nil || CheckSchedule(imported, "other") == nil {
		t.Error("the delivery annotation does not decide")
	}
	m.DeliveryTime = 5
	if err := CheckSchedule(m.Append(nil), "exempt"); err != nil {
		t.Error(err)
	}
}

func TestPeriodWithoutRepeatsPassesBesideADeliveryTime(t *testing.T) {
	m := Message{DeliveryTime: 5}
	m.Properties.Add([]byte("AMQ_SCHEDULED_PERIOD"), Long(1000))
	m.Annotations.Add([]byte("x-opt-delivery-period"), Long(1000))
	if err := CheckSchedule(m.Append(nil)); err != nil {
		t.Error(err)
	}
}
