package datadir_test

import (
	"errors"
	"testing"

	"github.com/oncemq/oncemq/internal/storage/datadir"
	"github.com/oncemq/oncemq/internal/storage/wal"
	"github.com/oncemq/oncemq/internal/testing/testdisk"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

func openInUse(t *testing.T) (*datadir.Dir, *wal.Log) {
	d, err := datadir.Open(datadir.Options{Dir: "/d", FS: testdisk.NewMemFS(), Node: 1})
	testkit.Must(t, err)
	log, err := d.OpenLog(wal.LogOptions{SegmentBytes: 32 << 10})
	testkit.Must(t, err)
	t.Cleanup(func() { testkit.Must(t, errors.Join(log.Close(), d.Close())) })
	testkit.Must(t, log.Append(wal.Append{State: wal.HardState{Term: 1}}))
	testkit.Must(t, d.FS().MkdirAll("/d/state", 0o700))
	testkit.Must(t, d.CheckPresent(log.ActivePath))
	return d, log
}

func TestDeletedFilesAreNoticed(t *testing.T) {
	for name, marks := range map[string]bool{"STAMP": false, "state": false, "log": true} {
		d, log := openInUse(t)
		testkit.Must(t, d.FS().RemoveAll(d.Path(name)))
		if err := d.CheckPresent(log.ActivePath); !errors.Is(err, datadir.ErrDeleted) || (d.Loss() != 0) != marks {
			t.Errorf("without %s: %v, and the loss is %v", name, err, d.Loss())
		}
	}
}

func TestSegmentThatIsRecycledDuringTheCheckIsNotMissed(t *testing.T) {
	d, log := openInUse(t)
	next := "/d/log/recycled.seg"
	testkit.Must(t, d.CheckPresent(func() (active string) {
		active, next = next, log.ActivePath()
		return active
	}))
}
