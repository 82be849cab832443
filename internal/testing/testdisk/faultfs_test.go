package testdisk_test

import (
	"errors"
	"strings"
	"syscall"
	"testing"

	"github.com/oncemq/oncemq/internal/storage/wal"
	"github.com/oncemq/oncemq/internal/testing/dirtest"
	"github.com/oncemq/oncemq/internal/testing/testdisk"
)

// After a failed write or sync, the log reports the error and keeps its earlier entries. After a sync that
// lies, it loses an acknowledged entry.
func TestFaultFS(t *testing.T) {
	for _, c := range []struct {
		name  string
		fault testdisk.Fault
		write bool // the fault hits the write, and otherwise the sync
		err   error
		last  uint64 // last index after a power loss
	}{
		{"no write", testdisk.Fault{Err: syscall.EIO}, true, syscall.EIO, 2},
		{"half a write", testdisk.Fault{Err: syscall.EIO, Bytes: 20}, true, syscall.EIO, 2},
		{"no sync", testdisk.Fault{Err: syscall.EIO}, false, syscall.EIO, 2},
		{"sync lies", testdisk.Fault{Lie: true}, false, nil, 2},
		{"none", testdisk.Fault{}, false, nil, 3},
	} {
		t.Run(c.name, func(t *testing.T) {
			mem, fault := testdisk.NewMemFS(), testdisk.Fault{}
			fs := testdisk.FaultFS(mem, func(name string, bytes int) testdisk.Fault {
				if strings.HasSuffix(name, ".seg") && (bytes > 0) == c.write {
					return fault
				}
				return testdisk.Fault{}
			})
			d, l, err := dirtest.OpenDirLog(fs, dirtest.SmallLog)
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = d.Close() }()
			defer func() { _ = l.Close() }()
			dirtest.MustAppend(t, l, wal.Append{State: wal.HardState{Term: 1}, Entries: dirtest.MakeEntries(1, 2, 1, 100)})
			fault = c.fault
			if err := l.Append(wal.Append{Entries: dirtest.MakeEntries(3, 3, 1, 100)}); !errors.Is(err, c.err) {
				t.Fatalf("append: %v, want %v", err, c.err)
			}
			d2, l2, err := dirtest.OpenDirLog(testdisk.CrashFS(mem, 1, 0), dirtest.SmallLog)
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = d2.Close() }()
			defer func() { _ = l2.Close() }()
			if l2.LastIndex() != c.last {
				t.Errorf("after a loss of power the log ends at %d, want %d", l2.LastIndex(), c.last)
			}
		})
	}
}
