package state

import (
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/selector"
)

// withProperty returns a message with one application property.
func withProperty(key string, value any) string {
	return string(msgcodec.AppendAMQPValue(msgcodec.AppendApplicationProperties(nil,
		msgcodec.Map{{Key: key, Value: value}}), "x"))
}

func TestDurableSubscriptionKeepsItsMessagesWhenItsSelectorBecomesTyped(t *testing.T) {
	s, err := selector.Parse("region NOT IN ('US')")
	if err != nil {
		t.Fatal(err)
	}
	b := newBrokerAt(t, command.Level2)
	p := b.connect(1, "c")
	open := func(link uint32, form []byte) *command.LinkOpen {
		return &command.LinkOpen{
			Conn: p.id, Link: link, Name: "s", Address: "t", Routing: command.Multicast, Create: true, Filter: form,
			Subscription: command.Subscription{Name: "s", Durable: true},
		}
	}
	p.wantRefused(open(1, s.AppendTo(nil)), command.EffectLinkOpened, command.CondInvalid)
	p.attach(open(2, s.AppendUntyped(nil)), 10)
	p.send("t", withProperty("region", int32(5)))
	if len(b.refs()) != 1 {
		t.Fatal("level 2 must still select a number")
	}
	p.settle(2, command.Accepted, b.refs()...)
	b.do(1, &command.LinkEnd{Conn: p.id, Link: 2, Closed: true})
	p.send("t", withProperty("region", "EU"))
	b.finalize()
	p.attach(open(3, s.AppendTo(nil)), 0)
	p.allow(3, 10)
	if len(b.refs()) != 1 {
		t.Fatal("the subscription lost its message")
	}
	p.send("t", withProperty("region", int32(5)))
	if len(b.refs()) != 0 {
		t.Fatal("level 3 selects a number")
	}
}

func TestNumericDuplicateIDIsTheSameInEveryWidth(t *testing.T) {
	b := newBrokerAt(t, command.Level2)
	p := b.connect(1, "c")
	post := func(ids ...any) {
		for _, id := range ids {
			p.send("q", withProperty("_AMQ_DUPL_ID", id))
		}
	}
	b.do(1, &command.QueueCreate{Name: "q"})
	post(int32(1), int64(1))
	b.wantDepth("q", 2, 0)
	b.finalize()
	post(int32(1), int32(2), int64(2), uint8(2), uint64(2), int16(-2))
	b.wantDepth("q", 4, 0)
}
