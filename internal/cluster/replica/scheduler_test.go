package replica

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/buffer"
	"github.com/oncemq/oncemq/internal/cluster/fairqueue"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

func sendOf(conn command.ConnID, size int) []byte {
	return command.Append(nil, &command.Send{Conn: conn, Message: make([]byte, size)})
}

// floodedQueue returns a queue whose window is filled by connection 1, which has as much again waiting.
func floodedQueue() *proposalQueue {
	q := newProposalQueue(cryptoRandom)
	q.begin(1)
	for q.backlog() < 2*fairqueue.MaxWindow {
		q.propose(sendOf(1, 60_000), nil)
	}
	return q
}

// applyOne applies the oldest record, and returns its body.
func applyOne(q *proposalQueue) []byte {
	first := q.pending[0]
	q.applied(1, first.number)
	return first.body
}

func TestQuietConnectionOvertakesAFlood(t *testing.T) {
	q := floodedQueue()
	q.propose(sendOf(3, 5<<20), nil)
	q.propose(sendOf(2, 1000), nil)
	ahead := 0
	for body := applyOne(q); command.BodyConn(body) != 2; body = applyOne(q) {
		ahead += len(body)
	}
	if ahead > fairqueue.MaxWindow+60_000 {
		t.Errorf("%d bytes went first, want at most one window", ahead)
	}
}

func TestBusyConnectionsGetEqualShares(t *testing.T) {
	q := floodedQueue()
	inLog := len(q.pending)
	for range 100 {
		q.propose(sendOf(2, 20_000), nil)
	}
	for range inLog {
		applyOne(q)
	}
	shares := map[command.ConnID]int{}
	for range 80 {
		body := applyOne(q)
		shares[command.BodyConn(body)] += len(body)
	}
	if difference := shares[1] - shares[2]; max(difference, -difference) > 100_000 {
		t.Errorf("bytes by connection: %v", shares)
	}
}

func TestNewConnectionDoesNotOvertakeEarlierSends(t *testing.T) {
	q := floodedQueue()
	open := command.Append(nil, &command.ConnOpen{Local: 7})
	q.propose(open, nil)
	var last []byte
	for q.backlog() > 0 {
		last = applyOne(q)
	}
	if !bytes.Equal(last, open) {
		t.Error("a send was applied after the open")
	}
}

func TestNewConnectionDoesNotOvertakeTheLargeSendOfAClosedOne(t *testing.T) {
	q := floodedQueue()
	q.propose(sendOf(2, 9<<20), nil)
	q.propose(command.Append(sendOf(2, 10), &command.ConnEnd{Conn: 2}), nil)
	q.propose(command.Append(nil, &command.ConnOpen{Local: 7}), nil)
	var last []byte
	for q.backlog() > 0 {
		last = applyOne(q)
	}
	if !command.BodyHas(last, command.KindConnOpen) {
		t.Error("a send was applied after the open")
	}
}

// The large sends of other connections get between those of the closed one, even if they arrive later.
func TestNewConnectionFollowsAllLargeSendsOfAClosedOne(t *testing.T) {
	for _, epochEnds := range []bool{false, true} {
		q := floodedQueue()
		var answered []string
		propose := func(name string, body []byte) {
			q.propose(body, func(error) { answered = append(answered, name) })
		}
		propose("first", sendOf(2, 300<<10))
		propose("second", sendOf(2, 300<<10))
		propose("end", command.Append(nil, &command.ConnEnd{Conn: 2}))
		propose("open", command.Append(nil, &command.ConnOpen{Local: 7}))
		propose("next open", command.Append(nil, &command.ConnOpen{Local: 8}))
		q.propose(sendOf(3, 4<<20), nil)
		want := []string{"first", "second", "end", "open", "next open"}
		if epochEnds {
			q.end()
			slices.Sort(answered)
			slices.Sort(want)
		}
		for q.backlog() > 0 {
			applyOne(q)
		}
		if !slices.Equal(answered, want) {
			t.Errorf("the epoch ends: %v; answered %q, want %q", epochEnds, answered, want)
		}
	}
}

