package frontend

import (
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol"
	"github.com/oncemq/oncemq/internal/protocol/stomp"
	"github.com/oncemq/oncemq/internal/testing/gatewaytest"
)

const extendedClient = "oncemq-client:0123456789abcdef0123456789abcdef/"

func sections(value any) string { return "=" + string(message.AppendAMQPValue(nil, value)) }

// puller returns an extended client that has subscribed to the queue in.
func puller(t *testing.T, b *gatewaytest.Broker, attempt string) user {
	u := connect(t, b, extendedClient+attempt)
	u.ok("SUBSCRIBE", "id:1", "destination:in", "ack:client-individual")
	return u
}

// pull asks for a message, which must have that text and JMSXDeliveryCount.
func (u user) pull(text, count string) *stomp.Frame {
	u.t.Helper()
	u.ok("SEND", "destination:$oncemq.next", "subscription:1")
	got := u.take()
	if len(got) != 1 || !strings.HasSuffix(string(got[0].Body), text) || got[0].Get("JMSXDeliveryCount") != count {
		u.t.Fatalf("got %v, want %s with the count %s", got, text, count)
	}
	return got[0]
}

func TestExtendedClientGetsOnlyTheMessagesThatItAsksFor(t *testing.T) {
	b := gatewaytest.NewBroker(t, adapter)
	u := puller(t, b, "1")
	u.ok("SEND", "destination:$oncemq.next", "subscription:1")
	u.ok("SEND", "destination:$oncemq.next", "subscription:1", "oncemq-drain:true")
	connect(t, b).fill("in", "first", "second")
	if got := u.take(); len(got) != 1 || got[0].Get("browser") != "end" {
		t.Fatalf("got %v, want only the end of the drain", got)
	}
	u.ok("NACK", id(u.pull("first", "1")), "oncemq-release:true")
	u.ok("NACK", id(u.pull("first", "1")), "oncemq-error:no")
	u.ok("ACK", id(u.pull("first", "2")))
	u.expect("")
}

func TestExtendedClientIsToldOfTheOtherNodesWithStandbysLast(t *testing.T) {
	b := gatewaytest.NewBroker(t, New(Config{Cluster: protocol.Topology{Members: []protocol.Member{
		{Address: protocol.Address{Host: "mq1", Port: 5672}, Self: true, Up: true},
		{Address: protocol.Address{Host: "far", Port: 5672}, Standby: true},
		{Address: protocol.Address{Host: "2001:db8::3", Port: 5673}, Up: true},
	}}}).Codec)
	if got, want := connect(t, b, extendedClient+"1").nodes, "[2001:db8::3]:5673,far:5672"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if got := connect(t, b).nodes; got != "" {
		t.Errorf("a plain client got %q", got)
	}
}

func TestReleaseWithAnErrorCountsNoFailure(t *testing.T) {
	b := gatewaytest.NewBroker(t, adapter)
	connect(t, b).fill("in", "first")
	u := puller(t, b, "1")
	u.ok("NACK", id(u.pull("first", "1")), "oncemq-release:true", "oncemq-error:read-only")
	if again := u.pull("first", "1"); !strings.Contains(string(again.Body), "read-only") {
		t.Errorf("the error is not kept: %q", again.Body)
	}
}

func TestRelaysReportIsTakenUnlessItIsMalformed(t *testing.T) {
	u := connect(t, gatewaytest.NewBroker(t, adapter), extendedClient+"1")
	u.ok("SEND", "destination:$oncemq.outbox", "=r\toutbox\nq\t1\t1\t1\tno")
	u.refused("separated by tabs", "SEND", "destination:$oncemq.outbox", "=hello")
}

func TestExtendedClientReplacesItsPreviousConnection(t *testing.T) {
	b := gatewaytest.NewBroker(t, adapter)
	connect(t, b).fill("in", "first", "second")
	puller(t, b, "1").pull("first", "1")
	puller(t, b, "2").pull("first", "2") // as after any lost connection
}

func TestSectionsThatTheStateCouldMisreadAreRefused(t *testing.T) {
	skipRoutes := message.Map{{Key: message.Symbol(command.SkipRoutesAnnotation), Value: true}}
	delay := message.Map{{Key: message.Symbol("x-opt-delivery-delay"), Value: "5"}}
	for body, why := range map[string]string{
		"":                                 "must be AMQP sections",
		"text":                             "not an AMQP message",
		"\x00\xa3\x10amqp:header:list\x45": "numeric descriptors",
		string(message.AppendDeliveryAnnotations(nil, skipRoutes)): "without delivery annotations",
		string(message.AppendMessageAnnotations(nil, delay)):       "must be a long",
	} {
		connect(t, gatewaytest.NewBroker(t, adapter), extendedClient+"1").refused(why, "SEND", "destination:q", "="+body)
	}
}

