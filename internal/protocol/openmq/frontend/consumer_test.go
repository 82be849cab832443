package frontend

import (
	"errors"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/message/selector"
	"github.com/oncemq/oncemq/internal/protocol/openmq"
	"github.com/oncemq/oncemq/internal/testing/gatewaytest"
)

func TestDeliveryThatUsesUpTheCreditIsMarked(t *testing.T) {
	t.Parallel()
	p := connect(t, newBroker(t))
	p.fill("q", queue, "1", "2", "3", "4", "5", "6")
	id := p.consumer("q", queue, "Size", 2)
	check := func(want string) {
		t.Helper()
		got := p.expect(want)
		for i, m := range got {
			if marked := m.Flags&openmq.FlagFlow != 0; marked != (i == len(got)-1) {
				t.Fatalf("message %s: marked is %v", m.Body, marked)
			}
		}
	}
	check("1 2")
	p.tell(newPacket(openmq.ResumeFlow, "ConsumerID", id, "Size", 3))
	check("3 4 5")
}

func TestMessagesNeedAStartedConnectionAndSession(t *testing.T) {
	t.Parallel()
	p := (&peer{t: t, broker: newBroker(t)}).reconnect()
	p.fill("q", queue, "1")
	p.consumer("q", queue)
	p.expect("")
	p.must(newPacket(openmq.Stop, "SessionID", p.session))
	p.tell(newPacket(openmq.Start))
	p.expect("")
	p.tell(newPacket(openmq.Start, "SessionID", p.session))
	p.expect("1")

	p.must(newPacket(openmq.Stop))
	p.fill("q", queue, "2")
	p.expect("")
	other := connect(t, p.broker)
	other.consumer("q", queue)
	other.expect("2")
}

func TestRecoverKeepsTheOrder(t *testing.T) {
	t.Parallel()
	p := connect(t, newBroker(t))
	p.fill("q", queue, "1", "2", "3")
	p.consumer("q", queue)
	got := p.expect("1 2 3")
	p.must(newPacket(openmq.Stop, "SessionID", p.session))
	p.tell(naming(newPacket(openmq.Redeliver, "SetRedelivered", false), 0, got[2]))
	p.tell(naming(newPacket(openmq.Redeliver, "SetRedelivered", true), 0, got[:2]...))
	p.tell(newPacket(openmq.Start, "SessionID", p.session))
	if again := p.expect("1* 2* 3"); again[0].Items.DeliveryCount != 2 || again[2].Items.DeliveryCount != 1 {
		t.Errorf("the delivery counts are %d and %d", again[0].Items.DeliveryCount, again[2].Items.DeliveryCount)
	}
}

func TestClosedConsumersMessagesStayWithItsSession(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	p, other := connect(t, b), connect(t, b)
	p.fill("q", queue, "1", "2", "3", "4")
	id := p.consumer("q", queue)
	got := p.expect("1 2 3 4")
	p.closeConsumer(id, got[2])
	other.consumer("q", queue)
	other.expect("4")

	tx := p.begin()
	p.acknowledge(0, got[0])
	p.acknowledge(tx, got[1])
	p.commit(tx)
	p.must(newPacket(openmq.DestroySession, "SessionID", p.session))
	other.expect("3*")
	b.Depth("q", 2)
}

func TestConsumerClosedAfterARecoverKeepsNoMessageForLong(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	p, other := connect(t, b), connect(t, b)
	recoverAndClose := func(name string) (again *openmq.Packet) {
		p.fill(name, queue, "1")
		id := p.consumer(name, queue)
		p.tell(naming(newPacket(openmq.Redeliver, "SetRedelivered", true), 0, p.expect("1")...))
		again = p.expect("1*")[0]
		p.closeConsumer(id, again)
		return again
	}
	p.acknowledge(0, recoverAndClose("acknowledged"))
	b.Depth("acknowledged", 0)

	recoverAndClose("reopened")
	p.consumer("reopened", queue)
	p.expect("1*")

	recoverAndClose("left")
	other.consumer("left", queue)
	b.Wait(doubtWait + time.Second)
	other.expect("1*")
}

