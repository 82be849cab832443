package frontend

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

func copying(a *amqp.Attach) { a.Source.DistributionMode = amqp.DistributionCopy }

func presettled(a *amqp.Attach) { a.SenderSettleMode = amqp.SenderSettleSettled }

// numbers returns the numbers from a up to but excluding b, as strings.
func numbers(a, b int) (list []string) {
	for i := a; i < b; i++ {
		list = append(list, fmt.Sprint(i))
	}
	return list
}

// drainNow requests a drain, and checks that the node returns the credit.
func (p *pair) drainNow(l *engine.Link, credit uint32) {
	p.r.t.Helper()
	testkit.Must(p.r.t, l.SetCredit(credit, true))
	p.find(engine.Drained)
	if l.Credit() != 0 {
		p.r.t.Fatalf("%d credits are left after a drain", l.Credit())
	}
}

// A browser gets each message once and in order, including those that others hold. Its outcomes have no effect,
// it locks nothing, and it writes nothing to the log.
//
// Rows 72.
func TestBrowserLeavesEverything(t *testing.T) {
	for _, state := range []amqp.DeliveryState{
		&amqp.Accepted{}, &amqp.Rejected{}, &amqp.Released{}, &amqp.Modified{DeliveryFailed: true, UndeliverableHere: true},
		&amqp.TransactionalState{TxnID: []byte("none"), Outcome: &amqp.Accepted{}}, nil,
	} {
		for _, settled := range []bool{true, false} {
			if state == nil && !settled {
				continue // that would be an empty disposition
			}
			r := newRig(t)
			c, s := r.fill("q", "1", "2", "3")
			c.receiver(s, "q", 1)
			held := c.want("1")[0]
			b := r.open("browser")
			bl := b.receiver(b.begin(), "q", 2, copying)
			bodies := r.log.bodies
			all := b.want("1 2")
			for _, m := range all {
				if m.d.Settled || len(m.d.Tag()) != 16 || m.head.DeliveryCount != 0 {
					t.Fatalf("a copy comes settled %v, with the tag %x and the header %+v", m.d.Settled, m.d.Tag(), m.head)
				}
				if _, ok := parseTag(m.d.Tag()); ok {
					t.Fatal("the tag could be mistaken for a delivery's")
				}
				m.d.Dispose(state, settled)
			}
			r.pump()
			if bl.Unsettled() != 0 || !all[0].d.Settled {
				t.Fatalf("%T: we don't settle", state)
			}
			testkit.Must(t, bl.SetCredit(5, false))
			b.want("3")
			if r.log.bodies != bodies {
				t.Fatalf("%T: %d records for a browser", state, r.log.bodies-bodies)
			}
			r.wantDepth("q", "3/1")
			held.d.Dispose(&amqp.Accepted{}, true)
			other := r.open("other")
			other.receiver(other.begin(), "q", 5)
			for _, m := range other.want("2 3") {
				if m.head.DeliveryCount != 0 || !m.head.FirstAcquirer {
					t.Fatalf("%T: after a browser: %+v", state, m.head)
				}
			}
			b.none(engine.LinkDetached)
		}
	}
}

// A drain delivers everything and then returns the credit, however many slices and windows that takes. The next
// drain finds the messages that have arrived since.
//
// Rows 72.
func TestBrowserDrain(t *testing.T) {
	for _, window := range []uint32{2048, 7} {
		r := newRig(t)
		n := 2*command.MaxBrowsed + 3
		c, _ := r.fill("q", numbers(0, n)...)
		s := c.begin(func(b *amqp.Begin) { b.IncomingWindow = window })
		l := c.receiver(s, "q", 0, copying, presettled)
		testkit.Must(t, l.SetCredit(uint32(n+10), true))
		r.pump()
		c.want(strings.Join(numbers(0, n), " "))
		c.find(engine.Drained)
		c.drainNow(l, 10)
		c.want("")
		p := r.open("filler2")
		p.sendText(p.sender(p.begin(), "q"), "late")
		c.drainNow(l, 1)
		c.drainNow(l, 1)
		r.wantDepth("q", fmt.Sprintf("%d/0", n+1))
	}
}

