package engine

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// A large message is split to fit the peer's max-frame-size and arrives intact, however its payload was
// divided.
//
// Rows 14.
func TestSplit(t *testing.T) {
	payload := make([]byte, 300_000)
	for i := range payload {
		payload[i] = byte(i * 7)
	}
	for _, size := range []uint32{512, 4096, 65536, 1 << 20} {
		for _, cuts := range [][]int{{0}, {0, 100}, {0, 0, 5, 200_000, 300_000}} {
			t.Run(fmt.Sprintf("%d in %d", size, len(cuts)), func(t *testing.T) {
				n := newPair(t, Config{MaxFrameSize: size, IncomingWindow: 10, OutputLimit: 5000})
				out, in := n.link(amqp.ReceiverSettleFirst)
				_ = in.SetCredit(10, false)
				n.run()
				var pieces [][]byte
				for i, c := range cuts {
					to := len(payload)
					if i+1 < len(cuts) {
						to = cuts[i+1]
					}
					pieces = append(pieces, payload[c:to])
				}
				d, err := out.Send(Transfer{Tag: []byte("t"), Format: 7, Payload: pieces})
				if err != nil || n.client.c.Backlog() != len(payload) {
					t.Fatalf("%v, backlog %d", err, n.client.c.Backlog())
				}
				n.run()
				if len(n.server.received) != 1 || n.server.payloads[0] != string(payload) || !d.Sent() || n.client.c.Backlog() != 0 {
					t.Fatalf("%d received, sent %t, backlog %d", len(n.server.received), d.Sent(), n.client.c.Backlog())
				}
				got := n.server.received[0]
				if got.Format != 7 || got.Owned != (size < 300_000) || n.server.c.partialBytes != 0 {
					t.Fatalf("format %d, owned %t, %d partial bytes", got.Format, got.Owned, n.server.c.partialBytes)
				}
				if got.Owned && !bytes.Equal(got.Payload, payload) {
					t.Fatal("an owned payload changed")
				}
			})
		}
	}
}

// No frame exceeds the peer's max-frame-size.
func TestSplitKeepsSize(t *testing.T) {
	p := newRawPeer(t, Config{Server: true})
	o := amqp.NewOpen("peer")
	o.MaxFrameSize = 512
	p.send(0, o)
	_ = p.c.Open(amqp.Open{})
	p.send(0, &amqp.Begin{IncomingWindow: 1000, HandleMax: 9})
	p.event(Opened)
	_ = p.event(SessionBegun).Session.Begin(amqp.Begin{})
	l := p.attach("a", 0, amqp.RoleReceiver)
	p.send(0, grant(0, 0, 9))
	state := &amqp.TransactionalState{TxnID: []byte("tx")}
	for _, pieces := range [][][]byte{{make([]byte, 1200)}, {make([]byte, 600), make([]byte, 600)}} {
		if _, err := l.Send(Transfer{Tag: []byte("t"), State: state, Payload: pieces}); err != nil {
			t.Fatal(err)
		}
		frames := 0
		for b := p.c.TakeOutput(nil, t0); len(b) > 0; frames++ {
			f, n, err := amqp.DecodeFrame(b, amqp.FrameLimits{MaxFrameSize: 512})
			if err != nil || showState(f.Body.(*amqp.Transfer).State) != " tx(tx)" {
				// Every frame names the transaction (T9).
				t.Fatalf("%v %v", err, showFrame(f))
			}
			b = b[n:]
		}
		if frames != 3 {
			t.Fatalf("%d frames", frames)
		}
	}
	big := &amqp.Rejected{Error: &amqp.Error{Condition: "x", Description: strings.Repeat("x", 600)}}
	if _, err := l.Send(Transfer{State: big}); !errors.Is(err, ErrFrameTooLarge) {
		t.Fatal(err)
	}
}

