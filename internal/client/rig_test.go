package client

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/message"
)

// rig runs a Client against a fake cluster in one goroutine. Its socket can be cut after any byte, or fall
// silent.
type rig struct {
	t      testing.TB
	client *Client
	c      *cluster
	now    time.Time

	serial uint32
	conn   *brokerConn
	toB    []byte // bytes in flight to the broker
	toC    []byte // bytes that the client has not consumed yet
	refuse int    // how many more dials to refuse

	sent, got int // the bytes that the client has sent and received, over all connections
	// The socket breaks when sent reaches cutSent, or got reaches cutGot. -1 disables the cut.
	cutSent, cutGot int
	silent          bool // deliver nothing to the client
	events          []Event
	conns           int
}

func newRig(t testing.TB) *rig {
	r := &rig{t: t, c: newCluster(t), now: time.Unix(1000, 0), cutSent: -1, cutGot: -1}
	cfg := Config{Addrs: []string{"a:1", "b:2", "c:3"}, ContainerID: "test", Nonce: [16]byte{1, 2, 3}, Seed: 7}
	r.client = New(cfg, r.now)
	return r
}

// run runs the client and the broker until both are idle and no timer is due within 100 ms.
func (r *rig) run() {
	r.t.Helper()
	for turns := 0; ; turns++ {
		if turns > 20_000 {
			r.t.Fatal("client and broker never come to rest")
		}
		if r.move() {
			continue
		}
		at := r.client.Deadline()
		if at.IsZero() || at.Sub(r.now) > 100*time.Millisecond {
			return
		}
		r.now = at
		r.client.Tick(r.now)
	}
}

// advance runs the client and the broker while d passes.
func (r *rig) advance(d time.Duration) {
	r.t.Helper()
	end := r.now.Add(d)
	for {
		r.run()
		at := r.client.Deadline()
		if at.IsZero() || at.After(end) {
			break
		}
		r.now = at
		r.client.Tick(r.now)
	}
	if r.now.Before(end) {
		r.now = end
	}
	r.run()
}

// move makes one step: a dial, or one exchange of bytes. It returns false if there was nothing to do.
func (r *rig) move() bool {
	moved := false
	for ev, ok := r.client.Next(); ok; ev, ok = r.client.Next() {
		r.events = append(r.events, ev)
		moved = true
	}
	if serial, _ := r.client.Socket(); serial != r.serial {
		r.drop()
		r.serial = serial
		if serial == 0 {
			return true
		}
		if r.refuse > 0 {
			r.refuse--
			r.client.Dialed(serial, errors.New("connection refused"), r.now)
			return true
		}
		r.conns++
		r.conn = r.c.connect()
		r.client.Dialed(serial, nil, r.now)
		return true
	}
	if r.conn == nil {
		return moved
	}
	if out := r.client.TakeOutput(r.serial, nil, r.now); len(out) > 0 {
		r.toB = append(r.toB, out...)
	}
	if len(r.toB) > 0 {
		p := r.toB
		r.toB = nil
		cut := false
		if r.cutSent >= 0 && r.sent+len(p) >= r.cutSent {
			p, cut = p[:r.cutSent-r.sent], true
		}
		r.sent += len(p)
		r.toC = append(r.toC, r.conn.input(p, r.now)...)
		if cut {
			r.cutSent = -1
			r.cut()
			return true
		}
		moved = true
	}
	if len(r.toC) == 0 {
		if out := r.conn.e.TakeOutput(nil, r.now); len(out) > 0 {
			r.toC = append(r.toC, out...)
		}
	}
	if len(r.toC) > 0 && !r.silent {
		p := r.toC
		cut := false
		if r.cutGot >= 0 && r.got+len(p) >= r.cutGot {
			p, cut = p[:r.cutGot-r.got], true
		}
		n, wanted := r.client.Input(r.serial, slices.Clone(p), r.now)
		r.got += n
		r.toC = r.toC[n:]
		if cut {
			r.cutGot = -1
			r.cut()
			return true
		}
		if !wanted {
			return true
		}
		moved = moved || n > 0
	}
	return moved
}

// cut breaks the socket.
func (r *rig) cut() {
	r.drop()
	r.client.Lost(r.serial, errCut, r.now)
}

func (r *rig) drop() {
	if r.conn != nil {
		r.conn.onDisconnect()
	}
	r.conn, r.toB, r.toC = nil, nil, nil
}

// session opens a session and waits until it is open. sender and receiver do the same for links.
func (r *rig) session(rollback bool) *Session {
	r.t.Helper()
	s := r.client.OpenSession(rollback)
	r.run()
	if !s.Opening.Done() || s.Opening.Err() != nil {
		r.t.Fatalf("session: %v %v", s.Opening.Done(), s.Opening.Err())
	}
	return s
}

func (r *rig) sender(s *Session, address string) *Sender {
	r.t.Helper()
	x := s.NewSender(address, "")
	r.run()
	if !x.Attaching.Done() || x.Attaching.Err() != nil {
		r.t.Fatalf("sender: %v %v", x.Attaching.Done(), x.Attaching.Err())
	}
	return x
}

func (r *rig) receiver(s *Session, address string) *Receiver {
	r.t.Helper()
	x := s.NewReceiver(address, "", 0)
	r.run()
	if !x.Attaching.Done() || x.Attaching.Err() != nil {
		r.t.Fatalf("receiver: %v %v", x.Attaching.Done(), x.Attaching.Err())
	}
	return x
}

// take receives n deliveries.
func (r *rig) take(x *Receiver, n int) []*Delivery {
	r.t.Helper()
	var list []*Delivery
	for range n {
		r.run()
		d := x.Take()
		if d == nil {
			r.t.Fatalf("%d deliveries, want %d", len(list), n)
		}
		list = append(list, d)
	}
	r.run()
	return list
}

func (r *rig) begin(s *Session) *Tx {
	r.t.Helper()
	tx, err := s.Begin()
	if err != nil {
		r.t.Fatal(err)
	}
	return tx
}

func (r *rig) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func data(body string) []byte { return message.AppendData(nil, []byte(body)) }

func (r *rig) body(d *Delivery) string { return bodyOf(r.t, d.Payload) }

func (r *rig) stored(queue string, want ...string) {
	r.t.Helper()
	if got := r.c.queue(queue).all; !slices.Equal(got, want) {
		r.t.Errorf("%s holds %q, want %q", queue, got, want)
	}
}

// waiting checks the bodies of the messages that are ready in a queue.
func (r *rig) waiting(queue string, want ...string) {
	r.t.Helper()
	var got []string
	for _, m := range r.c.queue(queue).ready {
		got = append(got, m.body)
	}
	if !slices.Equal(got, want) {
		r.t.Errorf("%s has %q ready, want %q", queue, got, want)
	}
}
