package frontend

import (
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/testing/gatewaytest"
)

const toQueue, toTopic = "destination:/queue/q", "destination:/topic/q"

// wantKept checks whether there is a queue q, or a topic q with a subscription.
func wantKept(t *testing.T, b *gatewaytest.Broker, want bool) {
	t.Helper()
	q, exists := b.State().Queue("q")
	if got := exists && (!q.Topic || q.Subscriptions > 0); got != want {
		t.Fatalf("kept: %v, want %v", got, want)
	}
}

func (u user) wantLogged(text string) {
	u.t.Helper()
	if got := strings.Join(u.wire.Logged(), "\n"); !strings.Contains(got, text) || text == "" && got != "" {
		u.t.Errorf("logged %q, want %q", got, text)
	}
}

// eachLastingSource runs a test with the headers for each kind of queue or subscription that outlives its consumers.
// The first header is the destination.
func eachLastingSource(t *testing.T, test func(t *testing.T, b *gatewaytest.Broker, headers []string)) {
	for name, headers := range map[string][]string{
		"queue":     {toQueue},
		"bare name": {"destination:q"},
		"durable":   {toTopic, "durable:true"},
		"named":     {toTopic, "durable:true", "x-queue-name:n"},
		"qualified": {toTopic + "::n"},
		"JMS":       {toTopic, "durable-subscription-name:n"},
	} {
		t.Run(name, func(t *testing.T) {
			test(t, gatewaytest.NewBroker(t, adapter), append(headers, "id:s", "ack:client"))
		})
	}
}

func TestAutoDeleteTakesTheMessagesWithALostConsumer(t *testing.T) {
	eachLastingSource(t, func(t *testing.T, b *gatewaytest.Broker, headers []string) {
		u := connect(t, b, "client-id:c")
		u.ok("SUBSCRIBE", append(headers, "auto-delete:true")...)
		u.fill("q", "unacknowledged")
		u.wantLogged("")
		wantKept(t, b, true)
		u.wire.Cut()
		b.Wait(time.Second)
		wantKept(t, b, false)
	})
}

func TestExpiresCountsOnlyTheLatestTimeWithoutConsumers(t *testing.T) {
	eachLastingSource(t, func(t *testing.T, b *gatewaytest.Broker, headers []string) {
		u := connect(t, b, "client-id:c")
		for _, backlog := range []string{"", "kept"} {
			u.ok("SUBSCRIBE", append(headers, "x-expires:10000")...)
			b.Wait(20 * time.Second)
			u.expect(backlog)
			u.ok("UNSUBSCRIBE", "id:s")
			b.Wait(9 * time.Second)
			wantKept(t, b, true)
			u.fill("q", "kept")
		}
		b.Wait(2 * time.Second)
		wantKept(t, b, false)
	})
}

func TestHeadersNeverDeleteWhatExisted(t *testing.T) {
	eachLastingSource(t, func(t *testing.T, b *gatewaytest.Broker, headers []string) {
		u := connect(t, b, "client-id:c")
		for _, header := range []string{"auto-delete:false", "x-expires:1", "auto-delete:true"} {
			u.ok("SUBSCRIBE", append(headers, header)...)
			u.ok("SEND", strings.TrimSuffix(headers[0], "::n"), header)
			u.ok("UNSUBSCRIBE", "id:s")
			b.Wait(time.Second)
		}
		b.Depth("q", 3)
		u.wantLogged("exists already")
	})
}

func TestAutoDeleteWaitsForTheFirstAndTheLastConsumer(t *testing.T) {
	b := gatewaytest.NewBroker(t, adapter)
	u := connect(t, b)
	u.ok("SEND", toQueue, "auto-delete:true", "=early")
	b.Wait(time.Second)
	u.ok("SUBSCRIBE", toQueue, "id:1")
	u.expect("early")
	u.ok("SUBSCRIBE", toQueue, "id:2")
	for _, id := range []string{"id:1", "id:2"} {
		wantKept(t, b, true)
		u.ok("UNSUBSCRIBE", id)
		b.Wait(time.Second)
	}
	wantKept(t, b, false)
}

func TestNamedSubscriptionWithoutAutoDeleteOutlivesItsConsumer(t *testing.T) {
	u := connect(t, gatewaytest.NewBroker(t, adapter))
	headers := []string{toTopic, "id:s", "x-queue-name:n", "auto-delete:false"}
	u.ok("SUBSCRIBE", headers...)
	u.ok("UNSUBSCRIBE", headers...)
	u.fill("q", "kept")
	u.ok("SUBSCRIBE", headers...)
	u.expect("kept")
}

