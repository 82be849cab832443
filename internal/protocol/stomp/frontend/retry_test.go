package frontend

import (
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/testing/gatewaytest"
)

func TestNackNamesTheTimeOfTheNextAttempt(t *testing.T) {
	b := gatewaytest.NewBroker(t, adapter)
	u := connect(t, b)
	u.fill("in", "first")
	u.ok("SUBSCRIBE", "id:1", "destination:in", "ack:client-individual")
	u.ok("NACK", id(u.take()[0]), "oncemq-retry-after:5000")
	b.Wait(4 * time.Second)
	u.expect("")
	b.Wait(2 * time.Second)
	if got := u.take(); len(got) != 1 || got[0].Get("JMSXDeliveryCount") != "1" {
		t.Errorf("got %v, want the message without a failure", got)
	}
}

func TestNackWithAMalformedTimeIsRefusedAndLosesNothing(t *testing.T) {
	for _, value := range []string{"-1", "1.5", "5s", "99999999999999999999"} {
		b := gatewaytest.NewBroker(t, adapter)
		connect(t, b).fill("in", "first")
		u := puller(t, b, "1")
		u.refused("not a whole number", "NACK", id(u.pull("first", "1")), "oncemq-retry-after:"+value)
		b.Depth("in", 1)
	}
}

func TestRetryTimesAreNeitherOfferedNorTakenBelowTheirLevel(t *testing.T) {
	b := gatewaytest.NewBrokerAt(t, adapter, 0, command.RetryTimes.Level()-1)
	connect(t, b).fill("in", "first")
	u := puller(t, b, "1")
	first := u.pull("first", "1")
	if first.Get("oncemq-serial") != "" {
		t.Errorf("got %v", first)
	}
	u.refused("needs feature level 9", "NACK", id(first), "oncemq-retry-after:5000")
	b.Depth("in", 1)
}
