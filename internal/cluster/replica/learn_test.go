package replica

import (
	"errors"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/oncemq/oncemq/internal/storage/datadir"
	"github.com/oncemq/oncemq/internal/storage/wal"
	"github.com/oncemq/oncemq/internal/testing/testdisk"
)

func TestChangeIsFoundAnywhereInTheRange(t *testing.T) {
	const change = 12
	n := newSteppedOf(t, 1, 1).nodes[0] // it has not run, so its log is empty
	var entries []wal.Entry
	for index := uint64(1); index <= change+1; index++ {
		entries = append(entries, wal.Entry{Index: index, Term: 1, Data: make([]byte, searchBytes/4)})
	}
	entries[change-1].Type = uint8(pb.EntryConfChangeV2)
	n.must(n.log.Append(wal.Append{State: wal.HardState{Term: 1}, Entries: entries}))
	for first := uint64(1); first <= change+1; first++ {
		for last := first; last <= change+1; last++ {
			if got, want := hasChange(n.disk, first, last), first <= change && change <= last; got != want {
				t.Errorf("entries %d to %d have a change: %v, want %v", first, last, got, want)
			}
		}
	}
}

// Raising the commit index preserves what Raft has written since the index was learned: a later term, a vote,
// or a different entry at that index. In the last case the index is not raised.
func TestRaisingTheCommitIndexKeepsLaterWrites(t *testing.T) {
	for name, replaced := range map[string]bool{"a vote": false, "a vote and another entry": true} {
		t.Run(name, func(t *testing.T) {
			d, err := datadir.Open(datadir.Options{Dir: "/data", FS: testdisk.NewMemFS(), Node: 1})
			if err != nil {
				t.Fatal(err)
			}
			defer d.Close()
			log, err := d.OpenLog(wal.LogOptions{SegmentBytes: 32 << 10})
			if err != nil {
				t.Fatal(err)
			}
			defer log.Close()
			if err := log.Append(wal.Append{
				State:   wal.HardState{Term: 7},
				Entries: []wal.Entry{{Index: 1, Term: 7}},
			}); err != nil {
				t.Fatal(err)
			}
			vote, want := &pb.Message{Term: new(uint64(8)), Vote: new(uint64(2))}, wal.HardState{Term: 8, Vote: 2, Commit: 1}
			if replaced {
				vote.Entries, want.Commit = []*pb.Entry{{Index: new(uint64(1)), Term: new(uint64(8))}}, 0
			}
			a := appender{log: log}
			_, err = a.step([]appendJob{{message: vote}, {learned: &learnedCommit{index: 1, term: 7}}})
			if got := log.HardState(); got != want || !errors.Is(err, ErrInstalled) {
				t.Errorf("%+v, %v; want %+v, and ErrInstalled", got, err, want)
			}
		})
	}
}
