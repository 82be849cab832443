package offline

import (
	"errors"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/cluster/stored"
	"github.com/oncemq/oncemq/internal/storage/datadir"
	"github.com/oncemq/oncemq/internal/storage/kv"
	"github.com/oncemq/oncemq/internal/storage/wal"
)

// panicking is a state machine that panics on every entry that it applies.
type panicking struct{}

func (panicking) Apply(uint64, []byte, state.Changes, []command.Effect) ([]command.Effect, error) {
	panic("a bug")
}

func (panicking) Skip(uint64, []byte, state.Changes) error { return nil }

// A panic of the state machine ends a forced recovery with an error that names the entry.
func TestForcedRecoveryReportsAPanic(t *testing.T) {
	e := &wal.Entry{Index: 7, Term: 2, Data: command.AppendRecord(command.AppendEntry(nil, command.EntryHeader{}),
		command.Record{Body: []byte("death")})}
	s := &survivor{}
	err := s.replayEntry(panicking{}, e, new(kv.Batch))
	if !errors.Is(err, stored.ErrApplyPanicked) || !strings.Contains(err.Error(), "entry 7, term 2") ||
		!strings.Contains(err.Error(), "goroutine") {
		t.Errorf("%v", err)
	}
	s.skips = []datadir.Skip{{Index: 7, Term: 3}}
	if err := s.replayEntry(panicking{}, e, new(kv.Batch)); !errors.Is(err, stored.ErrApplyPanicked) {
		t.Errorf("skipped by another term: %v", err)
	}
}