func TestAcknowledgementWaitsForTheLog(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	p := connect(t, b)
	p.fill("a", queue, "1")
	p.fill("b", queue, "2")
	p.consumer("a", queue)
	p.consumer("b", queue)
	ack := naming(newPacket(openmq.Acknowledge), 0, p.expect("1 2")...)
	b.Stall(true)
	if _, err := p.call(ack); !errors.Is(err, gatewaytest.ErrNoAnswer) {
		t.Fatalf("got %v before the log has applied it", err)
	}
	b.Stall(false)
	p.exchange(nil)
	if _, err := p.replyTo(ack.Request); err != nil {
		t.Fatal(err)
	}
	b.Depth("a", 0)
	b.Depth("b", 0)
}

func TestTwoMessagesWithOneIDAreAcknowledgedSeparately(t *testing.T) {
	t.Parallel()
	p := connect(t, newBroker(t))
	p.fill("q", queue, "same", "same")
	p.consumer("q", queue)
	got := p.expect("same same")
	if want := string(got[0].ID.AppendMessageID(nil)); "ID:"+string(got[1].Items.MessageID) != want {
		t.Errorf("the second has the message ID %q, want %q", got[1].Items.MessageID, want)
	}
	p.acknowledge(0, got[1])
	p.acknowledge(0, got[0])
	p.broker.Depth("q", 0)
}

func TestKindsOfAcknowledgement(t *testing.T) {
	t.Parallel()
	p := connect(t, newBroker(t))
	p.fill("q", queue, "1")
	p.consumer("q", queue)
	p.must(naming(newPacket(openmq.Acknowledge, "AckType", ackUndeliverable), 0, p.expect("1")...))
	p.must(naming(newPacket(openmq.Acknowledge, "AckType", ackDead), 0, p.expect("1*")...))
	p.broker.Depth("DLQ.q", 1)

	p.fill("fast", queue, "2")
	p.consumer("fast", queue, "AckMode", noAcknowledge)
	p.expect("2")
	p.broker.Depth("fast", 0)
}

func TestSharedSubscriptionEndsWithItsLastConsumer(t *testing.T) {
	t.Parallel()
	p := connect(t, newBroker(t))
	subscribe := func() int64 { return p.consumer("news", topic, "JMSShare", true, "SharedSubscriptionName", "ours") }
	first, second, tx := subscribe(), subscribe(), p.begin()
	p.closeConsumer(first, nil)
	third := subscribe()
	p.closeConsumer(second, nil)
	p.fill("news", topic, "1", "2")
	seen := p.expect("1 2")[0]
	p.acknowledge(tx, seen)
	p.closeConsumer(third, seen)
	subscribe()
	p.must(step(openmq.RollbackTransaction, tx))
	p.fill("news", topic, "3")
	p.expect("3")
}

func TestDurableSubscriptionHasOneSubscriber(t *testing.T) {
	t.Parallel()
	p := connect(t, newBroker(t))
	subscribe := func() *openmq.Packet { return p.link(openmq.AddConsumer, "news", topic, "DurableName", "mine") }
	unsubscribe := func() *openmq.Packet { return newPacket(openmq.DeleteConsumer, "DurableName", "mine") }
	p.refused(subscribe(), openmq.StatusError, "needs a client ID")
	p.must(newPacket(openmq.SetClientID, "ClientID", "app"))
	first := long(p.must(subscribe()), "ConsumerID")
	p.refused(subscribe(), openmq.StatusConflict, "")
	p.refused(unsubscribe(), openmq.StatusConflict, "")

	p.fill("news", topic, "1", "2")
	seen := p.expect("1 2")[0]
	p.closeConsumer(first, seen)
	second := long(p.must(subscribe()), "ConsumerID")
	p.expect("2")
	p.acknowledge(0, seen)
	p.closeConsumer(second, nil)
	p.must(unsubscribe())
	p.refused(unsubscribe(), openmq.StatusNotFound, "")
}

func TestConnectionsWithASharedClientIDShareASubscription(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	one, two := connect(t, b), connect(t, b)
	for _, p := range []*peer{one, two} {
		p.must(newPacket(openmq.SetClientID, "ClientID", "bean", "Share", true))
		p.consumer("news", topic, "Share", true, "Size", 1)
	}
	one.fill("news", topic, "1", "2", "3")
	if x, y := one.received(), two.received(); len(x) != 1 || len(y) != 1 || x[0].ID == y[0].ID {
		t.Fatalf("they got %d and %d messages, want different ones", len(x), len(y))
	}
}

