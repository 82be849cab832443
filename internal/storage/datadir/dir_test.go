package datadir_test

import (
	"errors"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/datadir"
	"github.com/oncemq/oncemq/internal/testing/dirtest"
	"github.com/oncemq/oncemq/internal/testing/testdisk"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// Open refuses a directory of another node, cluster or safety setting, and the error names the mismatch (faults
// 62, 65).
func TestForeignDirectoryIsRefused(t *testing.T) {
	mem := vfs.NewCrashableMem()
	one, two := [16]byte{1}, [16]byte{2}
	open := func(o datadir.Options) (*datadir.Dir, error) {
		o.Dir, o.FS = "/d", mem
		return datadir.Open(o)
	}
	if empty, err := datadir.Empty(mem, "/d"); err != nil || !empty {
		t.Fatalf("before: empty %v, %v", empty, err)
	}
	d, err := open(datadir.Options{Node: 3})
	testkit.Must(t, err)
	if _, err := open(datadir.Options{Node: 3}); !errors.Is(err, storage.ErrLocked) {
		t.Errorf("opened twice: %v", err)
	}
	testkit.Must(t, d.SetCluster(one, 4))
	if err := d.SetCluster(two, 5); !errors.Is(err, storage.ErrForeign) {
		t.Errorf("another cluster: %v", err)
	}
	if err := d.SetCluster(one, 3); !errors.Is(err, storage.ErrForeign) {
		t.Errorf("an older timeline: %v", err)
	}
	_ = d.Close()
	if empty, err := datadir.Empty(mem, "/d"); err != nil || empty {
		t.Fatalf("afterwards: empty %v, %v", empty, err)
	}
	for _, c := range []struct {
		o    datadir.Options
		want error
		text string
	}{
		{datadir.Options{Node: 3}, nil, ""},
		{datadir.Options{Node: 3, Cluster: one}, nil, ""},
		{datadir.Options{Node: 2}, storage.ErrForeign, "belongs to node 3, this is node 2"},
		{datadir.Options{Node: 3, Cluster: two}, storage.ErrForeign, "belongs to cluster 01"},
		{datadir.Options{Node: 3, SafetyOff: true}, storage.ErrSafety, "needs an empty directory"},
	} {
		d, err := open(c.o)
		if !errors.Is(err, c.want) || err != nil && !strings.Contains(err.Error(), c.text) {
			t.Errorf("%+v: %v", c.o, err)
		}
		if err == nil {
			if s := d.Identity(); s != (datadir.Identity{Cluster: one, Node: 3, Timeline: 4}) {
				t.Errorf("identity %+v", s)
			}
			_ = d.Close()
		}
	}
}

// Without Options.Recover, a corrupt or missing identity file is an error and is never replaced.
func TestCorruptIdentityFileIsNotReplaced(t *testing.T) {
	good := datadir.Identity{Cluster: [16]byte{9}, Node: 1, Timeline: 7, SafetyOff: true, HasLog: true}
	b := good.Encode(77)
	if s, key, err := datadir.DecodeIdentity(b, "x"); err != nil || s != good || key != 77 {
		t.Errorf("round trip: %+v, %d, %v", s, key, err)
	}
	for i := range b {
		bad := append([]byte(nil), b...)
		bad[i] ^= 4
		if _, _, err := datadir.DecodeIdentity(bad, "x"); !errors.Is(err, storage.ErrCorrupt) {
			t.Errorf("byte %d flipped: %v", i, err)
		}
		if _, _, err := datadir.DecodeIdentity(b[:i], "x"); !errors.Is(err, storage.ErrCorrupt) {
			t.Errorf("%d bytes: %v", i, err)
		}
	}
	mem := vfs.NewCrashableMem()
	d, l, err := dirtest.OpenDirLog(mem, dirtest.SmallLog)
	testkit.Must(t, err)
	_ = l.Close()
	_ = d.Close()
	testkit.Must(t, mem.Remove("/data/STAMP"))
	if _, err := datadir.Open(datadir.Options{Dir: "/data", FS: mem, Node: 1}); !errors.Is(err, storage.ErrCorrupt) {
		t.Errorf("a log without an identity file: %v", err)
	}
	if _, err := mem.Stat("/data/STAMP"); err == nil {
		t.Error("a new identity file was written over a log of unknown origin")
	}
}

// A second process cannot open the same directory (fault 63).
func TestSecondProcess(t *testing.T) {
	if dir := os.Getenv("STORE_TEST_DIR"); dir != "" {
		_, err := datadir.Open(datadir.Options{Dir: dir, Node: 1})
		if !errors.Is(err, storage.ErrLocked) {
			t.Errorf("second process: %v", err)
		}
		return
	}
	dir := t.TempDir()
	d, err := datadir.Open(datadir.Options{Dir: dir, Node: 1})
	testkit.Must(t, err)
	defer func() { _ = d.Close() }()
	cmd := exec.Command(os.Args[0], "-test.run=^TestSecondProcess$")
	cmd.Env = append(os.Environ(), "STORE_TEST_DIR="+dir)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

// The parent directories that Open creates survive a power loss too.
func TestDeepDirectorySurvives(t *testing.T) {
	fs := testdisk.NewMemFS()
	dir := "/var/lib/oncemq/node1"
	d, err := datadir.Open(datadir.Options{Dir: dir, FS: fs, Node: 1})
	testkit.Must(t, err)
	defer func() { _ = d.Close() }()
	if empty, err := datadir.Empty(testdisk.CrashFS(fs, 1, 0), dir); empty || err != nil {
		t.Errorf("after a loss of power the directory is gone: %v %v", empty, err)
	}
}

// A reserve takes its space, can be released, and is never held in part.
func TestReserveIsHeldWhollyOrNotAtAll(t *testing.T) {
	fs := &dirtest.LimitedSpace{FS: vfs.NewCrashableMem(), Left: 1 << 20}
	d, err := datadir.Open(datadir.Options{Dir: "/data", FS: fs, Node: 1})
	testkit.Must(t, err)
	defer func() { _ = d.Close() }()
	r := d.Reserve(datadir.ReserveFile)
	if r.Held() {
		t.Error("held before it is made")
	}
	if err := r.Hold(1 << 20); err != nil || !r.Held() || fs.Left != 0 {
		t.Fatalf("%v, %d left", err, fs.Left)
	}
	if again := d.Reserve(datadir.ReserveFile); !again.Held() {
		t.Error("what a former process held isn't seen")
	}
	if err := r.Release(); err != nil || r.Held() {
		t.Fatal(err)
	}
	if err := r.Hold(1 << 20); !errors.Is(err, syscall.ENOSPC) || r.Held() {
		t.Fatalf("on a full disk: %v", err)
	}
	if names, err := fs.List("/data"); err != nil || len(names) != 2 { // LOCK and STAMP
		t.Errorf("%v, %v", names, err)
	}
}

// Recoveries counts recoveries in quick succession, and treats a corrupt file as 0.
func TestRecoveriesInQuickSuccessionAreCounted(t *testing.T) {
	mem := vfs.NewCrashableMem()
	d, err := datadir.Open(datadir.Options{Dir: "/data", FS: mem, Node: 1})
	testkit.Must(t, err)
	defer func() { _ = d.Close() }()
	now := int64(1_000_000)
	for i := range 3 {
		if n := d.Recoveries(now); n != i {
			t.Errorf("%d, want %d", n, i)
		}
		testkit.Must(t, d.NoteRecovery(now))
		now += datadir.RecoveryWindow.Milliseconds()
	}
	if n := d.Recoveries(now + 1); n != 0 {
		t.Errorf("%d much later", n)
	}
	dirtest.FlipByte(t, mem, "/data/RECOVERIES", 12)
	if n := d.Recoveries(now); n != 0 {
		t.Errorf("%d of a corrupt file", n)
	}
}
