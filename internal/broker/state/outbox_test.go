package state

import (
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/forward"
)

// fromOutbox marks a message without a header as a relay does.
func fromOutbox(message string) string { return string(forward.OutboxSection()) + message }

// wantEvent checks the condition with which a marked message is refused, alone and in a transaction. The send would
// create the topic.
func (p *peer) wantEvent(topic, condition string) {
	p.Helper()
	message := []byte(fromOutbox(string(coloured("event", 1))))
	p.do(1, &command.Send{
		Conn: p.id, Link: 99, Request: p.next(), Address: topic, Routing: command.Multicast, Create: true, Message: message,
	})
	outcome, reason := command.TxCommitted, ""
	if condition == "" {
		p.accepted(command.EffectSent)
	} else {
		wantCondition(p, p.one(command.EffectSent), condition)
		outcome, reason = command.TxRolledBack, command.ReasonRefused
	}
	sends := []command.TxSend{{Address: topic, Routing: command.Multicast, Create: true, Message: message}}
	wantOutcome(p, p.commit(command.Commit{Sends: sends}), outcome, reason)
}

// A topic takes an outbox's event only if that can outlast the topic's readers, or a policy says that it need not
// (C33).
func TestOutboxEventAwaitsALastingReader(t *testing.T) { testOutboxEventAwaitsALastingReader(t) }

func testOutboxEventAwaitsALastingReader(t testing.TB) {
	cures := []func(p *peer){
		func(p *peer) { p.subscribed(3, "t.x", "s", nil) },
		func(p *peer) { p.subscribed(3, "t.*", "s", nil) },
		func(p *peer) {
			p.attach(&command.LinkOpen{
				Link: 3, Name: "3", Address: "t.x", Filter: parsed(p, "colour = 2"),
				Subscription: command.Subscription{Name: "s", Durable: true},
			}, 0)
		},
		func(p *peer) { p.queues("q"); p.route(moving("t.x", "q")) },
		func(p *peer) {
			p.listenTo(4, "next", command.Subscription{})
			p.route(moving("t.x", "next"))
			p.wantEvent("t.x", command.CondNotFound)
			p.subscribed(3, "next", "s", nil)
		},
		func(p *peer) { p.policy("t.#", number(command.LiveOnly, 1)) },
	}
	for _, cure := range cures {
		p := newBroker(t).connect(1, "c")
		p.wantEvent("t.x", command.CondNotFound)
		p.listenTo(1, "t.x", command.Subscription{})
		p.listenTo(2, "t.#", command.Subscription{})
		p.wantEvent("t.x", command.CondNotFound)
		p.send("t.x", string(coloured("direct", 1)))
		cure(p)
		p.wantEvent("t.x", "")
	}
}

// A consumer may pass the annotation on with an event of its own, which has another address.
func TestOutboxEventSaysThatItIsLiveOnlyAtItsOwnAddress(t *testing.T) {
	p := newBroker(t).connect(1, "c")
	send := func(annotated string) {
		message := msgcodec.AppendMessageAnnotations(forward.OutboxSection(),
			msgcodec.Map{{Key: msgcodec.Symbol(forward.LiveOnly), Value: annotated}})
		message = msgcodec.AppendProperties(message, &msgcodec.Properties{To: "topic://t"})
		p.do(1, &command.Send{
			Conn: p.id, Link: 99, Request: p.next(), Address: "t", Routing: command.Multicast, Create: true, Message: message,
		})
	}
	send("topic://other")
	wantCondition(p, p.one(command.EffectSent), command.CondNotFound)
	send("topic://t")
	p.accepted(command.EffectSent)
}

func TestOutboxEventThatNeverWaits(t *testing.T) {
	b := newBrokerAt(t, command.Level10)
	p := b.connect(1, "c")
	p.wantEvent("t", "")
	b.finalize()
	p.wantEvent("t", command.CondNotFound)

	p.subscribed(1, "matched.#", "s", nil)
	p.wantEvent("matched.new", "")
	temporary := p.sender(&command.SenderOpen{Link: 2, Name: "creator", Dynamic: command.DynamicTopic})
	p.wantEvent(temporary.Address, "")
	b.queues("q")
	p.send("q", fromOutbox(used("job")))

	// The relay of a row that has been published may have failed to delete it.
	p.listenTo(3, "t", command.Subscription{})
	p.send("t", used("event"), fromOutbox(used("event")))
	b.wantDuplicates(1)
}
