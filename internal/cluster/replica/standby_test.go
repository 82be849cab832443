package replica

import (
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/cluster/peer"
	"github.com/oncemq/oncemq/internal/storage/wal"
)

func withStandbys() *consensus {
	return &consensus{
		liveness: newLiveness(),
		raftView: raftView{
			self: 1, others: []uint64{2, 3, 4, 5}, now: time.Hour,
			standbys: standbys{{StandbyLag: StandbyLag{Node: 4}}, {StandbyLag: StandbyLag{Node: 5}}},
		},
	}
}

// Otherwise a firewall between the sites could end a running voter's epoch while it has a lease.
func TestStandbyIsNoWitnessOfADeadProcess(t *testing.T) {
	c := withStandbys()
	for _, from := range []uint64{4, 5, 3, 1} {
		c.onNote(&event{from: from, note: peer.Note{Kind: peer.NoteRefused, Node: 2}})
		if gone := c.liveness.processGone(2, c.now); gone != (from == 1) {
			t.Errorf("after the note of node %d, gone is %v", from, gone)
		}
	}
}

func TestFullOrSilentStandbyIsNotShortOfThePeersSpace(t *testing.T) {
	c := withStandbys()
	for from, disk := range map[uint64]command.Capacity{2: 0, 3: 0, 4: command.CapacityFull} {
		c.capacity.onNote(c.now, from, peer.Note{Number: uint64(disk)})
	}
	if got := c.capacity.summarize(&c.raftView); got != peersHaveSpace {
		t.Errorf("got %d", got)
	}
}

// timedLog has the entries from first to 100. Each has 10 bytes, and its index in seconds as its timestamp.
type timedLog struct {
	Log
	first uint64
}

func (l timedLog) FirstIndex() uint64         { return l.first }
func (timedLog) LastIndex() uint64            { return 100 }
func (timedLog) BytesFrom(index uint64) int64 { return int64(101-index) * 10 }

func (timedLog) Entries(_ []wal.Entry, lo, _, _ uint64) ([]wal.Entry, error) {
	return []wal.Entry{{Data: command.AppendEntry(nil, command.EntryHeader{Wall: int64(lo) * 1000})}}, nil
}

func TestLagIsTheAgeOfTheOldestMissingEntryAlsoAfterItIsTruncated(t *testing.T) {
	var s standby
	for _, c := range []struct {
		first, match uint64
		want         StandbyLag
	}{
		{1, 39, StandbyLag{Time: 80 * time.Second, Bytes: 610}},
		{91, 39, StandbyLag{Time: 80 * time.Second, Bytes: 100, Unknown: true}},
		{91, 99, StandbyLag{Time: 20 * time.Second, Bytes: 10}},
		{91, 100, StandbyLag{}},
		{91, 0, StandbyLag{Time: 19 * time.Second, Unknown: true}},
	} {
		s.measure(timedLog{first: c.first}, c.match, 100, 100, 120_000)
		if s.StandbyLag != c.want {
			t.Errorf("%+v: got %+v", c, s.StandbyLag)
		}
	}
}

func TestMostAdvancedPrefersTheLaterTermToTheLongerLog(t *testing.T) {
	all := []Position{{Node: 4, Term: 2, Index: 12}, {Node: 5, Term: 3, Index: 9}, {Node: 6, Term: 3, Index: 10}}
	if got := MostAdvanced(all).Node; got != 6 {
		t.Errorf("got node %d", got)
	}
}

func TestOnlyConsecutiveAppendsOfOneTermAreBatched(t *testing.T) {
	appendAfter := func(index, term uint64) *pb.Message {
		return &pb.Message{Index: &index, Term: &term, Commit: &index, Entries: []*pb.Entry{{Index: new(index + 1)}}}
	}
	all := standbys{{}}
	s := all[0]
	if s.gather(appendAfter(1, 1), 0) != nil || s.gather(appendAfter(2, 1), 0) != nil || all.due(nil, 0) != nil {
		t.Fatal("a batch is sent early")
	}
	if b := s.gather(appendAfter(1, 1), 0); len(b.GetEntries()) != 2 || b.GetIndex() != 1 || b.GetCommit() != 2 {
		t.Errorf("before a repeat: %v", b)
	}
	if b := s.gather(appendAfter(2, 2), 0); len(b.GetEntries()) != 1 {
		t.Errorf("before another term: %v", b)
	}
	if sends := all.due(nil, standbyBatchDelay); len(sends) != 1 || sends[0].GetTerm() != 2 {
		t.Errorf("after the delay: %v", sends)
	}
}

func TestLeaderLowOnSpaceKeepsNoCheckpointForAStandby(t *testing.T) {
	s, dropped := &steps{}, 0
	s.offers.drop = func(Offer) { dropped++ }
	s.offers.made.Store(&Offer{Index: 1})
	s.lowSpace.Store(true)
	s.onlyStandbysLag.Store(true)
	if err := s.maintainOffers(0); err != nil || dropped != 1 || s.offers.made.Load() != nil {
		t.Errorf("%d dropped, %v", dropped, err)
	}
}
