package frontend

import (
	"fmt"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// sendColours sends n messages, of which only the last is red. Each has a property of pad bytes for a selector
// to scan.
func (p *pair) sendColours(out *engine.Link, n, pad int) {
	head := func(colour string) []byte {
		return message.AppendApplicationProperties(nil,
			message.Map{{Key: "colour", Value: colour}, {Key: "pad", Value: strings.Repeat("x", pad)}})
	}
	blue, red := head("blue"), head("red")
	for i := range n {
		if out.Credit() == 0 {
			p.r.pump()
		}
		b := blue
		if i == n-1 {
			b = red
		}
		p.send(out, engine.Transfer{Payload: [][]byte{b, text(fmt.Sprint(i))}, Settled: true})
	}
}

func only(colour string) func(*amqp.Attach) {
	return func(a *amqp.Attach) {
		a.Source.Filter = message.Map{{Key: message.Symbol("s"), Value: &message.Described{
			Descriptor: amqp.FilterSelector, Value: "colour = '" + colour + "'",
		}}}
	}
}

// A drain ends only when the selector has examined every message, even if that takes several log entries [4.6].
//
// Rows 42, 32.
func TestDrainWaitsForTheSelectorScan(t *testing.T) {
	r := newRig(t)
	p := r.open("filler")
	out := p.sender(p.begin(), "q")
	p.sendColours(out, 25_000, 1)
	r.pump()
	c := r.open("c")
	l := c.receiver(c.begin(), "q", 0, only("red"))
	_ = l.SetCredit(5, true)
	if got := c.want("24999"); len(got) != 1 {
		t.Fatal("no delivery")
	}
	c.find(engine.Drained)

	// The replicated credit is applied by now, so the next drain needs only a barrier. It arrives after the
	// other selectors have used up the entry's budget.
	for range 10 {
		c.receiver(l.Session(), "q", 1, only("green"))
	}
	r.pump()
	r.log.held = true
	p.sendColours(out, 100, 60_000)
	r.pump()
	_ = l.SetCredit(4, true)
	r.log.held = false
	c.want("99")
	c.find(engine.Drained)
	if l.Credit() != 0 {
		t.Fatal("credit left after a drain")
	}
}

func TestReceiverThatIsRefusedDuringItsDrainLeavesNoAnswerDue(t *testing.T) {
	r := newRig(t)
	c := r.open("c")
	s := c.begin()
	r.log.held = true
	gone := message.Some(command.TemporaryQueuePrefix + "gone")
	l := c.mustAttach(s, "in", func(a *amqp.Attach) { a.Source.Address = gone })
	testkit.Must(t, l.SetCredit(1, true))
	r.pump()
	if due := c.fe.Usage().Awaited; due != 2 {
		t.Fatalf("%d answers are due, want those to the attach and the drain", due)
	}
	r.log.held = false
	r.pump()
	if due := c.fe.Usage().Awaited; due != 0 {
		t.Errorf("%d answers are still due", due)
	}
}