// Pre-settled transfers may repeat an empty tag, or have none. They are neither remembered nor answered.
//
// Rows 60.
func TestPreSettled(t *testing.T) {
	p, l := attached(t, Config{Server: true}, amqp.RoleSender)
	_ = l.SetCredit(9, false)
	p.frames()
	state := &amqp.TransactionalState{TxnID: []byte("tx")}
	p.xfer(amqp.Transfer{DeliveryID: u(0), DeliveryTag: []byte{}, Settled: message.Some(true), State: state}, "m")
	p.xfer(amqp.Transfer{DeliveryID: u(1), DeliveryTag: []byte{}, Settled: message.Some(true)}, "n")
	p.xfer(amqp.Transfer{DeliveryID: u(2), Settled: message.Some(true)}, "o")
	d := p.event(Received).Delivery
	p.wantEvents(`Received link 1 "" settled "n"`, `Received link 2 "" settled "o"`)
	if l.Unsettled() != 0 || d.Dispose(&amqp.Accepted{}, true) || showState(d.State) != " tx(tx)" {
		t.Fatal("a settled delivery is remembered")
	}
	p.wantFrames()
}

// A tag may be reused once either end has settled its delivery. Reusing it earlier detaches the link.
//
// Rows 61.
func TestTagReuse(t *testing.T) {
	p, l := attached(t, Config{Server: true}, amqp.RoleSender)
	_ = l.SetCredit(9, false)
	p.frames()
	for i := range uint32(3) {
		p.xfer(amqp.Transfer{DeliveryID: u(i), DeliveryTag: []byte{0}}, "m")
		d := p.event(Received).Delivery
		if i == 0 {
			d.Dispose(&amqp.Accepted{}, true)
		} else if i == 1 {
			p.send(0, &amqp.Disposition{Role: amqp.RoleSender, First: i, Settled: true})
			p.wantEvents("Disposed link [1] settled")
		}
	}
	p.xfer(amqp.Transfer{DeliveryID: u(3), DeliveryTag: []byte{0}}, "m")
	p.wantEvents("LinkDetached link closed link amqp:not-allowed remote=false")
	p.wantFrames("0 disposition receiver 0..0 settled accepted", "0 detach 0 closed amqp:not-allowed")
}

// An aborted delivery has no effect, except that it uses one credit.
//
// Rows 62.
func TestAborted(t *testing.T) {
	p, l := attached(t, Config{Server: true}, amqp.RoleSender)
	_ = l.SetCredit(5, false)
	p.frames()
	p.xfer(amqp.Transfer{DeliveryID: u(0), DeliveryTag: []byte("a"), More: true}, "part")
	p.xfer(amqp.Transfer{More: true}, "part")
	p.wantEvents()
	p.xfer(amqp.Transfer{Aborted: true}, "")
	p.wantEvents("Aborted link")
	p.xfer(amqp.Transfer{DeliveryID: u(1), DeliveryTag: []byte("b"), Aborted: true}, "")
	p.wantEvents("Aborted link")
	p.xfer(amqp.Transfer{DeliveryID: u(2), DeliveryTag: []byte("c"), Resume: true, Aborted: true}, "")
	p.wantEvents("Aborted link resumed")
	p.xfer(amqp.Transfer{DeliveryID: u(3), DeliveryTag: []byte("a")}, "whole")
	p.wantEvents(`Received link 3 "a" "whole"`)
	if l.Credit() != 1 || p.c.partialBytes != 0 {
		t.Fatalf("credit %d, %d partial bytes", l.Credit(), p.c.partialBytes)
	}
}

// Partial shows that a transaction has an incomplete delivery.
//
// Rows 97.
func TestPartial(t *testing.T) {
	p, l := attached(t, Config{Server: true}, amqp.RoleSender)
	_ = l.SetCredit(5, false)
	state := &amqp.TransactionalState{TxnID: []byte("tx")}
	p.xfer(amqp.Transfer{DeliveryID: u(0), DeliveryTag: []byte("a"), More: true, State: state}, "part")
	if got, ok := l.Partial(); !ok || showState(got) != " tx(tx)" {
		t.Fatalf("%v %t", got, ok)
	}
	p.xfer(amqp.Transfer{State: state}, "s")
	p.wantEvents(`Received link 0 "a" tx(tx) "parts"`)
	if _, ok := l.Partial(); ok {
		t.Fatal("still partial")
	}
}

