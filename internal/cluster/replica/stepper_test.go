package replica

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/cryptotest"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/cluster/peer"
	"github.com/oncemq/oncemq/internal/storage/datadir"
	"github.com/oncemq/oncemq/internal/storage/fsys"
	"github.com/oncemq/oncemq/internal/storage/kv"
	"github.com/oncemq/oncemq/internal/storage/wal"
	"github.com/oncemq/oncemq/internal/testing/testdisk"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// steppedCluster is a cluster of Steppers on one goroutine, with the real storage code on disks in memory. The
// seed determines everything that happens.
type steppedCluster struct {
	t        *testing.T
	rng      *rand.Rand
	now      time.Duration
	nodes    []*steppedNode
	wire     []wireFrame // frames in flight, in the order of sending
	trace    []string
	keepLogs bool // never truncate logs, because these nodes cannot fetch checkpoints

	initial []command.NodeID
}

// steppedNode is a node and its disk. Its Stepper is nil while it is down.
type steppedNode struct {
	*Stepper
	w          *steppedCluster
	id         uint64
	files      fsys.FS
	close      func()
	startedAt  time.Duration
	wake       time.Duration
	got        []string // the effects that it has received
	epoch      command.Epoch
	paused     bool // its process is paused, and frames for it wait
	diskHangs  bool // its appends do not run
	applyHangs bool // it applies nothing
	clockError time.Duration
	avoids     bool  // it starts with AvoidLeading
	mayFail    bool  // an error of its append step does not fail the test
	ended      error // the error that has stopped it
}

// wireFrame is a frame in flight.
type wireFrame struct {
	from, to uint64
	at       time.Duration
	frame    []byte
	urgent   bool // false for appends
}

func newStepped(t *testing.T, seed uint64) *steppedCluster { return newSteppedOf(t, seed, 3) }

func newSteppedOf(t *testing.T, seed, voters uint64) *steppedCluster {
	cryptotest.SetGlobalRandom(t, seed) // for Raft's election timeouts
	w := &steppedCluster{t: t, rng: rand.New(rand.NewPCG(seed, 0))}
	for id := uint64(1); id <= voters; id++ {
		w.initial = append(w.initial, command.NodeID(id))
		w.nodes = append(w.nodes, &steppedNode{w: w, id: id, files: testdisk.NewMemFS()})
	}
	for _, n := range w.nodes {
		n.start()
	}
	t.Cleanup(func() {
		for _, n := range w.nodes {
			if n.Stepper != nil {
				n.close()
			}
		}
	})
	return w
}

// tracef adds a line to the trace.
func (w *steppedCluster) tracef(format string, v ...any) {
	w.trace = append(w.trace, fmt.Sprintf("%s ", w.now)+fmt.Sprintf(format, v...))
}

// start opens the node's storage and creates its Stepper.
func (n *steppedNode) start() {
	n.w.t.Helper()
	d, err := datadir.Open(datadir.Options{Dir: "/data", FS: n.files, Node: n.id})
	if err != nil {
		n.w.t.Fatal(err)
	}
	log, err := d.OpenLog(wal.LogOptions{SegmentBytes: 32 << 10})
	if err != nil {
		n.w.t.Fatal(err)
	}
	disk, err := d.OpenState(kv.StateOptions{SpillInApply: true})
	if err != nil {
		n.w.t.Fatal(err)
	}
	n.close = func() { disk.Close(); log.Close(); d.Close() }
	n.startedAt, n.wake = n.w.now, 0
	n.Stepper, err = NewStepper(StepOptions{
		Node: command.NodeID(n.id), Voters: n.w.initial, Cluster: [16]byte{7}, Log: log, State: disk, Mailbox: n,
		Send: n.send, Rand: rand.New(rand.NewPCG(n.w.rng.Uint64(), n.id)), Stream: uint64(n.startedAt/time.Microsecond) + 1,
		Began: time.Unix(0, int64(n.startedAt)), AvoidLeading: n.avoids,
	})
	if err != nil {
		n.w.t.Fatal(err)
	}
	n.w.tracef("n%d starts at %d", n.id, n.Status().Applied)
	for _, other := range n.w.nodes {
		if other != n && other.Stepper != nil {
			n.PeerUp(other.id)
			other.PeerUp(n.id)
		}
	}
}

// crash simulates a loss of power.
func (n *steppedNode) crash() {
	n.w.tracef("n%d crashes", n.id)
	past := n.close
	// keep 0 or 100 percent of unsynced data; other values depend on map order
	n.files = testdisk.CrashFS(n.files, 0, 100*n.w.rng.IntN(2))
	past()
	n.Stepper, n.epoch = nil, 0
	n.w.wire = slices.DeleteFunc(n.w.wire, func(f wireFrame) bool { return f.from == n.id || f.to == n.id })
	for _, other := range n.w.nodes {
		if other.Stepper != nil {
			other.PeerLost(n.id)
			other.PeerGone(n.id, true)
		}
	}
}

