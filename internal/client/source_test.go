package client

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// A browser sees each message once and consumes none, wherever its connection breaks.
func TestBrowse(t *testing.T) {
	scenario := func(cutGot int) (got int) {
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
	for n, all := 0, scenario(-1); n <= all; n++ {
		scenario(n)
	}
}

// A temporary queue gets a new name on each connection, which is reported as an event. Its messages are lost,
// except for buffered ones that arrived settled.
func TestTemporaryQueueIsRecreatedAfterFailover(t *testing.T) {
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
			t.Fatal("no message was delivered")
		}
		accept := taken.Settle(&amqp.Accepted{})
		r.cut()
		r.events = nil
		r.run()
		if second := x.Address(); second == first || second == "" || !slices.ContainsFunc(r.events, func(ev Event) bool {
			return ev.Kind == TemporaryQueueRecreated && ev.Receiver == x && ev.Former == first && ev.Addr == second
		}) {
			t.Fatalf("%q after %q, events %v", second, first, r.events)
		}
		rest := x.Take()
		switch {
		case settled && (rest == nil || r.body(rest) != "2" || !errors.Is(accept.Err(), ErrSettled)):
			t.Errorf("the buffered pre-settled delivery is gone, %v", accept.Err())
		case !settled && (rest != nil || !errors.Is(accept.Err(), ErrUnknown)):
			t.Errorf("a delivery of the deleted queue is still buffered, %v", accept.Err())
		}
		r.c.put(x.Address(), "3")
		if d, err := r.next(x); err != nil || r.body(d) != "3" {
			t.Errorf("then: %v", err)
		}
	}
}

// A receiver that leaves a durable subscription releases the deliveries in flight. Otherwise they would stay
// reserved for its link until the session ends.
func TestClosedSubscriberReleasesDeliveriesInFlight(t *testing.T) {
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
		r.toC = append(r.toC, r.conn.e.TakeOutput(nil, r.now)...) // they are in flight when the receiver closes
		x.Close()
		r.run()
		if !x.Closing.Done() {
			t.Fatal("never closed")
		}
		r.waiting("topic", want...)
		y := s.Receive(from)
		r.run()
		if got := r.take(y, 10); r.body(got[0]) != "0" {
			t.Errorf("next received %q", r.body(got[0]))
		}
	}
}

// The receiver also releases all of its deliveries if it is closed at any point during a resume.
func TestSubscriberClosedDuringResumeReleasesItsDeliveries(t *testing.T) {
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
			continue // the real broker returns the deliveries of a link that is not reattached, but this fake does not
		}
		x.Close()
		r.run()
		if !x.Closing.Done() {
			t.Fatalf("%d moves: never closed", moves)
		}
		r.waiting("topic", "1", "2", "3", "4")
	}
}
