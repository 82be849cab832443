package replica

import (
	"errors"
	"fmt"
	"io"
	"log"
	"slices"
	"strings"
	"testing"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/cluster/fairqueue"
)

// records lists an entry's records as node:number.
func records(t *testing.T, entry []byte) (list []string) {
	t.Helper()
	_, rest, err := command.DecodeEntry(entry)
	for len(rest) > 0 && err == nil {
		var r command.Record
		r, rest, err = command.DecodeRecord(rest)
		list = append(list, fmt.Sprintf("%d:%d", r.Node, r.Number))
	}
	if err != nil {
		t.Fatal(err)
	}
	return list
}

func encoded(node command.NodeID, from, to uint64, size int) (data []byte) {
	for n := from; n <= to; n++ {
		data = command.AppendRecord(data, command.Record{Node: node, Epoch: 1, Number: n, Body: make([]byte, size)})
	}
	return data
}

// packerOf returns a packer with a stream for each node.
func packerOf(nodes ...uint64) *packer {
	p := new(packer)
	p.setNodes(nodes)
	return p
}

// The leader packs system records first, and then takes from the nodes in turn until the entry is full. Each
// node's records stay in order [8.6].
func TestPack(t *testing.T) {
	p := packerOf([]uint64{1, 2, 3}...)
	for i := uint64(1); i <= 3; i++ {
		p.streams[1].records = append(p.streams[1].records,
			queuedRecord{record: command.Record{Node: 1, Epoch: 1, Number: i, Body: make([]byte, 100)}})
	}
	if err := p.receive(2, 5, encoded(2, 1, 3, 100)); err != nil {
		t.Fatal(err)
	}
	p.system = append(p.system, &command.Tick{})
	for _, want := range []string{"[0:0 1:1 2:1 2:2 1:2]", "[2:3 1:3]"} {
		if got := fmt.Sprint(records(t, p.next(500, command.EntryHeader{}))); got != want {
			t.Errorf("packed %s, want %s", got, want)
		}
	}
	if n := p.waiting(500); n != 0 {
		t.Errorf("%d bytes still wait", n)
	}
	// A record above the limit gets an entry of its own.
	if err := p.receive(3, 1, encoded(3, 1, 2, 2000)); err != nil {
		t.Fatal(err)
	}
	if got := records(t, p.next(500, command.EntryHeader{})); len(got) != 1 {
		t.Errorf("packed %v, want one large record", got)
	}
}

// Nodes get equal shares of bytes, not of records, and a node that was idle has saved up no credit [8.6].
func TestPackGoesByBytes(t *testing.T) {
	p := packerOf(1, 2)
	p.receive(1, 1, encoded(1, 1, 50, 1000))
	p.next(1<<20, command.EntryHeader{})
	p.receive(1, 1, encoded(1, 51, 53, 1000))
	p.receive(2, 1, encoded(2, 1, 9, 350))
	if got := fmt.Sprint(records(t, p.next(1<<20, command.EntryHeader{}))); got != "[2:1 2:2 2:3 1:51 2:4 2:5 2:6 1:52 2:7 2:8 2:9 1:53]" {
		t.Errorf("packed %s", got)
	}
}

// A new stream replaces the queued records of the previous one, and records of an older stream are ignored.
func TestStreamsReplaceEachOther(t *testing.T) {
	p := packerOf([]uint64{1, 2}...)
	p.receive(2, 7, encoded(2, 5, 9, 10))
	p.receive(2, 8, encoded(2, 3, 4, 10))
	p.receive(2, 7, encoded(2, 10, 10, 10))
	if got := fmt.Sprint(records(t, p.next(1<<20, command.EntryHeader{}))); got != "[2:3 2:4]" {
		t.Errorf("packed %s", got)
	}
	if err := p.receive(2, 8, []byte{1, 2}); err == nil {
		t.Error("no error for bytes that are no record")
	}
}