func (n *steppedNode) send(to uint64, urgent bool, frame []byte) bool {
	if to > uint64(len(n.w.nodes)) || n.w.nodes[to-1].Stepper == nil { // a new member may not be running yet
		return false
	}
	h := fnv.New64a()
	h.Write(frame)
	n.w.tracef("n%d to n%d: %d bytes, %x", n.id, to, len(frame), h.Sum64())
	at := n.w.now + time.Duration(1+n.w.rng.IntN(2))*time.Millisecond
	n.w.wire = append(n.w.wire, wireFrame{n.id, to, at, frame, urgent})
	return true
}

// Deliver, EpochBegun and EpochEnded implement Mailbox.
func (n *steppedNode) Deliver(local uint64, effects []command.Effect) {
	for _, e := range effects {
		n.got = append(n.got, fmt.Sprintf("%d of %d", e.Kind, local))
		n.w.tracef("n%d: effect %d for %d", n.id, e.Kind, local)
	}
}

func (n *steppedNode) EpochBegun(e command.Epoch) { n.epoch = e; n.w.tracef("n%d: epoch %d", n.id, e) }
func (n *steppedNode) EpochEnded(reason string)   { n.epoch = 0; n.w.tracef("n%d: %s", n.id, reason) }

// runSteps runs the node's due steps, in an order that depends on the seed.
func (n *steppedNode) runSteps() {
	if n.ended != nil || n.paused {
		return
	}
	for _, step := range n.w.rng.Perm(3) {
		p := n.Pending()
		switch {
		case step == 0 && (p.Raft || n.w.now >= n.wake):
			n.wake = n.startedAt + n.Raft(n.w.now-n.startedAt, (n.w.now+n.clockError).Milliseconds())
		case step == 1 && p.Append && !n.diskHangs && n.w.rng.IntN(3) > 0: // simulates disk latency
			if err := n.Append(); !n.mayFail {
				n.must(err)
			} else {
				n.ended = err
				if err != nil {
					return
				}
			}
		case step == 2 && p.Apply && !n.applyHangs && n.w.rng.IntN(2) > 0:
			if err := n.Apply(); !errors.Is(err, ErrRemoved) {
				n.must(err)
			} else {
				n.ended = err
				if err != nil {
					return
				}
			}
		}
	}
	if n.w.now%time.Second == 0 && !n.w.keepLogs {
		n.must(n.Maintain())
	}
}

func (n *steppedNode) must(err error) {
	if err != nil {
		n.w.t.Fatalf("n%d: %v", n.id, err)
	}
}

// until runs the cluster until ok returns true, and fails the test after 20 simulated seconds.
func (w *steppedCluster) until(what string, ok func() bool) {
	w.t.Helper()
	for limit := w.now + 20*time.Second; !ok(); w.now += time.Millisecond {
		if w.now > limit {
			w.t.Fatalf("never: %s", what)
		}
		due := w.wire
		w.wire = nil
		for _, f := range due {
			if f.at > w.now || w.nodes[f.to-1].paused {
				w.wire = append(w.wire, f)
			} else if err := w.nodes[f.to-1].Receive(f.from, f.frame); err != nil {
				w.t.Fatal(err)
			}
		}
		for _, n := range w.nodes {
			if n.Stepper != nil {
				n.runSteps()
			}
		}
	}
}

func (w *steppedCluster) ready() {
	w.t.Helper()
	w.until("all nodes ready", func() bool {
		return !slices.ContainsFunc(w.nodes, func(n *steppedNode) bool { return n.Stepper == nil || n.Ready() != nil })
	})
}

// leader waits until a node is the leader, and returns it.
func (w *steppedCluster) leader() (leader *steppedNode) {
	w.t.Helper()
	w.until("a leader", func() bool {
		at := slices.IndexFunc(w.nodes, func(n *steppedNode) bool { return n.Stepper != nil && n.Status().Role == roleLeader })
		if at >= 0 {
			leader = w.nodes[at]
		}
		return at >= 0
	})
	return leader
}

// create creates a queue through a node, and waits for the answer.
func (w *steppedCluster) create(n *steppedNode, name string) {
	w.t.Helper()
	var answers []string
	err := n.Request(&command.QueueCreate{Name: name}, func(e command.Effect, err error) {
		answers = append(answers, fmt.Sprint(e.Kind, e.Refusal, err))
	})
	n.must(err)
	w.until("an answer", func() bool { return len(answers) > 0 })
	if want := fmt.Sprint(command.EffectQueue, nil, nil); answers[0] != want {
		w.t.Errorf("creating %s: %s, want %s", name, answers[0], want)
	}
}