// A drain that uses up its credit ends there, and fetches no further message.
func TestBrowserDrainByCredit(t *testing.T) {
	r := newRig(t)
	c, s := r.fill("q", "1", "2", "3")
	l := c.receiver(s, "q", 0, copying, presettled)
	testkit.Must(t, l.SetCredit(2, true))
	c.want("1 2")
	if l.Credit() != 0 {
		t.Fatalf("%d credits are left", l.Credit())
	}
	testkit.Must(t, l.SetCredit(2, false))
	c.want("3")
}

// A browser's drain sees the effect of the connection's earlier operations, even if they are not yet applied.
// JMS clients acknowledge and then browse.
func TestBrowserSeesItsConnection(t *testing.T) {
	r := newRig(t)
	c, s := r.fill("q", "1", "2")
	c.receiver(s, "q", 1)
	m := c.want("1")[0]
	r.log.held = true
	m.d.Dispose(&amqp.Accepted{}, true)
	r.pump()
	bl := c.mustAttach(s, "b", copying)
	testkit.Must(t, bl.SetCredit(10, true))
	r.reads()
	r.log.held = false
	c.want("2")
	c.find(engine.Drained)

	l := c.receiver(s, "q", 1)
	held := c.want("2")[0]
	r.log.held = true
	held.d.Dispose(&amqp.Accepted{}, true)
	again := c.mustAttach(s, "again", copying)
	testkit.Must(t, again.SetCredit(10, true))
	r.reads()
	r.log.held = false
	c.want("")
	if l.Credit() != 0 || again.Credit() != 0 {
		t.Fatal("not drained")
	}
	bodies := r.log.bodies
	c.drainNow(again, 10)
	if r.log.bodies != bodies {
		t.Fatal("a drain went to the log that has nothing to wait for there")
	}
}

// reads runs the rig as a replica that answers browse requests and barriers, but applies no entries.
func (r *rig) reads() {
	r.t.Helper()
	for range 5 {
		r.pump()
		r.log.reads()
	}
}

// Each drain needs a read barrier of its own.
func TestBrowserDrainsAgain(t *testing.T) {
	r := newRig(t)
	c, s := r.fill("q")
	l := c.receiver(s, "q", 0, copying, presettled)
	r.log.held = true
	for credit := range uint32(2) {
		testkit.Must(t, l.SetCredit(5+credit, true))
		r.pump()
	}
	if len(r.log.barriers) != 1 {
		t.Fatalf("%d barriers at a time", len(r.log.barriers))
	}
	r.log.barriers[0](true)
	r.log.barriers = nil
	r.pump()
	if len(r.log.barriers) != 1 {
		t.Fatal("the second drain has no barrier of its own")
	}
	r.log.held = false
	r.pump()
	c.find(engine.Drained)
}

// mustAttach attaches a receiver to q without waiting for the answer.
func (p *pair) mustAttach(s *engine.Session, name string, change ...func(*amqp.Attach)) *engine.Link {
	p.r.t.Helper()
	a := receiverAttach(name, "q")
	for _, f := range change {
		f(a)
	}
	l, err := s.Attach(*a)
	testkit.Must(p.r.t, err)
	return l
}

// A browser at the end of the queue gets later messages through one pending request, without polling or using
// the log.
func TestBrowserWaits(t *testing.T) {
	r := newRig(t)
	c, s := r.fill("q", "1")
	l := c.receiver(s, "q", 10, copying, presettled)
	c.want("1")
	p := r.open("filler2")
	out := p.sender(p.begin(), "q")
	bodies, requests := r.log.bodies, r.log.BrowseRequests
	r.wait(3e9)
	if r.log.bodies != bodies || r.log.BrowseRequests != requests {
		t.Fatalf("an idle browser made %d records and asked %d times", r.log.bodies-bodies, r.log.BrowseRequests-requests)
	}
	p.sendText(out, "2", "3")
	c.want("2 3")
	c.drainNow(l, 5) // replaces the pending request
	p.sendText(out, "4")
	c.want("")
	testkit.Must(t, l.SetCredit(5, false))
	c.want("4")
	bodies = r.log.bodies
	testkit.Must(t, l.Detach(true, nil))
	r.pump()
	if r.log.bodies != bodies {
		t.Fatal("a browser's end went to the log")
	}
	if n := len(r.log.Browsers); n != 0 {
		t.Fatalf("%d browse requests wait for a browser that is gone", n)
	}
	c.receiver(s, "q", 10, copying, presettled)
	c.want("1 2 3 4")
	c.lose(command.EndReset)
	if n := len(r.log.Browsers); n != 0 {
		t.Fatalf("%d browse requests wait for a connection that is gone", n)
	}
}

