package engine

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// A wrong protocol header is answered with ours, and ends the connection.
//
// Rows 2.
func TestHeaderUnknown(t *testing.T) {
	for _, in := range []string{"GET / HT", "AMQP\x00\x00\x09\x01", "AMQP\x03\x01\x00\x00", "X"} {
		c := New(Config{Server: true})
		_, err := c.Input([]byte(in), t0)
		if !errors.Is(err, ErrHeader) {
			t.Fatalf("%q: %v", in, err)
		}
		if got := string(c.TakeOutput(nil, t0)); got != "AMQP\x00\x01\x00\x00" || !c.Done() {
			t.Fatalf("%q: output %q, done %t", in, got, c.Done())
		}
		wantLines(t, "events", eventsOf(c), []string{"Closed connection amqp:connection:framing-error remote=false"})
	}
}

// A header and a frame may arrive one byte at a time.
func TestInputInPieces(t *testing.T) {
	c := New(Config{Server: true})
	in := amqp.AppendFrame(amqp.AppendProtoHeader(nil, amqp.ProtoAMQP), 0, amqp.NewOpen("peer"), nil)
	from := 0
	for to := 1; to <= len(in); to++ {
		n, err := c.Input(in[from:to], t0)
		testkit.Must(t, err)
		from += n
	}
	if from != len(in) {
		t.Fatalf("%d of %d bytes consumed", from, len(in))
	}
	wantLines(t, "events", eventsOf(c), []string{"Opened peer"})
}

// python-proton pipelines frames after its Open. They wait for our Open, and are then handled in order.
//
// Rows 8.
func TestPipelinedBeforeOpen(t *testing.T) {
	p := newRawPeer(t, Config{Server: true})
	in := amqp.AppendFrame(nil, 0, amqp.NewOpen("peer"), nil)
	open := len(in)
	in = amqp.AppendFrame(in, 0, &amqp.Begin{IncomingWindow: 1 << 31, OutgoingWindow: 1 << 31, HandleMax: 7}, nil)
	a := amqp.NewAttach("q", amqp.RoleReceiver)
	a.Source = &amqp.Source{}
	in = amqp.AppendFrame(in, 0, a, nil)
	in = amqp.AppendFrame(in, 0, &amqp.Flow{
		IncomingWindow: 1 << 31, Handle: message.Some(uint32(0)),
		DeliveryCount: message.Some(uint32(0)), LinkCredit: message.Some(uint32(3)),
	}, nil)

	if n := p.input(in); n != open || !p.c.InputPaused() {
		t.Fatalf("%d bytes consumed, want the %d of open; held %t", n, open, p.c.InputPaused())
	}
	if n := p.input(in[open:]); n != 0 {
		t.Fatalf("%d bytes consumed while held", n)
	}
	p.wantEvents("Opened peer")
	p.wantFrames()
	testkit.Must(t, p.c.Open(amqp.Open{ContainerID: "us"}))
	if n := p.input(in[open:]); n != len(in)-open {
		t.Fatalf("%d bytes consumed", n)
	}
	s := p.event(SessionBegun).Session
	l := p.event(LinkAttached).Link
	p.wantEvents("Credit q 3")
	_, err := l.Send(Transfer{Tag: []byte("1")})
	if !errors.Is(err, ErrNotAttached) {
		t.Fatalf("a send before the answers: %v", err)
	}
	testkit.Must(t, s.Begin(amqp.Begin{}))
	testkit.Must(t, l.Accept(*a))
	if _, err := l.Send(Transfer{Tag: []byte("1"), Payload: [][]byte{[]byte("m")}}); err != nil {
		t.Fatal(err)
	}
	p.wantFrames("open us", "0 begin answers 0", "0 attach q 0 sender source", `0 transfer 0 id=0 "1" "m"`)
}

// An unacceptable Open is refused with an Open and a Close.
//
// Rows 13.
func TestOpenRefused(t *testing.T) {
	small := amqp.NewOpen("peer")
	small.MaxFrameSize = 511
	idle := amqp.NewOpen("peer")
	idle.IdleTimeout = message.Some(uint32(1))
	for _, o := range []*amqp.Open{small, idle} {
		p := newRawPeer(t, Config{Server: true, ContainerID: "us"})
		p.send(0, o)
		p.wantEvents("Closed connection amqp:invalid-field remote=false")
		p.wantFrames("open us failed", "close amqp:invalid-field")
		if !p.c.Done() || p.err == nil {
			t.Fatalf("done %t, err %v", p.c.Done(), p.err)
		}
	}
}

