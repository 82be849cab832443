//go:build !race && !mangle

package node

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"net"
	"os"
	"runtime"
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

// costs are those of one operation, for the Go client and a single node together.
type costs struct {
	allocs float64
	// heap is the bytes that are allocated, which every further copy of a body raises.
	heap float64
	// calls counts the system calls that read or write. It is 0 on a system without /proc.
	calls        float64
	frames, wire float64 // the frames between client and node, and their bytes
}

// processCounts returns the bytes that the process has allocated, and its system calls that have read or written.
func processCounts() (heap, calls float64) {
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	text, _ := os.ReadFile("/proc/self/io")
	var chars, reads, writes float64
	_, _ = fmt.Sscanf(string(text), "rchar: %f\nwchar: %f\nsyscr: %f\nsyscw: %f", &chars, &chars, &reads, &writes)
	return float64(stats.TotalAlloc), reads + writes
}

// This test limits the costs of an operation on a message of 1 KiB, and of a large send. Operations run one at a time,
// which is the worst case because nothing is batched. The node's timers have costs too, and more so on a slow machine.
// So the cheapest batch counts, with a margin of 15%. System calls have more, because the runtime's wake-ups count.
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
	budget := func(name string, limit costs, do func() error) {
		wire.frames.Store(0)
		wire.bytes.Store(0)
		got := costs{allocs: math.Inf(1), heap: math.Inf(1), calls: math.Inf(1)}
		for range times / batch {
			heap, calls := processCounts()
			got.allocs = min(got.allocs, testing.AllocsPerRun(batch-1, func() { testkit.Must(t, do()) }))
			heapAfter, callsAfter := processCounts()
			got.heap, got.calls = min(got.heap, (heapAfter-heap)/batch), min(got.calls, (callsAfter-calls)/batch)
		}
		got.frames, got.wire = float64(wire.frames.Load())/times, float64(wire.bytes.Load())/times
		t.Logf("%s: %+v", name, got)
		if got.allocs > limit.allocs || got.heap > limit.heap || got.calls > limit.calls ||
			got.frames > limit.frames || got.wire > limit.wire || got.frames < 2 {
			t.Errorf("its budget is %+v", limit)
		}
	}
	out := must[*oncemq.Sender](t)(s.NewSender(ctx, "q", nil))
	budget("send", costs{allocs: 93, heap: 8800, calls: 12, frames: 3.3, wire: 1150}, func() error {
		return out.Send(ctx, m)
	})
	in, delivery := must[*oncemq.Receiver](t)(s.NewReceiver(ctx, "q", nil)), must[*oncemq.Delivery](t)
	budget("transfer", costs{allocs: 170, heap: 18_000, calls: 14, frames: 9.6, wire: 2850}, func() error {
		return s.InTx(ctx, func(tx *oncemq.Tx) error {
			return errors.Join(tx.Accept(delivery(in.Receive(ctx))), tx.Send(ctx, out, m))
		})
	})
	budget("accept", costs{allocs: 100, heap: 5100, calls: 12, frames: 4.3, wire: 1200}, func() error {
		return delivery(in.Receive(ctx)).Accept(ctx)
	})
	large, unread := oncemq.NewMessage(make([]byte, 64<<10)), must[*oncemq.Sender](t)(s.NewSender(ctx, "unread", nil))
	budget("large send", costs{allocs: 105, heap: 175_000, calls: 15, frames: 3.3, wire: 66_000}, func() error {
		return unread.Send(ctx, large)
	})
}
