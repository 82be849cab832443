package replica

import (
	"log/slog"
	"slices"
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/cluster/diskspace"
	"github.com/oncemq/oncemq/internal/cluster/peer"
	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/datadir"
	"github.com/oncemq/oncemq/internal/storage/wal"
	"github.com/oncemq/oncemq/internal/testing/testdisk"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// withFullFollower returns a cluster of three in which one follower has had no space for the last entry. Its nodes
// create checkpoints without files.
func withFullFollower(t *testing.T) (w *steppedCluster, leader, other, full *steppedNode) {
	w = newStepped(t, 1)
	w.ready()
	for _, n := range w.nodes {
		n.offers.drop = func(Offer) {}
		n.offers.make = func() (Offer, error) {
			index := n.state.AppliedIndex()
			term, err := n.log.Term(index)
			return Offer{Node: n.id, Index: index, Term: term}, err
		}
	}
	leader = w.leader()
	other = w.nodes[leader.id%3]
	full = w.nodes[other.id%3]
	w.pass(time.Second)
	full.appender.fault = func() error { return storage.ErrFull }
	w.create(leader, "no space for this")
	w.until("the write waits", full.Full)
	return w, leader, other, full
}

// pass runs the cluster for at most 20 simulated seconds.
func (w *steppedCluster) pass(d time.Duration) {
	w.t.Helper()
	end := w.now + d
	w.until("time has passed", func() bool { return w.now >= end })
}

// The full node has every entry in memory, and the leader still has them in its log.
func TestStuckNodeIsOfferedACheckpointOfASmallState(t *testing.T) {
	for _, election := range []bool{false, true} {
		w, leader, other, full := withFullFollower(t)
		if election {
			leader.Transfer(command.NodeID(other.id))
			w.until("another leader", func() bool { return other.Status().Role == roleLeader })
			leader = other
		}
		w.pass(2 * logStuckAfter)
		if o := leader.offers.made.Load(); o != nil {
			t.Errorf("election %v: a checkpoint of a large state was created: %+v", election, o)
		}
		leader.smallState = 1 << 30
		w.until("the full node wants a checkpoint", func() bool { _, wants := full.Wanted(); return wants })
		if o, _ := full.Wanted(); o.Index <= full.log.LastIndex() {
			t.Errorf("election %v: it wants entry %d, and has %d on disk", election, o.Index, full.log.LastIndex())
		}
	}
}

// A leader that was cut off has filled its disk with more entries than the others have committed since.
func TestStuckNodeReportsTheFirstEntryThatItMustReplace(t *testing.T) {
	_, _, _, full := withFullFollower(t)
	last := full.log.LastIndex()
	if at := full.appender.waitsAt(); at != last+1 {
		t.Errorf("the log ends with entry %d, and waits at %d", last, at)
	}
	full.appender.block(appendJob{message: &pb.Message{Entries: []*pb.Entry{{Index: new(last - 1)}}}})
	if at := full.appender.waitsAt(); at != last-1 {
		t.Errorf("the log must replace entry %d, and waits at %d", last-1, at)
	}
}

func TestShortWaitForSpaceNeedsNoCheckpoint(t *testing.T) {
	w, leader, _, full := withFullFollower(t)
	leader.smallState = 1 << 30
	w.pass(logStuckAfter - time.Second)
	if o, wants := full.Wanted(); wants {
		t.Errorf("the full node wants %+v", o)
	}
	full.appender.fault = nil
	w.until("it has caught up", func() bool { return full.Status().Applied == leader.Status().Applied })
}

func TestFullNodeQueuesNoJobPerHeartbeatOrCampaign(t *testing.T) {
	w, leader, other, full := withFullFollower(t)
	limit := len(full.appender.blocked) + 2
	leader.WantLease(true)
	w.pass(5 * time.Second)
	if jobs := len(full.appender.blocked); jobs > limit {
		t.Errorf("%d jobs wait after the heartbeats, want at most %d", jobs, limit)
	}
	leader.crash()
	w.pass(5 * time.Second)
	responses := 0
	for _, job := range full.appender.blocked {
		responses += len(job.message.GetResponses())
	}
	if jobs := len(full.appender.blocked); jobs > limit || responses > 4*limit {
		t.Errorf("%d jobs with %d responses wait after the campaigns", jobs, responses)
	}
	if other.Status().Role == roleLeader {
		t.Error("a node was elected with a vote that is not on disk")
	}
	full.appender.fault = nil
	w.until("a leader with an epoch", func() bool { return other.Status().Leader != 0 && other.Ready() == nil })
	w.create(other, "with space again")
}

func TestLeaderThatCannotCommitQueuesNoCommandTwice(t *testing.T) {
	w, leader, other, _ := withFullFollower(t)
	other.appender.fault = func() error { return storage.ErrFull }
	leader.consensus.limits.EntriesInFlight = 1
	testkit.Must(t, leader.Request(&command.QueueCreate{Name: "never committed"}, func(command.Effect, error) {}))
	w.pass(10 * time.Second)
	if queued := len(leader.consensus.leader.packer.system); queued == 0 || queued > 2 {
		t.Errorf("%d commands are queued, want the capacities of at most two full nodes", queued)
	}
}

func TestNodeClosesItsClientsBeforeUnansweredRequestsPileUp(t *testing.T) {
	w, leader, other, full := withFullFollower(t)
	other.appender.fault = func() error { return storage.ErrFull }
	leader.consensus.limits.UnansweredProposals = 1
	var answers []error
	request := func() {
		answer := func(_ command.Effect, err error) { answers = append(answers, err) }
		testkit.Must(t, leader.Request(&command.QueueCreate{Name: "not committed"}, answer))
		w.pass(closeAfterLag + time.Second)
	}
	request()
	if len(answers) > 0 {
		t.Fatalf("within the limit, the answers are %v", answers)
	}
	request()
	if !slices.Equal(answers, []error{ErrEpochEnded, ErrEpochEnded}) || leader.Backlog() > 0 {
		t.Fatalf("the answers are %v, and %d bytes wait", answers, leader.Backlog())
	}
	other.appender.fault = nil
	full.appender.fault = nil
	w.until("the node serves again", func() bool { return leader.Ready() == nil })
}

func TestLogGoesBelowItsFloorOnlyIfTheClusterNeedsIt(t *testing.T) {
	const size, free = 600 << 20, 10 << 20
	disk := &testdisk.SmallDisk{FS: testdisk.NewMemFS()}
	disk.Free.Store(free)
	dir, err := datadir.Open(datadir.Options{Dir: "/data", FS: disk, Node: 1})
	testkit.Must(t, err)
	var s steps
	s.meter = diskspace.Open(diskspace.Config{
		Dir: dir, Plan: diskspace.NewPlan(size, 0, 0), NoReserve: true, Logger: slog.New(slog.DiscardHandler),
		LogWaits: func() bool { return true }, Changed: func(command.Capacity) {},
	})
	for peers, want := range map[peerSpace]bool{
		noPeers: true, peerIsFull: true, peerIsSilent: true, peersHaveSpace: false, fewPeersAreFull: false,
	} {
		s.capacity.peers.Store(uint32(peers))
		if s.MayOutgrow(1) != want || s.MayOutgrow(free) != want || s.MayOutgrow(free+1) {
			t.Errorf("peers %d: whether an append may take the free bytes is not %v", peers, want)
		}
	}
	testkit.Must(t, dir.Close())
}

// scriptedLog records its appends, and refuses them while it is full.
type scriptedLog struct {
	Log
	full   bool
	states []wal.HardState
}

func (l *scriptedLog) Append(a wal.Append) error {
	if l.full {
		return storage.ErrFull
	}
	l.states = append(l.states, a.State)
	return nil
}

func TestMergedJobsStoreTheVoteBeforeTheyAnswer(t *testing.T) {
	log := &scriptedLog{full: true}
	a := appender{log: log}
	response := func(kind pb.MessageType, to uint64) []*pb.Message {
		return []*pb.Message{{Type: kind.Enum(), To: &to}}
	}
	vote, stale := response(pb.MsgVoteResp, 2), response(pb.MsgAppResp, 2)
	latest, toOther := response(pb.MsgAppResp, 2), response(pb.MsgAppResp, 3)
	for _, m := range []*pb.Message{
		{Term: new(uint64(4))},
		{Term: new(uint64(5)), Vote: new(uint64(2)), Responses: vote},
		{Responses: stale},
		{Responses: toOther},
		{Responses: latest},
	} {
		if responses, err := a.step([]appendJob{{message: m}}); len(responses) > 0 || err == nil {
			t.Fatalf("on a full disk: %v, %v", responses, err)
		}
	}
	log.full = false
	responses, err := a.step(nil)
	testkit.Must(t, err)
	if want := []wal.HardState{{Term: 4}, {Term: 5, Vote: 2}}; !slices.Equal(log.states, want) {
		t.Errorf("stored %v, want %v", log.states, want)
	}
	if want := slices.Concat(vote, toOther, latest); !slices.Equal(responses, want) {
		t.Errorf("responses %v, want %v", responses, want)
	}
}

func TestLagOfANodeThatAppliesNothingTakesBoundedMemory(t *testing.T) {
	var l lagMeter
	var now time.Duration
	for range 2 * maxLagSamples {
		now += lagSampleEvery
		l.known++
		l.sample(now, 0)
	}
	if len(l.samples) > maxLagSamples || l.at(now) != now-lagSampleEvery {
		t.Errorf("%d samples, and a lag of %v after %v", len(l.samples), l.at(now), now)
	}
	l.sample(now, l.known-1)
	if l.at(now) == 0 {
		t.Error("no lag, although the last entry is not applied")
	}
}

func TestPeersThatHaveNotReportedYetCountAsHavingSpace(t *testing.T) {
	v := &raftView{others: []uint64{2, 3}}
	if got := v.capacity.summarize(v); got != peersHaveSpace {
		t.Errorf("at the start: %d", got)
	}
	v.now = capacityStale
	if got := v.capacity.summarize(v); got != peerIsSilent {
		t.Errorf("when their reports are overdue: %d", got)
	}
}

func TestTwoFullNodesOfFiveAreNotNeeded(t *testing.T) {
	v := &raftView{self: 1, others: []uint64{2, 3, 4, 5}}
	v.config.Voters = []command.NodeID{1, 2, 3, 4, 5}
	for _, id := range v.others {
		v.capacity.onNote(0, id, peer.Note{})
	}
	for id, needed := range []bool{false, true} {
		v.capacity.onNote(0, uint64(2+id), peer.Note{Number: uint64(command.CapacityFull)})
		if got := v.capacity.summarize(v); got.needsThisNode() != needed || !got.anyIsFull() {
			t.Errorf("with %d full peers: %d", id+1, got)
		}
	}
}
