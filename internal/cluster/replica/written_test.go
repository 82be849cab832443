package replica

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/cluster/stored"
	"github.com/oncemq/oncemq/internal/storage/datadir"
	"github.com/oncemq/oncemq/internal/storage/kv"
	"github.com/oncemq/oncemq/internal/storage/wal"
	"github.com/oncemq/oncemq/internal/testing/testdisk"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// meteredNode is a single node with one client, whose disk counts the bytes that are written to it.
type meteredNode struct {
	nopMailbox
	*singleNode
	disk    *testdisk.CrashDisk
	written atomic.Int64
	zeros   int64 // the part of written that has prepared the log's segments
	effects []command.Effect
	conn    command.ConnID
	queue   command.Incarnation
}

// Deliver implements Mailbox.
func (c *meteredNode) Deliver(_ uint64, effects []command.Effect) {
	c.effects = append(c.effects, effects...)
}

func (c *meteredNode) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// newMeteredNode starts a node with the default limits, scaled down by 32, and opens a sender.
func newMeteredNode(t *testing.T) *meteredNode {
	c := &meteredNode{singleNode: &singleNode{t: t}, disk: testdisk.NewCrashDisk()}
	files := testdisk.FaultFS(c.disk, func(_ string, bytes int) testdisk.Fault {
		c.written.Add(int64(bytes))
		return testdisk.Fault{}
	})
	d, err := datadir.Open(datadir.Options{Dir: "/data", FS: files, Node: 1})
	c.must(err)
	log, err := d.OpenLog(wal.LogOptions{SegmentBytes: 2 << 20})
	c.must(err)
	state, err := d.OpenState(kv.StateOptions{SpillInApply: true, Layout: stored.Layout(), Log: log})
	c.must(err)
	t.Cleanup(func() { _, _, _ = state.Close(), log.Close(), d.Close() })
	c.Stepper, err = NewStepper(StepOptions{
		Node: 1, Voters: []command.NodeID{1}, Cluster: [16]byte{7}, Log: log, State: state, Mailbox: c,
		Send: func(uint64, bool, []byte) bool { return false }, Rand: rand.New(rand.NewPCG(1, 1)), Stream: 1,
		Began: time.Unix(0, 0), Limits: Limits{LogFlushBytes: 8 << 20, SegmentBytes: 2 << 20},
	})
	c.must(err)
	c.until("an epoch", func() bool { return c.Ready() == nil })
	c.ask(command.EffectQueue, &command.QueueCreate{Name: "q"})
	opened := c.ask(command.EffectConnOpened, &command.ConnOpen{Local: 7, Principal: "p", ContainerID: "c"})
	c.conn = opened[0].Detail.(*command.ConnOpened).Conn
	opened = c.ask(command.EffectSenderOpened,
		&command.SenderOpen{Conn: c.conn, Request: 1, Link: 1, Name: "s", Address: "q"})
	c.queue = opened[0].Detail.(*command.SenderOpened).Incarnation
	return c
}

// ask proposes commands in one record, lets the node do its background work, and returns the effects of one
// kind.
func (c *meteredNode) ask(kind command.EffectKind, commands ...command.Command) []command.Effect {
	c.t.Helper()
	var body []byte
	for _, cmd := range commands {
		body = command.Append(body, cmd)
	}
	c.effects = nil
	c.Propose(body)
	c.until("the record is applied", func() bool { return c.Backlog() == 0 })
	before := c.written.Load()
	for more := true; more; {
		var err error
		more, err = c.Prepare()
		c.must(err)
	}
	c.zeros += c.written.Load() - before
	return slices.DeleteFunc(c.effects, func(e command.Effect) bool { return e.Kind != kind })
}

// randomMessage is a message with a data section of size random bytes.
func randomMessage(n, size int) []byte {
	m := append([]byte{0, 0x53, 0x75, 0xB0, byte(size >> 24), byte(size >> 16), byte(size >> 8), byte(size)},
		make([]byte, size)...)
	_, _ = rand.NewChaCha8([32]byte{byte(n), byte(n >> 8)}).Read(m[8:])
	return m
}