// An invalid frame closes the connection with the right condition, and later input is discarded.
//
// Rows 13, 118.
func TestHostileFrames(t *testing.T) {
	begin := amqp.AppendFrame(nil, 0, &amqp.Begin{HandleMax: 7}, nil)
	cases := []struct {
		name, in  string
		condition message.Symbol
	}{
		{"size below the header", "\x00\x00\x00\x07", amqp.ErrCondFramingError},
		{"larger than ours", "\x00\x00\x10\x01", amqp.ErrCondFramingError},
		{"size 2^32-1", "\xff\xff\xff\xff", amqp.ErrCondFramingError},
		{"offset below the header", "\x00\x00\x00\x08\x01\x00\x00\x00", amqp.ErrCondFramingError},
		{"type 2", "\x00\x00\x00\x08\x02\x02\x00\x00", amqp.ErrCondFramingError},
		{"SASL frame", string(amqp.AppendFrame(nil, 0, &amqp.SASLOutcome{}, nil)), amqp.ErrCondFramingError},
		{"no performative", "\x00\x00\x00\x0b\x02\x00\x00\x00\x00\x53\x01", amqp.ErrCondDecodeError},
		{"cut begin", string(begin[:3]) + string(begin[3]-1) + string(begin[4:len(begin)-1]), amqp.ErrCondDecodeError},
		{"second open", string(amqp.AppendFrame(nil, 0, amqp.NewOpen("x"), nil)), amqp.ErrCondIllegalState},
		{"channel above channel-max", string(amqp.AppendFrame(nil, 8, &amqp.Begin{}, nil)), amqp.ErrCondFramingError},
		{"flow above channel-max", string(amqp.AppendFrame(nil, 9, &amqp.Flow{}, nil)), amqp.ErrCondFramingError},
		{
			"answer to no begin", string(amqp.AppendFrame(nil, 0, &amqp.Begin{RemoteChannel: message.Some(uint16(3))}, nil)),
			amqp.ErrCondInvalidField,
		},
	}
	for _, tc := range cases {
		t.Run(tc.name, func(t *testing.T) {
			p := opened(t, Config{Server: true, MaxFrameSize: 4096, ChannelMax: 7})
			if n := p.input([]byte(tc.in)); n != len(tc.in) || p.err == nil {
				t.Fatalf("%d consumed, err %v", n, p.err)
			}
			p.wantEvents("Closed connection " + string(tc.condition) + " remote=false")
			p.wantFrames("close " + string(tc.condition))
			if n := p.input([]byte(tc.in)); n != len(tc.in) {
				t.Fatalf("%d consumed after the end", n)
			}
			p.wantEvents()
		})
	}
}

// The first frame must be an Open, and must be small.
func TestBeforeOpen(t *testing.T) {
	p := newRawPeer(t, Config{Server: true})
	p.send(0, amqp.NewOpen(strings.Repeat("x", 5000)))
	p.wantFrames("open  failed", "close amqp:connection:framing-error")
	p = newRawPeer(t, Config{Server: true})
	p.send(0, &amqp.Begin{})
	p.wantFrames("open  failed", "close amqp:connection:framing-error")
}

// The engine sends a heartbeat at half of the peer's idle-time-out, and closes the connection when the peer
// exceeds ours.
//
// Rows 15.
func TestIdle(t *testing.T) {
	p := newRawPeer(t, Config{Server: true, IdleTimeout: time.Minute})
	o := amqp.NewOpen("peer")
	o.IdleTimeout = message.Some(uint32(30_000))
	p.send(0, o)
	p.wantEvents("Opened peer")
	if next := p.c.Tick(t0); !next.IsZero() {
		t.Fatalf("a tick before our open is due at %v", next)
	}
	_ = p.c.Open(amqp.Open{ContainerID: "us"})
	p.wantFrames("open us")
	for at := 15 * time.Second; at < time.Minute; at += 15 * time.Second {
		if next := p.c.Tick(t0.Add(at - 1)); !next.Equal(t0.Add(at)) {
			t.Fatalf("next %v, want %v", next.Sub(t0), at)
		}
		p.wantFrames()
		p.now = t0.Add(at)
		p.c.Tick(p.now)
		p.wantFrames("empty")
	}
	p.c.Tick(t0.Add(time.Minute - 1))
	p.wantEvents()
	if next := p.c.Tick(t0.Add(time.Minute)); !next.IsZero() {
		t.Fatalf("a tick after the end is due at %v", next)
	}
	ev := p.event(Closed)
	if !errors.Is(ev.Err, ErrIdle) || ev.Err.AMQP.Condition != amqp.ErrCondResourceLimitExceeded {
		t.Fatalf("%v", ev.Err)
	}
	p.wantFrames("close amqp:resource-limit-exceeded")
}