func TestSendThatWaitsTooLongIsRefusedAndCountsNoFailure(t *testing.T) {
	b := gatewaytest.NewBroker(t, adapter)
	connect(t, b).fill("in", "first")
	u := puller(t, b, "1")
	u.pull("first", "1")
	b.SetCapacity(command.CapacityLow)
	u.ok("SEND", "destination:q", sections("x")) // a worker then has to pause for a second
	u.tell(frame("SEND", "destination:q", "oncemq-wait:500", sections("x")))
	b.Wait(400 * time.Millisecond)
	u.tell()
	early := u.closed
	b.Wait(200 * time.Millisecond)
	u.tell()
	if early || len(u.answers) != 1 || u.answers[0].Get("oncemq-condition") != "held-back" {
		t.Fatalf("closed early: %v; got %v", early, u.answers)
	}
	puller(t, b, "2").pull("first", "1")
}

func TestMissingSecondSourceCountsNoFailure(t *testing.T) {
	b := gatewaytest.NewBroker(t, adapter)
	connect(t, b).fill("in", "first")
	u := puller(t, b, "1")
	u.pull("first", "1")
	u.refused("gone", "SUBSCRIBE", "id:2", "destination:temp-queue:gone")
	puller(t, b, "2").pull("first", "1")
}

func TestTransactionThatAFullClusterRefusesCountsNoFailure(t *testing.T) {
	b := gatewaytest.NewBrokerAt(t, adapter, command.ProtocolSTOMP, command.Level4) // where no worker is exempt
	u := connect(t, b)
	u.fill("in", "1")
	u.ok("SUBSCRIBE", "id:1", "destination:in", "ack:client")
	u.ok("BEGIN", "transaction:a")
	b.SetCapacity(command.CapacityFull)
	u.refused("out of disk space", "SEND", "destination:in", "transaction:a")
	puller(t, b, "1").pull("1", "1")
}

func TestTransactionThatIsTooLargeBeforeItsAckCountsAFailure(t *testing.T) {
	b, u, _ := worker(t, "client-individual")
	body := "=" + strings.Repeat("x", 1<<20)
	for range command.MaxTxBytes >> 20 {
		u.tell(frame("SEND", "destination:q", "transaction:a", body))
	}
	puller(t, b, "1").pull("1", "2")
}

func TestErrorNamesAFullAddressInAHeader(t *testing.T) {
	b := gatewaytest.NewBroker(t, adapter)
	limit := command.PolicyValue{Setting: command.MaxMessages, Number: 1}
	b.Operate(&command.PolicyPut{Pattern: "q", Values: []command.PolicyValue{limit}})
	connect(t, b).fill("q", "first")
	send := connect(t, b).refused("is full", "SEND", "destination:/queue/q")

	u := connect(t, b)
	u.ok("BEGIN", "transaction:t")
	u.ok("SEND", "destination:q", "transaction:t")
	commit := u.refused("is full", "COMMIT", "transaction:t")

	hold := command.PolicyValue{Setting: command.WhenFull, Number: command.FullHold}
	b.Operate(&command.PolicyPut{Pattern: "q", Values: []command.PolicyValue{limit, hold}})
	held := connect(t, b, extendedClient+"1")
	held.tell(frame("SEND", "destination:q", "oncemq-wait:500", sections("x")))
	b.Wait(time.Second)
	held.tell()

	for _, f := range []*stomp.Frame{send, commit, held.answers[0]} {
		if f.Get("oncemq-full") != "q" {
			t.Errorf("got %v", f.Headers)
		}
	}
}

func TestRequestForABatchEndsAtItsCountOrSize(t *testing.T) {
	b := gatewaytest.NewBroker(t, adapter)
	u, large := connect(t, b, extendedClient+"1"), strings.Repeat("x", 600)
	u.ok("SUBSCRIBE", "id:1", "destination:in", "ack:client-individual", "oncemq-max-bytes:1000")
	connect(t, b).fill("in", "a", "b", "c", large, large, large, large, large, "d")
	for _, step := range []struct {
		headers []string
		want    int // the end of a drain is a frame too
	}{
		{[]string{"oncemq-count:3"}, 3},
		{[]string{"oncemq-count:9"}, 2},
		{[]string{"oncemq-drain:true"}, 1},
		{[]string{"oncemq-count:9", "oncemq-drain:true"}, 3},
		{[]string{"oncemq-count:9", "oncemq-drain:true"}, 3},
	} {
		u.ok("SEND", append(step.headers, "destination:$oncemq.next", "subscription:1")...)
		if got := u.take(); len(got) != step.want {
			t.Fatalf("%v brought %d frames, want %d", step.headers, len(got), step.want)
		}
	}
}

func TestNoMessageWaitsBehindABatchThatIsNotFull(t *testing.T) {
	b := gatewaytest.NewBroker(t, adapter)
	busy := connect(t, b, extendedClient+"1")
	busy.ok("SUBSCRIBE", "id:1", "destination:in", "ack:client-individual", "oncemq-max-bytes:1000")
	connect(t, b).fill("in", "first")
	busy.ok("SEND", "destination:$oncemq.next", "subscription:1", "oncemq-count:9", "oncemq-drain:true")
	connect(t, b).fill("in", "second")
	idle := connect(t, b)
	idle.ok("SUBSCRIBE", "id:1", "destination:in")
	idle.expect("second")
}