// runScenario runs a cluster through elections, writes, crashes and the orderly end of an epoch, and returns
// the trace.
func runScenario(t *testing.T, seed uint64) []string {
	w := newStepped(t, seed)
	w.ready()
	for round := range 4 {
		for i := range 10 {
			w.create(w.nodes[(round+i)%3], fmt.Sprint("queue ", round, " ", i))
		}
		old := w.leader()
		if round == 3 {
			old = w.nodes[w.rng.IntN(3)]
		}
		old.crash()
		w.leader()
		w.until("two are ready", func() bool {
			return !slices.ContainsFunc(w.nodes, func(n *steppedNode) bool { return n != old && n.Ready() != nil })
		})
		w.create(w.leader(), fmt.Sprint("without ", old.id, " ", round))
		old.start()
		w.ready()
	}
	n := w.nodes[w.rng.IntN(3)]
	var left error
	n.Barrier(func(ok bool) { w.tracef("barrier %v", ok) })
	n.Leave()
	w.until("the epoch's end", func() bool { left = n.Ready(); return n.epoch == 0 })
	if !errors.Is(left, ErrClosed) {
		t.Errorf("after Leave: %v", left)
	}
	w.until("the same applied index", func() bool {
		a := w.nodes[0].Status().Applied
		return w.nodes[1].Status().Applied == a && w.nodes[2].Status().Applied == a
	})
	for _, n := range w.nodes {
		w.tracef("n%d: digest %x, %d effects", n.id, n.Machine().Digest(), len(n.got))
		if d := w.nodes[0].Machine().Digest(); n.Machine().Digest() != d {
			t.Errorf("n%d's digest is %x, n1's %x", n.id, n.Machine().Digest(), d)
		}
		for round := range 4 {
			for i := range 10 {
				if _, ok := n.Machine().Queue(fmt.Sprint("queue ", round, " ", i)); !ok {
					t.Errorf("n%d has no queue %d %d", n.id, round, i)
				}
			}
		}
	}
	return w.trace
}

// The same seed gives the same trace, byte for byte, and another seed gives a different one.
func TestStepperIsDeterministic(t *testing.T) {
	var former []string
	for seed := range testkit.ByForm[uint64](2, 3) {
		first, second := runScenario(t, seed), runScenario(t, seed)
		for i := range min(len(first), len(second)) {
			if first[i] != second[i] {
				t.Fatalf("seed %d, line %d of %d: %q, then %q", seed, i, len(first), first[i], second[i])
			}
		}
		if len(first) != len(second) {
			t.Fatalf("seed %d: %d lines, then %d", seed, len(first), len(second))
		}
		if slices.Equal(first, former) {
			t.Error("two seeds gave the same trace")
		}
		former = first
	}
}

// A Stepper rejects corrupt frames and invalid options.
func TestStepperRefuses(t *testing.T) {
	w := newStepped(t, 1)
	frame := peer.AppendNote(nil, peer.Note{Kind: peer.NoteClock, Clock: 5})
	if err := w.nodes[0].Receive(2, frame); err != nil || !w.nodes[0].Pending().Raft {
		t.Errorf("a good frame: %v, pending %+v", err, w.nodes[0].Pending())
	}
	binary.LittleEndian.PutUint32(frame, 1<<30)
	if err := w.nodes[0].Receive(2, frame); !errors.Is(err, peer.ErrFrame) {
		t.Errorf("a bad frame: %v", err)
	}
	good := StepOptions{
		Node: 1, Voters: []command.NodeID{1}, Cluster: [16]byte{1}, Log: w.nodes[0].log, State: w.nodes[0].state,
		Mailbox: w.nodes[0], Send: w.nodes[0].send, Rand: w.rng,
	}
	for what, change := range map[string]func(*StepOptions){
		"two voters":       func(o *StepOptions) { o.Voters = []command.NodeID{1, 2} },
		"no node":          func(o *StepOptions) { o.Node = 0 },
		"unsorted voters":  func(o *StepOptions) { o.Voters = []command.NodeID{3, 2, 1} },
		"no cluster":       func(o *StepOptions) { o.Cluster = [16]byte{} },
		"no random source": func(o *StepOptions) { o.Rand = nil },
	} {
		o := good
		change(&o)
		if _, err := NewStepper(o); err == nil {
			t.Errorf("%s: no error", what)
		}
	}
}
