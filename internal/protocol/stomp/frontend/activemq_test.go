package frontend

import (
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/testing/gatewaytest"
)

func TestMissingFeaturesOfActiveMQAreRefusedByName(t *testing.T) {
	b := gatewaytest.NewBroker(t, adapter)
	for text, frame := range map[string][]string{
		"AMQ_SCHEDULED_REPEAT":  {"SEND", toQueue, "AMQ_SCHEDULED_DELAY:5", "AMQ_SCHEDULED_REPEAT:3"},
		"composite destination": {"SEND", "destination:/queue/a,/topic/b"},
		"statistics plugin":     {"SEND", "destination:/queue/ActiveMQ.Statistics.Broker"},
		"composite":             {"SUBSCRIBE", "destination:/queue/a,b, /queue/c"},
		"advisories":            {"SUBSCRIBE", "destination:/topic/ActiveMQ.Advisory.Connection"},
		"notifications":         {"SUBSCRIBE", "destination:activemq.notifications"},
		"wildcard >":            {"SUBSCRIBE", "destination:/topic/prices.>"},
		"only over OpenWire":    {"SUBSCRIBE", "destination:/queue/prices.>", "browser:true"},
		"a topic with #":        {"SUBSCRIBE", "destination:/topic/*.prices.>"},
		"there is no queue":     {"SUBSCRIBE", "destination:/queue/Consumer.A.VirtualTopic.X"},
		"options in a name":     {"SUBSCRIBE", "destination:/queue/q?consumer.exclusive=true"},
	} {
		connect(t, b).refused(text, frame[0], frame[1:]...)
	}
}

func TestEachQueueOfAVirtualTopicGetsEveryMessage(t *testing.T) {
	b := gatewaytest.NewBroker(t, adapter)
	early := connect(t, b)
	early.ok("SUBSCRIBE", "destination:/queue/Consumer.A.VirtualTopic.X", "browser:true")
	if got := early.take(); len(got) != 1 { // it marks the end
		t.Fatalf("before the first consumer, a browser got %v", got)
	}
	first, second := connect(t, b), connect(t, b)
	first.ok("SUBSCRIBE", "destination:/queue/Consumer.A.VirtualTopic.X?consumer.dispatchAsync=true")
	second.ok("SUBSCRIBE", "destination:/queue/Consumer.B.VirtualTopic.X?consumer.prefetchSize=1")
	first.ok("SEND", "destination:/topic/VirtualTopic.X", "=figs")
	first.expect("figs")
	second.expect("figs")
	second.ok("DISCONNECT")
	first.ok("SEND", "destination:/topic/VirtualTopic.X", "=dates")
	browser := connect(t, b)
	browser.ok("SUBSCRIBE", "destination:/queue/Consumer.B.VirtualTopic.X", "browser:true")
	if got := browser.take(); len(got) != 2 || string(got[0].Body) != "dates" { // the second marks the end
		t.Fatalf("the browser got %v", got)
	}
}

// stomp-php looks for the word in any case, and tells Artemis by the header's start.
func TestServerMentionsActiveMQOnlyIfAskedTo(t *testing.T) {
	for want, cfg := range map[string]Config{
		"OncemQ/1.2":                 {Version: "1.2"},
		"OncemQ/1.2 (like ActiveMQ)": {Version: "1.2", AsActiveMQ: true},
	} {
		u := connect(t, gatewaytest.NewBroker(t, New(cfg).Codec))
		if u.server != want {
			t.Errorf("server is %q, want %q", u.server, want)
		}
	}
}

// These are the frames of stomp-php's class DurableSubscription, which repeats the client ID as the name for Classic.
func TestDurableSubscriptionOfStompPHPLastsUntilItIsDeactivated(t *testing.T) {
	b := gatewaytest.NewBroker(t, adapter)
	durable := []string{toTopic, "id:s", "activemq.subscriptionName:shop", "durable-subscriber-name:s"}
	for _, want := range []string{"", "figs", ""} {
		u := connect(t, b, "client-id:shop")
		u.ok("SUBSCRIBE", append(durable, "activemq.prefetchSize:1")...)
		u.expect(want)
		u.ok("UNSUBSCRIBE", toTopic, "id:s")
		u.ok("SEND", toTopic, "=figs")
		if want != "" {
			u.ok("UNSUBSCRIBE", durable...)
		}
		u.ok("DISCONNECT")
	}
}

func TestHintsOfActiveMQAreAcceptedAndLogged(t *testing.T) {
	for _, hint := range []struct{ name, value, destination string }{
		{"activemq.priority", "5", toQueue},
		{"activemq.retroactive", "true", toTopic},
	} {
		u := connect(t, gatewaytest.NewBroker(t, adapter))
		u.ok("SUBSCRIBE", hint.destination, hint.name+":"+hint.value)
		u.ok("SEND", hint.destination, "=figs")
		u.expect("figs")
		u.wantLogged(hint.name)
	}
}

