package frontend

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/protocol/stomp"
	"github.com/oncemq/oncemq/internal/testing/gatewaytest"
)

func summary(frames []*stomp.Frame) string {
	var all []string
	for _, f := range frames {
		all = append(all, f.Command+" "+f.Get("receipt-id"))
	}
	return strings.Join(all, ", ")
}

func TestReceiptsKeepTheirOrderAndStopAtAnError(t *testing.T) {
	b := gatewaytest.NewBroker(t, adapter)
	u := connect(t, b)
	u.fill("q", "0")
	b.Stall(true)
	u.tell(frame("SEND", "destination:q"), frame("BEGIN", "transaction:t", "receipt:a"),
		frame("SEND", "destination:q", "receipt:b"), frame("SNED", "receipt:c"), frame("SEND", "destination:q"))
	if got := summary(u.answers); got != "" || u.closed {
		t.Fatalf("answered before the log: %s", got)
	}
	b.Stall(false)
	u.tell()
	if summary(u.answers) != "RECEIPT a, RECEIPT b, ERROR c" || !u.closed {
		t.Errorf("got %s", summary(u.answers))
	}
	b.Depth("q", 3)
}

func TestMistakesGetAnErrorThatNamesThem(t *testing.T) {
	b := gatewaytest.NewBroker(t, adapter)
	for want, parts := range map[string][]string{
		"needs the header destination":  {"SEND"},
		`priority is "high"`:            {"SEND", "destination:q", "priority:high"},
		"no BEGIN on this connection":   {"SEND", "destination:q", "transaction:t"},
		"write /topic/logs.error":       {"SEND", "destination:/exchange/logs/error"},
		"has an unknown prefix":         {"SEND", "destination:/queues/q"},
		"routing type cannot be":        {"SEND", "destination:/queue/q", "destination-type:MULTICAST"},
		"needs the headers oncemq-tx":   {"SEND", "destination:$oncemq.outcome"},
		"is not a transaction's name":   {"SEND", "destination:$oncemq.outcome", "oncemq-tx:mine"},
		"may have 67108864 bytes":       {"SEND", "destination:q", "content-length:67108865"},
		`ack is "manual"`:               {"SUBSCRIBE", "id:1", "destination:q", "ack:manual"},
		"the selector isn't valid":      {"SUBSCRIBE", "id:1", "destination:q", "selector:a ="},
		"needs the header client-id":    {"SUBSCRIBE", "id:1", "destination:/topic/t", "durable-subscription-name:d"},
		"no subscription with the id":   {"UNSUBSCRIBE", "id:1"},
		"needs the ack or message-id":   {"ACK", "id:7"},
		"not this connection's":         {"ACK", "id:1-1-1"},
		"needs the header transaction":  {"BEGIN"},
		`the header transaction is "",`: {"COMMIT"},
		"connected already":             {"CONNECT"},
	} {
		connect(t, b).refused(want, parts[0], parts[1:]...)
	}
	for want, header := range map[string]string{"supported versions": "accept-version:2", "two numbers": "heart-beat:5"} {
		if _, err := dial(b.Connect(gateway.Anonymous), header); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v", header, err)
		}
	}
}

func TestClusterBelowLevel4RefusesWithAnError(t *testing.T) {
	b := gatewaytest.NewBrokerAt(t, adapter, command.ProtocolSTOMP, command.Level3)
	c, err := dial(b.Connect(gateway.Anonymous))
	if !strings.Contains(fmt.Sprint(err), "needs feature level 4") || !c.closed {
		t.Errorf("got %v", err)
	}
}

func TestHeartBeatsAreSentAndDemandedOnlyIfAgreed(t *testing.T) {
	b := gatewaytest.NewBroker(t, adapter)
	quiet, beating := connect(t, b), connect(t, b, "heart-beat:1000,1000")
	for range 5 {
		b.Wait(time.Second)
		if in, open := beating.wire.Exchange([]byte("\n")); !open || !strings.HasPrefix(string(in), "\n") {
			t.Fatalf("after a second: %q, open: %v", in, open)
		}
	}
	b.Wait(3 * time.Second)
	beating.tell()
	if !beating.closed {
		t.Error("a silent client keeps its connection")
	}
	b.Wait(5 * time.Minute)
	quiet.fill("q", "1")
}

func TestSendWithoutCreditWaitsAndYieldsToAnError(t *testing.T) {
	b := gatewaytest.NewBroker(t, adapter)
	u := connect(t, b)
	u.ok("SUBSCRIBE", "id:1", "destination:in")
	b.SetCapacity(command.CapacityLow)
	u.tell(frame("SEND", "destination:q", "receipt:a"))
	b.Depth("q", 0)
	b.Operate(&command.QueueDelete{Name: "in"})
	u.tell()
	if summary(u.answers) != "ERROR a" || !u.closed {
		t.Errorf("got %s", summary(u.answers))
	}
}

