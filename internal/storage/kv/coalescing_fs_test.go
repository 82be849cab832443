package kv

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/oncemq/oncemq/internal/storage/fsys"
	"github.com/oncemq/oncemq/internal/testing/testdisk"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// Synced data survives a power loss, including the rest that did not fill a whole write.
func TestCoalescedWritesAreSynced(t *testing.T) {
	for name, sync := range map[string]func(vfs.File) error{"Sync": vfs.File.Sync, "SyncData": vfs.File.SyncData} {
		disk := vfs.NewCrashableMem()
		f, err := coalescingFS{disk}.Create("/1.sst", vfs.WriteCategoryUnspecified)
		testkit.Must(t, err)
		want := make([]byte, 3*coalesceBytes+5)
		rand.NewChaCha8([32]byte{}).Read(want)
		for _, piece := range [][]byte{want[:7], want[7 : 2*coalesceBytes+9], want[2*coalesceBytes+9:]} {
			if n, err := f.Write(bytes.Clone(piece)); n != len(piece) || err != nil {
				t.Fatal(n, err)
			}
		}
		testkit.Must(t, errors.Join(sync(f), fsys.SyncDir(disk, "/")))
		left, err := disk.CrashClone(vfs.CrashCloneCfg{}).Open("/1.sst")
		testkit.Must(t, err)
		if got, err := io.ReadAll(left); err != nil || !bytes.Equal(got, want) {
			t.Errorf("%s: %d bytes of %d, %v", name, len(got), len(want), err)
		}
	}
}

// A buffered write that fails is reported by the next sync, and by every later call.
func TestCoalescedWriteErrorIsFinal(t *testing.T) {
	failed := false
	once := testdisk.FaultFS(vfs.NewMem(), func(_ string, bytes int) (fault testdisk.Fault) {
		if bytes > 0 && !failed {
			failed, fault.Err = true, syscall.EIO
		}
		return fault
	})
	f, err := coalescingFS{once}.Create("1.sst", vfs.WriteCategoryUnspecified)
	testkit.Must(t, err)
	if _, err := f.Write([]byte("held")); err != nil {
		t.Fatal(err)
	}
	for i, call := range []func() error{f.Sync, f.SyncData, f.Close} {
		if err := call(); !errors.Is(err, syscall.EIO) {
			t.Errorf("call %d: %v", i, err)
		}
	}
}
