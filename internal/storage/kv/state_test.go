package kv_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/datadir"
	"github.com/oncemq/oncemq/internal/storage/fsys"
	"github.com/oncemq/oncemq/internal/storage/kv"
	"github.com/oncemq/oncemq/internal/testing/dirtest"
	"github.com/oncemq/oncemq/internal/testing/testdisk"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// After a crash at any moment, the state is exactly that of one applied index, which is at least the
// DurableIndex [6.1, 6.2].
func TestStateCrash(t *testing.T) {
	mem := vfs.NewCrashableMem()
	_, s := dirtest.OpenState(t, mem, kv.StateOptions{MemTableBytes: 512 << 10})
	b := s.NewBatch()

	var want [][]byte // want[i] is the digest of the state at applied index i
	digest := func(s *kv.State) []byte {
		var sum []byte
		if err := s.Iterate([]byte{0, 0}, func(k, v []byte) bool {
			sum = binary.LittleEndian.AppendUint32(append(sum, k[2:]...), uint32(len(v)))
			return true
		}); err != nil {
			t.Fatal(err)
		}
		return sum
	}
	want = append(want, nil)
	key := func(i uint64) []byte { return fmt.Appendf([]byte{0, 0}, "%06d", i) }
	rose := map[uint64]bool{}
	for i := uint64(1); i <= 600; i++ {
		b.Put(key(i), bytes.Repeat([]byte{byte(i)}, 3000))
		if i > 5 {
			b.Delete(key(i - 5))
		}
		if i%50 == 0 {
			b.DeleteRange(key(i-20), key(i-2))
		}
		testkit.Must(t, s.Apply(b, i))
		want = append(want, digest(s))
		if i%10 != 0 {
			continue
		}
		durable, err := s.DurableIndex()
		testkit.Must(t, err)
		d2, err := datadir.Open(datadir.Options{Dir: "/data", FS: testdisk.CrashFS(mem, i, int(i/10%3)*50), Node: 1})
		testkit.Must(t, err)
		s2, err := d2.OpenState(kv.StateOptions{})
		testkit.Must(t, err)
		applied := s2.AppliedIndex()
		if applied < durable || applied > i {
			t.Fatalf("after a crash at %d: applied index %d, durable was %d", i, applied, durable)
		}
		if !bytes.Equal(digest(s2), want[applied]) {
			t.Fatalf("after a crash at %d: the state is not that of applied index %d", i, applied)
		}
		rose[applied] = true
		s2.Close()
		d2.Close()
	}
	if len(rose) < 3 {
		t.Errorf("flushed too rarely to show anything: %v", rose)
	}
}

// Get and Iterate return the applied keys, and Apply empties the batch.
func TestStateReads(t *testing.T) {
	_, s := dirtest.OpenState(t, vfs.NewCrashableMem(), kv.StateOptions{})
	b := s.NewBatch()

	for _, k := range []string{"a", "ab", "abc", "b", "\xff\xfe"} {
		b.Put([]byte(k), []byte("value of "+k))
	}
	if b.Empty() || b.Len() < 20 {
		t.Error("the batch is reported as empty")
	}
	testkit.Must(t, s.Apply(b, 1))
	if !b.Empty() {
		t.Error("the batch is not empty after Apply")
	}
	if v, ok, err := s.Get([]byte("ab"), []byte("> ")); string(v) != "> value of ab" || !ok || err != nil {
		t.Errorf("get: %q %v %v", v, ok, err)
	}
	if v, ok, err := s.Get([]byte("abd"), nil); len(v) != 0 || ok || err != nil {
		t.Errorf("get of nothing: %q %v %v", v, ok, err)
	}
	for _, c := range []struct {
		prefix string
		limit  int
		want   string
	}{{"a", 9, "a ab abc "}, {"a", 2, "a ab "}, {"ab", 9, "ab abc "}, {"\xff\xfe", 9, "\xff\xfe "}, {"c", 9, ""}} {
		got := ""
		err := s.Iterate([]byte(c.prefix), func(k, v []byte) bool {
			got += string(k) + " "
			c.limit--
			return c.limit > 0
		})
		if err != nil || got != c.want {
			t.Errorf("prefix %q: %q, %v", c.prefix, got, err)
		}
	}
	if end := kv.PrefixEnd([]byte{1, 0xFF, 0xFF}); !bytes.Equal(end, []byte{2}) {
		t.Errorf("end of a prefix: %x", end)
	}
	if end := kv.PrefixEnd([]byte{0xFF, 0xFF}); end != nil {
		t.Errorf("end of the last prefix: %x", end)
	}
}