// fill sends count messages, atOnce in each record.
func (c *meteredNode) fill(count, size, atOnce int) {
	for n := 0; n < count; {
		var sends []command.Command
		for range atOnce {
			sends = append(sends, &command.Send{
				Conn: c.conn, Link: 1, Request: uint64(n + 2), Target: c.queue, Message: randomMessage(n, size),
			})
			n++
		}
		c.ask(command.EffectSent, sends...)
		if n%(count/8) == 0 {
			c.must(c.Maintain())
		}
	}
}

// drain receives and accepts count messages, atOnce at a time, and compares each with what was sent.
func (c *meteredNode) drain(count, size, atOnce int) {
	c.ask(command.EffectLinkOpened, &command.LinkOpen{Conn: c.conn, Request: 1, Link: 2, Name: "r", Address: "q"})
	allow := &command.Allow{Conn: c.conn, Link: 2, Messages: uint32(atOnce), Bytes: 1 << 30}
	settle := &command.Settle{Conn: c.conn, Link: 2, Disposition: command.Disposition{Outcome: command.Accepted}}
	for n := 0; n < count; {
		commands := []command.Command{settle, allow}
		if n == 0 {
			commands = commands[1:]
		}
		deliveries := c.ask(command.EffectDeliver, commands...)
		settle.Refs = nil
		if len(deliveries) == 0 {
			c.t.Fatalf("no delivery after %d", n)
		}
		for _, e := range deliveries {
			if m, err := c.Message(nil, c.queue, e.Ref.Message); !bytes.Equal(m, randomMessage(n, size)) {
				c.t.Fatalf("message %d has %d bytes, or other ones: %v", n, len(m), err)
			}
			settle.Refs = append(settle.Refs, e.Ref)
			if n++; n%(count/8) == 0 {
				c.must(c.Maintain())
			}
		}
	}
	c.ask(command.EffectSettled, settle)
}

// TestBodiesAreWrittenOnce limits write amplification. It counts all bytes that a node writes while a queue is
// filled and drained, until the space is free again.
func TestBodiesAreWrittenOnce(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	t.Run("small", func(t *testing.T) { checkBytesWritten(t, 32_000, 1024, 100, 1.3, 2.4) })
	t.Run("in parts", func(t *testing.T) { checkBytesWritten(t, 32, 1<<20, 1, 1.2, 1.2) })
	t.Run("small ones in parts", func(t *testing.T) { checkBytesWritten(t, 3200, 10<<10, 100, 1.2, 1.2) })
}

// checkBytesWritten sends count messages, atOnce in a record, and drains them. The budgets are in bytes per byte of
// body, without and with the zeros that prepare segments.
func checkBytesWritten(t *testing.T, count, size, atOnce int, budget, budgetWithZeros float64) {
	t.Parallel()
	c := newMeteredNode(t)
	c.fill(count, size, atOnce)
	c.drain(count, size, 2*atOnce)
	for range 15 {
		c.must(c.Maintain())
		c.must(c.Append())
	}
	perByte := float64(c.written.Load()-c.zeros) / float64(count*size)
	withZeros := float64(c.written.Load()) / float64(count*size)
	t.Logf("%.2f bytes written for each byte of body, or %.2f with the zeros", perByte, withZeros)
	if withZeros > budgetWithZeros {
		t.Errorf("with the zeros, %.2f bytes were written for each; the budget is %.1f", withZeros, budgetWithZeros)
	}
	if perByte > budget {
		t.Errorf("%.2f bytes were written for each byte of body; the budget is %.1f", perByte, budget)
	}
	names, err := c.disk.List("/data/state")
	c.must(err)
	if left := slices.DeleteFunc(names, func(name string) bool { return !kv.IsValueFile(name) }); len(left) > 1 {
		t.Errorf("the empty queue still has the value files %v", left)
	}
}
