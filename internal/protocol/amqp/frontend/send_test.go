package frontend

import (
	"bytes"
	"encoding/binary"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// A message that one client sends reaches another unchanged.
//
// Rows 46, 57, 65.
func TestSendReceiveAccept(t *testing.T) {
	r := newRig(t)
	a := r.open("a")
	s := a.sender(a.begin(), "q")
	if s.Credit() == 0 {
		t.Fatal("no credit for a new sender")
	}
	r.log.held = true
	d := a.sendText(s, "one")[0]
	if d.State != nil {
		t.Fatal("answered before it is applied (C14)")
	}
	r.log.held = false
	r.pump()
	wantState[*amqp.Accepted](t, d, true)
	r.wantDepth("q", "1/0")

	b := r.open("b")
	b.receiver(b.begin(), "q", 10)
	m := b.want("one")[0]
	if !m.head.FirstAcquirer || m.head.DeliveryCount != 0 {
		t.Fatalf("header %+v", m.head)
	}
	if len(m.d.Tag()) != tagSize {
		t.Fatalf("tag %x", m.d.Tag())
	}
	r.wantDepth("q", "1/1")
	m.d.Dispose(&amqp.Accepted{}, true)
	r.wantDepth("q", "0/0")
}

// The commands from one read form one record. A large record is split between commands.
func TestOneReadOneRecord(t *testing.T) {
	r := newRig(t)
	p := r.open("a")
	s := p.sender(p.begin(), "q")
	r.log.held = true
	bodies := r.log.bodies
	for range 50 {
		p.send(s, engine.Transfer{Payload: [][]byte{text("x")}})
	}
	r.pump()
	if n := r.log.bodies - bodies; n != 1 {
		t.Fatalf("50 sends in one read made %d records", n)
	}
	big := bytes.Repeat([]byte("x"), 100<<10)
	for range 5 {
		p.send(s, engine.Transfer{Payload: [][]byte{message.AppendData(nil, big)}})
	}
	r.pump()
	for _, b := range r.log.queue {
		if len(b) > command.MaxPartBytes {
			t.Fatalf("a record of %d bytes", len(b))
		}
	}
	r.log.held = false
	r.wantDepth("q", "55/0")
}

// The anonymous relay routes each message by its "to" field, and refuses it if that is invalid.
//
// Rows 58.
func TestAnonymousRelay(t *testing.T) {
	to := func(s string) []byte {
		return append(message.AppendProperties(nil, &message.Properties{To: s}), text("x")...)
	}
	for _, tc := range []struct {
		name    string
		message []byte
		want    message.Symbol
	}{
		{"known", to("q"), ""},
		{"missing", text("x"), amqp.ErrCondInvalidField},
		{"made by its first message", to("nowhere"), ""},
		{"must not be made", to("fixed"), amqp.ErrCondNotFound},
		{"reserved", to("$x"), amqp.ErrCondNotFound},
		{"naming outside of a transaction", to(gateway.AddressTx), amqp.ErrCondNotAllowed},
	} {
		t.Run(tc.name, func(t *testing.T) {
			r := newRig(t, settings{Authorize: func(_ string, right command.Permission, address string) bool {
				return right != command.PermCreate || address != "fixed"
			}})
			p := r.open("a")
			s := p.begin()
			p.sender(s, "q")
			d := p.send(p.sender(s, ""), engine.Transfer{Payload: [][]byte{tc.message}})
			r.pump()
			if got := condition(d); got != tc.want || !d.Settled {
				t.Fatalf("%q %T, want %q", got, d.State, tc.want)
			}
			if tc.want == "" {
				if r.depth("q") != "1/0" && r.depth("nowhere") != "1/0" {
					t.Fatal("accepted and not stored")
				}
				return
			}
			poor := p.sender(s, "", func(a *amqp.Attach) { a.Source.Outcomes = []message.Symbol{amqp.OutcomeAccepted} })
			p.send(poor, engine.Transfer{Payload: [][]byte{tc.message}})
			p.wantDetached(poor, tc.want)
			pre := p.sender(s, "")
			p.send(pre, engine.Transfer{Payload: [][]byte{tc.message}, Settled: true})
			p.wantDetached(pre, tc.want)
		})
	}
}

// Pre-settled transfers are stored without an answer. An invalid one detaches its link.
//
// Rows 60.
func TestPresettledSend(t *testing.T) {
	r := newRig(t)
	p := r.open("a")
	s := p.begin()
	l := p.sender(s, "q")
	p.send(l, engine.Transfer{Tag: []byte{}, Payload: [][]byte{text("x")}, Settled: true})
	r.wantDepth("q", "1/0")
	p.none(engine.Disposed)
	p.send(l, engine.Transfer{Payload: [][]byte{{0x00, 0x53}}, Settled: true})
	p.wantDetached(l, amqp.ErrCondDecodeError)
}

// A malformed message is refused when it arrives, so it never reaches a consumer (conformance.md row 48).
func TestBadMessages(t *testing.T) {
	r := newRig(t)
	p := r.open("a")
	l := p.sender(p.begin(), "q")
	for _, m := range [][]byte{
		{},
		{0},
		[]byte("hello"), append(text("x"), text("y")...),
		{0x00, 0x53, 0x77},
		append(text("x"), message.AppendHeader(nil, &message.Header{Priority: 1})...),
	} {
		d := p.send(l, engine.Transfer{Payload: [][]byte{m}})
		r.pump()
		wantRejected(t, d, amqp.ErrCondDecodeError)
	}
	d := p.send(l, engine.Transfer{Payload: [][]byte{text("x")}, Format: 7})
	r.pump()
	wantRejected(t, d, amqp.ErrCondNotImplemented)
	r.wantDepth("q", "0/0")
}

// A transfer that resumes a delivery is refused, never mistaken for a new one.
//
// Rows 40.
func TestResumedTransferIsRefused(t *testing.T) {
	r := newRig(t)
	p := r.open("a")
	l := p.sender(p.begin(), "q")
	p.send(l, engine.Transfer{Payload: [][]byte{text("x")}, Resume: true})
	p.wantDetached(l, amqp.ErrCondNotImplemented)
	r.wantDepth("q", "0/0")
}

// Senders get no credit while too much is waiting to be applied, and get it again afterwards [8.6].
//
// Rows 46.
func TestBacklogWithholdsCredit(t *testing.T) {
	r := newRig(t)
	p := r.open("a")
	r.log.backlog = gateway.MaxBacklog + 1
	s := p.sender(p.begin(), "q")
	if s.Credit() != 0 {
		t.Fatal("credit in spite of the backlog")
	}
	r.log.backlog = 0
	r.wait(100 * time.Millisecond)
	if s.Credit() == 0 {
		t.Fatal("still no credit")
	}
	for range 3 * senderCredit {
		if s.Credit() == 0 {
			r.pump()
		}
		p.send(s, engine.Transfer{Payload: [][]byte{text("x")}})
	}
	r.wantDepth("q", "3000/0")
	if p.fe.Usage().Awaited != 0 || p.fe.Usage().SendBytes != 0 {
		t.Fatalf("%d answers and %d bytes are due", p.fe.Usage().Awaited, p.fe.Usage().SendBytes)
	}
}

func TestAnotherClientsHugeMessageWithholdsNoCredit(t *testing.T) {
	r := newRig(t)
	p := r.open("a")
	r.log.backlog = 60 << 20
	r.log.large = 59 << 20
	if p.sender(p.begin(), "q").Credit() == 0 {
		t.Error("a new sender must wait for the huge message")
	}
}

// When the backlog is long, only the sender that fills it waits. It continues as soon as its sends are applied,
// without a tick, and with credit based on its message size [8.6].
func TestFloodWaitsAtItsSource(t *testing.T) {
	r := newRig(t)
	p := r.open("a")
	s := p.begin()
	flood, m := p.sender(s, "q"), text(strings.Repeat("x", 4000))
	r.log.backlog, r.log.held = crowdedBytes+1, true
	for sent := 0; flood.Credit() > 0; sent++ {
		p.send(flood, engine.Transfer{Payload: [][]byte{m}})
		r.pump()
		if sent > senderCredit {
			t.Fatal("the flood was topped up")
		}
	}
	r.log.held = false
	r.pump()
	if got := flood.Credit(); got != shareBytes/4000 {
		t.Errorf("after its sends it has %d credit", got)
	}
	if p.sender(s, "other").Credit() == 0 {
		t.Error("another has no credit")
	}
}

// numbered makes an attach ask for a numbered link.
func numbered(a *amqp.Attach) {
	a.ReceiverSettleMode = amqp.ReceiverSettleSecond
	a.DesiredCapabilities = []message.Symbol{amqp.CapOncemqNumbered}
}

func number(n uint64) []byte { return binary.BigEndian.AppendUint64(nil, n) }

// The numbers and first outcomes of sends survive the connection, including the gateway node's own refusals
// (C9, [1.6]).
func TestNumberedSends(t *testing.T) {
	r := newRig(t)
	p := r.open("a", resumableClient(1, 1))
	s := p.begin(resumable(1, nil))
	id := sessionID(s)
	if len(id) != 16 {
		t.Fatalf("session %x", id)
	}
	l := p.sender(s, "q", func(a *amqp.Attach) { a.Name = "n"; numbered(a) })
	one := p.send(l, engine.Transfer{Tag: number(1), Payload: [][]byte{text("1")}})
	two := p.send(l, engine.Transfer{Tag: number(2), Payload: [][]byte{{9, 9}}}) // the gateway node refuses it
	three := p.send(l, engine.Transfer{Tag: number(3), Payload: [][]byte{text("3")}})
	r.pump()
	wantState[*amqp.Accepted](t, one, false)
	wantRejected(t, two, amqp.ErrCondDecodeError)
	wantState[*amqp.Accepted](t, three, false)
	one.Dispose(nil, true)
	p.lose(command.EndReset)
	r.wantDepth("q", "2/0")

	q := r.open("a", resumableClient(1, 2))
	s = q.begin(resumable(1, id))
	if v, _ := s.Remote().Properties.Lookup(string(amqp.PropResumed)); v != true {
		t.Fatal("not resumed")
	}
	a := senderAttach("n", "q")
	numbered(a)
	a.Unsettled = []amqp.Unsettled{{Tag: number(2)}, {Tag: number(3)}, {Tag: number(4)}}
	l, ev := q.attach(s, a)
	if len(ev.Attach.Unsettled) != 2 {
		t.Fatalf("unsettled map %v", ev.Attach.Unsettled)
	}
	if no, ok := ev.Attach.Unsettled[0].State.(*amqp.Rejected); !ok || no.Error.Condition != amqp.ErrCondNotAllowed {
		t.Fatalf("2 is %T", ev.Attach.Unsettled[0].State)
	}
	if _, ok := ev.Attach.Unsettled[1].State.(*amqp.Accepted); !ok {
		t.Fatalf("3 is %T", ev.Attach.Unsettled[1].State)
	}
	r.pump()
	again := q.send(l, engine.Transfer{Tag: number(2), Payload: [][]byte{text("2")}})
	once := q.send(l, engine.Transfer{Tag: number(3), Payload: [][]byte{text("3")}})
	r.pump()
	if condition(again) == "" {
		t.Fatalf("a repeat of a refused send got %T", again.State)
	}
	wantState[*amqp.Accepted](t, once, false)
	r.wantDepth("q", "2/0")
	bad := q.send(l, engine.Transfer{Tag: []byte("no number"), Payload: [][]byte{text("3")}})
	q.wantDetached(l, amqp.ErrCondInvalidField)
	_ = bad
}

// A tag can be reused once its delivery is settled. An aborted delivery stores nothing.
//
// Rows 61, 62.
func TestTagsAndAborts(t *testing.T) {
	r := newRig(t)
	p := r.open("a")
	l := p.sender(p.begin(), "q")
	for range 3 {
		d := p.send(l, engine.Transfer{Tag: []byte{0}, Payload: [][]byte{text("x")}})
		r.pump()
		wantState[*amqp.Accepted](t, d, true)
	}
	r.wantDepth("q", "3/0")
	p.cut = true
	d := p.send(l, engine.Transfer{Payload: [][]byte{message.AppendData(nil, make([]byte, 3<<20))}})
	p.up = append(p.up, p.cl.TakeOutput(nil, r.now)...)
	d.Abort()
	p.cut = false
	r.wantDepth("q", "3/0")
	if l.Credit() == 0 {
		t.Fatal("no credit left")
	}
}

// A send that is in flight when its link or session ends is still stored, and its late answer causes no panic.
func TestSendInFlightAtTheEnd(t *testing.T) {
	r := newRig(t)
	p := r.open("a")
	s := p.begin()
	l := p.sender(s, "q")
	r.log.held = true
	p.sendText(l, "1")
	_ = l.Detach(true, nil)
	r.pump()
	l = p.senderAsync(s, "q2")
	r.log.held = false
	r.pump()
	r.log.held = true
	p.sendText(l, "2")
	_ = s.End(nil)
	r.pump()
	r.log.held = false
	r.pump()
	r.wantDepth("q", "1/0")
	r.wantDepth("q2", "1/0")
}

// senderAsync attaches a sender without waiting for the answer.
func (p *pair) senderAsync(s *engine.Session, address string) *engine.Link {
	l, err := s.Attach(*senderAttach("later", address))
	testkit.Must(p.r.t, err)
	return l
}