// The transfers of two links may interleave.
func TestInterleavedTransfers(t *testing.T) {
	p, l := attached(t, Config{Server: true}, amqp.RoleSender)
	other := p.attach("other", 1, amqp.RoleSender)
	_ = l.SetCredit(5, false)
	_ = other.SetCredit(5, false)
	p.xfer(amqp.Transfer{DeliveryID: u(0), DeliveryTag: []byte("a"), More: true}, "A")
	p.xfer(amqp.Transfer{Handle: 1, DeliveryID: u(1), DeliveryTag: []byte("a"), More: true}, "B")
	p.xfer(amqp.Transfer{DeliveryID: u(0), DeliveryTag: []byte("a"), More: false}, "A")
	p.xfer(amqp.Transfer{Handle: 1}, "B")
	p.wantEvents(`Received link 0 "a" "AA"`, `Received other 1 "a" "BB"`)
}

// Each kind of invalid transfer ends its link or session with the right condition.
//
// Rows 30.
func TestTransferErrors(t *testing.T) {
	first := amqp.Transfer{DeliveryID: u(7), DeliveryTag: []byte("a"), More: true}
	with := func(change func(*amqp.Transfer)) []amqp.Transfer {
		next := amqp.Transfer{}
		change(&next)
		return []amqp.Transfer{first, next}
	}
	long := first
	long.DeliveryTag = make([]byte, 33)
	noTag, noID := first, first
	noTag.DeliveryTag, noID.DeliveryID = nil, message.Opt[uint32]{}
	done, back := first, first
	done.More, back.DeliveryID = false, u(7)
	back.DeliveryTag = []byte("b")
	cases := []struct {
		name string
		send []amqp.Transfer
		want string
	}{
		{"tag of 33 bytes", []amqp.Transfer{long}, "link amqp:invalid-field"},
		{"no tag", []amqp.Transfer{noTag}, "link amqp:invalid-field"},
		{"no delivery-id", []amqp.Transfer{noID}, "link amqp:invalid-field"},
		{"delivery-id again", []amqp.Transfer{done, back}, "session amqp:invalid-field"},
		{"another id", with(func(x *amqp.Transfer) { x.DeliveryID = u(8) }), "link amqp:invalid-field"},
		{"another tag", with(func(x *amqp.Transfer) { x.DeliveryTag = []byte("b") }), "link amqp:invalid-field"},
		{"second on a link that settles first", []amqp.Transfer{{
			DeliveryID: u(7), DeliveryTag: []byte("a"), ReceiverSettleMode: message.Some(amqp.ReceiverSettleSecond),
		}}, "link amqp:invalid-field"},
		{"another format", with(func(x *amqp.Transfer) { x.MessageFormat = u(1) }), "link amqp:invalid-field"},
		{"too large", []amqp.Transfer{first, {More: true}, {More: true}}, "link amqp:link:message-size-exceeded"},
	}
	for _, tc := range cases {
		t.Run(tc.name, func(t *testing.T) {
			p, l := attached(t, Config{Server: true, MaxMessageSize: 25}, amqp.RoleSender)
			_ = l.SetCredit(9, false)
			for _, x := range tc.send {
				p.xfer(x, "0123456789")
			}
			got := strings.Join(eventsOf(p.c), "\n")
			if !strings.HasSuffix(got, tc.want+" remote=false") || p.err != nil || p.c.partialBytes != 0 {
				t.Fatalf("%s; %v; %d partial bytes", got, p.err, p.c.partialBytes)
			}
		})
	}
	p, _ := attached(t, Config{Server: true}, amqp.RoleReceiver)
	p.send(0, &amqp.Transfer{DeliveryID: u(0), DeliveryTag: []byte{}})
	p.wantEvents("LinkDetached link closed link amqp:not-allowed remote=false")
}

