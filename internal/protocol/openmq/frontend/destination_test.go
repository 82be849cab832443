package frontend

import (
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/message/jms"
	"github.com/oncemq/oncemq/internal/protocol/openmq"
	"github.com/oncemq/oncemq/internal/testing/gatewaytest"
)

const replies = openmq.TemporaryQueuePrefix + "127.0.0.1/45024/1"

func TestTopicPatterns(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]string{
		"a.*": "a.*", "a.**": "a.*.#", "**.z": "*.#.z", "a>": "a.#", "a.>": "a.*.#", "*.b>": "*.b.#", ">": "*.#",
		"a*": "", "a>.b": "", "a.***": "",
	} {
		if got, no := translateWildcard(name); got != want || (no != nil) != (want == "") {
			t.Errorf("%s becomes %q (%v), want %q", name, got, no, want)
		}
	}
	p := connect(t, newBroker(t))
	p.consumer("sport>", topic)
	for _, name := range []string{"sport", "sport.ski.results", "sports"} {
		p.fill(name, topic, name)
	}
	if got := p.expect("sport sport.ski.results"); string(got[1].Items.Destination) != "sport.ski.results" {
		t.Errorf("the message names the topic %s", got[1].Items.Destination)
	}
}

func TestWhatIsUnsupportedIsRefusedByName(t *testing.T) {
	t.Parallel()
	p := connect(t, newBroker(t))
	for text, request := range map[string]*openmq.Packet{
		"wildcard":     p.link(openmq.AddProducer, "a.*", topic),
		"mq.sys.dmq":   p.link(openmq.AddConsumer, "mq.sys.dmq", queue),
		"mq.metrics":   p.link(openmq.CreateDestination, "mq.metrics.broker", topic),
		"temporary":    p.link(openmq.DestroyDestination, "q", queue),
		"INFO_REQUEST": newPacket(openmq.InfoRequest),
		"packet type":  newPacket(74),
	} {
		p.refused(request, openmq.StatusNotImplemented, text)
	}
	p.refused(p.link(openmq.AddConsumer, "q", queue, "Selector", "n >"), openmq.StatusBadRequest, "selector")
	p.consumer("q", queue)
	p.refused(p.link(openmq.AddProducer, "q", topic), openmq.StatusError, "queue")
}

func TestTemporaryQueueBelongsToItsCreator(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	p, server := connect(t, b), connect(t, b)
	p.must(p.link(openmq.CreateDestination, replies, temporaryQueue))
	server.refused(server.link(openmq.CreateDestination, replies, temporaryQueue), openmq.StatusForbidden, "")
	if _, err := server.call(server.link(openmq.AddConsumer, replies, temporaryQueue)); err == nil {
		t.Fatal("another connection may consume from it")
	}

	question := jms.Message{Type: jms.BodyText, Body: []byte("ask")}
	question.To = jms.Destination{Name: []byte("q"), Kind: jms.Queue}
	question.ReplyTo = jms.Destination{Name: []byte(replies), Kind: jms.TemporaryQueue}
	p.must(messagePacket(&question, p.producer("q", queue), 0))
	server.consumer("q", queue)
	if got := server.expect("ask")[0].Items.ReplyTo; string(got) != replies {
		t.Fatalf("the reply-to is %s", got)
	}

	producer := server.producer(replies, temporaryQueue)
	p.must(p.link(openmq.DestroyDestination, replies, temporaryQueue))
	server.refused(textPacket(replies, "late", producer, 0), openmq.StatusNotFound, "")
}

func TestProducerOfADeletedTemporaryQueueLeavesNothing(t *testing.T) {
	t.Parallel()
	var last *conn
	b := gatewaytest.NewBroker(t, func(gw *gateway.Conn) gateway.Codec {
		last = newConn(&patient.cfg, gw)
		return last
	})
	requester, server := connect(t, b), connect(t, b)
	requester.must(requester.link(openmq.CreateDestination, replies, temporaryQueue))
	id := server.producer(replies, temporaryQueue)
	requester.must(requester.link(openmq.DestroyDestination, replies, temporaryQueue))
	if n := len(last.producers.byID); n != 0 {
		t.Errorf("the server's connection has %d producers", n)
	}

	server.exchange(nil)
	m := textPacket(replies, "late", id, 0)
	m.Flags, server.credit[id] = m.Flags|openmq.FlagFlow, 0
	server.refused(m, openmq.StatusNotFound, "")
	if server.credit[id] == 0 {
		t.Error("the client's next send would block for ever")
	}
}

func TestTemporaryQueueSurvivesAFailover(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	p, server := connect(t, b), connect(t, b)
	p.must(p.link(openmq.CreateDestination, replies, temporaryQueue))
	resume := func() {
		p = p.reconnect()
		p.consumer(replies, temporaryQueue, "OldConsumerID", int64(1))
		p.tell(newPacket(openmq.Start))
	}
	p.wire.Cut()
	server.fill(replies, temporaryQueue, "kept")
	resume()
	p.expect("kept")

	p.wire.Cut()
	b.Wait(2 * time.Minute)
	resume()
	server.fill(replies, temporaryQueue, "new")
	p.expect("new")
}

func TestMissingDestinationOfAProducerDoesNotStopAReconnect(t *testing.T) {
	t.Parallel()
	p := connect(t, newBroker(t))
	p.refused(p.link(openmq.AddProducer, replies, temporaryQueue), openmq.StatusNotFound, "")
	p = p.reconnect()
	id := p.producer(replies, temporaryQueue)
	if p.credit[id] == 0 {
		t.Fatal("the producer has no credit, so a send would block")
	}
	p.refused(textPacket(replies, "1", id, 0), openmq.StatusNotFound, "")
}

func TestSendInFlightToADeletedQueueIsAnswered(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	p := connect(t, b)
	id := p.producer("q", queue)
	b.Stall(true)
	b.Operate(&command.QueueDelete{Name: "q"})
	m := textPacket("q", "1", id, 0)
	p.exchange(p.ask(m))
	b.Stall(false)
	p.exchange(nil)
	if _, err := p.replyTo(m.Request); err == nil || p.replies[m.Request] == nil {
		t.Fatalf("got %v, want a refusal", err)
	}
	p.must(textPacket("q", "2", id, 0))
	b.Depth("q", 1)
}

func TestProducerWaitsForCapacity(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	p := connect(t, b)
	b.SetCapacity(command.CapacityLow)
	id := p.producer("q", queue)
	if p.credit[id] != 0 {
		t.Fatalf("credit %d in a full cluster", p.credit[id])
	}
	b.SetCapacity(0)
	for _, when := range []string{"once there is capacity", "again, in case the client has missed it"} {
		b.Wait(2 * time.Second)
		p.exchange(nil)
		if p.credit[id] == 0 {
			t.Fatal("no credit", when)
		}
		p.credit[id] = 0
	}
	last := textPacket("q", "1", id, 0)
	last.Flags |= openmq.FlagFlow
	p.must(last)
	if p.credit[id] == 0 {
		t.Fatal("no credit after the client has marked its last message")
	}
}
