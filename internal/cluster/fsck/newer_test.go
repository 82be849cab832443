package fsck

import (
	"errors"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/keys"
	"github.com/oncemq/oncemq/internal/storage/datadir"
	"github.com/oncemq/oncemq/internal/storage/kv"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

func TestStateOfAHigherLevelIsNotCalledLost(t *testing.T) {
	dir := directory(t)
	d, err := datadir.Open(datadir.Options{Dir: dir, Node: 1})
	testkit.Must(t, err)
	s, err := d.OpenState(kv.StateOptions{})
	testkit.Must(t, err)
	b := s.NewBatch()
	b.Put(keys.Append(nil, group, keys.Level), []byte{command.Level + 1, 0})
	testkit.Must(t, errors.Join(s.Apply(b, s.AppliedIndex()+1), s.Flush(), s.Close(), d.Close()))
	if r := check(t, dir); !r.Newer || len(r.Lost) > 0 {
		t.Errorf("newer: %v, lost: %q, advice: %q", r.Newer, r.Lost, r.Advice)
	}
}
