package frontend

import (
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/protocol/openwire"
)

func TestFirstMessageOfAGroupIsMarkedForEachOwner(t *testing.T) {
	c := newRig(t).dial()
	check := func(group string, sequence int32, want bool) {
		t.Helper()
		m := c.message(queue("q"), "m")
		m.GroupID, m.GroupSequence = []byte(group), sequence
		c.must(m)
		got := c.expect("m")[0]
		equal(t, got.FirstOfGroup, want)
		c.must(c.ack(openwire.AckConsumed, got))
	}
	c.must(c.consumer(queue("q"), 5))
	check("a", 0, true)
	check("b", 0, true)
	check("a", 0, false)
	check("a", -1, false)
	check("a", 0, true)
	c.must(&openwire.RemoveInfo{Object: c.consumerID()})
	next := c.consumer(queue("q"), 5)
	next.ID.Value++
	c.must(next)
	check("b", 0, true)
}

func TestDeadLetterNamesTheApplicationsException(t *testing.T) {
	c := newRig(t).dial()
	c.fill("q", "a")
	c.must(c.consumer(queue("q"), 1))
	poison := c.ack(openwire.AckPoison, c.expect("a")...)
	poison.PoisonCause = &openwire.Exception{
		Class: "java.lang.Throwable", Text: "limit:RedeliveryPolicy {" + strings.Repeat("x = 1, ", 50) + "}, cause:no stock",
	}
	c.must(poison)
	c.must(&openwire.RemoveInfo{Object: c.consumerID()})
	c.must(c.consumer(queue(command.DeadLetterPrefix+"q"), 1))
	properties, err := openwire.ParseMap(c.expect("a")[0].Properties)
	equal(t, err, nil)
	cause, _ := properties.Get("dlqDeliveryFailureCause")
	equal(t, string(cause.Data), "java.lang.Throwable: limit:RedeliveryPolicy, cause:no stock")
}
