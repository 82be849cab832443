package amqp

import (
	"io"
	"testing"
	"time"

	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// offers reports whether an Open offers a capability.
func offers(o *amqp.Open, c msgcodec.Symbol) bool {
	for _, x := range o.OfferedCapabilities {
		if x == c {
			return true
		}
	}
	return false
}

func sole(container string) func(*amqp.Open) {
	return func(o *amqp.Open) {
		o.ContainerID, o.DesiredCapabilities = container, []msgcodec.Symbol{amqp.CapSoleConnection}
	}
}

// The node answers an unknown header with one that it supports, ignores what follows, and closes the socket.
//
// Row 2.
func TestUnknownProtocolHeaderIsAnsweredAndClosed(t *testing.T) {
	for _, hello := range []string{"HTTP/1.1", "AMQP\x00\x00\x09\x01", "AMQP\x02\x01\x00\x00", "AMQP\x00\x02\x00\x00", "AMQP\x03\x01\x00\x01", "\x00\x00\x00\x00\x00\x00\x00\x00"} {
		p := dial(t)
		p.write(append([]byte(hello), amqp.AppendFrame(nil, 0, amqp.NewOpen("x"), nil)...))
		all, _ := io.ReadAll(p.nc)
		if h, err := amqp.ParseProtoHeader(all); err != nil || !h.Supported() || len(all) != amqp.ProtoHeaderSize {
			t.Errorf("%q was answered with % x", hello, all)
		}
	}
}

// Open, Begin, Attach and Flow arrive in one write, as python-proton sends them. They are answered in order.
//
// Row 8.
func TestPipelinedOpeningIsAnsweredInOrder(t *testing.T) {
	queue := filled(t, "one")
	p := dial(t)
	b := amqp.AppendProtoHeader(nil, amqp.ProtoAMQP)
	begin := amqp.NewBegin()
	begin.IncomingWindow, begin.OutgoingWindow = 10, 10
	for _, body := range []amqp.Performative{
		amqp.NewOpen("pipelined"), begin, receiverAttach(queue),
		&amqp.Flow{
			IncomingWindow: 10, OutgoingWindow: 10, Handle: msgcodec.Some(uint32(0)), LinkCredit: msgcodec.Some(uint32(1)),
		},
	} {
		b = amqp.AppendFrame(b, 0, body, nil)
	}
	p.write(b)
	p.fill(amqp.ProtoHeaderSize)
	p.buf = p.buf[amqp.ProtoHeaderSize:]
	for _, want := range []string{"open", "begin", "attach", "transfer"} {
		if _, body, _ := p.next(); amqp.NameOf(body) != want {
			t.Fatalf("got %s, want %s", amqp.NameOf(body), want)
		}
	}
	p.close()
}

// The node offers only capabilities that it has, and sole-connection only to a client that asks for it.
//
// Row 9.
func TestOpenOffersOnlyRealCapabilities(t *testing.T) {
	all := []msgcodec.Symbol{amqp.CapSoleConnection, amqp.CapAnonymousRelay, "nobody:knows-this"}
	o := open(t, func(o *amqp.Open) { o.DesiredCapabilities = all }).open
	if !offers(o, amqp.CapAnonymousRelay) || !offers(o, amqp.CapSoleConnection) || offers(o, "nobody:knows-this") {
		t.Errorf("offered %v", o.OfferedCapabilities)
	}
	if o := open(t).open; !offers(o, amqp.CapAnonymousRelay) || offers(o, amqp.CapSoleConnection) {
		t.Errorf("offered without being desired: %v", o.OfferedCapabilities)
	}
}

// The second sole connection of a container gets an Open that announces the failure, and a Close with the
// reason. The first continues, and a connection that does not ask to be sole is accepted.
//
// Row 11.
func TestSecondSoleConnectionIsRefused(t *testing.T) {
	first := open(t, sole("sole"))
	second := open(t, sole("sole"))
	if v, _ := second.open.Properties.Lookup(string(amqp.PropConnectionEstablishmentFail)); v != true {
		t.Errorf("properties %v", second.open.Properties)
	}
	x := expect[*amqp.Close](second)
	wantCondition(t, x.Error, amqp.ErrCondInvalidField)
	if v, _ := x.Error.Info.Lookup(string(amqp.InfoInvalidField)); v != amqp.InfoContainerID {
		t.Errorf("info %v", x.Error.Info)
	}
	second.send(0, &amqp.Close{})
	second.wantEOF()
	open(t, func(o *amqp.Open) { o.ContainerID = "sole" }).closeExpectingNothing()
	open(t, sole("sole too")).closeExpectingNothing()
	first.closeExpectingNothing()
	open(t, sole("sole")).closeExpectingNothing()
}

// When a container's connection stops reading, the container can connect again, and gets the
// messages that the old connection held.
//
// Row 12.
func TestDeadConnectionReleasesItsContainer(t *testing.T) {
	queue := filled(t, "held")
	dead := open(t, sole("dead"))
	s := dead.begin()
	l := s.receiver(queue)
	l.flow(1)
	l.receive().wantText("held")
	// Request echoes without reading the answers, until the node's socket is full of unacknowledged bytes.
	echo := amqp.AppendFlow(nil, s.channel,
		&amqp.Flow{NextIncomingID: msgcodec.Some(s.nextIn), IncomingWindow: 10, OutgoingWindow: 10, Echo: true})
	var flood []byte
	for len(flood) < 1<<20 {
		flood = append(flood, echo...)
	}
	go func() {
		for err := error(nil); err == nil; { // the socket closes with the test at the latest
			_, err = dead.nc.Write(flood)
		}
	}()
	testkit.Await(t, "the dead connection has released its container", func() bool {
		p := open(t, sole("dead"))
		if v, _ := p.open.Properties.Lookup(string(amqp.PropConnectionEstablishmentFail)); v != true {
			r := p.begin().receiver(queue)
			r.flow(1)
			if m := r.receive().wantText("held"); m.header().DeliveryCount != 1 {
				t.Errorf("header %+v", m.header())
			}
			return true
		}
		p.wantClose(amqp.ErrCondInvalidField)
		return false
	})
}

// A max-frame-size below 512 is refused. A frame above the node's limit closes the connection.
//
// Row 13.
func TestFrameSizeLimitsAreEnforced(t *testing.T) {
	for _, size := range []uint32{0, 511} {
		p := open(t, func(o *amqp.Open) { o.MaxFrameSize = size })
		p.wantClose(amqp.ErrCondInvalidField)
	}
	open(t, func(o *amqp.Open) { o.MaxFrameSize = 512 }).closeExpectingNothing()
	p := open(t)
	size := p.open.MaxFrameSize + 1
	p.write([]byte{byte(size >> 24), byte(size >> 16), byte(size >> 8), byte(size), 2, 0, 0, 0})
	p.wantClose(amqp.ErrCondFramingError)
}

// The node sends heartbeats when asked, announces its own idle timeout, and refuses one that is too short.
//
// Row 15.
func TestIdleTimeoutIsHonouredAndAnnounced(t *testing.T) {
	const idle = 400 * time.Millisecond
	p := open(t, func(o *amqp.Open) { o.IdleTimeout = msgcodec.Some(uint32(idle.Milliseconds())) })
	_ = p.nc.SetReadDeadline(time.Now().Add(waitTimeout))
	for range 3 {
		p.fill(len(p.buf) + 8) // an empty frame each
	}
	for len(p.buf) > 0 {
		f, n, err := amqp.DecodeFrame(p.buf, amqp.FrameLimits{})
		if err != nil || f.Body != nil {
			t.Fatalf("%+v, %v", f, err)
		}
		p.buf = p.buf[n:]
	}
	p.closeExpectingNothing()
	if !p.open.IdleTimeout.Set || p.open.IdleTimeout.V == 0 {
		t.Error("the node announces no idle timeout")
	}
	open(t, func(o *amqp.Open) { o.IdleTimeout = msgcodec.Some(uint32(1)) }).wantClose(amqp.ErrCondInvalidField)
}
