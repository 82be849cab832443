package replica

import (
	"math/rand/v2"
	"testing"
	"testing/cryptotest"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/storage/datadir"
	"github.com/oncemq/oncemq/internal/storage/fsys"
	"github.com/oncemq/oncemq/internal/storage/kv"
	"github.com/oncemq/oncemq/internal/storage/wal"
	"github.com/oncemq/oncemq/internal/testing/testdisk"
)

// nopMailbox is the mailbox of a node without clients.
type nopMailbox struct{}

func (nopMailbox) Deliver(uint64, []command.Effect) {}
func (nopMailbox) EpochBegun(command.Epoch)         {}
func (nopMailbox) EpochEnded(string)                {}

// singleNode is a stepped cluster of one node, on a disk in memory.
type singleNode struct {
	*Stepper
	t   *testing.T
	now time.Duration
	end func()
}

func newSingleNode(t *testing.T, files fsys.FS) *singleNode {
	t.Helper()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	d, err := datadir.Open(datadir.Options{Dir: "/data", FS: files, Node: 1})
	must(err)
	log, err := d.OpenLog(wal.LogOptions{SegmentBytes: 32 << 10})
	must(err)
	disk, err := d.OpenState(kv.StateOptions{SpillInApply: true})
	must(err)
	s, err := NewStepper(StepOptions{
		Node: 1, Voters: []command.NodeID{1}, Cluster: [16]byte{7}, Log: log, State: disk, Mailbox: nopMailbox{},
		Send: func(uint64, bool, []byte) bool { return false }, Rand: rand.New(rand.NewPCG(1, 1)), Stream: 1, Began: time.Unix(0, 0),
	})
	must(err)
	return &singleNode{Stepper: s, t: t, end: func() { _, _, _ = disk.Close(), log.Close(), d.Close() }}
}

// until runs the steps until ok returns true, and checks it between any two of them.
func (l *singleNode) until(what string, ok func() bool) {
	l.t.Helper()
	for limit := l.now + 20*time.Second; l.now < limit; l.now += time.Millisecond {
		l.Raft(l.now, l.now.Milliseconds())
		for _, step := range []func() error{l.Apply, l.Append, l.Apply} {
			if ok() {
				return
			}
			if err := step(); err != nil {
				l.t.Fatal(err)
			}
		}
	}
	l.t.Fatalf("never: %s", what)
}

// After a restart, a single node's commit index is lower than the entries that it has answered for, because the
// index is only written with the next append. A read barrier must not be answered from that index (C16).
func TestRestartedSingleNodeAnswersNoStaleBarrier(t *testing.T) {
	cryptotest.SetGlobalRandom(t, 1)
	files := testdisk.NewMemFS()
	first := newSingleNode(t, files)
	first.until("an epoch", func() bool { return first.Ready() == nil })
	answered := false
	if err := first.Request(&command.QueueCreate{Name: "q"}, func(command.Effect, error) { answered = true }); err != nil {
		t.Fatal(err)
	}
	first.until("an answer", func() bool { return answered })
	first.end()

	second := newSingleNode(t, files)
	defer second.end()
	second.until("it leads", func() bool { return second.Status().Role == roleLeader })
	asked, there := false, false
	second.Barrier(func(ok bool) {
		_, there = second.Machine().Queue("q")
		asked = ok
	})
	second.until("an answer", func() bool { return asked })
	if !there {
		t.Error("after a barrier the queue is missing, although its creation was answered before")
	}
}
