package datadir_test

import (
	"io"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/oncemq/oncemq/internal/storage/datadir"
	"github.com/oncemq/oncemq/internal/storage/fsys"
	"github.com/oncemq/oncemq/internal/storage/kv"
	"github.com/oncemq/oncemq/internal/storage/wal"
	"github.com/oncemq/oncemq/internal/testing/storagetest"
	"github.com/oncemq/oncemq/internal/testing/testdisk"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// disk is a data directory in memory that can simulate crashes.
type disk struct {
	t     *testing.T
	files fsys.FS
	dir   *datadir.Dir
	inUse io.Closer // the log or state
}

func newDisk(t *testing.T) *disk {
	d := &disk{t: t, files: vfs.NewCrashableMem()}
	t.Cleanup(d.end)
	return d
}

// open closes the directory and opens it again.
func (d *disk) open() *datadir.Dir {
	d.end()
	var err error
	if d.dir, err = datadir.Open(datadir.Options{Dir: "/data", FS: d.files, Node: 1}); err != nil {
		d.t.Fatal(err)
	}
	return d.dir
}

// end closes the directory. The log or state must already be closed.
func (d *disk) end() {
	if d.dir != nil {
		_ = d.dir.Close()
	}
	d.dir = nil
}

// crash switches to a crash image. It closes the log or state on the old file system, only to stop its
// goroutines.
func (d *disk) crash(seed uint64) {
	past := d.files
	d.files = testdisk.CrashFS(past, seed, int(seed%3)*50)
	_ = d.inUse.Close()
	d.end()
}

func TestLogSuite(t *testing.T) {
	storagetest.RunLog(t, func(t *testing.T) storagetest.Disk[storagetest.Log] {
		d := newDisk(t)
		return storagetest.Disk[storagetest.Log]{Crash: d.crash, Open: func() storagetest.Log {
			l, err := d.open().OpenLog(wal.LogOptions{SegmentBytes: 32 << 10, TailBytes: 6 << 10, SpareSegments: 2})
			testkit.Must(t, err)
			d.inUse = l
			return l
		}}
	})
}

func TestStateSuite(t *testing.T) {
	for name, opts := range map[string]kv.StateOptions{"goroutine": {}, "in Apply": {SpillInApply: true}} {
		t.Run(name, func(t *testing.T) {
			storagetest.RunState(t, func(t *testing.T) storagetest.Disk[storagetest.State] {
				d := newDisk(t)
				return storagetest.Disk[storagetest.State]{Crash: d.crash, Open: func() storagetest.State {
					s, err := d.open().OpenState(opts)
					testkit.Must(t, err)
					d.inUse = s
					return s
				}}
			})
		})
	}
}