func TestSchedulerKeepsEachConnectionsOrderAndAnswersEveryBody(t *testing.T) {
	for seed := range testkit.ByForm[uint64](3, 10) {
		rng := rand.New(rand.NewPCG(seed, 0))
		q := floodedQueue()
		var proposed, answered [4][]int
		for i := range 200 {
			conn := rng.IntN(len(proposed))
			size := []int{10, 10, 9000, 100_000, 600_000}[rng.IntN(5)]
			proposed[conn] = append(proposed[conn], i)
			q.propose(sendOf(command.ConnID(conn+1), size), func(error) { answered[conn] = append(answered[conn], i) })
			for range min(rng.IntN(3), len(q.pending)) {
				applyOne(q)
			}
		}
		if seed%2 == 0 {
			q.end()
		}
		for q.backlog() > 0 {
			applyOne(q)
		}
		if !slices.EqualFunc(proposed[:], answered[:], slices.Equal) || len(q.scheduler.flows) > 0 {
			t.Errorf("seed %d: answered %v, want %v; %d flows are left", seed, answered, proposed, len(q.scheduler.flows))
		}
	}
}

// The leader can still have the second copy in its queue when the first is applied.
func TestBodyOfAResentRecordIsNotReused(t *testing.T) {
	q := newProposalQueue(cryptoRandom)
	q.begin(1)
	q.propose(sendOf(1, 600_000), nil)
	q.take(nil, 1, 1)
	q.rewind()
	resent := q.take(nil, 1, 1)[0].Body
	want := bytes.Clone(resent)
	applyOne(q)
	for range 8 {
		clear(buffer.Get(len(resent))[:len(resent)])
	}
	if !bytes.Equal(resent, want) {
		t.Error("the body was overwritten")
	}
}

func TestLargeBacklogIsWhatHasNotEnteredTheLog(t *testing.T) {
	q := newProposalQueue(cryptoRandom)
	q.begin(1)
	q.propose(sendOf(1, 5<<20), nil)
	for q.backlog() > 0 {
		applyOne(q)
		if want := q.backlog() - q.scheduler.busy.Bytes; q.largeBacklog() != want {
			t.Fatalf("%d bytes, want %d", q.largeBacklog(), want)
		}
	}
}

func TestWindowNarrowsOnlyForAClientThatWaits(t *testing.T) {
	for _, c := range []struct {
		name   string
		body   []byte
		narrow bool
	}{
		{"a quiet sender", sendOf(2, 1000), true},
		{"a consumer", command.Append(nil, &command.Allow{Conn: 2}), false},
		{"the flood itself", sendOf(1, 1000), false},
	} {
		q := floodedQueue()
		q.propose(c.body, nil)
		for q.backlog() > 0 {
			applyOne(q)
		}
		window := &q.scheduler.window
		window.Observe(time.Millisecond, fairqueue.Load{Alone: true})
		window.Observe(time.Second, fairqueue.Load{Bytes: fairqueue.MaxWindow})
		if narrow := window.Size() < fairqueue.MaxWindow; narrow != c.narrow {
			t.Errorf("beside %s, the window has %d bytes", c.name, window.Size())
		}
	}
}

func TestFloodThatStartsQuietlyDoesNotNarrowItsOwnWindow(t *testing.T) {
	for _, quiet := range [][]command.ConnID{{1}, {1, 1}, {2}, {1, 2}, {2, 1}} {
		q := newProposalQueue(cryptoRandom)
		q.begin(1)
		for _, conn := range quiet {
			q.propose(sendOf(conn, 1000), nil)
			applyOne(q)
		}
		q.propose(sendOf(1, 60_000), nil)
		window := &q.scheduler.window
		window.Observe(time.Millisecond, fairqueue.Load{Alone: true})
		window.Observe(time.Second, fairqueue.Load{Bytes: fairqueue.MaxWindow})
		if narrow := window.Size() < fairqueue.MaxWindow; narrow != slices.Contains(quiet, 2) {
			t.Errorf("after small sends of %v, the window has %d bytes", quiet, window.Size())
		}
	}
}

func TestTimedRecordNotesTheBusiestOtherNode(t *testing.T) {
	entry := command.AppendEntry(nil, command.EntryHeader{})
	for _, node := range []command.NodeID{1, 1, 1, 2, 3, 2} {
		entry = command.AppendRecord(entry, command.Record{Node: node, Body: make([]byte, 100)})
	}
	q := newProposalQueue(cryptoRandom)
	q.begin(1)
	for range 2 {
		q.propose(sendOf(1, 1000), nil)
		q.finishTiming(time.Second)
		q.startTiming(time.Second)
		q.countRivals(1, entry)
		if got := q.timed.load.Rival; got != 200 {
			t.Fatalf("the busiest other node has %d bytes, want 200", got)
		}
		applyOne(q)
	}
}