// A failed background flush is fatal [6.1].
func TestFailedFlushIsFatal(t *testing.T) {
	mem := vfs.NewCrashableMem()
	fs := &createFails{FS: mem}
	d, err := datadir.Open(datadir.Options{Dir: "/data", FS: fs, Node: 1})
	testkit.Must(t, err)
	defer d.Close()
	fatal := make(chan error, 100)
	s, err := d.OpenState(kv.StateOptions{Fatal: func(err error) {
		fs.fail.Store(false) // Pebble retries the flush, so let it succeed
		fatal <- err
	}})
	testkit.Must(t, err)
	defer s.Close()
	fs.fail.Store(true)
	testkit.Must(t, s.Apply(nil, 1))
	testkit.Must(t, s.Flush())
	if err := <-fatal; !errors.Is(err, storage.ErrDisk) {
		t.Errorf("fatal error: %v", err)
	}
}

// createFails fails to create files while fail is set.
type createFails struct {
	fsys.FS
	fail atomic.Bool
}

func (fs *createFails) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	if fs.fail.Load() {
		return nil, errors.New("EIO")
	}
	return fs.FS.Create(name, c)
}

// With SpillInApply, a full buffer is in Pebble when Apply returns, and no change is lost.
func TestSpillInApply(t *testing.T) {
	_, s := dirtest.OpenState(t, vfs.NewCrashableMem(), kv.StateOptions{SpillInApply: true})
	b := s.NewBatch()
	key := func(i uint64) []byte { return fmt.Appendf([]byte{0, 0}, "%06d", i) }
	var spilled []uint64
	for i := uint64(1); i <= 300; i++ {
		b.Put(key(i), make([]byte, 10<<10))
		testkit.Must(t, s.Apply(b, i))
		if got, err := s.ReadApplied(&pebble.IterOptions{}); err != nil {
			t.Fatal(err)
		} else if got == i {
			spilled = append(spilled, i)
		}
	}
	// Each entry adds 10 KiB, and a spill happens every 1 MiB.
	if len(spilled) != 2 || spilled[1] != 2*spilled[0] {
		t.Errorf("spilled at %v", spilled)
	}
	n := 0
	if err := s.Iterate([]byte{0, 0}, func(_, _ []byte) bool { n++; return true }); err != nil || n != 300 {
		t.Errorf("%d keys, %v", n, err)
	}
}

// A state in a newer Pebble format is refused with ErrVersion.
func TestStateVersion(t *testing.T) {
	mem := vfs.NewCrashableMem()
	d, err := datadir.Open(datadir.Options{Dir: "/data", FS: mem, Node: 1})
	testkit.Must(t, err)
	defer d.Close()
	s, err := d.OpenState(kv.StateOptions{})
	testkit.Must(t, err)
	s.Close()
	f, err := mem.Create("/data/state/marker.format-version.000900.999", vfs.WriteCategoryUnspecified)
	testkit.Must(t, err)
	f.Close()
	if _, err := d.OpenState(kv.StateOptions{}); !errors.Is(err, storage.ErrVersion) {
		t.Errorf("a newer format: %v", err)
	}
}

// Tables that a range deletion covers are dropped soon after a flush, without being rewritten.
func TestDeletedRangesFreeTheDisk(t *testing.T) {
	testkit.Slow(t)
	_, s := dirtest.OpenState(t, vfs.NewMem(), kv.StateOptions{})
	b := s.NewBatch()
	body := bytes.Repeat([]byte("x"), 1000)
	key := func(i int) []byte { return binary.BigEndian.AppendUint64([]byte{0, 0, 0x80}, uint64(i)) }
	const n = 60_000
	for i := range n {
		b.Insert(key(i), body)
		if i%100 == 99 {
			testkit.Must(t, s.Apply(b, uint64(i)))
		}
	}
	if err := errors.Join(s.Flush(), s.Compact()); err != nil {
		// empty level 0, whose last few tables would wait for the next compaction
		t.Fatal(err)
	}
	size := func() uint64 { return s.DB().Metrics().DiskSpaceUsage() }
	if size() < n*1000 {
		t.Fatalf("%d bytes on disk for %d messages of 1 KB", size(), n)
	}
	for i := 0; i < n; i += 1000 {
		b.DeleteRange(key(i), key(i+1000))
		testkit.Must(t, s.Apply(b, uint64(n+i)))
	}
	testkit.Must(t, s.Flush())
	if !testkit.Eventually(func() bool { return size() <= n*1000/4 }) {
		t.Fatalf("%d bytes on disk after the deletion:\n%s", size(), s.Report())
	}
}
