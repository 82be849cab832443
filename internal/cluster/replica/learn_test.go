package replica

import (
	"errors"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/oncemq/oncemq/internal/storage/store"
)

// What raft has had written since a commit index was learned stays: a later term, a vote, and other entries, of which the index says nothing.
func TestRaiseBehindAppends(t *testing.T) {
	for name, replaced := range map[string]bool{"a vote": false, "a vote and another entry": true} {
		t.Run(name, func(t *testing.T) {
			d, err := store.Open(store.Options{Dir: "/data", FS: store.NewMemFS(), Node: 1})
			if err != nil {
				t.Fatal(err)
			}
			defer d.Close()
			log, err := d.OpenLog(store.LogOptions{SegmentBytes: 32 << 10})
			if err != nil {
				t.Fatal(err)
			}
			defer log.Close()
			if err := log.Append(store.Append{State: store.HardState{Term: 7}, Entries: []store.Entry{{Index: 1, Term: 7}}}); err != nil {
				t.Fatal(err)
			}
			vote, want := &pb.Message{Term: new(uint64(8)), Vote: new(uint64(2))}, store.HardState{Term: 8, Vote: 2, Commit: 1}
			if replaced {
				vote.Entries, want.Commit = []*pb.Entry{{Index: new(uint64(1)), Term: new(uint64(8))}}, 0
			}
			a := appender{log: log}
			_, err = a.step([]appendJob{{message: vote}, {raise: &learned{index: 1, term: 7}}})
			if got := log.HardState(); got != want || !errors.Is(err, ErrInstalled) {
				t.Errorf("%+v, %v; want %+v, and to begin anew", got, err, want)
			}
		})
	}
}
