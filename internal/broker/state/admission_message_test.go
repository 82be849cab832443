package state

import (
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/forward"
)

func TestMessageThatWouldExpireBeforeItIsDueIsRefused(t *testing.T) { testExpiryBeforeDelay(t) }

func testExpiryBeforeDelay(t testing.TB) {
	b := newBrokerAt(t, command.Level10)
	b.queues("q", "kept")
	b.policy("kept", text(command.ExpiryAddress, "expired"))
	p := b.connect(1, "p")
	delayed := func(ttl uint32) string {
		return string(withTTL(withDelay([]byte("m"), forward.DeliveryDelay, 1000), 4, ttl))
	}
	p.send("q", delayed(1000))
	b.finalize()

	dated := string(withTTL(withDelay([]byte("m"), forward.DeliveryTime, b.wall+hour), 4, 1000))
	for _, m := range []string{delayed(1000), dated} {
		if no := p.refused("q", m); no.Condition != command.CondInvalid {
			t.Fatalf("refused with %+v", no)
		}
		b.do(1, &command.Publish{Request: 1, Address: "q", Message: []byte(m)})
		b.wantRefusal("before it is due")
		sends := []command.TxSend{{Address: "q", Message: []byte(m)}}
		wantOutcome(t, p.commit(command.Commit{Sends: sends}), command.TxRolledBack, command.ReasonRefused)
	}
	late := msgcodec.AppendProperties(nil, &msgcodec.Properties{AbsoluteExpiryTime: msgcodec.Some(msgcodec.Timestamp(1))})
	p.send("q", delayed(1001), string(withDelay(late, forward.DeliveryDelay, 1000)))
	p.send("kept", delayed(1000))
	p.tick(1000)
	p.wantDepth("q", 1, 0)
	p.wantDepth("expired", 1, 0)
}

func TestPolicyTTLCountsFromTheEndOfADelay(t *testing.T) { testPolicyTTLAfterDelay(t) }

func testPolicyTTLAfterDelay(t testing.TB) {
	for _, setting := range []command.Setting{command.DefaultTTL, command.MaxTTL} {
		b := newBrokerAt(t, command.Level11)
		b.queues("before", "after")
		ttl := command.PolicyValue{Setting: setting, Number: 2000}
		b.policy("before", ttl)
		p := b.connect(1, "p")
		for _, queue := range []string{"before", "after"} {
			p.send(queue, string(withDelay([]byte("m"), forward.DeliveryDelay, 4000)),
				string(withDelay([]byte("m"), forward.DeliveryTime, b.wall+4000)))
		}
		b.policy("after", ttl)
		p.tick(5900)
		p.wantDepth("before", 2, 0)
		p.wantDepth("after", 2, 0)
		p.tick(200)
		p.wantDepth("before", 0, 0)
		p.wantDepth("after", 0, 0)
	}
}
