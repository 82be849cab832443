package replica

import (
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/testing/testdisk"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

func realMachine(o *Options) { o.testMachine = nil }

// awaitSameDigest waits until all nodes have the same digest at the same applied index.
func (c *cluster) awaitSameDigest() {
	c.t.Helper()
	c.wait("equal digests", func() bool {
		var sums, indexes []uint64
		for _, m := range c.nodes {
			err := m.Read(c.shortCtx(), func(s *state.View) {
				sums = append(sums, s.Digest())
				indexes = append(indexes, m.Status().Applied)
			})
			if err != nil {
				return false
			}
		}
		return len(slices.Compact(sums)) == 1 && len(slices.Compact(indexes)) == 1
	})
}

// chanMailbox is a Mailbox that sends everything to channels.
type chanMailbox struct {
	ch     chan command.Effect
	epochs chan command.Epoch
}

func (b *chanMailbox) Deliver(_ uint64, effects []command.Effect) {
	for _, e := range effects {
		b.ch <- e
	}
}
func (b *chanMailbox) EpochBegun(e command.Epoch) { b.epochs <- e }
func (b *chanMailbox) EpochEnded(string)          {}

func (b *chanMailbox) want(t *testing.T, kind command.EffectKind) command.Effect {
	t.Helper()
	select {
	case e := <-b.ch:
		if e.Kind != kind || e.Refusal != nil {
			t.Fatalf("effect %+v, want kind %d", e, kind)
		}
		return e
	case <-time.After(testkit.Patience):
		t.Fatalf("no effect of kind %d", kind)
	}
	panic("unreachable")
}

// With the real state machine, a message that is sent through one node can be read from another node's store.
// All nodes have the same digest, before and after they all restart.
func TestRealMachine(t *testing.T) { testdisk.InSimulatedTime(t, testRealMachine) }

func testRealMachine(t *testing.T) {
	boxes := map[command.NodeID]*chanMailbox{}
	c := newCluster(t, 3, func(o *Options) {
		realMachine(o)
		b := &chanMailbox{make(chan command.Effect, 1000), make(chan command.Epoch, 10)}
		boxes[o.Node] = b
		o.Mailbox = b
	})
	f := c.follower()
	b := boxes[f.id]
	for want, existed := range []bool{false, true} {
		e, err := f.Request(t.Context(), &command.QueueCreate{Name: "q"})
		if err != nil || e.Refusal != nil || e.Existed != existed {
			t.Fatalf("creating, time %d: %+v, %v", want, e, err)
		}
	}
	propose := func(cs ...command.Command) {
		var body []byte
		for _, c := range cs {
			body = command.Append(body, c)
		}
		if !f.Propose(body) {
			t.Fatal("no epoch")
		}
	}
	propose(&command.ConnOpen{Local: 7, Principal: "p", ContainerID: "c"})
	conn := b.want(t, command.EffectConnOpened).Detail.(*command.ConnOpened).Conn
	propose(&command.SenderOpen{Conn: conn, Request: 1, Link: 1, Name: "s", Address: "q"})
	target := b.want(t, command.EffectSenderOpened).Detail.(*command.SenderOpened).Incarnation
	large := []byte("\x00Su" + strings.Repeat("m", 700<<10))
	propose(&command.Send{Conn: conn, Link: 1, Request: 2, Target: target, Message: large})
	b.want(t, command.EffectSent)
	err := c.leader().Read(t.Context(), func(v *state.View) {
		if q, ok := v.Queue("q"); !ok || q.Depth != 1 {
			t.Errorf("queue %+v, %v", q, ok)
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	var number uint64
	c.wait("the message's body on the leader", func() bool {
		for number = 0; number < 4; number++ {
			if body, err := c.leader().Message(nil, target, number); err == nil {
				return string(body) == string(large)
			}
		}
		return false
	})
	if _, err := f.Message(nil, target, number+100); !errors.Is(err, command.ErrNoMessage) {
		t.Errorf("a message that isn't there: %v", err)
	}
	c.awaitSameDigest()
	for _, id := range []command.NodeID{1, 2, 3} {
		c.kill(id)
	}
	for _, id := range []command.NodeID{1, 2, 3} {
		c.start(id)
	}
	c.ready()
	c.awaitSameDigest()
	err = c.nodes[1].Read(t.Context(), func(v *state.View) {
		if q, ok := v.Queue("q"); !ok || q.Depth != 1 || v.Sessions() != 0 {
			t.Errorf("queue after a restart: %+v, %v", q, ok)
		}
	})
	if err != nil {
		t.Fatal(err)
	}
}

// A node that has clients but no lease for 5 s closes them. It takes part again once it can reach the others
// [3.8].
func TestNodeWithoutLeaseClosesItsClients(t *testing.T) {
	testdisk.InSimulatedTime(t, testNodeWithoutLeaseClosesItsClients)
}

func testNodeWithoutLeaseClosesItsClients(t *testing.T) {
	c := newCluster(t, 3, nil)
	f := c.follower()
	f.WantLease(true)
	c.wait("a lease", func() bool { return time.Now().Before(f.LeaseUntil()) })
	c.isolate(f.id, true)
	at := time.Now()
	c.wait("the end", func() bool { _, _, ended := f.box.counts(); return ended == 1 })
	if took := time.Since(at); took < closeAfterLeaseless {
		t.Errorf("closed %s after the cut", took)
	}
	if f.Propose(body("x")) {
		t.Error("proposed without an epoch")
	}
	answer := make(chan bool, 1)
	f.Barrier(func(ok bool) { answer <- ok })
	c.isolate(f.id, false)
	if ok := <-answer; !ok {
		t.Error("no barrier")
	}
	c.ready()
	c.write(f, "again")
	c.awaitSameBodies()
}

// A failed write stops the node. Fatal is called, the command is not answered, and Run returns the error (C14).
func TestFailedWriteEndsTheNode(t *testing.T) {
	testdisk.InSimulatedTime(t, testFailedWriteEndsTheNode)
}

func testFailedWriteEndsTheNode(t *testing.T) {
	fatal := make(chan error, 1)
	var broken atomic.Bool
	c := newCluster(t, 1, func(o *Options) {
		o.Fatal = func(err error) { fatal <- err }
		o.testFault = func() error {
			if broken.Load() {
				return storage.ErrDisk
			}
			return nil
		}
	})
	m := c.nodes[1]
	c.write(m, "before")
	broken.Store(true)
	err := m.RawWriter().Write(t.Context(), body("never answered"))
	if !errors.Is(err, ErrEpochEnded) && !errors.Is(err, ErrClosed) {
		t.Errorf("Write: %v", err)
	}
	if got := <-fatal; !errors.Is(got, storage.ErrDisk) || m.Live() == nil {
		t.Errorf("Fatal: %v, Live: %v", got, m.Live())
	}
	if err := <-m.ran; !errors.Is(err, storage.ErrDisk) {
		t.Errorf("Run: %v", err)
	}
	if got, _, _ := m.box.counts(); got != 1 {
		t.Errorf("%d effects delivered, want that of the first write", got)
	}
}
