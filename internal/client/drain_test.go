package client

import (
	"errors"
	"fmt"
	"testing"
	"time"
)

// next returns the next message as ReceiveNoWait does, or ErrNoMessage.
func (r *rig) next(x *Receiver) (d *Delivery, err error) {
	r.t.Helper()
	for {
		if d := x.Take(); d != nil {
			return d, nil
		}
		op := x.Drain()
		r.advance(3 * time.Second)
		if !op.Done() {
			r.t.Fatal("a drain never ends")
		}
		if op.Err() != nil {
			return nil, op.Err()
		}
	}
}

func TestDrain(t *testing.T) {
	for _, prefetch := range []int{0, 1, 2} {
		r := newRig(t)
		s := r.session(false)
		x := s.NewReceiver("q", "", prefetch)
		r.run()
		for round := range 3 {
			if d, err := r.next(x); !errors.Is(err, ErrNoMessage) {
				t.Fatalf("round %d: an empty queue gives %v, %v", round, d, err)
			}
			if prefetch == 1 {
				r.c.put("q", "not requested yet")
				r.conn.deliver()
				r.run()
				r.waiting("q", "not requested yet")
				if d, err := r.next(x); err != nil || r.body(d) != "not requested yet" {
					t.Fatal(err)
				}
			}
			r.c.put("q", "1", "2", "3")
			for i := range 3 {
				d, err := r.next(x)
				if err != nil || r.body(d) != fmt.Sprint(i+1) {
					t.Fatalf("message %d: %v", i+1, err)
				}
			}
		}
		x.Close()
		if op := x.Drain(); !errors.Is(op.Err(), ErrClosed) {
			t.Errorf("closed: %v", op.Err())
		}
	}
}

// Wherever the connection breaks, a drain finds a message that was stored before it, and does not wait if there
// is none.
func TestDrainCutAtEveryByte(t *testing.T) {
	scenario := func(cutSent, cutGot int) (sent, got int) {
		r := newRig(t)
		s := r.session(false)
		x := r.receiver(s, "q")
		_, _ = r.next(x)
		r.c.put("q", "1")
		sent, got = r.sent, r.got
		if cutSent >= 0 {
			r.cutSent = r.sent + cutSent
		}
		if cutGot >= 0 {
			r.cutGot = r.got + cutGot
		}
		if d, err := r.next(x); err != nil || r.body(d) != "1" {
			t.Fatalf("cut after %d, %d: %v", cutSent, cutGot, err)
		}
		if d, err := r.next(x); !errors.Is(err, ErrNoMessage) {
			t.Fatalf("cut after %d, %d: next received %v, %v", cutSent, cutGot, d, err)
		}
		return r.sent - sent, r.got - got
	}
	sent, got := scenario(-1, -1)
	for n := 0; n <= sent; n++ {
		scenario(n, -1)
	}
	for n := 0; n <= got; n++ {
		scenario(-1, n)
	}
}

// A request does not share a drain that is already in flight, so it sees a message that was stored after that
// drain started.
func TestDrainDoesNotShareAnEarlierDrain(t *testing.T) {
	r := newRig(t)
	x := r.receiver(r.session(false), "q")
	r.conn.mute = true
	first := x.Drain()
	r.move()
	x.CancelDrain(first)
	second := x.Drain()
	r.conn.unmute()
	for _, b := range r.conn.senders {
		b.drain = false
		b.l.Drained() // answers the first drain; a message is stored after it
	}
	r.c.put("q", "1")
	r.advance(time.Second)
	if !second.Done() || second.Err() != nil || first.Done() {
		t.Fatalf("the second: %v %v, the first, whose caller has left: %v", second.Done(), second.Err(), first.Done())
	}
	if d := x.Take(); d == nil {
		t.Fatal("no message")
	}
}

// The client fails over if a node does not answer a drain.
func TestDrainOfASilentNode(t *testing.T) {
	r := newRig(t)
	x := r.receiver(r.session(false), "q")
	r.silent = true
	op := x.Drain()
	r.run()
	if op.Done() {
		t.Fatal("the drain ended although the node is silent")
	}
	serial := r.serial
	r.advance(2500 * time.Millisecond)
	if r.serial == serial {
		t.Fatal("the client waits for a silent node")
	}
	r.silent = false
	r.advance(10 * time.Second)
	if !errors.Is(op.Err(), ErrNoMessage) {
		t.Fatal(op.Err())
	}
}

// A receiver that holds the maximum number of deliveries gets ErrHeld, not ErrNoMessage.
func TestDrainReportsTooManyHeldDeliveries(t *testing.T) {
	r := newRig(t)
	x := r.receiver(r.session(false), "q")
	x.heldCount = maxHeld
	op := x.Drain()
	r.run()
	if !errors.Is(op.Err(), ErrHeld) {
		t.Fatal(op.Err())
	}
}