// The proposal queue keeps every record until it is applied, and resends from the oldest [1.1].
func TestProposalQueueKeepsRecordsUntilApplied(t *testing.T) {
	q := newProposalQueue(cryptoRandom)
	if q.propose(body("x"), nil) {
		t.Error("proposed without an epoch")
	}
	q.begin(9)
	for range 5 {
		q.propose(body("x"), nil)
	}
	numbers := func() (ns []uint64) {
		for _, r := range q.take(nil, 1, 1<<20) {
			ns = append(ns, r.Number)
		}
		return ns
	}
	check := func(what string, want ...uint64) {
		t.Helper()
		if got := numbers(); !slices.Equal(got, want) {
			t.Errorf("%s: sent %v, want %v", what, got, want)
		}
	}
	check("at first", 1, 2, 3, 4, 5)
	check("then nothing")
	q.applied(9, 2)
	q.applied(8, 5) // from another epoch, so it is ignored
	q.rewind()
	check("after a rewind", 3, 4, 5)
	q.markUnsent(9, 4)
	check("taken back", 4, 5)
	q.applied(9, 5)
	if q.backlog() != 0 || q.oldest() != 0 {
		t.Errorf("backlog %d, oldest %d after all is applied", q.backlog(), q.oldest())
	}
	var got error
	_, nonce, _ := q.currentEpoch()
	q.propose(body("x"), func(err error) { got = err })
	q.end()
	if _, again, _ := q.currentEpoch(); !errors.Is(got, ErrEpochEnded) || nonce == again {
		t.Errorf("after the end: %v, the same nonce: %v", got, nonce == again)
	}
}

// Only a few parts of a large command are in flight at once, and its bytes count once towards the backlog
// [5.2].
func TestProposalQueueLimitsPartsInFlight(t *testing.T) {
	q := newProposalQueue(cryptoRandom)
	q.begin(1)
	large := []byte(strings.Repeat("x", 3*fairqueue.MaxWindow))
	done := false
	q.propose(slices.Clone(large), func(error) { done = true })
	var joined []byte
	for number := uint64(1); !done; number++ {
		rs := q.take(nil, 1, 1<<30)
		if q.backlog() > len(large) || len(q.pending) > fairqueue.MaxWindow/partBytes+1 {
			t.Fatalf("backlog %d, %d parts in flight", q.backlog(), len(q.pending))
		}
		for _, r := range rs {
			if len(r.Body) > command.MaxPartBytes {
				t.Fatalf("a part of %d bytes", len(r.Body))
			}
			var d command.Decoder
			d.Reset(r.Body)
			part := d.Next().(*command.Part)
			if part.Offset != uint64(len(joined)) {
				t.Fatalf("offset %d, want %d", part.Offset, len(joined))
			}
			joined = append(joined, part.Data...)
		}
		q.applied(1, number)
	}
	if string(joined) != string(large) || q.backlog() != 0 {
		t.Errorf("%d of %d bytes, backlog %d", len(joined), len(large), q.backlog())
	}
}

// The lag is the age of the oldest known commit index that is not applied [3.5].
func TestLag(t *testing.T) {
	var l lagMeter
	at := func(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }
	l.committed(10, pb.MsgApp, 0)
	l.sample(at(1), 5)
	l.committed(20, pb.MsgApp, 0)
	l.sample(at(2), 5)
	if got := l.at(at(4)); got != at(3) {
		t.Errorf("lag %s, want 3 s", got)
	}
	l.sample(at(4), 10)
	if got := l.at(at(4)); got != at(2) {
		t.Errorf("lag %s, want 2 s", got)
	}
	l.sample(at(4), 20)
	if got := l.at(at(9)); got != 0 {
		t.Errorf("lag %s of a node that has everything", got)
	}
}

// With safety off, a node notices when the committed entry differs from the one that it applied early.
func TestEarlyEntries(t *testing.T) {
	entry := func(index, term uint64) *pb.Entry { return &pb.Entry{Index: &index, Term: &term} }
	var x earlyEntries
	x.add([]*pb.Entry{entry(5, 2), entry(6, 2)})
	if x.next(3) != nil {
		t.Fatal("applied early in spite of a gap")
	}
	for taken := uint64(4); taken < 6; taken++ {
		if x.next(taken) == nil {
			t.Fatalf("entry %d isn't applied early", taken+1)
		}
	}
	if isNew, err := x.needsApply(6, entry(5, 2)); isNew || err != nil {
		t.Errorf("the same entry, committed: %v, %v", isNew, err)
	}
	if _, err := x.needsApply(6, entry(6, 3)); err == nil {
		t.Error("another entry in its place: no error")
	}
}

func soleLeader() *leader {
	return newLeader(&raftView{self: 1}, new(logClock), new(liveness), &pacing{housekeepAt: time.Hour})
}

// While an uptime timer is pending, the leader writes the uptime to the log regularly, and otherwise it does
// not. The next leader continues from the written value, so without this a timer might never fire in an idle
// cluster with frequent elections [4.5].
func TestUptimeIsWrittenWhileATimerIsPending(t *testing.T) {
	for _, due := range []int64{60_000, state.Never} {
		c := soleLeader()
		c.progress = progress{index: 5, due: state.Due{Uptime: due, Wall: state.Never}}
		for c.now < 1500*time.Millisecond {
			c.now += 100 * time.Millisecond
			c.timers()
		}
		if got, want := len(c.packer.system), map[bool]int{true: 0, false: 1}[due == state.Never]; got != want {
			t.Errorf("due at %d: %d ticks, want %d", due, got, want)
		}
	}
}