func TestDurableAndSharedSubscriptionsLastUntilTheyAreDeleted(t *testing.T) {
	for _, headers := range [][]string{
		{"destination:/topic/t", "durable-subscription-name:d"},
		{"destination:/exchange/amq.topic/t", "durable:true", "auto-delete:false"},
		{"destination:/topic/t", "durable:true", "x-queue-name:workers"},
		{"destination:t::workers", "subscription-type:MULTICAST", "durable:true"},
	} {
		b := gatewaytest.NewBroker(t, adapter)
		headers = append(headers, "id:1")
		u := connect(t, b, "client-id:app")
		u.ok("SUBSCRIBE", headers...)
		u.ok("UNSUBSCRIBE", "id:1")
		u.fill("/topic/t", "1")
		u.ok("DISCONNECT")
		u = connect(t, b, "client-id:app")
		u.ok("SUBSCRIBE", headers...)
		u.expect("1")
		u.ok("UNSUBSCRIBE", headers...)
		u.fill("/topic/t", "2")
		u.ok("SUBSCRIBE", headers...)
		u.expect("")
	}
}

func TestSharedSubscriptionDividesItsMessages(t *testing.T) {
	b := gatewaytest.NewBroker(t, adapter)
	first, second := connect(t, b), connect(t, b)
	for _, u := range []user{first, second} {
		u.ok("SUBSCRIBE", "id:1", "destination:/topic/t.*", "x-queue-name:w", "ack:client", "prefetch-count:1")
	}
	first.fill("/topic/t.a", "1", "2")
	if got := append(first.take(), second.take()...); len(got) != 2 || got[0].Get("destination") != "/topic/t.a" {
		t.Errorf("got %v", got)
	}
}

func TestRepliesReachTheRequestersOwnTemporaryQueue(t *testing.T) {
	b := gatewaytest.NewBroker(t, adapter)
	service, implied, explicit := connect(t, b), connect(t, b), connect(t, b)
	service.ok("SUBSCRIBE", "id:1", "destination:q")
	explicit.ok("SUBSCRIBE", "id:mine", "destination:/temp-queue/r")
	implied.ok("SEND", "destination:q", "reply-to:/temp-queue/r", "=a")
	explicit.ok("SEND", "destination:q", "reply-to:/temp-queue/r", "=b")
	requests := service.expect("a b")
	for _, m := range requests {
		service.fill(m.Get("reply-to"), "re:"+string(m.Body))
	}
	if got := implied.expect("re:a")[0].Get("subscription"); got != "/temp-queue/r" {
		t.Errorf("the subscription is %q", got)
	}
	explicit.expect("re:b")
	implied.ok("DISCONNECT")
	service.fill(requests[0].Get("reply-to"), "too late")
}

func TestNackWithoutRequeueMakesADeadLetter(t *testing.T) {
	b := gatewaytest.NewBroker(t, adapter)
	u := connect(t, b)
	u.fill("q", "1")
	u.ok("SUBSCRIBE", "id:1", "destination:q", "ack:client")
	u.ok("NACK", id(u.expect("1")[0]), "requeue:false")
	b.Depth("DLQ.q", 1)
}

// Whatever a client sends, the broker's output is well-formed, and the connection leaves nothing behind.
func FuzzConnection(f *testing.F) {
	f.Add("SUBSCRIBE\nid:1\ndestination:q\nack:client\n\n\x00|SEND\ndestination:q\nreply-to:/temp-queue/r\n\na\x00" +
		"SEND\ndestination:q\n\nb\x00|BEGIN\ntransaction:t\n\n\x00ACK\nid:@-2-2\ntransaction:t\n\n\x00|" +
		"NACK\nid:@-2-1\n\n\x00UNSUBSCRIBE\nid:1\n\n\x00COMMIT\ntransaction:t\n\n\x00DISCONNECT\n\n\x00")
	f.Fuzz(func(t *testing.T, stream string) {
		u := connect(t, gatewaytest.NewBroker(t, adapter))
		u.ok("SUBSCRIBE", "id:probe", "destination:probe")
		u.fill("probe", "x")
		conn, _, _ := strings.Cut(u.take()[0].Get("message-id"), "-")
		for piece := range strings.SplitSeq(strings.ReplaceAll(stream[:min(len(stream), 700)], "@", conn), "|") {
			u.exchange([]byte(piece))
		}
	})
}
