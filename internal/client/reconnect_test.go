package client

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
)

func (r *rig) kinds() (list []string) {
	for _, ev := range r.events {
		switch ev.Kind {
		case Connected:
			list = append(list, fmt.Sprint("connected ", ev.Addr, " ", ev.Failover))
		case Disconnected:
			list = append(list, "disconnected "+ev.Addr)
		case Reconnecting:
			list = append(list, fmt.Sprintf("reconnecting %d", ev.Attempt))
		case ReconnectFailed:
			list = append(list, "failed")
		case Closed:
			list = append(list, fmt.Sprint("closed ", ev.Err))
		}
	}
	r.events = nil
	return list
}

// After a lost connection the client dials the next address at once, and reports each step as an event.
func TestReconnectAtOnce(t *testing.T) {
	r := newRig(t)
	r.session(false)
	before := r.now
	r.refuse = 1
	r.cut()
	r.run()
	want := []string{"connected a:1 false", "disconnected a:1", "reconnecting 1", "failed", "reconnecting 2", "connected c:3 true"}
	if got := r.kinds(); !slices.Equal(got, want) {
		t.Errorf("events\n%q, want\n%q", got, want)
	}
	if r.now != before {
		t.Errorf("it took %v", r.now.Sub(before))
	}
}

// Once every address has refused, the wait between dials grows from 20 ms to 5 s, with jitter.
func TestReconnectBackoff(t *testing.T) {
	r := newRig(t)
	r.session(false)
	r.refuse = 1000
	r.cut()
	for range 60 {
		for r.move() {
		}
		at := r.client.Deadline()
		r.now = at
		r.client.Tick(at)
	}
	var delays []time.Duration
	for _, ev := range r.events {
		if ev.Kind == Reconnecting && ev.Delay > 0 {
			delays = append(delays, ev.Delay)
		}
	}
	if len(delays) < 20 || delays[0] > 20*time.Millisecond || delays[0] < 10*time.Millisecond {
		t.Fatalf("delays %v", delays)
	}
	last := delays[len(delays)-1]
	if last > 5*time.Second || last < 2500*time.Millisecond {
		t.Errorf("the last is %v", last)
	}
}

// The client abandons a node that is silent for 2 s while a reply is due, and learns the commit's outcome from
// the next node.
func TestFailoverFromASilentNode(t *testing.T) {
	x := newTxRig(t, false)
	x.work()
	x.tx.Commit()
	x.conn.input(x.client.TakeOutput(x.serial, nil, x.now), x.now) // applied, but never answered
	x.silent = true
	start := x.now
	conns := x.conns
	for x.conns == conns {
		x.move()
		if x.conns > conns {
			break
		}
		x.now = x.client.Deadline()
		x.client.Tick(x.now)
	}
	if d := x.now.Sub(start); d < 2*time.Second || d > 2100*time.Millisecond {
		t.Errorf("given up after %v, want 2 s", d)
	}
	x.silent = false
	x.run()
	if o, err := x.tx.Result(); o != TxCommitted {
		t.Fatal(o, err)
	}
	x.stored("out", "r1")
}

// The client stays with a node that is quiet while no reply is due, and with a slow node that sends heartbeats.
func TestNoFailoverFromAnIdleOrSlowNode(t *testing.T) {
	r := newRig(t)
	s := r.session(false)
	in := r.receiver(s, "in")
	if in.Take() != nil {
		t.Fatal("got a delivery from an empty queue")
	}
	for range 30 {
		r.conn.e.Heartbeat()
		r.advance(5 * time.Second)
	}
	if r.conns != 1 {
		t.Fatalf("%d connections", r.conns)
	}
	out := r.sender(s, "q")
	r.conn.mute = true
	x := out.Send(data("1"))
	for range 20 {
		r.advance(500 * time.Millisecond)
		r.conn.e.Heartbeat()
		r.run()
	}
	if r.conns != 1 || x.Done() {
		t.Fatalf("%d connections, done %v", r.conns, x.Done())
	}
	for _, f := range r.conn.answers {
		f()
	}
	r.run()
	if !x.Done() || x.Err() != nil {
		t.Fatal(x.Err())
	}
}

