package fsys

import (
	"errors"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

// always returns the real file system, in which one kind of call fails, and the number of those calls.
func always(kind errorfs.OpKind, errno syscall.Errno) (files FS, calls *int) {
	calls = new(int)
	return Tolerant(errorfs.Wrap(vfs.Default, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind != kind {
			return nil
		}
		*calls++
		return errno
	}))), calls
}

func TestDirectoryThatCannotBeSyncedHasItsFileSystemSynced(t *testing.T) {
	for errno, want := range map[syscall.Errno]error{syscall.EINVAL: nil, syscall.EIO: syscall.EIO} {
		files, calls := always(errorfs.OpFileSync, errno)
		if err := SyncDir(files, "/dev"); !errors.Is(err, want) || *calls != 1 { // /dev has nothing to write
			t.Errorf("%v: %v after %d calls, want %v after one", errno, err, *calls, want)
		}
	}
}

func TestFailedSyncIsNotRepeated(t *testing.T) {
	for _, errno := range []syscall.Errno{syscall.EIO, syscall.ENOSPC, syscall.ENOMEM, syscall.EINVAL} {
		files, calls := always(errorfs.OpFileSyncData, errno)
		f, err := files.Create(t.TempDir()+"/f", WriteCategoryUnspecified)
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(f.SyncData(), f.Close()); !errors.Is(err, errno) || *calls != 1 {
			t.Errorf("%v: %v after %d calls", errno, err, *calls)
		}
	}
}

func TestLastingLackOfDescriptorsIsReported(t *testing.T) {
	t.Parallel()
	files, calls := always(errorfs.OpOpen, syscall.EMFILE)
	if _, err := files.Open(t.TempDir()); !IsOutOfFiles(err) || *calls != shortageTries {
		t.Errorf("%v after %d calls", err, *calls)
	}
}
