package datadir_test

import (
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/datadir"
	"github.com/oncemq/oncemq/internal/storage/kv"
	"github.com/oncemq/oncemq/internal/storage/wal"
	"github.com/oncemq/oncemq/internal/testing/dirtest"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// CheckBounds raises the commit index to the applied index, and refuses a log that ends too early (faults 58,
// 61).
func TestCheckBoundsRefusesALogThatEndsEarly(t *testing.T) {
	for _, c := range []struct {
		name    string
		last    uint64 // entries in the log
		commit  uint64
		applied uint64
		want    error
		commits uint64
	}{
		{"new", 0, 0, 0, nil, 0},
		{"replay", 9, 7, 3, nil, 7},
		{"commit index not synced", 9, 2, 5, nil, 5},
		{"end of the log gone", 4, 4, 5, storage.ErrCorrupt, 0},
		{"commit after the end", 4, 6, 3, storage.ErrCorrupt, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			d, s := dirtest.OpenState(t, vfs.NewCrashableMem(), kv.StateOptions{})
			l, err := d.OpenLog(dirtest.SmallLog)
			testkit.Must(t, err)
			defer func() { _ = l.Close() }()
			a := wal.Append{State: wal.HardState{Term: 1, Commit: c.commit}}
			for i := range c.last {
				a.Entries = append(a.Entries, wal.Entry{Index: i + 1, Term: 1})
			}
			if c.last > 0 {
				testkit.Must(t, l.Append(a))
			}
			if c.applied > 0 {
				testkit.Must(t, s.Apply(nil, c.applied))
			}
			start, err := datadir.CheckBounds(l, s)
			if !errors.Is(err, c.want) || err == nil && start.State.Commit != c.commits {
				t.Errorf("%+v, %v", start, err)
			}
		})
	}
}
