package replica

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/testing/testdisk"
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
		c.storage = &raftStorage{}
		c.termAt = func(uint64) (uint64, error) { return 2, nil }
		m := &pb.Message{
			Type: pb.MsgApp.Enum(), Term: new(uint64(5)), Index: new(uint64(10)), LogTerm: new(uint64(4)),
			Commit: new(uint64(10)), Entries: []*pb.Entry{{Index: new(uint64(11))}},
		}
		change(c, m)
		if _, err := c.checkAgreement(m); errors.Is(err, storage.ErrCorrupt) != (name == conflict) {
			t.Errorf("%s: %v", name, err)
		}
		c.now += time.Minute
		if _, err := c.checkAgreement(m); (err != nil) != (name == conflict || name == "not committed") {
			t.Errorf("%s, a minute later: %v", name, err)
		}
	}
}

// One node lags, and another forgets what it has confirmed. They form a majority without the intact third.
func TestIntactNodeFindsThatTheLeaderContradictsIt(t *testing.T) {
	for name, c := range map[string]struct{ laterEntries, forgottenTerms int }{
		"a longer log": {40, 0}, "a shorter log": {0, 0},
		"a longer log of the same term": {40, 1}, "a shorter log of the same term": {0, 1},
		"a longer log of a lower term": {40, 3},
	} {
		t.Run(name, func(t *testing.T) {
			w := newStepped(t, 1)
			w.keepLogs = true
			w.ready()
			w.pass(time.Second)
			intact := w.leader()
			lagging, forgetful := w.nodes[intact.id%3], w.nodes[(intact.id+1)%3]
			earlier := testdisk.CrashFS(forgetful.files, 0, 100)
			lagging.crash()
			for range c.forgottenTerms {
				w.leader().Transfer(0)
				w.pass(time.Second)
			}
			for i := range 20 {
				w.create(intact, fmt.Sprint("confirmed ", i))
			}
			term := intact.Status().Term
			intact.crash()
			forgetful.crash()
			forgetful.files = earlier
			forgetful.start()
			lagging.start()
			w.pass(2 * time.Second)
			if now := lagging.Status().Term; c.forgottenTerms > 0 && now != term+1-uint64(c.forgottenTerms) {
				t.Fatalf("the term has gone from %d to %d", term, now)
			}
			for i := range c.laterEntries {
				w.create(lagging, fmt.Sprint("later ", i))
			}
			intact.mayFail = true
			intact.start()
			w.until("it finds out", func() bool { return intact.ended != nil })
			_, ok := errors.AsType[contradictionError](intact.ended)
			if !ok || (c.forgottenTerms < 2 && strings.Contains(intact.ended.Error(), unknownStart)) {
				t.Errorf("it ends with %v", intact.ended)
			}
		})
	}
}
