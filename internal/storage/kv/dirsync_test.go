package kv_test

import (
	"errors"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/kv"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// badDirFS fails one sync of a directory: the one that brings left to zero.
type badDirFS struct {
	vfs.FS
	left *atomic.Int32
}

type badDir struct {
	vfs.File
	left *atomic.Int32
}

func (f badDirFS) OpenDir(name string) (vfs.File, error) {
	dir, err := f.FS.OpenDir(name)
	if err != nil {
		return nil, err
	}
	return badDir{dir, f.left}, nil
}

func (d badDir) Sync() error {
	if d.left.Add(-1) == 0 {
		return syscall.EIO
	}
	return d.File.Sync()
}

func TestFailedSyncOfADirectoryFailsOpenOrCheckpoint(t *testing.T) {
	for failing := int32(1); ; failing++ {
		files := badDirFS{vfs.NewMem(), new(atomic.Int32)}
		files.left.Store(failing)
		s, err := kv.Open(files, "/", kv.StateOptions{SpillInApply: true})
		if err == nil {
			_, err = s.Checkpoint("/copy")
			testkit.Must(t, s.Close())
		}
		if files.left.Load() > 0 {
			testkit.Must(t, err)
			return
		}
		if !errors.Is(err, syscall.EIO) {
			t.Fatalf("sync %d has failed, and the result is %v", failing, err)
		}
	}
}

func TestFailedSyncOfTheStatesDirectoryIsFatal(t *testing.T) {
	files := badDirFS{vfs.NewMem(), new(atomic.Int32)}
	fatal := make(chan error, 1)
	s, err := kv.Open(files, "/", kv.StateOptions{Fatal: func(err error) {
		fatal <- err
		select {} // like an exit
	}})
	testkit.Must(t, err)
	testkit.Must(t, s.Apply(nil, 1))
	files.left.Store(1)
	go func() { fatal <- s.Flush() }()
	if err := <-fatal; !errors.Is(err, storage.ErrDisk) || !strings.Contains(err.Error(), "syncing its directory") {
		t.Fatal(err)
	}
}