// One limit applies to all incomplete deliveries of a connection together.
func TestPartialBytesAreBounded(t *testing.T) {
	p, l := attached(t, Config{Server: true, MaxPartialBytes: 100}, amqp.RoleSender)
	other := p.attach("other", 1, amqp.RoleSender)
	_ = l.SetCredit(9, false)
	_ = other.SetCredit(9, false)
	p.xfer(amqp.Transfer{DeliveryID: u(0), DeliveryTag: []byte("a"), More: true}, strings.Repeat("x", 60))
	p.xfer(amqp.Transfer{Handle: 1, DeliveryID: u(1), DeliveryTag: []byte("a"), More: true}, strings.Repeat("x", 60))
	p.wantEvents("LinkDetached other closed link amqp:resource-limit-exceeded remote=false")
	if p.c.partialBytes != 60 {
		t.Fatalf("%d", p.c.partialBytes)
	}
}

// A queued send has produced no output, so it can be withdrawn, which returns its credit. It counts as Written
// only once its first frame is taken.
func TestWithdraw(t *testing.T) {
	p, l := attached(t, Config{Server: true}, amqp.RoleReceiver)
	f := grant(0, 0, 3)
	f.IncomingWindow = 1
	p.send(0, f)
	a, b, c := mustSend(t, l, "a", "m"), mustSend(t, l, "b", "m"), mustSend(t, l, "c", "m")
	if l.Credit() != 0 {
		t.Fatalf("credit %d", l.Credit())
	}
	p.c.Flush()
	if !a.Sent() || a.Written() || b.Started() {
		t.Fatal("flush")
	}
	p.wantFrames(`0 transfer 0 id=0 "a" "m"`)
	if !a.Written() || b.Started() || b.Written() || a.End() != p.c.Taken() {
		t.Fatalf("written %t, started %t", a.Written(), b.Started())
	}
	if !b.Abort() || b.Abort() || a.Abort() || l.Credit() != 1 || p.c.Backlog() != 1 {
		t.Fatalf("credit %d, backlog %d", l.Credit(), p.c.Backlog())
	}
	p.send(0, &amqp.Flow{NextIncomingID: u(1), IncomingWindow: 9})
	p.wantFrames(`0 transfer 0 id=1 "c" "m"`)
	if !c.Written() || b.Written() {
		t.Fatal("written")
	}
}

// A delivery that has started is cancelled with an aborting transfer.
func TestAbortStarted(t *testing.T) {
	n := newPair(t, Config{MaxFrameSize: 512, OutputLimit: 600})
	out, in := n.link(amqp.ReceiverSettleFirst)
	_ = in.SetCredit(5, false)
	n.run()
	d := mustSend(t, out, "a", strings.Repeat("x", 5000))
	n.step(n.client, n.server)
	if !d.Written() || d.Sent() {
		t.Fatalf("written %t, sent %t", d.Written(), d.Sent())
	}
	if _, ok := in.Partial(); !ok {
		t.Fatal("the receiver has no partial delivery")
	}
	if d.Abort() {
		t.Fatal("Abort has withdrawn a delivery that had started")
	}
	mustSend(t, out, "b", "m")
	n.run()
	if len(n.server.received) != 1 {
		t.Fatalf("%d deliveries were received, want only the second", len(n.server.received))
	}
	if got := n.server.payloads[0]; got != "m" {
		t.Errorf("received %q, want the second delivery", got)
	}
	if d.Sent() {
		t.Error("the aborted delivery counts as sent")
	}
	if !d.Settled {
		t.Error("the aborted delivery is not settled")
	}
	if got := n.client.c.Backlog(); got != 0 {
		t.Errorf("%d bytes still wait to be written", got)
	}
	if got := out.Unsettled(); got != 1 {
		t.Errorf("%d deliveries are unsettled, want only the second", got)
	}
}

