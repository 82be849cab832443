package test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
	"github.com/oncemq/oncemq/test/cluster"
)

// thin is a client that takes and makes frames of 512 bytes, on one session. Whatever fails ends it, with lost.
type thin struct {
	t       *testing.T
	nc      net.Conn
	conn    *engine.Conn
	session *engine.Session
	in, out []byte
	lost    error
	seen    map[*engine.Delivery]amqp.DeliveryState
	got     []*engine.Delivery
}

func dialThin(t *testing.T, address string) *thin {
	nc, err := net.Dial("tcp", address)
	x := &thin{t: t, nc: nc, lost: err, conn: engine.New(engine.Config{MaxFrameSize: 512}), seen: map[*engine.Delivery]amqp.DeliveryState{}}
	if err == nil {
		t.Cleanup(func() { _ = nc.Close() })
		_ = nc.SetDeadline(time.Now().Add(2 * time.Minute))
		_ = x.conn.Open(*amqp.NewOpen(t.Name()))
		x.session, _ = x.conn.Begin(*amqp.NewBegin())
		x.until(func() bool { return x.session.Active() })
	}
	return x
}

// until moves bytes until ok says yes, or the connection is lost.
func (x *thin) until(ok func() bool) bool {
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
		if x.in = x.in[:copy(x.in, x.in[n:])]; err != nil {
			x.t.Fatal(err)
		}
	}
	return false
}

func (x *thin) note(ev *engine.Event) {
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

func (x *thin) attach(role amqp.Role, queue string) *engine.Link {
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

// send sends a message that its queue stores once, however often it is sent.
func (x *thin) send(l *engine.Link, id string, body []byte) *engine.Delivery {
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

func (x *thin) accepted(ds ...*engine.Delivery) bool {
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

// TestLargeMessageOverSmallFrames: the largest message, in frames of 512 bytes, is stored once and comes whole, while small ones go beside it and each node
// that has a part of it is killed, in both directions.
func TestLargeMessageOverSmallFrames(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 3)
	large := make([]byte, 64<<20-4096)
	_, _ = rand.NewChaCha8([32]byte{7}).Read(large)
	var proxies []*cluster.Proxy
	for _, n := range c.Nodes {
		proxies = append(proxies, cluster.NewProxy(t, n.AMQP))
	}
	attempt := 0
	// through has f try with one node after the other, which are killed behind so many bytes, and then as long as it takes.
	through := func(toServer bool, f func(*thin) bool, kills ...int) {
		t.Helper()
		for ; ; attempt++ {
			n, p := c.Nodes[attempt%3], proxies[attempt%3]
			killed := len(kills) > 0
			if killed {
				p.Arm(toServer, kills[0], n.Kill)
			}
			x := dialThin(t, p.Addr)
			done := f(x)
			if x.lost == nil {
				_ = x.nc.Close()
			}
			if !killed && done {
				return
			}
			if killed {
				// A node that stalls for 1.5 s rightly closes its connections. The kill is then due at the next node.
				if armed, _, _ := p.Disarm(); !armed {
					kills = kills[1:]
					n.Start()
				} else if done || !strings.Contains(string(sure(os.ReadFile(n.LogPath))), "event=node.stalled") {
					t.Fatalf("node %d has lived on: %v", n.ID, x.lost)
				}
			}
			n.WaitReady()
		}
	}
	through(true, func(x *thin) bool {
		l, s := x.attach(amqp.RoleSender, "large"), x.attach(amqp.RoleSender, "small")
		ds := []*engine.Delivery{x.send(l, "large", large)}
		for i := range 20 {
			ds = append(ds, x.send(s, fmt.Sprint(i), fmt.Append(nil, i)))
		}
		return x.accepted(ds...)
	}, 5<<20, 40<<20, 64<<20) // the last one dies when it has (nearly) all, and nobody was told

	through(false, func(x *thin) bool {
		l := x.attach(amqp.RoleReceiver, "large")
		if x.lost != nil || l.SetCredit(1, false) != nil || !x.until(func() bool { return len(x.got) > 0 }) {
			return false
		}
		if want := message.AppendData(nil, large); !bytes.HasSuffix(x.got[0].Payload, want) {
			t.Fatalf("%d bytes came, and not those that were sent", len(x.got[0].Payload))
		}
		x.got[0].Dispose(&amqp.Accepted{}, false)
		return x.until(func() bool { return x.got[0].Settled })
	}, 5<<20, 40<<20)

	for name, want := range map[string]uint64{"large": 0, "small": 20} {
		if q, _, err := c.Nodes[0].Queue(t.Context(), name); err != nil || q.Depth != want {
			t.Errorf("%s has %d messages, want %d: %v", name, q.Depth, want, err)
		}
	}
}