// Any byte from the peer restarts our idle timer, and any output of ours postpones the next heartbeat.
func TestIdleAlive(t *testing.T) {
	p := newRawPeer(t, Config{Server: true, IdleTimeout: time.Minute})
	o := amqp.NewOpen("peer")
	o.IdleTimeout = message.Some(uint32(1000))
	p.send(0, o)
	_ = p.c.Open(amqp.Open{})
	p.frames()
	p.now = t0.Add(400 * time.Millisecond)
	p.input(amqp.AppendFrame(nil, 0, nil, nil))
	p.c.Heartbeat()
	p.c.Heartbeat()
	p.wantFrames("empty")
	if next := p.c.Tick(p.now); !next.Equal(p.now.Add(500 * time.Millisecond)) {
		t.Fatalf("next at %v", next.Sub(t0))
	}
	if next := p.c.lastIn; !next.Equal(p.now) {
		t.Fatalf("heard at %v", next.Sub(t0))
	}
}

// Our Open announces our limits, and half of our idle time-out (2.4.5).
func TestOpenAnnounces(t *testing.T) {
	c := New(Config{IdleTimeout: time.Minute, MaxFrameSize: 4096, ChannelMax: 9})
	testkit.Must(t, c.Open(amqp.Open{ContainerID: "us"}))
	f, _, err := amqp.DecodeFrame(c.TakeOutput(nil, t0)[amqp.ProtoHeaderSize:], amqp.FrameLimits{})
	o, ok := f.Body.(*amqp.Open)
	if err != nil || !ok || o.IdleTimeout.V != 30_000 || o.MaxFrameSize != 4096 || o.ChannelMax != 9 {
		t.Fatalf("%+v %v", f.Body, err)
	}
}

// The peer's Close ends all sessions and links. We answer with one Close, and send nothing after it.
//
// Rows 18.
func TestClose(t *testing.T) {
	p, l := attached(t, Config{Server: true}, amqp.RoleReceiver)
	p.send(0, &amqp.Close{Error: &amqp.Error{Condition: amqp.ErrCondConnectionForced}})
	p.wantEvents("Closed connection amqp:connection:forced remote=true")
	if p.c.Done() || l.Attached() || !l.Detached() || !l.Session().Ended() {
		t.Fatal("half closed")
	}
	if _, err := p.c.Begin(amqp.Begin{}); !errors.Is(err, ErrClosed) {
		t.Fatalf("begin: %v", err)
	}
	_ = p.c.Close(nil)
	_ = p.c.Close(nil)
	p.wantFrames("close")
	if !p.c.Done() {
		t.Fatal("not done")
	}
}

// After our Close, all frames but the peer's Close are ignored.
func TestCloseWaitsForThePeer(t *testing.T) {
	p, _ := begun(t, Config{Server: true})
	_ = p.c.Close(&amqp.Error{Condition: amqp.ErrCondConnectionForced})
	p.send(0, amqp.NewAttach("late", amqp.RoleReceiver))
	p.send(1, &amqp.Begin{})
	p.wantEvents()
	if p.c.Done() {
		t.Fatal("done before the peer's close")
	}
	p.send(0, &amqp.Close{})
	p.wantEvents("Closed")
	p.wantFrames("close amqp:connection:forced")
	if !p.c.Done() {
		t.Fatal("not done")
	}
}

// A Close before our Open is preceded by an Open with connection-establishment-failed.
func TestCloseBeforeOpen(t *testing.T) {
	p := newRawPeer(t, Config{Server: true, ContainerID: "us"})
	p.send(0, amqp.NewOpen("peer"))
	_ = p.c.Close(&amqp.Error{Condition: amqp.ErrCondConnectionForced})
	p.wantFrames("open us failed", "close amqp:connection:forced")
}

// An error that does not fit into the peer's frames loses its info and most of its description, but keeps its
// condition.
func TestErrorFitsSmallFrames(t *testing.T) {
	p := newRawPeer(t, Config{Server: true})
	o := amqp.NewOpen("peer")
	o.MaxFrameSize = 512
	p.send(0, o)
	_ = p.c.Open(amqp.Open{})
	p.frames()
	_ = p.c.Close(&amqp.Error{Condition: amqp.ErrCondInternalError, Description: strings.Repeat("x", 1000)})
	b := p.c.TakeOutput(nil, t0)
	if len(b) > 512 {
		t.Fatalf("a frame of %d bytes", len(b))
	}
	f, _, err := amqp.DecodeFrame(b, amqp.FrameLimits{})
	if err != nil || showFrame(f) != "close amqp:internal-error" {
		t.Fatalf("%v %v", showFrame(f), err)
	}
}