// The late answer to a replaced browse request is ignored, so that its messages arrive only once.
func TestBrowserLateAnswer(t *testing.T) {
	r := newRig(t)
	c, s := r.fill("q")
	l := c.receiver(s, "q", 10, copying, presettled)
	r.pump()
	if len(r.log.Browsers) != 1 {
		t.Fatal("it doesn't wait")
	}
	p := r.open("filler2")
	out := p.sender(p.begin(), "q")
	var late *command.BrowseSlice
	b := &r.log.Browsers[0]
	done := b.Done
	b.Done = func(s *command.BrowseSlice) { late = s }
	p.sendText(out, "1", "2")
	if late == nil {
		t.Fatal("no answer")
	}
	testkit.Must(t, l.SetCredit(10, true))
	c.want("1 2")
	done(late)
	testkit.Must(t, l.SetCredit(10, false))
	c.want("")
}

// A browser sees only the messages that match its selector. A drain ends even if few of them match.
//
// Rows 72, 32.
func TestBrowserSelector(t *testing.T) {
	r := newRig(t)
	p := r.open("filler")
	out := p.sender(p.begin(), "q")
	for i := range 3000 {
		colour := "blue"
		if i%1000 == 999 {
			colour = "red"
		}
		b := message.AppendApplicationProperties(nil, message.Map{{Key: "colour", Value: colour}})
		if out.Credit() == 0 {
			r.pump()
		}
		p.send(out, engine.Transfer{Payload: [][]byte{append(b, text(fmt.Sprint(i))...)}})
	}
	r.pump()
	c := r.open("browser")
	a := func(a *amqp.Attach) {
		a.Source.Filter = message.Map{
			{Key: message.Symbol("s"), Value: &message.Described{Descriptor: amqp.FilterSelector, Value: "colour = 'red'"}},
		}
	}
	l := c.receiver(c.begin(), "q", 0, copying, presettled, a)
	if src := l.Remote().Source; src.DistributionMode != amqp.DistributionCopy || len(src.Filter) != 1 {
		t.Fatalf("the answer's source is %+v", src)
	}
	testkit.Must(t, l.SetCredit(10, true))
	c.want("999 1999 2999")
	c.find(engine.Drained)
	if l.Credit() != 0 {
		t.Fatal("not drained")
	}
}

// A browser does not see messages that are consumed, purged or deleted before it writes them.
func TestBrowserSkipsMessagesThatAreGone(t *testing.T) {
	r := newRig(t)
	c, s := r.fill("q", "1", "2", "3", "4", "5")
	c.stuck = true // the node has the slice, but cannot write any of it
	l := c.mustAttach(s, "b", copying, presettled)
	r.pump()
	c.stuck = false
	r.pump()
	c.find(engine.LinkAttached)
	c.stuck = true
	testkit.Must(t, l.SetCredit(10, false))
	r.pump()
	other := r.open("other")
	other.receiver(other.begin(), "q", 2)
	for _, m := range other.want("1 2") {
		m.d.Dispose(&amqp.Accepted{}, true)
	}
	r.pump()
	c.stuck = false
	c.want("3 4 5")
	r.log.queue = append(r.log.queue, command.Append(nil, &command.QueuePurge{Request: 1, Name: "q"}))
	r.pump()
	late := r.open("late")
	late.sendText(late.sender(late.begin(), "q"), "6")
	c.want("6")
	r.log.queue = append(r.log.queue, command.Append(nil, &command.QueueDelete{Request: 2, Name: "q"}), command.Append(nil, &command.QueueCreate{Request: 3, Name: "q"}))
	c.wantDetached(l, amqp.ErrCondResourceDeleted)
}