func TestConsumerThatAsksToBeAloneIsRefusedUntilAPolicyMakesItSo(t *testing.T) {
	for _, header := range []string{"activemq.exclusive:true", "x-single-active-consumer:true"} {
		b := gatewaytest.NewBroker(t, adapter)
		connect(t, b).ok("SEND", toQueue, "=figs")
		connect(t, b).refused("exclusive=true", "SUBSCRIBE", toQueue, header)
		connect(t, b).refused("exclusive=true", "SUBSCRIBE", "destination:/topic/t", "x-queue-name:s", header)
		connect(t, b).ok("SUBSCRIBE", "destination:/topic/t", header) // it has its subscription to itself
		b.Operate(&command.PolicyPut{Pattern: "q", Values: []command.PolicyValue{{Setting: command.Exclusive, Number: 1}}})
		u := connect(t, b)
		u.ok("SUBSCRIBE", toQueue, header)
		u.expect("figs")
	}
}

func TestExistingQueueIsReadWhateverActiveMQMakesOfItsName(t *testing.T) {
	b := gatewaytest.NewBroker(t, adapter)
	for _, name := range []string{"q?consumer.prefetchSize=1", "prices.>", "activemq.notifications"} {
		u := connect(t, b)
		u.ok("SEND", "destination:/queue/"+name, "=figs")
		u.ok("SUBSCRIBE", "destination:/queue/"+name)
		u.expect("figs")
		u.wantLogged(name)
	}
}

func TestSendWithHintsReachesTheConsumerThatCameFirst(t *testing.T) {
	const hinted = "destination:/queue/q?consumer.prefetchSize=1"
	u := connect(t, gatewaytest.NewBroker(t, adapter))
	u.ok("SUBSCRIBE", hinted)
	u.ok("SEND", hinted, "=figs")
	u.expect("figs")
}

func TestHeadersOfActiveMQPassIfTheyAreHonoured(t *testing.T) {
	b := gatewaytest.NewBroker(t, adapter)
	u := connect(t, b)
	u.ok("SEND", toQueue, "AMQ_SCHEDULED_REPEAT:0", "=kept")
	b.Operate(&command.PolicyPut{Pattern: "q", Values: []command.PolicyValue{{Setting: command.Exclusive, Number: 1}}})
	u.ok("SUBSCRIBE", toQueue, "activemq.exclusive:true", "activemq.priority:0", "activemq.retroactive:true")
	u.expect("kept")
	u.wantLogged("")
	b.Operate(&command.QueueCreate{Name: "Consumer.A.VirtualTopic.X"})
	u.ok("SUBSCRIBE", "destination:/queue/Consumer.A.VirtualTopic.X")
	u.ok("SUBSCRIBE", "destination:/queue/a,b")
}

func TestDelayedMessageReachesALaterSubscriber(t *testing.T) {
	b := gatewaytest.NewBroker(t, adapter)
	u := connect(t, b)
	u.ok("SEND", toTopic, "AMQ_SCHEDULED_DELAY:5000", "=reminder")
	u.ok("SUBSCRIBE", toTopic)
	u.expect("")
	b.Wait(6 * time.Second)
	u.expect("reminder")
}

func TestScheduleThatActiveMQWouldNotRepeatPasses(t *testing.T) {
	b := gatewaytest.NewBroker(t, adapter)
	u := connect(t, b)
	u.ok("SUBSCRIBE", toQueue)
	u.ok("SEND", toQueue, "AMQ_SCHEDULED_REPEAT:3", "scheduledJobId:job-1", "=passed on")
	u.expect("passed on")
	u.ok("SEND", toQueue, "AMQ_SCHEDULED_DELAY:1000", "AMQ_SCHEDULED_PERIOD:1000", "AMQ_SCHEDULED_REPEAT:0", "=once")
	b.Wait(3 * time.Second)
	u.expect("once")
}

func TestTTLStartsWhenTheScheduledDelayEnds(t *testing.T) {
	b := gatewaytest.NewBroker(t, adapter)
	u := connect(t, b)
	u.ok("SEND", toQueue, "expiration:1000", "AMQ_SCHEDULED_DELAY:5000", "=stale")
	u.ok("SEND", toQueue, "expiration:4000", "AMQ_SCHEDULED_DELAY:5000", "=fresh")
	b.Wait(7 * time.Second)
	u.ok("SUBSCRIBE", toQueue)
	u.expect("fresh")
}
