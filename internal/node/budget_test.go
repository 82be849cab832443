//go:build !race && !mangle

package node

import (
	"context"
	"encoding/binary"
	"errors"
	"math"
	"net"
	"sync/atomic"
	"testing"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/config"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// tap counts the frames and bytes of a connection in both directions.
type tap struct {
	net.Conn
	in, out       []byte // the incomplete frame in each direction
	frames, bytes atomic.Int64
}

func (c *tap) count(begun, b []byte) []byte {
	c.bytes.Add(int64(len(b)))
	begun = append(begun, b...)
	for len(begun) >= 8 {
		size := int(binary.BigEndian.Uint32(begun))
		if string(begun[:4]) == "AMQP" {
			size = 8
		}
		if size > len(begun) {
			break
		}
		c.frames.Add(1)
		begun = begun[:copy(begun, begun[size:])]
	}
	return begun
}

func (c *tap) Write(b []byte) (int, error) {
	c.out = c.count(c.out, b)
	return c.Conn.Write(b)
}

func (c *tap) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.in = c.count(c.in, b[:n])
	return n, err
}

// This test limits the allocations, frames and bytes that an operation on a 1 KB message costs the Go client
// and a single node together. Operations run one at a time, which is the worst case because nothing is batched.
// The node's timers allocate too, and more so on a slow machine. So the cheapest batch counts, with a margin of 15%.
func TestBudget(t *testing.T) {
	testkit.Slow(t)
	const times, batch = 1000, 50
	n := open(t, config.Serve{Node: 1, Data: t.TempDir(), PeerListen: "127.0.0.1:0", Peers: map[uint64]string{1: "127.0.0.1:0"}})
	n.waitReady(t)
	ctx, m, addr := t.Context(), oncemq.NewMessage(make([]byte, 1024)), n.server.Addr().String()
	wire := &tap{Conn: must[net.Conn](t)(net.Dial("tcp", addr))}
	c := must[*oncemq.Client](t)(oncemq.Dial(ctx, "amqp://"+addr, &oncemq.Config{
		DialContext: func(context.Context, string, string) (net.Conn, error) { return wire, nil }, Failover: patient,
	}))
	defer c.Close(ctx)
	s := must[*oncemq.Session](t)(c.OpenSession(ctx, nil))
	budget := func(name string, allocs, frames, bytes float64, do func() error) {
		wire.frames.Store(0)
		wire.bytes.Store(0)
		a := math.Inf(1)
		for range times / batch {
			a = min(a, testing.AllocsPerRun(batch-1, func() { testkit.Must(t, do()) }))
		}
		f, b := float64(wire.frames.Load())/times, float64(wire.bytes.Load())/times
		t.Logf("%s: %.0f allocations, %.2f frames, %.0f bytes", name, a, f, b)
		if a > allocs || f > frames || b > bytes || f < 2 {
			t.Errorf("its budget is %v, %v and %v", allocs, frames, bytes)
		}
	}
	out := must[*oncemq.Sender](t)(s.NewSender(ctx, "q", nil))
	budget("send", 93, 3.3, 1150, func() error { return out.Send(ctx, m) })
	in, delivery := must[*oncemq.Receiver](t)(s.NewReceiver(ctx, "q", nil)), must[*oncemq.Delivery](t)
	budget("transfer", 185, 9.6, 2850, func() error {
		return s.InTx(ctx, func(tx *oncemq.Tx) error {
			return errors.Join(tx.Accept(delivery(in.Receive(ctx))), tx.Send(ctx, out, m))
		})
	})
	budget("accept", 105, 4.3, 1200, func() error { return delivery(in.Receive(ctx)).Accept(ctx) })
}
