package amqp

import (
	"bytes"
	"strings"
	"testing"

	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// Row 14.
func TestLargeMessageIsSplitToTheFrameSize(t *testing.T) {
	body := strings.Repeat("0123456789abcdef", 9_000) // 144 KB
	q := queueName(t)
	for _, size := range []uint32{512, 4096, 65536, 1 << 20} {
		p := open(t, func(o *amqp.Open) { o.MaxFrameSize = size })
		s := p.begin()
		out, back := s.sender(q), s.receiver(q)
		chunk := int(min(size, p.open.MaxFrameSize)) - 100
		id := sendInParts(out, text(body), chunk)
		out.want(id, &amqp.Accepted{})
		back.flow(1)
		m := back.receive().wantText(body)
		if least := len(body) / int(size); m.frames < max(1, least) {
			t.Errorf("frames of %d bytes: %d of them", size, m.frames)
		}
		s.settle(m.id, &amqp.Accepted{})
		p.closeExpectingNothing()
	}
}

// sendInParts sends a delivery with chunk bytes of payload in each frame.
func sendInParts(l *link, payload []byte, chunk int) uint32 {
	x := l.transfer()
	id := x.DeliveryID.V
	for {
		n := min(chunk, len(payload))
		x.More = n < len(payload)
		l.put(x, payload[:n])
		if payload = payload[n:]; len(payload) == 0 {
			return id
		}
		x = &amqp.Transfer{Handle: l.handle}
	}
}

// The node's frames fit a max-frame-size of 512, even when they answer or refuse an Attach with a long address.
//
// Row 14.
func TestAnswersFitTheSmallestFrameSize(t *testing.T) {
	p := open(t, func(o *amqp.Open) { o.MaxFrameSize = 512 })
	s := p.begin()
	s.refused(senderAttach("$" + strings.Repeat("x", 220)))
	l := s.sender(queueName(t) + strings.Repeat("y", 150))
	l.want(l.send(text("x")), &amqp.Accepted{})
	p.closeExpectingNothing()
}

// Row 16.
func TestUnknownChannelAffectsNoOtherSession(t *testing.T) {
	p := open(t)
	s, ended := p.begin(), p.begin()
	l := s.sender(queueName(t))
	ended.end()
	for _, channel := range []uint16{ended.channel, 77} {
		p.send(channel, &amqp.Flow{IncomingWindow: 1})
		p.send(channel, &amqp.Transfer{Handle: 3, DeliveryID: msgcodec.Some(uint32(0)), DeliveryTag: []byte{1}}, text("x")...)
		p.send(channel, &amqp.Disposition{First: 0, Settled: true})
		p.send(channel, &amqp.Detach{Handle: 9})
	}
	l.want(l.send(text("x")), &amqp.Accepted{})
	p.begin() // the channel is free again
	p.closeExpectingNothing()
}

// Exceeding either limit closes the connection with a framing error.
//
// Row 17.
func TestChannelMaxAndHandleMaxAreEnforced(t *testing.T) {
	p := open(t)
	if p.open.ChannelMax == amqp.DefaultChannelMax {
		t.Fatal("the node announces no limit on channels")
	}
	p.send(p.open.ChannelMax+1, amqp.NewBegin())
	p.wantClose(amqp.ErrCondFramingError)

	p = open(t)
	s := p.begin()
	if s.begin.HandleMax == amqp.DefaultHandleMax {
		t.Fatal("the node announces no limit on handles")
	}
	a := senderAttach(queueName(t))
	a.Handle = s.begin.HandleMax + 1
	s.send(a)
	p.wantClose(amqp.ErrCondFramingError)
}

// Row 17.
func TestPeersChannelMaxAndHandleMaxAreRespected(t *testing.T) {
	p := open(t, func(o *amqp.Open) { o.ChannelMax = 1 })
	p.begin()
	p.begin()
	p.closeExpectingNothing()
	p = open(t)
	s := p.begin(func(b *amqp.Begin) { b.HandleMax = 0 })
	l := s.sender(queueName(t))
	if l.attach.Handle != 0 {
		t.Fatalf("handle %d", l.attach.Handle)
	}
	s.send(receiverAttachAt(1, queueName(t)))
	s.wantEnd(amqp.ErrCondResourceLimitExceeded)
	p.closeExpectingNothing()
}

func receiverAttachAt(handle uint32, queue string) *amqp.Attach {
	a := receiverAttach(queue)
	a.Handle = handle
	return a
}

// A Close without Detach and End releases all deliveries and rolls back open transactions.
//
// Row 18.
func TestCloseReleasesDeliveriesAndRollsBack(t *testing.T) {
	q, other := filled(t, "held", "in tx"), queueName(t)
	p := open(t)
	s := p.begin()
	c := s.coordinator()
	txn := c.declare()
	in := s.receiver(q)
	in.flow(2)
	in.receive().wantText("held")
	s.settle(in.receive().wantText("in tx").id, of(txn, &amqp.Accepted{}))
	s.sender(other).post(txn, "never")
	p.close()
	p.wantEOF()
	awaitTexts(t, q, "held", "in tx")
	wantQueue(t, other)
}

// The node stops at the peer's incoming window, whatever the credit, and continues when the window opens.
//
// Row 21.
func TestPeersSessionWindowIsRespected(t *testing.T) {
	q := filled(t, "1", "2", "3", "4")
	p := open(t)
	s := p.begin(func(b *amqp.Begin) { b.IncomingWindow = 2 })
	l := s.receiver(q)
	l.flow(10)
	l.receive().wantText("1")
	l.receive().wantText("2")
	echo(l, func(f *amqp.Flow) { f.IncomingWindow = 0 })
	s.incomingLimit = 1
	l.flow(8)
	l.receive().wantText("3")
	s.incomingLimit = 10
	f := s.flowFrame() // a Flow without a handle
	s.send(f)
	l.receive().wantText("4")
	p.closeExpectingNothing()
}

// echo asks for the link's state. The answer must be the next frame.
func echo(l *link, change ...func(*amqp.Flow)) *amqp.Flow {
	l.s.p.t.Helper()
	f := l.s.flowFrame()
	f.Handle, f.Echo = msgcodec.Some(l.handle), true
	if l.role == amqp.RoleReceiver {
		f.DeliveryCount = msgcodec.Some(l.count)
	}
	for _, g := range change {
		g(f)
	}
	l.s.send(f)
	_, body, _ := l.s.p.next()
	x, ok := body.(*amqp.Flow)
	if !ok {
		l.s.p.t.Fatalf("got %s %+v, want a flow", amqp.NameOf(body), body)
	}
	return x
}

// Row 21.
func TestNodeReopensItsSessionWindowInTime(t *testing.T) {
	p := open(t)
	s := p.begin()
	l := s.sender(queueName(t))
	window := s.begin.IncomingWindow
	payload := text("x")
	for range window + window/2 { // aborted, so nothing is stored and only Flows come back
		l.put(&amqp.Transfer{
			Handle: l.handle, DeliveryID: msgcodec.Some(s.nextDelivery), DeliveryTag: []byte{1}, Settled: msgcodec.Some(true),
			Aborted: true,
		}, nil)
		s.nextDelivery++
		if s.nextDelivery%100 == 0 {
			echoSession(s)
		}
	}
	l.want(l.send(payload), &amqp.Accepted{})
	p.closeExpectingNothing()
}

// echoSession asks for the session's state, and skips all frames up to the answer.
func echoSession(s *session) {
	s.p.t.Helper()
	f := s.flowFrame()
	f.Echo = true
	s.send(f)
	for {
		_, body, _ := s.p.next()
		if x, ok := body.(*amqp.Flow); ok && !x.Handle.Set {
			return
		}
	}
}

// A Flow with echo is answered with the state of its session or link. The answer does not ask for an echo.
//
// Row 21.
func TestFlowWithEchoIsAnswered(t *testing.T) {
	p := open(t)
	s := p.begin()
	f := s.flowFrame()
	f.Echo = true
	s.send(f)
	_, body, _ := p.next()
	x, ok := body.(*amqp.Flow)
	if !ok || x.Handle.Set || x.Echo || x.LinkCredit.Set || x.NextIncomingID != msgcodec.Some(s.nextOut) ||
		x.IncomingWindow != s.begin.IncomingWindow {
		t.Fatalf("the answer of the session: %+v", body)
	}
	l := s.receiver(queueName(t))
	x = echo(l, func(f *amqp.Flow) { f.LinkCredit = msgcodec.Some(uint32(7)) })
	if x.Handle != msgcodec.Some(l.attach.Handle) || x.LinkCredit != msgcodec.Some(uint32(7)) ||
		x.DeliveryCount != msgcodec.Some(l.count) || x.Echo || x.Drain {
		t.Fatalf("the answer of a sender: %+v", x)
	}
	out := s.sender(queueName(t))
	x = echo(out)
	if x.Handle != msgcodec.Some(out.attach.Handle) || x.LinkCredit.V == 0 || x.Echo {
		t.Fatalf("the answer of a receiver: %+v", x)
	}
	p.closeExpectingNothing()
}

// Row 22.
func TestTransferAndDeliveryIDsWrapAround(t *testing.T) {
	q := queueName(t)
	p := open(t)
	s := p.begin(func(b *amqp.Begin) { b.NextOutgoingID = 1<<32 - 2 })
	l := s.sender(q)
	var ids []uint32
	for range 4 {
		id := l.send(text("x"))
		l.want(id, &amqp.Accepted{})
		ids = append(ids, id)
	}
	if ids[3] != 1 {
		t.Fatalf("the ids are %d", ids)
	}
	back := s.receiver(q)
	back.count = 1<<32 - 2 // 2 below the node's count of 0, so 6 of the 8 credits remain
	back.flow(8)
	for range 4 {
		back.receive().wantText("x")
	}
	p.closeExpectingNothing()
}

// A Flow, Transfer or Detach on an unattached handle ends that session with unattached-handle, and no other.
//
// Row 23.
func TestUnattachedHandleEndsTheSession(t *testing.T) {
	p := open(t)
	l := p.begin().sender(queueName(t))
	for name, body := range map[string]amqp.Performative{
		"flow":     &amqp.Flow{IncomingWindow: 1, Handle: msgcodec.Some(uint32(9)), LinkCredit: msgcodec.Some(uint32(1))},
		"transfer": &amqp.Transfer{Handle: 9, DeliveryID: msgcodec.Some(uint32(0)), DeliveryTag: []byte{1}},
		"detach":   &amqp.Detach{Handle: 9, Closed: true},
	} {
		t.Run(name, func(*testing.T) {
			s := p.begin()
			s.send(body)
			s.wantEnd(amqp.ErrCondUnattachedHandle)
		})
	}
	l.want(l.send(text("x")), &amqp.Accepted{})
	p.closeExpectingNothing()
}

// Row 23.
func TestAttachOnHandleInUseEndsTheSession(t *testing.T) {
	p := open(t)
	s := p.begin()
	s.sender(queueName(t))
	s.send(receiverAttachAt(0, queueName(t)))
	s.wantEnd(amqp.ErrCondHandleInUse)
	p.closeExpectingNothing()
}

// Row 24.
func TestSessionEndReleasesDeliveriesUncounted(t *testing.T) {
	q := filled(t, "1", "2")
	p := open(t)
	s := p.begin()
	l := s.receiver(q)
	l.flow(2)
	l.receive().wantText("1")
	l.receive().wantText("2")
	s.end()
	for _, m := range awaitTexts(t, q, "1", "2") {
		if n := m.header().DeliveryCount; n != 0 {
			t.Errorf("%s has count %d", m.text(), n)
		}
	}
	p.closeExpectingNothing()
}

// Row 118.
func TestMissingMandatoryFieldClosesTheConnection(t *testing.T) {
	for name, frame := range map[string][]byte{
		"begin":    {0, 0, 0, 12, 2, 0, 0, 0, 0x00, 0x53, 0x11, 0x45},
		"attach":   {0, 0, 0, 12, 2, 0, 0, 0, 0x00, 0x53, 0x12, 0x45},
		"flow":     {0, 0, 0, 12, 2, 0, 0, 0, 0x00, 0x53, 0x13, 0x45},
		"transfer": {0, 0, 0, 12, 2, 0, 0, 0, 0x00, 0x53, 0x14, 0x45},
		"detach":   {0, 0, 0, 12, 2, 0, 0, 0, 0x00, 0x53, 0x16, 0x45},
	} {
		t.Run(name, func(t *testing.T) {
			p := open(t)
			if name != "begin" {
				p.begin()
			}
			p.write(frame)
			p.wantClose(amqp.ErrCondDecodeError)
		})
	}
}

// Garbage on an open connection closes it. The condition tells a bad frame from a bad body. Other connections
// continue.
//
// Row 118.
func TestGarbageClosesOnlyItsConnection(t *testing.T) {
	healthy := open(t)
	l := healthy.begin().sender(queueName(t))
	deep := append([]byte{0x00, 0x53, 0x11}, bytes.Repeat([]byte{0xc0, 0xff, 0x01}, 200)...)
	framed := func(body ...byte) []byte {
		n := len(body) + 8
		return append([]byte{byte(n >> 24), byte(n >> 16), byte(n >> 8), byte(n), 2, 0, 0, 0}, body...)
	}
	for name, c := range map[string]struct {
		frame     []byte
		condition msgcodec.Symbol
	}{
		"size below the header":  {[]byte{0, 0, 0, 7, 2, 0, 0, 0}, amqp.ErrCondFramingError},
		"huge size":              {[]byte{0xff, 0xff, 0xff, 0xff, 2, 0, 0, 0}, amqp.ErrCondFramingError},
		"data offset of one":     {[]byte{0, 0, 0, 8, 1, 0, 0, 0}, amqp.ErrCondFramingError},
		"data offset beyond":     {[]byte{0, 0, 0, 8, 3, 0, 0, 0}, amqp.ErrCondFramingError},
		"frame of no type":       {[]byte{0, 0, 0, 8, 2, 7, 0, 0}, amqp.ErrCondFramingError},
		"SASL frame":             {[]byte{0, 0, 0, 15, 2, 1, 0, 0, 0x00, 0x53, 0x44, 0xc0, 2, 1, 0x40}, ""},
		"no descriptor":          {framed(0x45), amqp.ErrCondDecodeError},
		"unknown performative":   {framed(0x00, 0x53, 0x1f, 0x45), amqp.ErrCondDecodeError},
		"deep nesting":           {framed(deep...), amqp.ErrCondDecodeError},
		"list beyond its frame":  {framed(0x00, 0x53, 0x11, 0xd0, 0, 0, 0xff, 0xff, 0, 0, 0, 4), amqp.ErrCondDecodeError},
		"count without elements": {framed(0x00, 0x53, 0x11, 0xd0, 0, 0, 0, 4, 0x7f, 0xff, 0xff, 0xff), amqp.ErrCondDecodeError},
		"bad UTF-8": {
			framed(0x00, 0x53, 0x12, 0xc0, 8, 3, 0xa1, 2, 0xc3, 0x28, 0x43, 0x42),
			amqp.ErrCondDecodeError,
		},
		"array without width": {
			framed(0x00, 0x53, 0x11, 0xc0, 22, 6, 0x40, 0x43, 0x43, 0x43, 0x43, 0xf0, 0, 0, 0, 9, 0x7f, 0xff, 0xff, 0xff, 0x45, 0, 0, 0),
			amqp.ErrCondDecodeError,
		},
	} {
		t.Run(name, func(t *testing.T) {
			p := open(t)
			p.write(c.frame)
			x := expect[*amqp.Close](p)
			if c.condition == "" {
				wantCondition(t, x.Error, amqp.ErrCondFramingError, amqp.ErrCondDecodeError, amqp.ErrCondNotAllowed)
			} else {
				wantCondition(t, x.Error, c.condition)
			}
			p.send(0, &amqp.Close{})
			p.wantEOF()
		})
	}
	l.want(l.send(text("x")), &amqp.Accepted{})
	healthy.closeExpectingNothing()
}
