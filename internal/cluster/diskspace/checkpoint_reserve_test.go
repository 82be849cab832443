package diskspace

import (
	"log/slog"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/storage/datadir"
	"github.com/oncemq/oncemq/internal/testing/testdisk"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// sharedDisk is a disk of 576 MiB that a node shares with another program.
type sharedDisk struct {
	t     *testing.T
	files *testdisk.CrashDisk
	size  int64 // what the other program leaves of it
	dir   *datadir.Dir
	meter *Meter
}

const (
	sharedDiskBytes = 576 * mib
	reservedBytes   = 8 * mib // for a checkpoint on such a disk
)

func newSharedDisk(t *testing.T, size int64) *sharedDisk {
	d := &sharedDisk{t: t, files: testdisk.NewCrashDisk(), size: size}
	d.start()
	return d
}

func (d *sharedDisk) start() {
	d.files.SetCapacity(d.size)
	dir, err := datadir.Open(datadir.Options{Dir: "/data", FS: d.files, Node: 1})
	testkit.Must(d.t, err)
	d.t.Cleanup(func() { testkit.Must(d.t, dir.Close()) })
	d.dir = dir
	d.meter = Open(Config{
		Dir: dir, Plan: NewPlan(sharedDiskBytes, 0, 0), Logger: slog.New(slog.DiscardHandler),
		LogWaits: func() bool { return false }, Changed: func(command.Capacity) {},
	})
	d.meter.Started()
}

func (d *sharedDisk) free() int64 {
	_, free := d.dir.DiskBytes()
	return int64(free)
}

// fill takes all free space, and then that of the reserve which a full disk releases.
func (d *sharedDisk) fill() {
	for range 2 {
		d.size -= d.free()
		d.files.SetCapacity(d.size)
		d.meter.Available()
	}
}

// fits prepares the fetch of a checkpoint, and reports whether there is space for it.
func (d *sharedDisk) fits(bytes int64) bool {
	d.meter.BeforeFetch(bytes)
	return d.free() >= bytes
}

func TestOnlyACheckpointThatFitsGetsItsReserve(t *testing.T) {
	d := newSharedDisk(t, sharedDiskBytes)
	before := d.free()
	if !d.fits(mib) || d.free() != before {
		t.Errorf("on an empty disk, a fetch has released %d bytes", d.free()-before)
	}
	d.fill()
	if d.fits(reservedBytes+1) || d.free() != 0 {
		t.Errorf("a checkpoint that is too large has released %d bytes", d.free())
	}
	if !d.fits(reservedBytes - emptyCheckpointReserve) {
		t.Errorf("a small checkpoint gets only %d bytes", d.free())
	}
	d.meter.Lend()
	if limit, available := d.meter.NewSegmentLimit(), d.meter.Available(); limit > 0 || available > 0 {
		t.Errorf("during the fetch, a segment may take %d bytes, and %d are available", limit, available)
	}
}

func TestCheckpointReserveIsRefilledAfterAnUnfinishedFetch(t *testing.T) {
	for name, interrupt := range map[string]func(*sharedDisk){
		"failure": func(d *sharedDisk) { d.meter.FetchFailed() },
		"power loss": func(d *sharedDisk) {
			d.files = d.files.CrashKeeping(0, nil)
			d.start()
		},
	} {
		d := newSharedDisk(t, sharedDiskBytes)
		d.fill()
		d.meter.BeforeFetch(mib)
		interrupt(d)
		d.fill()
		if !d.fits(reservedBytes - emptyCheckpointReserve) {
			t.Errorf("after a %s, a checkpoint gets only %d bytes", name, d.free())
		}
	}
}

func TestFullDiskGetsItsFirstCheckpointReserveOnceItHasSpace(t *testing.T) {
	d := newSharedDisk(t, reservedBytes)
	if d.free() < reservedBytes/2 {
		t.Errorf("the reserves have left %d bytes for a purge", d.free())
	}
	d.size = sharedDiskBytes
	d.files.SetCapacity(d.size)
	d.meter.Available()
	d.fill()
	if !d.fits(reservedBytes - emptyCheckpointReserve) {
		t.Errorf("a checkpoint gets only %d bytes", d.free())
	}
}
