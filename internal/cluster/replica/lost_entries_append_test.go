package replica

import (
	"errors"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/oncemq/oncemq/internal/storage"
)

func TestOnlyAConflictAtACommittedAndAppliedEntryIsCorruption(t *testing.T) {
	const conflict = "a conflict"
	for name, change := range map[string]func(*logGuard, *pb.Message){
		conflict:            func(*logGuard, *pb.Message) {},
		"the same term":     func(_ *logGuard, m *pb.Message) { *m.LogTerm = 2 },
		"not committed":     func(_ *logGuard, m *pb.Message) { *m.Commit = 9 },
		"not applied":       func(c *logGuard, _ *pb.Message) { c.progress.index = 9 },
		"an early notice":   func(_ *logGuard, m *pb.Message) { m.Entries = nil },
		"an earlier leader": func(c *logGuard, _ *pb.Message) { c.term = 6 },
		"safety off":        func(c *logGuard, _ *pb.Message) { c.safety = false },
		"a truncated entry": func(c *logGuard, _ *pb.Message) {
			c.termAt = func(uint64) (uint64, error) { return 0, storage.ErrCut }
		},
	} {
		c := &logGuard{raftView: &raftView{safety: true, term: 5, progress: progress{index: 10}}}
		c.termAt = func(uint64) (uint64, error) { return 2, nil }
		m := &pb.Message{
			Type: pb.MsgApp.Enum(), Term: new(uint64(5)), Index: new(uint64(10)), LogTerm: new(uint64(4)),
			Commit: new(uint64(10)), Entries: []*pb.Entry{{}},
		}
		change(c, m)
		if err := c.checkAppend(m); errors.Is(err, storage.ErrCorrupt) != (name == conflict) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
