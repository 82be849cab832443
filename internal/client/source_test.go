package client

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// A browser sees each message once, also where its connection breaks in the middle, and takes none.
func TestBrowse(t *testing.T) {
	story := func(cutGot int) (got int) {
		r := newRig(t)
		r.c.put("q", "1", "2", "3", "4", "5")
		s := r.session(false)
		got = r.got
		if cutGot >= 0 {
			r.cutGot = r.got + cutGot
		}
		x := s.Receive(Source{Address: "q", Browse: true, Prefetch: 2})
		r.advance(time.Second)
		var seen []string
		for {
			d, err := r.next(x)
			if errors.Is(err, ErrNoMessage) {
				break
			}
			if err != nil {
				t.Fatalf("cut after %d: %v", cutGot, err)
			}
			seen = append(seen, r.body(d))
			if x := d.Settle(&amqp.Accepted{}); !errors.Is(x.Err(), ErrBrowsed) {
				t.Fatalf("accepted: %v", x.Err())
			}
		}
		r.c.put("q", "6")
		if d, err := r.next(x); err != nil || r.body(d) != "6" {
			t.Fatalf("cut after %d: what came later: %v", cutGot, err)
		}
		if !slices.Equal(seen, []string{"1", "2", "3", "4", "5"}) {
			t.Fatalf("cut after %d: seen %q", cutGot, seen)
		}
		r.waiting("q", "1", "2", "3", "4", "5", "6")
		return r.got - got
	}
	for n, all := 0, story(-1); n <= all; n++ {
		story(n)
	}
}

// A temporary queue has another name on each connection, and the driver hears of it. What it had is gone, but for what came settled and is here.
func TestTemporary(t *testing.T) {
	for _, settled := range []bool{false, true} {
		r := newRig(t)
		s := r.session(false)
		x := s.Receive(Source{Temporary: true, Settled: settled})
		r.run()
		first := x.Address()
		r.c.put(first, "1", "2")
		r.conn.deliver()
		r.run()
		taken := x.Take()
		if taken == nil || r.body(taken) != "1" {
			t.Fatal("nothing comes")
		}
		accept := taken.Settle(&amqp.Accepted{})
		r.cut()
		r.events = nil
		r.run()
		if second := x.Address(); second == first || second == "" || !slices.ContainsFunc(r.events, func(ev Event) bool {
			return ev.Kind == Renamed && ev.Receiver == x && ev.Former == first && ev.Addr == second
		}) {
			t.Fatalf("%q after %q, events %v", second, first, r.events)
		}
		rest := x.Take()
		switch {
		case settled && (rest == nil || r.body(rest) != "2" || !errors.Is(accept.Err(), ErrSettled)):
			t.Errorf("what had come settled is gone, %v", accept.Err())
		case !settled && (rest != nil || !errors.Is(accept.Err(), ErrUnknown)):
			t.Errorf("what went with its queue is still here, %v", accept.Err())
		}
		r.c.put(x.Address(), "3")
		if d, err := r.next(x); err != nil || r.body(d) != "3" {
			t.Errorf("then: %v", err)
		}
	}
}

// Who leaves a durable subscription has nothing on its way to it left behind: it would stay there until the session ends, and nobody would get it.
func TestLeavesNothingBehind(t *testing.T) {
	for _, shared := range []bool{false, true} {
		r := newRig(t)
		s := r.session(false)
		from := Source{Address: "topic", Prefetch: 100, Subscription: &Subscription{Name: "news", Durable: true, Shared: shared}}
		x := s.Receive(from)
		r.run()
		var want []string
		for i := range 10 {
			want = append(want, fmt.Sprint(i))
		}
		r.c.put("topic", want...)
		r.conn.deliver()
		r.toC = append(r.toC, r.conn.e.TakeOutput(nil, r.now)...) // they are on the wire when the receiver closes
		x.Close()
		r.run()
		if !x.Closing.Done() {
			t.Fatal("never closed")
		}
		r.waiting("topic", want...)
		y := s.Receive(from)
		r.run()
		if got := r.take(y, 10); r.body(got[0]) != "0" {
			t.Errorf("then comes %q", r.body(got[0]))
		}
	}
}

// The same wherever the connection was lost before, and the next one is still to go on with what the receiver holds.
func TestLeavesNothingBehindWhileResuming(t *testing.T) {
	for moves := range 40 {
		r := newRig(t)
		r.c.put("topic", "1", "2", "3", "4")
		s := r.session(false)
		x := s.Receive(Source{Address: "topic", Subscription: &Subscription{Name: "news", Durable: true}})
		r.take(x, 2)
		r.cut()
		for range moves {
			r.move()
		}
		if x.link == nil {
			continue // what a link had that is never attached again returns by a rule of the broker's
		}
		x.Close()
		r.run()
		if !x.Closing.Done() {
			t.Fatalf("%d moves: never closed", moves)
		}
		r.waiting("topic", "1", "2", "3", "4")
	}
}