// The client leaves the first silent node at once, and backs off from the second on.
func TestSilentNodesCauseBackoff(t *testing.T) {
	r := newRig(t)
	s := r.session(false)
	out := r.sender(s, "q")
	out.Send(data("1"))
	r.silent = true
	r.advance(60 * time.Second)
	var delays []time.Duration
	for _, ev := range r.events {
		if ev.Kind == Reconnecting {
			delays = append(delays, ev.Delay)
		}
	}
	if len(delays) < 6 || delays[0] != 0 || delays[1] == 0 {
		t.Fatalf("delays %v", delays)
	}
	r.silent = false
	r.advance(10 * time.Second)
	r.stored("q", "1")
}

// Wrong credentials shut the client down, but a temporary login failure does not.
func TestRefusedConnection(t *testing.T) {
	for code, final := range map[amqp.SASLCode]bool{amqp.SASLCodeAuth: true, amqp.SASLCodeSysTemp: false} {
		now := time.Unix(1000, 0)
		c := New(Config{Addrs: []string{"a:1", "b:2"}}, now)
		serial, _ := c.Socket()
		c.Dialed(serial, nil, now)
		srv := engine.NewSASLServer("ANONYMOUS")
		_, _ = srv.Input(c.TakeOutput(serial, nil, now))
		c.Input(serial, srv.TakeOutput(nil), now)
		_, _ = srv.Input(c.TakeOutput(serial, nil, now))
		if _, ok := srv.Next(); !ok {
			t.Fatal("no sasl-init")
		}
		srv.Outcome(code, nil)
		c.Input(serial, srv.TakeOutput(nil), now)
		var refusal *engine.SASLError
		if c.IsClosed() != final || !errors.As(c.Err(), &refusal) {
			t.Errorf("code %d: over %v, %v", code, c.IsClosed(), c.Err())
		}
	}
}

func announcing(product, version string) message.Map {
	return message.Map{{Key: amqp.PropProduct, Value: product}, {Key: amqp.PropVersion, Value: version}}
}

