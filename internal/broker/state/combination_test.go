package state

import (
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
)

func TestExclusiveConsumerTakesTheGroupsOfStandbyLinks(t *testing.T) {
	for _, level := range []uint32{command.Level2, command.Level3} {
		b := newBrokerAt(t, level)
		p := b.connect(1, "p")
		p.receiver(1, "q", 1)
		p.send("q", string(grouped("g", false, []byte("1"))))
		p.settle(1, command.Accepted, b.refs()...)
		p.receiver(2, "q", 9)
		p.send("q", "2")
		p.settle(2, command.Accepted, b.refs()...)
		b.policy("q", number(command.Exclusive, 1))
		p.allow(1, 9)
		p.send("q", string(grouped("g", false, []byte("3"))))
		if level == command.Level2 {
			b.wantDepth("q", 1, 0)
			b.finalize()
		}
		b.wantDepth("q", 1, 1)
	}
}

func TestTopicThatIsItsOwnExpiryAddressKeepsExpiredMessagesAsDeadLetters(t *testing.T) {
	for level, kept := range map[uint32]uint64{command.Level2: 0, command.Level3: 1} {
		b := newBrokerAt(t, level)
		b.policy("#", command.PolicyValue{Setting: command.ExpiryAddress, Text: "t"})
		p := b.connect(1, "p")
		p.subscribed(1, "t", "s", nil)
		p.send("t", string(withTTL([]byte("1"), 4, 10)))
		b.tick(10)
		b.wantDepth("t", 0, 0)
		b.wantDepth("DLQ.t", kept, 0)
	}
}

func TestRecreatedQueueHoldsSendersForPreparedSends(t *testing.T) {
	b := newBroker(t)
	b.policy("q", number(command.MaxMessages, 1), number(command.WhenFull, command.FullHold))
	p := b.connect(1, "p")
	p.do(1, &command.Prepare{XID: "x", Commit: command.Commit{
		Conn: p.id, Request: p.next(), Operations: -1, Counted: 1,
		Sends: []command.TxSend{{Address: "q", Create: true, Message: []byte("1")}},
	}})
	b.do(1, &command.QueueCreate{Name: "q"})
	if len(b.m.Throttled()) != 1 {
		t.Error("the queue is full of prepared sends, but its senders are not held")
	}
}

func TestShorterTTLExpiresMessagesBeforeALowerLimitEvicts(t *testing.T) {
	b := newBroker(t)
	b.policy("q", number(command.MaxTTL, 100))
	b.do(1, &command.QueueCreate{Name: "q"})
	b.connect(1, "p").send("q", "1", "2")
	b.tick(50)
	b.policy("q", number(command.MaxMessages, 1), number(command.WhenFull, command.FullRing),
		command.PolicyValue{Setting: command.ExpiryAddress, Text: "expired"}, number(command.MaxTTL, 10))
	b.tick(0)
	b.wantDepth("expired", 2, 0)
}

func TestOperatorsSendStopsAtAHoldLimit(t *testing.T) {
	for level, stored := range map[uint32]uint64{command.Level2: 3, command.Level3: 2} {
		b := newBrokerAt(t, level)
		b.policy("q", number(command.MaxMessages, 2), number(command.WhenFull, command.FullHold))
		b.do(1, &command.QueueCreate{Name: "q"})
		for range 3 {
			b.do(1, &command.Publish{Request: 1, Address: "q", Message: []byte("m")})
		}
		b.wantDepth("q", stored, 0)
	}
}

func TestQueueThatRefusesSendsReportsIt(t *testing.T) {
	for mode, refuses := range map[uint64]bool{command.FullRefuse: true, command.FullRing: false} {
		b := newBroker(t)
		b.policy("q", number(command.MaxMessages, 2), number(command.WhenFull, mode))
		b.do(1, &command.QueueCreate{Name: "q"})
		p := b.connect(1, "p")
		for _, want := range []bool{false, refuses} {
			p.send("q", "m")
			if q, _ := b.m.Watch("q", 0); q.Refusing != want {
				t.Errorf("when-full %d, depth %d: refusing is %v, want %v", mode, q.Depth, q.Refusing, want)
			}
		}
	}
}
