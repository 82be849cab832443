package delivery

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"net"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/internal/transport/faultproxy"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// smallFrameClient is an AMQP client with one session and a frame size of 512 bytes. After any failure, lost is
// set and its methods do nothing.
type smallFrameClient struct {
	t       *testing.T
	nc      net.Conn
	conn    *engine.Conn
	session *engine.Session
	in, out []byte
	lost    error
	seen    map[*engine.Delivery]amqp.DeliveryState
	got     []*engine.Delivery
}

func dialSmallFrames(t *testing.T, address string) *smallFrameClient {
	nc, err := net.Dial("tcp", address)
	x := &smallFrameClient{
		t: t, nc: nc, lost: err, conn: engine.New(engine.Config{MaxFrameSize: 512}),
		seen: map[*engine.Delivery]amqp.DeliveryState{},
	}
	if err == nil {
		t.Cleanup(func() { _ = nc.Close() })
		_ = nc.SetDeadline(time.Now().Add(testkit.Patience))
		_ = x.conn.Open(*amqp.NewOpen(t.Name()))
		x.session, _ = x.conn.Begin(*amqp.NewBegin())
		x.until(func() bool { return x.session.Active() })
	}
	return x
}

// until exchanges bytes until ok returns true. It returns false if the connection is lost first.
func (x *smallFrameClient) until(ok func() bool) bool {
	buf := make([]byte, 64<<10)
	for x.lost == nil {
		for ev, more := x.conn.Next(); more; ev, more = x.conn.Next() {
			x.note(&ev)
		}
		if ok() {
			return true
		}
		if x.out = x.conn.TakeOutput(x.out[:0], time.Now()); len(x.out) > 0 {
			_, x.lost = x.nc.Write(x.out)
			continue
		}
		var n int
		n, x.lost = x.nc.Read(buf)
		x.in = append(x.in, buf[:n]...)
		n, err := x.conn.Input(x.in, time.Now())
		x.in = x.in[:copy(x.in, x.in[n:])]
		if err != nil {
			x.t.Fatal(err)
		}
	}
	return false
}

func (x *smallFrameClient) note(ev *engine.Event) {
	switch ev.Kind {
	case engine.Disposed:
		for _, d := range ev.Deliveries {
			x.seen[d] = ev.State
		}
	case engine.Received:
		ev.Delivery.Payload = bytes.Clone(ev.Delivery.Payload)
		x.got = append(x.got, ev.Delivery)
	case engine.Closed, engine.SessionEnded, engine.LinkDetached:
		x.lost = fmt.Errorf("%v", ev.Err)
	}
}

func (x *smallFrameClient) attach(role amqp.Role, queue string) *engine.Link {
	if x.lost != nil {
		return nil
	}
	a := amqp.NewAttach(fmt.Sprint(queue, role), role)
	a.Source, a.Target = &amqp.Source{}, &amqp.Target{}
	if role == amqp.RoleSender {
		a.Target.Address = message.Some(queue)
	} else {
		a.Source.Address = message.Some(queue)
	}
	l, err := x.session.Attach(*a)
	if err != nil {
		x.t.Fatal(err)
	}
	x.until(func() bool { return l.Attached() && (role == amqp.RoleReceiver || l.Credit() > 0) })
	return l
}

// send sends a message with a duplicate ID, so that a resend is stored once.
func (x *smallFrameClient) send(l *engine.Link, id string, body []byte) *engine.Delivery {
	if x.lost != nil {
		return nil
	}
	head := message.AppendApplicationProperties(nil, message.Map{{Key: "_AMQ_DUPL_ID", Value: id}})
	d, err := l.Send(engine.Transfer{Tag: []byte(id), Payload: [][]byte{head, message.AppendData(nil, body)}})
	if err != nil {
		x.t.Fatal(err)
	}
	return d
}

func (x *smallFrameClient) accepted(ds ...*engine.Delivery) bool {
	return x.until(func() bool {
		for _, d := range ds {
			if x.seen[d] == nil {
				return false
			}
			if _, ok := x.seen[d].(*amqp.Accepted); !ok {
				x.t.Fatalf("the outcome is %+v", x.seen[d])
			}
		}
		return true
	})
}

// A large message, sent in frames of 512 bytes between small messages, is stored once and arrives intact. Nodes are
// killed in the middle of the transfer, in both directions. In the long form the message has the maximum size.
func TestLargeMessageOverSmallFrames(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 3).WithClientProxies()
	size := testkit.ByForm(8<<20, 64<<20)
	early := testkit.ByForm(nil, []int{5 << 20, 40 << 20}) // byte counts after which a node is killed
	large := make([]byte, size-4096)
	_, _ = rand.NewChaCha8([32]byte{7}).Read(large)
	attempt := 0
	// through runs f against one node after the other. It kills a node after each of the byte counts in kills,
	// and then repeats f until it succeeds.
	through := func(dir faultproxy.Direction, f func(*smallFrameClient) bool, kills ...int) {
		t.Helper()
		for first := attempt; ; attempt++ {
			if attempt > first+30 {
				t.Fatal("every transfer loses its connection")
			}
			n := c.Nodes[attempt%3]
			killed := len(kills) > 0
			if killed {
				n.Proxy.Arm(dir, kills[0], n.Kill)
			}
			x := dialSmallFrames(t, n.Proxy.Addr)
			done := f(x)
			if x.lost == nil {
				_ = x.nc.Close()
			}
			if !killed && done {
				return
			}
			if killed {
				// A node that hears no majority for 1.5 s rightly closes its connections, which a busy machine can cause.
				// The kill is then due at the next node.
				if armed, _, _ := n.Proxy.Disarm(); !armed {
					kills = kills[1:]
					n.Start()
				} else if done || testkit.Long() && n.CountInLog("event=node.stalled") == 0 {
					t.Fatalf("node %d was not killed: %v", n.ID, x.lost)
				}
			}
			n.WaitReady()
		}
	}
	through(faultproxy.ToServer, func(x *smallFrameClient) bool {
		l, s := x.attach(amqp.RoleSender, "large"), x.attach(amqp.RoleSender, "small")
		ds := []*engine.Delivery{x.send(l, "large", large)}
		for i := range 20 {
			ds = append(ds, x.send(s, fmt.Sprint(i), fmt.Append(nil, i)))
		}
		return x.accepted(ds...)
	}, append(early, size)...) // the last node has nearly all bytes, and dies before it replies

	through(faultproxy.ToClient, func(x *smallFrameClient) bool {
		l := x.attach(amqp.RoleReceiver, "large")
		if x.lost != nil || l.SetCredit(1, false) != nil || !x.until(func() bool { return len(x.got) > 0 }) {
			return false
		}
		if want := message.AppendData(nil, large); !bytes.HasSuffix(x.got[0].Payload, want) {
			t.Fatalf("%d bytes came, but they differ from those sent", len(x.got[0].Payload))
		}
		x.got[0].Dispose(&amqp.Accepted{}, false)
		return x.until(func() bool { return x.got[0].Settled })
	}, testkit.ByForm([]int{size / 2}, early)...)

	for name, want := range map[string]int{"large": 0, "small": 20} {
		if got := depth(t, c, name); got != want {
			t.Errorf("%s has %d messages, want %d", name, got, want)
		}
	}
}