func TestOnlyASenderThatMayRemoveMessagesCreatesAnExpiringQueue(t *testing.T) {
	for extra, logged := range map[command.Permission]string{
		command.PermBrowse: "consume or the delete permission", command.PermConsume: "", command.PermDelete: "",
	} {
		for _, transaction := range []string{"", "t"} {
			b := gatewaytest.NewBroker(t, adapter)
			b.Grant("ann", command.Grant{Pattern: "q", Perms: command.PermSend | command.PermCreate | extra})
			u := connectAs(t, b, "ann")
			u.ok("BEGIN", "transaction:t")
			u.ok("SEND", toQueue, "x-expires:1000", "transaction:"+transaction)
			u.ok("COMMIT", "transaction:t")
			b.Depth("q", 1)
			b.Wait(2 * time.Second)
			wantKept(t, b, logged != "")
			u.wantLogged(logged)
		}
	}
}

func TestOperatorMakesAQueueOrSubscriptionPermanentByCreatingIt(t *testing.T) {
	b := gatewaytest.NewBroker(t, adapter)
	connect(t, b).ok("SEND", toQueue, "x-expires:1000")
	b.Operate(&command.QueueCreate{Name: "q"})
	u := connect(t, b)
	u.ok("SUBSCRIBE", "destination:/topic/t::n", "ack:client", "auto-delete:true")
	u.fill("t", "kept")
	b.Operate(&command.SubscriptionCreate{Topic: "t", User: command.Anonymous, Name: "n", Shared: true})
	u.ok("DISCONNECT")
	b.Wait(2 * time.Second)
	b.Depth("q", 1)
	b.Depth("t", 1)
}

func TestPolicyRemovesTheAddressesOfSessionsWithoutHeaders(t *testing.T) {
	b := gatewaytest.NewBroker(t, adapter)
	b.Operate(&command.PolicyPut{Pattern: "session.#", Values: []command.PolicyValue{
		{Setting: command.MaxTTL, Number: 1000}, {Setting: command.AutoDelete, Number: 1},
	}})
	u := connect(t, b)
	for _, prefix := range []string{"/queue/session.q", "/topic/session.t"} {
		u.ok("SUBSCRIBE", "destination:"+prefix+"-user1", "ack:client")
		u.fill(prefix+"-user1", "unacknowledged")
		u.fill(prefix+"-user2", "late")
	}
	u.ok("DISCONNECT")
	b.Wait(2 * time.Second)
	if left := b.State().Queues(); len(left) > 0 {
		t.Errorf("left %+v", left)
	}
}

func TestNothingIsDeletedBelowLevel5(t *testing.T) {
	b := gatewaytest.NewBrokerAt(t, adapter, command.ProtocolSTOMP, command.Level4)
	u := connect(t, b)
	u.ok("SUBSCRIBE", toQueue, "ack:client", "auto-delete:true")
	u.ok("SEND", toQueue, "x-expires:1")
	u.ok("DISCONNECT")
	b.Wait(time.Second)
	b.Depth("q", 1)
	u.wantLogged("feature level 5")
}

func TestBadAndIgnoredArgumentsAreReported(t *testing.T) {
	b := gatewaytest.NewBroker(t, adapter)
	for _, header := range []string{
		"auto-delete:yes", "x-expires:0", "x-expires:-1", "x-expires:1h", "x-expires:315360000001",
	} {
		name, _, _ := strings.Cut(header, ":")
		connect(t, b).refused(name+" is", "SUBSCRIBE", toQueue, header)
		sender := connect(t, b)
		sender.ok("SEND", toQueue, header)
		sender.wantLogged(name + " is")
	}
	for _, frame := range []string{"SUBSCRIBE", "SEND"} {
		u := connect(t, b)
		u.ok(frame, toQueue, "exclusive:false", "x-message-ttl:5")
		u.wantLogged(": x-message-ttl (set the policy max-ttl)")
	}
}

func TestForwardedHeadersDoNotDeleteTheNextQueue(t *testing.T) {
	b := gatewaytest.NewBroker(t, adapter)
	connect(t, b).ok("SEND", toQueue, "x-expires:1000", "message-id:1-1-1", "subscription:s")
	b.Wait(2 * time.Second)
	wantKept(t, b, true)
}
