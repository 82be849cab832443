package state

import (
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
)

var unsharedAudit = command.SubscriptionName{ClientID: "app", Name: "audit", Durable: true}

// wantLetters checks the deliveries of the last entry by the last byte of each message.
func (b *testBroker) wantLetters(want string) {
	b.Helper()
	var got string
	for _, m := range b.dispatched() {
		got += m[len(m)-1:]
	}
	if got != want {
		b.Fatalf("delivered %q, want %q", got, want)
	}
}

func TestReadersByIDShareAnUnsharedSubscription(t *testing.T) {
	t.Parallel()
	b := newBrokerAt(t, command.Level3)
	first, second := b.connect(1, "first"), b.connect(2, "second")
	first.ask(&command.SubscriptionDeclare{SubscriptionName: unsharedAudit, Topic: "t", Create: true}, "")
	first.read(1, unsharedAudit, 0)
	second.wantRefused(readerOf(first.describe(unsharedAudit), second, 1), command.EffectLinkOpened, command.CondLocked)
	b.do(1, &command.LinkEnd{Conn: first.id, Link: 1, Closed: true})
	b.finalize()

	inGroup := func(body, group string) string { return string(grouped(group, false, coloured(body, 1))) }
	first.send("t", inGroup("a", "x"), inGroup("b", "x"), inGroup("c", "y"))
	first.read(1, unsharedAudit, 1)
	b.wantLetters("a")
	second.read(1, unsharedAudit, 9)
	b.wantLetters("c")
	first.allow(1, 9)
	b.wantLetters("b")

	// The subscriber of another protocol relies on being the only consumer.
	subscriber := b.connect(3, "app")
	subscriber.subscribed(1, "t", "audit", nil)
	if ended := b.ended(); len(ended) != 2 {
		t.Fatalf("ended %q", ended)
	}
	second.wantRefused(readerOf(first.describe(unsharedAudit), second, 2), command.EffectLinkOpened, command.CondLocked)
}

func TestReaderOfASubscriptionLeavesWhatItsSelectorSkips(t *testing.T) {
	t.Parallel()
	for _, own := range []string{"", "colour < 3"} {
		b := newBrokerAt(t, command.Level3)
		p := b.connect(1, "p")
		declare := &command.SubscriptionDeclare{SubscriptionName: unsharedAudit, Topic: "t", Create: true}
		want := "ac"
		if own != "" {
			declare.Filter, want = parsed(t, own), "a"
		}
		p.ask(declare, "")
		p.subscribed(9, "t", "lagging", nil)
		p.send("t", string(coloured("a", 1)), string(coloured("b", 2)), string(coloured("c", 3)), string(coloured("d", 2)))
		selecting := readerOf(p.describe(unsharedAudit), p, 1)
		selecting.Filter = colours(t, 2)
		p.wantRefused(selecting, command.EffectLinkOpened, command.CondNotImplemented)
		b.finalize()

		p.attach(selecting, 9)
		b.wantLetters("bd")
		p.settle(1, command.Accepted, b.refs()...)
		selecting.Link = 2
		p.attach(selecting, 9)
		b.wantLetters("")
		p.read(3, unsharedAudit, 9)
		b.wantLetters(want)
	}
}