// While a job runs, only one Tick is in flight, however many other entries are. A Tick that is lost is replaced
// [4.2].
func TestOneTickAtATime(t *testing.T) {
	c := soleLeader()
	p := c.packer
	p.appended(6, 10, 0)
	p.appended(7, 10, 0)
	step := func(applied uint64, want int, when string) {
		t.Helper()
		c.progress = progress{index: applied, due: state.Due{Uptime: state.Never, Wall: state.Never, Job: true}}
		p.applied(applied)
		c.timers()
		if got := len(p.system); got != want {
			t.Fatalf("%s: %d ticks, want %d", when, got, want)
		}
		p.system = p.system[:0]
	}
	step(5, 1, "a job is running")
	for i := uint64(8); i <= 11; i++ { // the Tick is in entry 8
		p.appended(i, 10, 0)
	}
	step(6, 0, "an entry before the tick's is applied")
	step(7, 0, "another")
	step(8, 1, "the tick's is applied")
	step(9, 0, "the next tick, in entry 12, is lost")
	step(11, 1, "and everything is applied")
	step(11, 0, "nothing is applied since")
}

// The packer reuses the previous entry's buffer, which is only safe while Raft copies proposals.
func TestRaftCopiesProposals(t *testing.T) {
	storage := raft.NewMemoryStorage()
	if err := storage.ApplySnapshot(&pb.Snapshot{Metadata: &pb.SnapshotMetadata{
		Index: new(uint64(1)), Term: new(uint64(1)), ConfState: &pb.ConfState{Voters: []uint64{1}},
	}}); err != nil {
		t.Fatal(err)
	}
	n, err := raft.NewRawNode(&raft.Config{
		ID: 1, ElectionTick: 10, HeartbeatTick: 1, Storage: storage, MaxSizePerMsg: 1 << 20, MaxInflightMsgs: 8,
		Logger: &raft.DefaultLogger{Logger: log.New(io.Discard, "", 0)},
	})
	if err != nil {
		t.Fatal(err)
	}
	step := func() (data [][]byte) {
		for n.HasReady() {
			rd := n.Ready()
			for _, e := range rd.Entries {
				data = append(data, e.Data)
			}
			if err := storage.Append(rd.Entries); err != nil {
				t.Fatal(err)
			}
			n.Advance(rd)
		}
		return data
	}
	if err := n.Campaign(); err != nil {
		t.Fatal(err)
	}
	step()
	buffer := []byte("the first entry")
	if err := n.Propose(buffer); err != nil {
		t.Fatal(err)
	}
	copy(buffer, "xxxxxxxxxxxxxxx")
	if data := step(); len(data) != 1 || string(data[0]) != "the first entry" {
		t.Fatalf("%q: raft keeps what is proposed; packer.spare must go", data)
	}
}

// A lease that is renewed in time is usable at once. After a lapse, such as a pause of the process, it is
// usable only when the entries committed meanwhile are applied, because they may have ended the node's epoch
// [3.8].
func TestLeaseAfterALapseWaitsForApply(t *testing.T) {
	c := &consensus{}
	b := &c.barriers
	answered := func(at time.Duration, index uint64) {
		b.seq++
		b.sent = append(b.sent, sentBarrier{seq: b.seq, at: at})
		c.now = at + time.Millisecond
		b.answered(&c.raftView, nil, b.seq, index)
	}
	for _, s := range []struct {
		at             time.Duration
		index, applied uint64
		granted        bool
	}{
		{time.Second, 10, 9, false}, // the first lease
		{1300 * time.Millisecond, 20, 10, true},
		{1600 * time.Millisecond, 30, 10, true},
		{2700 * time.Millisecond, 40, 39, false}, // 1.1 s later, so the lease has lapsed
		{3 * time.Second, 50, 39, false},
		{3300 * time.Millisecond, 60, 40, true},
	} {
		answered(s.at, s.index)
		want := time.Duration(0)
		if s.granted {
			want = s.at + leaseLength
		}
		if got := b.usableLease(s.applied); got != want {
			t.Errorf("barrier of %v up to entry %d, applied %d: lease until %v, want %v", s.at, s.index, s.applied, got, want)
		}
	}
}