// Transfers wait at OutputLimit, so that few are written ahead of need. A message that is still queued can go
// to another consumer untouched (C8).
func TestOutputLimit(t *testing.T) {
	p, l := attached(t, Config{Server: true, OutputLimit: 1000}, amqp.RoleReceiver)
	p.send(0, grant(0, 0, 100))
	for range 10 {
		mustSend(t, l, "t", strings.Repeat("x", 400))
	}
	b := p.c.TakeOutput(nil, t0)
	if len(b) < 1000 || len(b) > 1500 || p.c.Backlog() != 10*400-3*400 {
		t.Fatalf("%d bytes, backlog %d", len(b), p.c.Backlog())
	}
	if !p.c.HasOutput() {
		t.Fatal("no more output")
	}
}

// Send refuses an oversized message or tag, the wrong end of a link, and too many unsettled deliveries. It then
// queues nothing.
func TestSendRefused(t *testing.T) {
	n := newPair(t, Config{MaxMessageSize: 10, MaxUnsettled: 2})
	out, in := n.link(amqp.ReceiverSettleFirst)
	_ = in.SetCredit(9, false)
	n.run()
	if _, err := out.Send(Transfer{Payload: [][]byte{make([]byte, 11)}}); !errors.Is(err, ErrTooLarge) {
		t.Fatal(err)
	}
	if _, err := in.Send(Transfer{}); !errors.Is(err, ErrRole) {
		t.Fatal(err)
	}
	if err := out.SetCredit(1, false); !errors.Is(err, ErrRole) {
		t.Fatal(err)
	}
	if _, err := out.Send(Transfer{Tag: make([]byte, 33)}); !errors.Is(err, ErrTag) {
		t.Fatal(err)
	}
	mustSend(t, out, "a", "")
	n.run()
	mustSend(t, out, "b", "")
	if _, err := out.Send(Transfer{Tag: []byte("c")}); !errors.Is(err, ErrUnsettledFull) {
		t.Fatal(err)
	}
	if _, err := out.Send(Transfer{Settled: true}); err != nil {
		t.Fatal(err)
	}
	n.run()
	if len(n.server.received) != 3 || n.client.c.Backlog() != 0 {
		t.Fatalf("%d received", len(n.server.received))
	}
}

// A peer that never settles cannot make us keep more than MaxUnsettled of its deliveries.
func TestIncomingUnsettledIsBounded(t *testing.T) {
	p, l := attached(t, Config{Server: true, MaxUnsettled: 2}, amqp.RoleSender)
	_ = l.SetCredit(9, false)
	for i := range uint32(3) {
		p.xfer(amqp.Transfer{DeliveryID: u(i), DeliveryTag: []byte{byte(i)}}, "")
	}
	p.event(Received)
	p.event(Received)
	p.wantEvents("LinkDetached link closed link amqp:resource-limit-exceeded remote=false")
}

// A transfer with resume and no payload continues a delivery under a new delivery-id (2.6.13).
func TestResume(t *testing.T) {
	n := newPair(t, Config{})
	out, in := n.link(amqp.ReceiverSettleSecond)
	_ = in.SetCredit(9, false)
	n.run()
	d, err := out.Send(Transfer{Tag: []byte("t"), Resume: true, State: &amqp.Accepted{}})
	testkit.Must(t, err)
	n.run()
	got := n.server.received[0]
	if !got.Resume || showState(got.State) != " accepted" || len(got.Payload) != 0 || !got.Second || !d.Second {
		t.Fatalf("%+v", got)
	}
	got.Dispose(&amqp.Accepted{}, true)
	n.run()
	if !d.Settled || out.Unsettled() != 0 {
		t.Fatal("not settled")
	}
}