func TestClientIDIsExclusiveAndSurvivesAFailover(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	claim := func() *openmq.Packet { return newPacket(openmq.SetClientID, "ClientID", "app") }
	p, other := connect(t, b), connect(t, b)
	p.must(claim())
	other.refused(claim(), openmq.StatusConflict, "")
	p = p.reconnect()
	p.must(claim())
	p.must(newPacket(openmq.SetClientID))
	other.must(claim())
	other.must(newPacket(openmq.Goodbye))
	p.must(claim())
}

func TestDeletedQueueMakesItsConsumersClientReconnect(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	p := connect(t, b)
	p.consumer("q", queue)
	b.Operate(&command.QueueDelete{Name: "q"})
	p.exchange(nil)
	if !p.closed || len(p.notices) != 1 || p.notices[0].Properties.Bool("JMQExit") {
		t.Fatalf("connection closed: %v, after %d notices", p.closed, len(p.notices))
	}
}

func TestBrowserFetchesWhatIsStillThere(t *testing.T) {
	t.Parallel()
	p := connect(t, newBroker(t))
	p.fill("q", queue, "1", "2", "3", "4")
	list := p.must(p.link(openmq.Browse, "q", queue))
	fetch := func(from, to int) *openmq.Packet {
		request := newPacket(openmq.Deliver, "ConsumerID", long(list, "ConsumerID"))
		request.Body = list.Body[32*from : 32*to]
		return request
	}
	p.consumer("q", queue)
	got := p.expect("1 2 3 4")
	p.acknowledge(0, got[0], got[3])

	p.refused(fetch(0, 1), openmq.StatusNotFound, "")
	p.must(fetch(1, 4))
	if got = p.expect("2 3"); got[0].Flags&openmq.FlagLast != 0 || got[1].Flags&openmq.FlagLast == 0 {
		t.Error("only the last message must be marked, or the client loses some or waits for ever")
	}
	for _, kind := range []openmq.Type{openmq.VerifyDestination, openmq.Browse} {
		if !p.refused(p.link(kind, "none", queue), openmq.StatusNotFound, "").Properties.Bool("JMQCanCreate") {
			t.Errorf("%v: a queue that does not exist yet must count as empty", kind)
		}
	}
}

func TestAbandonedBrowsersAreLimited(t *testing.T) {
	t.Parallel()
	p := connect(t, newBroker(t))
	p.fill("q", queue, "1")
	oldest := p.must(p.link(openmq.Browse, "q", queue))
	for range maxBrowsers {
		p.must(p.link(openmq.Browse, "q", queue))
	}
	fetch := newPacket(openmq.Deliver, "ConsumerID", long(oldest, "ConsumerID"))
	fetch.Body = oldest.Body
	p.refused(fetch, openmq.StatusError, "get a new one")
}

func TestSelectorsThatJMSLacksAreRefusedUnlessInUse(t *testing.T) {
	t.Parallel()
	b, text := newBroker(t), "x IN (1, 2)"
	parsed, err := selector.Parse(text)
	if err != nil {
		t.Fatal(err)
	}
	b.Operate(&command.QueueCreate{Name: "t", Routing: command.Multicast})
	b.Operate(&command.SubscriptionCreate{
		Topic: "t", Name: "stored", User: command.Anonymous, Shared: true, Filter: parsed.AppendTo(nil),
	})
	p := connect(t, b)
	p.refused(p.link(openmq.AddConsumer, "q", queue, "Selector", "TRUE = 0"), openmq.StatusBadRequest, "cannot compare")
	p.refused(p.link(openmq.Browse, "q", queue, "Selector", text), openmq.StatusBadRequest, "only strings")
	p.refused(p.link(openmq.AddConsumer, "t", topic, "Selector", text, "DurableName", "new", "JMSShare", true),
		openmq.StatusBadRequest, "only strings")
	p.consumer("t", topic, "Selector", text, "DurableName", "stored", "JMSShare", true)
	p.consumer("q", queue, "Selector", text, "OldConsumerID", int64(1))
}