// A browser auto-creates its queue as a receiver does. A user who may not create it is told that it does not
// exist.
func TestBrowserCreatesItsQueue(t *testing.T) {
	may := map[command.Permission]bool{command.PermBrowse: true, command.PermCreate: true}
	r := newRig(t, settings{Authorize: func(_ string, right command.Permission, address string) bool {
		return may[right] || right == command.PermSend
	}})
	c := r.open("browser")
	s := c.begin()
	l := c.receiver(s, "q", 3, copying)
	p := r.open("filler")
	p.sendText(p.sender(p.begin(), "q"), "1")
	c.want("1")
	testkit.Must(t, l.Detach(true, nil))
	r.pump()
	delete(may, command.PermCreate)
	c.events = nil
	c.receiver(s, "q", 3, copying)
	c.want("1")
	for _, condition := range []message.Symbol{amqp.ErrCondNotFound, amqp.ErrCondUnauthorizedAccess} {
		may[command.PermBrowse] = condition == amqp.ErrCondNotFound
		a := receiverAttach(string(condition), "none")
		copying(a)
		none, ev := c.attach(s, a)
		if !ev.Refused {
			t.Fatal("attached to a queue that isn't there")
		}
		c.wantDetached(none, condition)
	}
}

// The loss of a connection has no effect on the messages that it has browsed.
func TestBrowserLost(t *testing.T) {
	r := newRig(t)
	c, s := r.fill("q", "1", "2")
	c.receiver(s, "q", 1)
	c.want("1")
	c.receiver(s, "q", 2, copying)
	c.want("1 2")
	c.lose(command.EndReset)
	r.wantDepth("q", "2/0")
	other := r.open("other")
	other.receiver(other.begin(), "q", 2)
	other.want("1 2")
}

// A browser skips a message that exceeds its max-message-size.
func TestBrowserTooLarge(t *testing.T) {
	r := newRig(t)
	large := strings.Repeat("x", 2000)
	c, s := r.fill("q", "1", large, "2")
	c.receiver(s, "q", 10, copying, func(a *amqp.Attach) { a.MaxMessageSize = 1000 })
	c.want("1 2")
	r.wantDepth("q", "3/0")
}

// A browser sees the current delivery-count, and the annotations that an outcome has added.
func TestBrowserShowsWhatHasChanged(t *testing.T) {
	r := newRig(t)
	c, s := r.fill("q", "m")
	l := c.receiver(s, "q", 1)
	c.want("m")[0].d.Dispose(&amqp.Modified{
		DeliveryFailed: true, MessageAnnotations: message.Map{{Key: message.Symbol("x-opt-a"), Value: "b"}},
	}, true)
	r.pump()
	testkit.Must(t, l.Detach(true, nil))
	r.pump()
	c.receiver(s, "q", 5, copying)
	m := c.want("m")[0]
	if m.head.DeliveryCount != 1 || !bytes.Contains(m.d.Payload, []byte("x-opt-a")) {
		t.Fatalf("header %+v, payload %q", m.head, m.d.Payload)
	}
}

// A browser with too many unsettled deliveries gets no more until it settles some, like a consumer.
func TestBrowserUnsettledBound(t *testing.T) {
	testkit.Slow(t)
	r := newRig(t)
	c, _ := r.fill("q", numbers(0, gateway.MaxUnsettled+2)...)
	s := c.begin(func(b *amqp.Begin) { b.IncomingWindow = 1 << 20 })
	l := c.receiver(s, "q", 0, copying)
	testkit.Must(t, l.SetCredit(gateway.MaxUnsettled+100, true))
	all := c.received()
	c.find(engine.Drained) // the drain ends at the limit
	if len(all) != gateway.MaxUnsettled {
		t.Fatalf("%d messages came unsettled", len(all))
	}
	for _, m := range all {
		m.d.Dispose(&amqp.Accepted{}, true)
	}
	r.pump()
	testkit.Must(t, l.SetCredit(2, true))
	c.want(strings.Join(numbers(gateway.MaxUnsettled, gateway.MaxUnsettled+2), " "))
}