func TestOnlyAnOldReleaseIsRefused(t *testing.T) {
	for _, c := range []struct {
		product, version string
		bridge, refused  bool
	}{
		{product: amqp.Product, version: "v0.2.0", refused: true},
		{product: amqp.Product, version: "v0.8.0", refused: true},
		{product: amqp.Product, version: "v0.9.0"},
		{product: amqp.Product, version: "v0.10.0"},
		{product: amqp.Product, version: "v1.0.0"},
		{product: amqp.Product, version: "devel"},
		{product: amqp.Product, version: "v0.0.0-20270105032411-b4ad783e0000"},
		{product: amqp.Product, version: "v0.8.0", bridge: true},
		{product: "another broker", version: "v0.8.0"},
	} {
		client := New(Config{Addrs: []string{"a:1"}, Bridge: c.bridge}, time.Unix(1000, 0))
		err := client.checkVersion(&amqp.Open{Properties: announcing(c.product, c.version)})
		if (err != nil) != c.refused {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestOldNodeEndsAFirstLoginButNoFailover(t *testing.T) {
	old := announcing(amqp.Product, "v0.8.0")
	r := newRig(t)
	r.c.announces = old
	r.run()
	if err := r.client.Err(); !r.client.IsClosed() || !strings.Contains(err.Error(), "a:1 runs OncemQ v0.8.0: upgrade") {
		t.Errorf("at the first login: over %v, %v", r.client.IsClosed(), err)
	}

	r = newRig(t)
	out := r.sender(r.session(false), "q")
	r.c.announces = old
	_ = r.conn.e.Close(&amqp.Error{Condition: amqp.ErrCondConnectionForced})
	r.run()
	x := out.Send(data("1"))
	r.advance(time.Second)
	if x.Done() {
		t.Fatalf("the send has ended at an old node: %v", x.Err())
	}
	r.c.announces = nil
	r.advance(time.Minute)
	if !x.Done() || x.Err() != nil {
		t.Errorf("after the upgrade: done %v, %v", x.Done(), x.Err())
	}
}

// A forced close makes the client fail over. A close for lack of permission shuts it down, with all operations
// in flight.
func TestClosedByTheNode(t *testing.T) {
	for condition, final := range map[message.Symbol]bool{
		amqp.ErrCondConnectionForced: false, amqp.ErrCondUnauthorizedAccess: true,
	} {
		r := newRig(t)
		s := r.session(false)
		out := r.sender(s, "q")
		r.conn.mute = true
		x := out.Send(data("1"))
		r.run()
		_ = r.conn.e.Close(&amqp.Error{Condition: condition})
		r.run()
		if r.client.IsClosed() != final || !x.Done() {
			t.Fatalf("%s: over %v, done %v", condition, r.client.IsClosed(), x.Done())
		}
		if final && !errors.Is(x.Err(), ErrUnknown) || !final && x.Err() != nil {
			t.Errorf("%s: %v", condition, x.Err())
		}
		if last := r.kinds(); final && !strings.HasPrefix(last[len(last)-1], "closed ") {
			t.Errorf("%q", last)
		}
	}
}

// Close rolls back open transactions and ends the sessions. A send that may have been stored ends as unknown.
func TestClose(t *testing.T) {
	r := newRig(t)
	s := r.session(false)
	out := r.sender(s, "q")
	r.conn.mute = true
	x := out.Send(data("1"))
	r.run()
	tx := r.begin(s)
	r.client.Close(r.now)
	r.run()
	if !r.client.IsClosed() || r.client.Err() != nil || !errors.Is(x.Err(), ErrUnknown) || !errors.Is(x.Err(), ErrClosed) {
		t.Fatal(r.client.IsClosed(), r.client.Err(), x.Err())
	}
	if _, ok := tx.RolledBack(); !ok {
		t.Error("an open transaction isn't rolled back")
	}
	if !r.c.sessions[s.id].ended {
		t.Error("the broker wasn't told")
	}
	if serial, _ := r.client.Socket(); serial != 0 {
		t.Error("the closed client still wants a socket")
	}
	if y := r.client.OpenSession(false); !y.Opening.Done() || !errors.Is(y.Opening.Err(), ErrClosed) {
		t.Error("a closed client opened a session")
	}
}

// A client that reaches no node for MaxElapsed shuts down.
func TestMaxElapsed(t *testing.T) {
	now := time.Unix(1000, 0)
	c := New(Config{Addrs: []string{"a:1"}, MaxElapsed: time.Minute}, now)
	for range 1000 {
		serial, _ := c.Socket()
		if serial != 0 {
			c.Dialed(serial, errCut, now)
		}
		if c.IsClosed() {
			break
		}
		now = c.Deadline()
		c.Tick(now)
	}
	if !c.IsClosed() || !errors.Is(c.Err(), errCut) || now.Sub(time.Unix(1000, 0)) > 70*time.Second {
		t.Fatal(c.IsClosed(), c.Err(), now)
	}
}

// The client adds the addresses that a node advertises, unless IgnoreServerList is set.
func TestAddressesLearned(t *testing.T) {
	r := newRig(t)
	o := amqp.NewOpen("x")
	o.Properties = message.Map{{Key: amqp.PropFailoverServerList, Value: message.List{
		message.Map{{Key: amqp.InfoNetworkHost, Value: "d"}, {Key: amqp.InfoPort, Value: uint16(4)}},
		message.Map{{Key: amqp.InfoNetworkHost, Value: "a"}, {Key: amqp.InfoPort, Value: int32(1)}},
		message.Map{{Key: amqp.InfoPort, Value: uint16(4)}},
		"nonsense",
	}}}
	r.client.learnAddresses(o)
	if !slices.Equal(r.client.addrs, []string{"a:1", "b:2", "c:3", "d:4"}) {
		t.Error(r.client.addrs)
	}
	r.client.cfg.IgnoreServerList, r.client.addrs = true, r.client.addrs[:3]
	r.client.learnAddresses(o)
	if len(r.client.addrs) != 3 {
		t.Error("IgnoreServerList did not stop it from learning", r.client.addrs)
	}
}

// A node cannot reply during an upload that takes longer than the silence limit. The client stays with it for
// as long as it keeps reading.
func TestNoFailoverDuringALongUpload(t *testing.T) {
	r := newRig(t)
	s := r.session(false)
	out := r.sender(s, "q")
	out.Send(data(string(make([]byte, 4<<20))))
	r.silent = true
	conns, pieces := r.conns, 0
	for r.client.HasOutput() {
		b := r.client.TakeOutput(r.serial, nil, r.now)
		if len(b) == 0 {
			break
		}
		pieces++
		r.toC = append(r.toC, r.conn.input(b, r.now)...)
		r.now = r.now.Add(1900 * time.Millisecond)
		r.client.Tick(r.now)
	}
	if r.conns != conns || r.client.Addr() == "" || pieces < 4 {
		t.Fatalf("left after %d pieces", pieces)
	}
	r.now = r.now.Add(200 * time.Millisecond) // 2.1 s after the last write
	r.client.Tick(r.now)
	if r.client.Addr() != "" {
		t.Error("no failover from a node that is silent after the upload")
	}
}

// Sessions that are closed before any node has opened them do not accumulate while the client is disconnected.
func TestSessionsClosedWhileDisconnectedAreDropped(t *testing.T) {
	r := newRig(t)
	r.run()
	r.refuse = 1000
	r.cut()
	r.run()
	for range 2000 {
		s := r.client.OpenSession(false)
		s.Close()
		if !s.Closing.Done() {
			t.Fatal("Close waits for a node")
		}
	}
	if n := len(r.client.sessions); n != 0 {
		t.Errorf("%d sessions are kept", n)
	}
}

// Any reply, even to the resume of a session, resets the backoff. A series of node crashes therefore causes no
// waiting.
func TestAnswerResetsBackoff(t *testing.T) {
	for _, work := range []bool{true, false} {
		r := newRig(t)
		s := r.session(false)
		out := r.sender(s, "q")
		for range 50 {
			if work {
				x := out.Send(data("1"))
				r.run()
				r.must(x.Err())
			}
			r.events = nil
			r.refuse = 2 // two of the three addresses
			r.cut()
			r.run()
			attempt := 0
			for _, ev := range r.events {
				if ev.Kind == Reconnecting {
					if attempt++; ev.Attempt != attempt || ev.Delay != 0 {
						t.Fatalf("dial %d after a connection that worked: attempt %d, delay %v", attempt, ev.Attempt, ev.Delay)
					}
				}
			}
			if attempt != 3 || r.client.Addr() == "" {
				t.Fatalf("%d dials", attempt)
			}
		}
	}
}

// The client backs off from nodes that resume its session and then end it.
func TestEndedSessionsBackOff(t *testing.T) {
	for _, closed := range []bool{false, true} {
		r := newRig(t)
		r.session(false)
		conns := r.conns
		end := r.now.Add(20 * time.Second)
		for r.now.Before(end) {
			if r.conn != nil && r.client.Addr() != "" {
				if closed {
					_ = r.conn.e.Close(&amqp.Error{Condition: amqp.ErrCondInternalError, Description: "no"})
				} else {
					r.conn.e.Sessions(func(es *engine.Session) {
						_ = es.End(&amqp.Error{Condition: amqp.ErrCondInternalError, Description: "no"})
					})
				}
				r.run()
			}
			r.advance(20 * time.Millisecond)
		}
		if n := r.conns - conns; n < 8 || n > 60 {
			t.Errorf("closed %v: %d connections in 20 s", closed, n)
		}
	}
}

// If a new session exceeds a limit, only that session fails. The connection and the other sessions continue.
func TestSessionLimit(t *testing.T) {
	r := newRig(t)
	s := r.session(false)
	r.c.sessionLimit = true
	other := r.client.OpenSession(false)
	r.run()
	var refusal *amqp.Error
	if !errors.As(other.Opening.Err(), &refusal) || refusal.Condition != amqp.ErrCondResourceLimitExceeded ||
		r.conns != 1 {
		t.Fatalf("%v %v, %d connections", other.Opening.Done(), other.Opening.Err(), r.conns)
	}
	x := r.sender(s, "q").Send(data("1"))
	r.run()
	r.must(x.Err())
}

// A process that was stalled for longer than the silence limit may call Tick before it reads the node's reply.
// The client then gives the node a little more time, but only once.
func TestNoFailoverAfterTheClientStalls(t *testing.T) {
	for _, answered := range []bool{true, false} {
		r := newRig(t)
		s := r.session(false)
		out := r.sender(s, "q")
		x := out.Send(data("1"))
		r.silent = true
		r.run()
		r.now = r.now.Add(10 * time.Second)
		r.client.Tick(r.now)
		if r.client.Addr() == "" {
			t.Fatal("failed over although the client itself had stalled")
		}
		r.silent = !answered
		r.now = r.now.Add(400 * time.Millisecond)
		r.run()
		r.now = r.now.Add(200 * time.Millisecond)
		r.client.Tick(r.now)
		if left := r.client.Addr() == ""; left == answered || x.Done() != answered {
			t.Errorf("answered %v: left %v, done %v", answered, left, x.Done())
		}
	}
}

// Tick ignores the engine's timers while the client is closing. Deadline must ignore them too, or the driver
// would spin until the node is given up.
func TestClosingNeedsNoEngineTick(t *testing.T) {
	r := newRig(t)
	r.session(false)
	r.now = r.client.Deadline().Add(-time.Second)
	r.silent = true
	r.client.Close(r.now)
	r.move()
	for !r.client.IsClosed() {
		at := r.client.Deadline()
		if !at.After(r.now) {
			t.Fatalf("Deadline %v is not after %v", at, r.now)
		}
		r.now = at
		r.client.Tick(r.now)
	}
}

// The client also fails over if the only missing reply is the Attach of the coordinator link (C4).
func TestSilenceAtTheCoordinator(t *testing.T) {
	r := newRig(t)
	s := r.session(false)
	snd := r.sender(s, "q")
	r.silent = true
	tx := r.begin(s)
	_, err := tx.Send(snd, data("x"))
	r.must(err)
	tx.Commit()
	r.advance(2500 * time.Millisecond)
	if r.conns < 2 {
		t.Fatalf("%d connections: the client waits on a silent node", r.conns)
	}
	r.silent = false
	r.advance(3 * time.Second)
	if !tx.Done() || tx.outcome != TxCommitted {
		t.Errorf("done %v, outcome %v", tx.Done(), tx.outcome)
	}
}

// If the broker's Begin and a Close arrive in one read, the links are attached on the next connection, and none
// of them fails.
func TestCloseDirectlyAfterBeginFailsNoLink(t *testing.T) {
	r := newRig(t)
	s := r.session(false)
	snd, rcv := r.sender(s, "q"), r.receiver(s, "q")
	tx, err := s.Begin()
	if err != nil {
		t.Fatal(err)
	}
	r.c.closeAfterBegin = true
	r.cut()
	r.advance(time.Second)
	if r.c.closeAfterBegin || r.conns < 3 || snd.Err() != nil || rcv.Err() != nil || s.Err() != nil {
		t.Fatalf("%d connections; sender %v, receiver %v, session %v", r.conns, snd.Err(), rcv.Err(), s.Err())
	}
	tx.Commit()
	r.run()
	if o, err := tx.Result(); o != TxCommitted || err != nil {
		t.Errorf("commit: %v, %v", o, err)
	}
	// The same holds for a new session whose links are waiting for it to open.
	r.c.closeAfterBegin = true
	other := r.client.OpenSession(false)
	late := other.NewSender("q", "")
	r.advance(time.Second)
	if !late.Attaching.Done() || late.Err() != nil || other.Err() != nil {
		t.Errorf("sender of a new session: %v, %v, session %v", late.Attaching.Done(), late.Err(), other.Err())
	}
}

// An outcome may be unknown only if no node was reachable in time (S6). The client therefore keeps its backoff
// short while a caller waits for a commit, and backs off as usual once the caller gives up.
func TestCommitInDoubtKeepsDialling(t *testing.T) {
	x := newTxRig(t, false)
	x.work()
	x.tx.Commit()
	x.conn.input(x.client.TakeOutput(x.serial, nil, x.now), x.now) // applied, but never answered
	x.refuse = 1000
	x.cut()
	longest := func() (d time.Duration) {
		for range 40 {
			for x.move() {
			}
			at := x.client.Deadline()
			d, x.now = max(d, at.Sub(x.now)), at
			x.client.Tick(at)
		}
		return d
	}
	if d := longest(); d > 250*time.Millisecond {
		t.Errorf("with a commit in doubt the client waits %v", d)
	}
	x.tx.Abandon()
	if d := longest(); d < 2500*time.Millisecond {
		t.Errorf("with no caller waiting the client waits %v at most", d)
	}
}
