package kv

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/oncemq/oncemq/internal/testkit"
	"github.com/oncemq/oncemq/internal/testkit/testdisk"
)

// timeOfWrites returns the simulated time of two writes to a new table, on a disk that takes each for one.
func timeOfWrites(t *testing.T, f pacedCompactionFS, category vfs.DiskWriteCategory, each time.Duration) time.Duration {
	t.Helper()
	f.FS = testdisk.FaultFS(vfs.NewMem(), func(string, int) testdisk.Fault { <-time.After(each); return testdisk.Fault{} })
	table, err := f.Create("1.sst", category)
	testkit.Must(t, err)
	began := time.Now()
	for range 2 {
		_, err := table.Write([]byte("block"))
		testkit.Must(t, err)
	}
	return time.Since(began)
}

func TestCompactionsPauseUnlessTheyAreUrgent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const ms = time.Millisecond
		for name, c := range map[string]struct {
			sublevels                int32
			flush, lowSpace, closing bool
			write, pause             time.Duration
		}{
			"shallow level 0":    {sublevels: 1, write: 2 * ms, pause: 6 * ms},
			"level 0 is due":     {sublevels: compactSublevels, write: 2 * ms, pause: 6 * ms},
			"level 0 grows":      {sublevels: 16, write: 2 * ms, pause: 3 * ms},
			"writes almost wait": {sublevels: maxSublevels - 1, write: 2 * ms},
			"the disk stalls":    {write: time.Second, pause: maxCompactionPause},
			"a flush":            {flush: true, write: 2 * ms},
			"low space":          {lowSpace: true, write: 2 * ms},
			"closing":            {closing: true, write: 2 * ms},
		} {
			f, category := pacedCompactionFS{pace: new(compactionPace), closing: new(atomic.Bool)}, compactionCategory
			f.pace.sublevels.Store(c.sublevels)
			f.pace.lowSpace.Store(c.lowSpace)
			if f.closing.Store(c.closing); c.flush {
				category = "pebble-memtable-flush"
			}
			if pause := timeOfWrites(t, f, category, c.write)/2 - c.write; pause != c.pause {
				t.Errorf("%s: a pause of %v after each write, want %v", name, pause, c.pause)
			}
		}
	})
}
