package engine

import (
	"errors"
	"fmt"
	"testing"

	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// Frames on a channel without a session are ignored. A session that we have ended ignores all frames until the
// peer's End.
//
// Rows 16.
func TestUnknownChannel(t *testing.T) {
	p, s := begun(t, Config{Server: true})
	p.send(5, amqp.NewAttach("x", amqp.RoleSender))
	p.send(5, &amqp.End{})
	p.send(1, &amqp.Begin{HandleMax: 7, IncomingWindow: 10})
	other := p.event(SessionBegun).Session
	_ = other.Begin(amqp.Begin{})
	_ = other.End(&amqp.Error{Condition: amqp.ErrCondInternalError})
	p.wantFrames("1 begin answers 1", "1 end amqp:internal-error")
	p.send(1, amqp.NewAttach("late", amqp.RoleSender))
	p.send(1, &amqp.Transfer{})
	p.send(1, &amqp.Disposition{})
	p.wantEvents()
	p.send(1, &amqp.End{})
	p.wantEvents("SessionEnded")
	p.send(1, &amqp.Flow{})
	p.wantEvents()
	p.wantFrames()
	if !other.Ended() || !s.Active() || p.err != nil {
		t.Fatalf("ended %t, other active %t, %v", other.Ended(), s.Active(), p.err)
	}
	p.send(1, &amqp.Begin{HandleMax: 7}) // the channel is free again at both ends
	if again := p.event(SessionBegun).Session; again.Channel() != 1 {
		t.Fatalf("channel %d", again.Channel())
	}
}

// A session-level violation, such as a second Begin or a wrong handle, ends only that session, with the right
// condition.
//
// Rows 23.
func TestSessionErrors(t *testing.T) {
	a := amqp.NewAttach("a", amqp.RoleSender)
	b := amqp.NewAttach("b", amqp.RoleSender)
	cases := []struct {
		name      string
		send      []amqp.Performative
		condition message.Symbol
	}{
		{"begin twice", []amqp.Performative{&amqp.Begin{}}, amqp.ErrCondIllegalState},
		{"handle in use", []amqp.Performative{a, b}, amqp.ErrCondHandleInUse},
		{"flow", []amqp.Performative{&amqp.Flow{Handle: message.Some(uint32(9))}}, amqp.ErrCondUnattachedHandle},
		{"transfer", []amqp.Performative{&amqp.Transfer{Handle: 9}}, amqp.ErrCondUnattachedHandle},
		{"detach", []amqp.Performative{&amqp.Detach{Handle: 9}}, amqp.ErrCondUnattachedHandle},
		{"next-incoming-id from the future", []amqp.Performative{
			&amqp.Flow{NextIncomingID: message.Some(uint32(1))},
		}, amqp.ErrCondInvalidField},
		{"disposition backwards", []amqp.Performative{
			&amqp.Disposition{First: 5, Last: message.Some(uint32(4))},
		}, amqp.ErrCondInvalidField},
	}
	for _, tc := range cases {
		t.Run(tc.name, func(t *testing.T) {
			p, s := begun(t, Config{Server: true})
			for _, f := range tc.send {
				p.send(0, f)
			}
			for len(tc.send) > 1 {
				p.event(LinkAttached)
				tc.send = tc.send[1:]
			}
			p.wantEvents("SessionEnded session " + string(tc.condition) + " remote=false")
			p.wantFrames("0 end " + string(tc.condition))
			_ = s.End(nil)
			p.send(0, &amqp.End{})
			p.wantEvents()
			p.wantFrames()
			if !s.Ended() || p.err != nil {
				t.Fatalf("ended %t, %v", s.Ended(), p.err)
			}
		})
	}
}

// A handle above our handle-max closes the connection. Our own channels and handles stay within the peer's
// limits.
//
// Rows 17.
func TestHandleMaxChannelMax(t *testing.T) {
	p, _ := begun(t, Config{Server: true, HandleMax: 3})
	a := amqp.NewAttach("a", amqp.RoleSender)
	a.Handle = 4
	p.send(0, a)
	p.wantEvents("Closed connection amqp:connection:framing-error remote=false")

	p = newRawPeer(t, Config{})
	o := amqp.NewOpen("peer")
	o.ChannelMax = 1
	_ = p.c.Open(amqp.Open{})
	p.send(0, o)
	for range 2 {
		if _, err := p.c.Begin(amqp.Begin{}); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := p.c.Begin(amqp.Begin{}); !errors.Is(err, ErrNoChannel) {
		t.Fatal(err)
	}
	p.send(9, &amqp.Begin{RemoteChannel: message.Some(uint16(1)), HandleMax: 0})
	p.event(Opened)
	s := p.event(SessionBegun).Session
	if _, err := s.Attach(*amqp.NewAttach("a", amqp.RoleSender)); err != nil || s.Channel() != 1 {
		t.Fatal(err)
	}
	if _, err := s.Attach(*amqp.NewAttach("a", amqp.RoleSender)); !errors.Is(err, ErrLinkName) {
		t.Fatal(err)
	}
	if _, err := s.Attach(*amqp.NewAttach("b", amqp.RoleSender)); !errors.Is(err, ErrNoHandle) {
		t.Fatal(err)
	}
}

// We stop at the peer's window and continue when it opens. We reopen our own window when half of it is used.
//
// Rows 21.
func TestSessionWindows(t *testing.T) {
	p, l := attached(t, Config{Server: true, IncomingWindow: 4}, amqp.RoleReceiver)
	one := message.Some(uint32(0))
	p.send(0, &amqp.Flow{
		NextIncomingID: one, IncomingWindow: 2, Handle: one, DeliveryCount: one, LinkCredit: message.Some(uint32(9)),
	})
	p.wantEvents("Credit link 9")
	for i := range 4 {
		if _, err := l.Send(Transfer{Tag: []byte{byte('a' + i)}, Payload: [][]byte{[]byte("m")}}); err != nil {
			t.Fatal(err)
		}
	}
	p.wantFrames(`0 transfer 0 id=0 "a" "m"`, `0 transfer 0 id=1 "b" "m"`)
	p.send(0, &amqp.Flow{NextIncomingID: message.Some(uint32(1)), IncomingWindow: 2}) // one is still in flight
	p.wantFrames(`0 transfer 0 id=2 "c" "m"`)
	p.send(0, &amqp.Flow{NextIncomingID: message.Some(uint32(3)), IncomingWindow: 2, Echo: true})
	p.wantFrames("0 flow in=0 window=4 out=3", `0 transfer 0 id=3 "d" "m"`)

	in := p.attach("in", 1, amqp.RoleSender)
	testkit.Must(t, in.SetCredit(100, false))
	p.wantFrames("0 flow handle=1 count=0 credit=100")
	p.xfer(amqp.Transfer{Handle: 1, DeliveryID: message.Some(uint32(0)), DeliveryTag: []byte("1")}, "")
	p.wantFrames()
	p.xfer(amqp.Transfer{Handle: 1, DeliveryID: message.Some(uint32(1)), DeliveryTag: []byte("2")}, "")
	p.wantFrames("0 flow in=2 window=4 out=4")
}

// A transfer beyond the announced window ends the session. The window does not reopen until our output is
// taken.
func TestWindowViolation(t *testing.T) {
	p, l := attached(t, Config{Server: true, IncomingWindow: 2}, amqp.RoleSender)
	_ = l.SetCredit(10, false)
	p.wantFrames("0 flow handle=0 count=0 credit=10")
	for i := range uint32(3) {
		p.xfer(amqp.Transfer{DeliveryID: message.Some(i), Settled: message.Some(true)}, "")
	}
	p.wantEvents(`Received link 0 "" settled ""`, `Received link 1 "" settled ""`, "SessionEnded session amqp:session:window-violation remote=false")
	p.wantFrames("0 end amqp:session:window-violation")
}

// Transfer-ids, delivery-ids and delivery-counts wrap around at 2^32.
//
// Rows 22.
func TestWrapAround(t *testing.T) {
	const start = 0xFFFFFFFE
	n := newPair(t, Config{NextOutgoingID: start, InitialDeliveryCount: start, IncomingWindow: 3})
	out, in := n.link(amqp.ReceiverSettleFirst)
	testkit.Must(t, in.SetCredit(10, false))
	n.run()
	var ids []uint32
	for i := range 10 {
		if _, err := out.Send(Transfer{Tag: []byte{byte(i)}, Payload: [][]byte{[]byte("m")}}); err != nil {
			t.Fatal(err)
		}
	}
	n.run()
	for _, d := range n.server.received {
		ids = append(ids, d.ID)
	}
	if got := fmt.Sprint(ids); got != "[4294967294 4294967295 0 1 2 3 4 5 6 7]" {
		t.Fatal(got)
	}
	if in.Credit() != 0 || out.Credit() != 0 {
		t.Fatalf("credit %d, %d", in.Credit(), out.Credit())
	}
	if _, err := out.Send(Transfer{}); !errors.Is(err, ErrNoCredit) {
		t.Fatal(err)
	}
	for _, d := range n.server.received {
		if !d.Dispose(&amqp.Accepted{}, true) {
			t.Fatalf("%d", d.ID)
		}
	}
	n.run()
	if len(n.client.disposed) != 10 || out.Unsettled() != 0 || in.Unsettled() != 0 {
		t.Fatalf("%d disposed, %d and %d unsettled", len(n.client.disposed), out.Unsettled(), in.Unsettled())
	}
	_ = in.SetCredit(1, true)
	n.run()
	out.Drained()
	n.run()
	if n.server.drained != 1 || in.Credit() != 0 {
		t.Fatalf("%d drained, credit %d", n.server.drained, in.Credit())
	}
}

// After End, the links still list their unsettled deliveries, and queued deliveries are never written.
//
// Rows 24.
func TestSessionEnd(t *testing.T) {
	p, l := attached(t, Config{Server: true}, amqp.RoleReceiver)
	zero := message.Some(uint32(0))
	p.send(0, &amqp.Flow{IncomingWindow: 1, Handle: zero, DeliveryCount: zero, LinkCredit: message.Some(uint32(9))})
	a, _ := l.Send(Transfer{Tag: []byte("a")})
	b, _ := l.Send(Transfer{Tag: []byte("b")})
	p.frames()
	p.send(0, &amqp.End{})
	p.event(Credit)
	s := p.event(SessionEnded).Session
	if !a.Written() || a.Settled || b.Started() || l.Unsettled() != 1 || p.c.Backlog() != 0 {
		t.Fatalf("a written %t, b started %t, %d unsettled", a.Written(), b.Started(), l.Unsettled())
	}
	links := 0
	s.Links(func(x *Link) {
		links++
		x.EachUnsettled(func(d *Delivery) bool {
			if d != a {
				t.Fatal("another delivery")
			}
			return true
		})
	})
	if links != 1 || a.Dispose(nil, true) || !l.Detached() {
		t.Fatalf("%d links", links)
	}
	if _, err := l.Send(Transfer{}); !errors.Is(err, ErrEnded) {
		t.Fatal(err)
	}
	_ = s.End(nil)
	p.wantFrames("0 end")
}

// A pipelined Begin and End are both answered.
func TestBeginEndPipelined(t *testing.T) {
	p := opened(t, Config{Server: true})
	p.send(3, &amqp.Begin{HandleMax: 7})
	p.send(3, amqp.NewAttach("a", amqp.RoleSender))
	p.send(3, &amqp.Detach{Closed: true})
	p.send(3, &amqp.End{})
	p.wantEvents("SessionBegun", "LinkAttached a receiver", "LinkDetached a closed", "SessionEnded")
	p.c.Sessions(func(s *Session) { _ = s.End(nil) })
	p.wantFrames("0 begin answers 3", "0 end")
}

// A peer cannot make us keep an unlimited number of detached links with unsettled deliveries.
func TestLingeringLinksAreBounded(t *testing.T) {
	p, _ := begun(t, Config{Server: true})
	for i := range uint32(maxLingering + 1) {
		l := p.attach("a", 0, amqp.RoleSender)
		_ = l.SetCredit(1, false)
		p.xfer(amqp.Transfer{DeliveryID: message.Some(i), DeliveryTag: []byte{}}, "")
		p.event(Received)
		p.send(0, &amqp.Detach{})
		p.event(LinkDetached)
		_ = l.Detach(false, nil)
		p.frames()
	}
	p.event(SessionEnded)
}

// Input pauses if a peer asks for echoes without reading them, and continues once the output is taken.
func TestBacklogHoldsInput(t *testing.T) {
	p, _ := begun(t, Config{Server: true, MaxBacklog: 500})
	one := amqp.AppendFrame(nil, 0, &amqp.Flow{Echo: true}, nil)
	var in []byte
	for range 100 {
		in = append(in, one...)
	}
	n := p.input(in)
	if n == 0 || n == len(in) || n%len(one) != 0 || !p.c.InputPaused() || p.c.Backlog() > 600 {
		t.Fatalf("%d of %d consumed, held %t, backlog %d", n, len(in), p.c.InputPaused(), p.c.Backlog())
	}
	if more := p.input(in[n:]); more != 0 {
		t.Fatalf("%d more consumed", more)
	}
	echoes := 0
	for len(in) > 0 {
		in = in[p.input(in):]
		echoes += len(p.frames())
	}
	if echoes < 100 {
		t.Fatalf("%d echoes", echoes)
	}
}

// The caller learns the size of the peer's window, and when it grows. Deliveries that are blocked by it are not
// part of WritableBacklog [3.4].
func TestPeerWindowIsReported(t *testing.T) {
	p, l := attached(t, Config{Server: true}, amqp.RoleReceiver)
	s := l.Session()
	zero := message.Some(uint32(0))
	p.send(0, &amqp.Flow{
		NextIncomingID: zero, IncomingWindow: 2, Handle: zero, DeliveryCount: zero, LinkCredit: message.Some(uint32(9)),
	})
	p.event(Credit)
	mustSend(t, l, "a", "m")
	if w := s.Window(); w != 1 {
		t.Fatalf("window %d with one that waits", w)
	}
	mustSend(t, l, "b", "mm")
	mustSend(t, l, "c", "mmm")
	if n := p.c.WritableBacklog(); n != 6 {
		t.Fatalf("%d writable bytes", n)
	}
	p.frames()
	if s.Window() != 0 || p.c.WritableBacklog() != 0 || p.c.Backlog() != 3 {
		t.Fatalf("window %d, %d of %d bytes writable", s.Window(), p.c.WritableBacklog(), p.c.Backlog())
	}
	p.send(0, &amqp.Flow{NextIncomingID: message.Some(uint32(2)), IncomingWindow: 3})
	if ev := p.event(WindowOpened); ev.Session != s || s.Window() != 2 {
		t.Fatalf("window %d", s.Window())
	}
	p.frames()
	p.send(0, &amqp.Flow{NextIncomingID: message.Some(uint32(3)), IncomingWindow: 2}) // the window does not grow
	if ev, ok := p.c.Next(); ok {
		t.Fatalf("event %v", ev.Kind)
	}
	if p.c.Backlog() != 0 || s.pendingBytes != 0 {
		t.Fatalf("%d bytes held", s.pendingBytes)
	}
}

func TestLinksOfAllSessionsShareOneLimit(t *testing.T) {
	p, _ := begun(t, Config{Server: true, MaxLinks: 2})
	attach := func(channel uint16, handle uint32) {
		a := amqp.NewAttach("a", amqp.RoleSender)
		a.Handle = handle
		p.send(channel, a)
	}
	attach(0, 0)
	attach(0, 1)
	p.send(0, &amqp.Detach{Handle: 1, Closed: true})
	attach(0, 2)
	p.send(0, &amqp.End{})
	for channel := range uint16(2) {
		p.send(channel+1, amqp.NewBegin())
		attach(channel+1, 0)
	}
	if p.c.Done() {
		t.Fatal("links that have ended count against the limit")
	}
	attach(1, 1)
	if !p.c.Done() {
		t.Fatal("a third link was accepted")
	}
}
