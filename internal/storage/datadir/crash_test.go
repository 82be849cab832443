package datadir_test

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/oncemq/oncemq/internal/storage/fsys"
	"github.com/oncemq/oncemq/internal/storage/wal"
	"github.com/oncemq/oncemq/internal/testing/dirtest"
	"github.com/oncemq/oncemq/internal/testing/testdisk"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// logCrasher runs a script of appends and cuts on a log, and simulates a crash after each file operation.
type logCrasher struct {
	t        *testing.T
	mem      *vfs.MemFS
	acked    dirtest.Model  // the log as acknowledged
	inFlight *dirtest.Model // the log with the append in flight, which a crash may leave instead
	count    int
	nested   bool
}

// checkImage opens the log in a crash image and compares it with the model. If goOn is true, it also appends to
// it.
func (c *logCrasher) checkImage(fs fsys.FS, where string, goOn bool) {
	d, l, err := dirtest.OpenDirLog(fs, dirtest.SmallLog)
	if err != nil {
		c.t.Fatalf("%s: %v", where, err)
	}
	defer func() { _ = d.Close() }()
	defer func() { _ = l.Close() }()
	now := c.acked
	if err = now.Check(l); err != nil && c.inFlight != nil {
		now = *c.inFlight
		err2 := now.Check(l)
		if err2 != nil {
			c.t.Fatalf("%s: neither as acknowledged (%v) nor with the append in flight (%v)", where, err, err2)
		}
	} else if err != nil {
		c.t.Fatalf("%s: %v", where, err)
	}
	if !goOn {
		return
	}
	// The log must accept an append, and that append must survive another crash.
	a := wal.Append{
		State:   wal.HardState{Term: now.State.Term + 1, Vote: 3},
		Entries: []wal.Entry{{Index: uint64(len(now.Entries)) + 1, Term: now.State.Term + 1, Data: []byte(where)}},
	}
	if err := l.Append(a); err != nil {
		c.t.Fatalf("%s: %v", where, err)
	}
	d2, l2, err := dirtest.OpenDirLog(testdisk.CrashFS(unwrap(fs), 1, 0), dirtest.SmallLog)
	if err != nil {
		c.t.Fatalf("%s: after one more append: %v", where, err)
	}
	defer func() { _ = d2.Close() }()
	defer func() { _ = l2.Close() }()
	if err := now.With(a).Check(l2); err != nil {
		c.t.Fatalf("%s: after one more append: %v", where, err)
	}
}

func unwrap(fs fsys.FS) fsys.FS {
	if o, ok := fs.(*testdisk.WatchedFS); ok {
		return o.FS
	}
	return fs
}

// crash checks several crash images of this moment, which keep none, all or some of the unsynced data.
func (c *logCrasher) crash(op string) {
	c.count++
	for i, percent := range []int{0, 100, 50, 50, 20, 80} {
		where := fmt.Sprintf("crash %d (%s), %d %% (%d)", c.count, op, percent, i)
		clone := testdisk.CrashFS(c.mem, uint64(c.count*10+i), percent)
		if c.nested && c.count%5 == 0 && i == 3 {
			// Crash again at every operation of the recovery.
			again := &testdisk.WatchedFS{FS: clone}
			again.After = func(op string) {
				c.checkImage(testdisk.CrashFS(clone, uint64(c.count), 50), where+", then ("+op+")", false)
			}
			c.checkImage(again, where, false)
			continue
		}
		c.checkImage(clone, where, c.count%3 == 0)
	}
}

// After a crash at any file operation, the log opens with all acknowledged entries, and all or nothing of the
// append in flight (faults 37–43; C14).
func TestCrashEverywhere(t *testing.T) {
	testkit.Slow(t)
	for seed := range testkit.ByForm[uint64](1, 6) {
		t.Run(fmt.Sprint("seed", seed), func(t *testing.T) {
			t.Parallel()
			c := &logCrasher{t: t, mem: vfs.NewCrashableMem(), nested: true}
			fs := &testdisk.WatchedFS{FS: c.mem}
			d, l, err := dirtest.OpenDirLog(fs, dirtest.SmallLog)
			testkit.Must(t, err)
			fs.After = c.crash
			c.script(l, rand.New(rand.NewPCG(seed, 7)), 45)
			testkit.Must(t, c.acked.Check(l))
			fs.After = nil
			if l.FirstIndex() == 1 || c.count < 50 {
				t.Fatalf("the script covers too little: first index %d, %d crashes", l.FirstIndex(), c.count)
			}
			_ = l.Close()
			_ = d.Close()
		})
	}
}

// script performs random appends, votes, conflicts, cuts and calls of Prepare.
func (c *logCrasher) script(l *wal.Log, rng *rand.Rand, steps int) {
	state := wal.HardState{Term: 1, Vote: 1}
	for range steps {
		switch n := rng.IntN(10); {
		case n == 0:
			if _, err := dirtest.Prepare(l); err != nil {
				c.t.Fatal(err)
			}
		case n == 1:
			state.Term, state.Vote = state.Term+1, rng.Uint64N(3)
			c.append(l, wal.Append{State: state})
		case n <= 3 && len(c.acked.Entries) > 4:
			c.acked.Cut = max(c.acked.Cut, uint64(len(c.acked.Entries))-2)
			testkit.Must(c.t, l.Cut(c.acked.Cut))
		default:
			next := uint64(len(c.acked.Entries)) + 1
			if n == 4 && next-c.acked.Cut > 2 { // a new leader replaces a suffix
				state.Term++
				next -= 1 + rng.Uint64N(min(next-c.acked.Cut-1, 20))
			}
			a := wal.Append{State: state}
			for range 1 + rng.IntN(3) {
				data := make([]byte, rng.IntN(1<<rng.IntN(14)))
				for i := range data {
					data[i] = byte(rng.Uint32())
				}
				a.Entries = append(a.Entries, wal.Entry{Index: next, Term: state.Term, Type: uint8(rng.IntN(3)), Data: data})
				next++
			}
			c.append(l, a)
		}
	}
}

func (c *logCrasher) append(l *wal.Log, a wal.Append) {
	then := c.acked.With(a)
	c.inFlight = &then
	testkit.Must(c.t, l.Append(a))
	c.acked, c.inFlight = then, nil
}

// A node can start after a crash at any moment of creating its directory.
func TestCrashBeforeFirstAppend(t *testing.T) {
	c := &logCrasher{t: t, mem: vfs.NewCrashableMem(), nested: true}
	fs := &testdisk.WatchedFS{FS: c.mem, After: c.crash}
	d, l, err := dirtest.OpenDirLog(fs, dirtest.SmallLog)
	testkit.Must(t, err)
	if !l.Empty() || c.count < 8 {
		t.Fatalf("empty %v, %d crashes", l.Empty(), c.count)
	}
	fs.After = nil
	_ = l.Close()
	_ = d.Close()
}
