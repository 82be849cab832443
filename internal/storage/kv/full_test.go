package kv_test

import (
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/datadir"
	"github.com/oncemq/oncemq/internal/storage/fsys"
	"github.com/oncemq/oncemq/internal/storage/kv"
	"github.com/oncemq/oncemq/internal/testing/dirtest"
	"github.com/oncemq/oncemq/internal/testing/testdisk"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// failWhileFull returns a view of fs whose writes fail with ENOSPC while full is set.
func failWhileFull(fs fsys.FS, full *atomic.Bool) fsys.FS {
	return testdisk.FaultFS(fs, func(_ string, bytes int) testdisk.Fault {
		if full.Load() && bytes > 0 {
			return testdisk.Fault{Err: syscall.ENOSPC, Bytes: bytes / 3}
		}
		return testdisk.Fault{}
	})
}

// waits lets the test control StateOptions.Wait.
type waits struct {
	came  chan error
	again chan bool
}

func (w waits) wait(err error) bool {
	w.came <- err
	return <-w.again
}

// A flush on a full disk waits while Apply and Get keep working, and completes without loss once there is
// space. Meanwhile Flush returns ErrFull, and Close does not block (fault 49).
func TestFlushWaitsForDiskSpace(t *testing.T) {
	var full atomic.Bool
	w := waits{make(chan error), make(chan bool)}
	mem := vfs.NewCrashableMem()
	fs := failWhileFull(mem, &full)
	fatal := func(err error) { t.Errorf("fatal: %v", err) }
	d, err := datadir.Open(datadir.Options{Dir: "/data", FS: fs, Node: 1})
	testkit.Must(t, err)
	s, err := d.OpenState(kv.StateOptions{Wait: w.wait, Fatal: fatal})
	testkit.Must(t, err)
	apply := func(from, to uint64) {
		for i := from; i <= to; i++ {
			var b kv.Batch
			b.Put(fmt.Appendf(nil, "key %d", i), make([]byte, 1000))
			testkit.Must(t, s.Apply(&b, i))
		}
	}
	apply(1, 10)
	full.Store(true)
	flushed := make(chan error, 1)
	go func() { flushed <- s.Flush() }()
	if err := <-w.came; !errors.Is(err, syscall.ENOSPC) {
		t.Fatal(err)
	}
	if err := <-flushed; !errors.Is(err, storage.ErrFull) {
		t.Fatalf("a flush on a full disk: %v", err)
	}
	for range 3 {
		w.again <- true
		<-w.came
	}
	apply(11, 20)
	if err := s.Flush(); !errors.Is(err, storage.ErrFull) {
		t.Fatalf("another flush on a full disk: %v", err)
	}
	if _, ok, err := s.Get([]byte("key 3"), nil); !ok || err != nil {
		t.Fatal(ok, err)
	}
	full.Store(false)
	w.again <- true
	for {
		err := s.Flush()
		if err == nil {
			break
		}
		if !errors.Is(err, storage.ErrFull) {
			t.Fatal(err)
		}
	}
	if at, err := s.DurableIndex(); at != 20 || err != nil {
		t.Fatal(at, err)
	}
	apply(21, 30)
	full.Store(true)
	go func() { flushed <- s.Flush() }()
	<-w.came
	<-flushed
	w.again <- false // the process is about to exit
	closed := make(chan error, 1)
	go func() { closed <- errors.Join(s.Close(), d.Close()) }()
	select {
	case err := <-closed:
		testkit.Must(t, err)
	case <-time.After(testkit.Patience):
		t.Fatal("the state doesn't close on a full disk")
	}
	full.Store(false)
	_, s2 := dirtest.OpenState(t, testdisk.CrashFS(mem, 1, 50), kv.StateOptions{Fatal: fatal})
	if at := s2.AppliedIndex(); at != 20 {
		t.Errorf("what was flushed ends at %d", at)
	}
}

// Pebble holds a lock while it writes its manifest. The calls that free space must not need that lock.
func TestStateAnswersWhileItsManifestWaitsForSpace(t *testing.T) {
	var full atomic.Bool
	w := waits{make(chan error), make(chan bool)}
	fs := testdisk.FaultFS(vfs.NewMem(), func(name string, bytes int) testdisk.Fault {
		if full.Load() && bytes > 0 && strings.Contains(name, "MANIFEST") {
			return testdisk.Fault{Err: syscall.ENOSPC}
		}
		return testdisk.Fault{}
	})
	s, err := kv.Open(fs, "/", kv.StateOptions{Wait: w.wait})
	testkit.Must(t, err)
	testkit.Must(t, s.Apply(nil, 1))
	testkit.Must(t, s.Flush())
	testkit.Must(t, s.Apply(nil, 2))
	full.Store(true)
	if err := s.Flush(); !errors.Is(err, storage.ErrFull) {
		t.Fatalf("a flush on a full disk: %v", err)
	}
	<-w.came
	var size int64
	var copyErr error
	answered := make(chan error, 1)
	go func() {
		size = s.SizeBytes()
		s.Report()
		_, copyErr = s.Checkpoint("/copy")
		answered <- errors.Join(s.Clean(true), s.Clean(true)) // the second call sweeps
	}()
	select {
	case err := <-answered:
		testkit.Must(t, err)
	case <-time.After(testkit.Patience):
		t.Fatal("a call waits for the manifest")
	}
	if size == 0 || !errors.Is(copyErr, storage.ErrFull) {
		t.Errorf("the state has %d bytes, and copying it gives %v", size, copyErr)
	}
	full.Store(false)
	w.again <- true
	testkit.Must(t, s.Close())
}
