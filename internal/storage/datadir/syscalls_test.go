package datadir_test

import (
	"errors"
	"io/fs"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/datadir"
	"github.com/oncemq/oncemq/internal/storage/fsys"
	"github.com/oncemq/oncemq/internal/storage/kv"
	"github.com/oncemq/oncemq/internal/testing/dirtest"
	"github.com/oncemq/oncemq/internal/testing/testdisk"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// failing returns a view of files in which the calls that fails picks return errno.
func failing(files fsys.FS, errno syscall.Errno, fails func(errorfs.Op) bool) fsys.FS {
	return errorfs.Wrap(files, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if fails(op) {
			return &fs.PathError{Op: "injected", Path: op.Path, Err: errno}
		}
		return nil
	}))
}

func kinds(all ...errorfs.OpKind) func(errorfs.Op) bool {
	return func(op errorfs.Op) bool { return slices.Contains(all, op.Kind) }
}

// everyOther picks the first, third, ... of the calls that fails picks, for each kind and file.
func everyOther(fails func(errorfs.Op) bool) func(errorfs.Op) bool {
	var mu sync.Mutex
	failed := map[errorfs.Op]bool{}
	return func(op errorfs.Op) bool {
		mu.Lock()
		defer mu.Unlock()
		failed[op] = fails(op) && !failed[op]
		return failed[op]
	}
}

func setTerm(m *datadir.Manifest, _ *kv.State) error {
	m.Term = 1
	return nil
}

func TestStorageWorksDespiteHarmlessErrors(t *testing.T) {
	testkit.Slow(t)
	link, reserve := kinds(errorfs.OpLink), kinds(errorfs.OpFilePreallocate)
	interruptible := kinds(errorfs.OpFilePreallocate, errorfs.OpFileSyncData, errorfs.OpFileSyncTo, errorfs.OpLock,
		errorfs.OpGetDiskUsage)
	var opens atomic.Int32
	someOpens := func(op errorfs.Op) bool {
		return kinds(errorfs.OpOpen, errorfs.OpOpenDir, errorfs.OpCreate, errorfs.OpList)(op) && opens.Add(1)%20 == 0
	}
	for name, c := range map[string]struct {
		errno syscall.Errno
		fails func(errorfs.Op) bool
	}{
		"no hard links": {syscall.EPERM, link}, "links forbidden": {syscall.EACCES, link},
		"links unknown": {syscall.EOPNOTSUPP, link}, "too many links": {syscall.EMLINK, link},
		"another device": {syscall.EXDEV, link}, "interrupted": {syscall.EINTR, everyOther(interruptible)},
		"no fallocate": {syscall.EOPNOTSUPP, reserve}, "fallocate forbidden": {syscall.EPERM, reserve},
		"no sync_file_range": {syscall.ENOSYS, kinds(errorfs.OpFileSyncTo)},
		"out of descriptors": {syscall.EMFILE, someOpens}, "out of kernel memory": {syscall.ENOMEM, someOpens},
		"full directory": {syscall.ENOSPC, func(op errorfs.Op) bool {
			return op.Kind == errorfs.OpRename && strings.HasSuffix(op.Path, ".seg")
		}},
	} {
		t.Run(name, func(t *testing.T) { catchUp(t, fsys.Tolerant(failing(vfs.NewMem(), c.errno, c.fails))) })
	}
}

// catchUp fills one directory, and brings a second one up to date with a checkpoint of it.
func catchUp(t *testing.T, files fsys.FS) {
	ahead := dirtest.OpenBulk(t, files, "/ahead")
	for n := uint64(0); n < 60; n += 10 {
		ahead.Insert(n, n+10)
		ahead.Commit(make([]byte, 30<<10), func(*kv.Batch) {}) // a segment that the state does not share
		ahead.Cut()
	}
	checkpoint, err := ahead.D.MakeCheckpoint(ahead.S, setTerm)
	ahead.Must(err)
	lagging := dirtest.OpenBulk(t, files, "/lagging")
	lagging.Must((&dirtest.Source{Checkpoint: checkpoint}).FetchAll(lagging.D, 32<<10))
	lagging.Close()
	dirtest.OpenBulk(t, files, "/lagging").Holds(dirtest.Numbers(0, 60)...)
}

// readAll opens a directory and reads all of it, in every way that a node and fsck do.
func readAll(files fsys.FS) (errs []error) {
	x, err := datadir.Inspect(datadir.InspectOptions{Dir: "/data", FS: files})
	errs = append(errs, err)
	if err == nil {
		if len(x.Corruption) > 0 {
			errs = append(errs, storage.ErrCorrupt, errors.New(x.Corruption[0].What))
		}
		errs = append(errs, x.Close())
	}
	var o dirtest.Opened
	defer o.Close()
	if o.D, err = datadir.Open(datadir.Options{Dir: "/data", FS: files, Node: 1}); err != nil {
		return append(errs, err)
	}
	_, err = o.D.Voters()
	errs = append(errs, err)
	if o.L, err = o.D.OpenLog(dirtest.SmallLog); err != nil {
		return append(errs, err)
	}
	_, err = o.L.Entries(nil, o.L.FirstIndex(), o.L.LastIndex()+1, 0)
	errs = append(errs, err, o.L.Scrub(dirtest.Unpaced))
	opts, background := dirtest.SmallState, make(chan error, 100)
	opts.Fatal = func(err error) { background <- err }
	if o.S, err = o.D.OpenState(opts); err != nil {
		return append(errs, err)
	}
	_, _, err = o.S.Get(dirtest.BulkKey(3), nil)
	errs = append(errs, err, o.S.Iterate(dirtest.BulkPrefix, func(_, _ []byte) bool { return true }))
	_, err = o.D.MakeCheckpoint(o.S, setTerm)
	errs = append(errs, err, o.S.Scrub(dirtest.Unpaced))
	for o.Close(); len(background) > 0; {
		errs = append(errs, <-background)
	}
	return errs
}

// Each read in turn fails once, or every third in the fast form. A node that took the error for corruption would give
// up data that is intact.
func TestOnlyErrorsAboutTheDataCountAsCorruption(t *testing.T) {
	testkit.Slow(t)
	intact := vfs.NewCrashableMem()
	b := dirtest.OpenBulk(t, intact, "/data")
	b.Insert(0, 4)
	b.Must(b.S.Flush())
	b.Close()
	failNth := func(nth int32, errno syscall.Errno) (reached bool, err error) {
		var reads atomic.Int32
		err = errors.Join(readAll(failing(testdisk.CrashFS(intact, 0, 100), errno, func(op errorfs.Op) bool {
			return op.Kind.ReadOrWrite() == errorfs.OpIsRead && reads.Add(1) == nth
		}))...)
		return reads.Load() >= nth, err
	}
	harmless := []syscall.Errno{syscall.EMFILE, syscall.ENOMEM, syscall.EACCES, syscall.ESTALE}
	unreadable, corrupt := 0, 0
	stride := testkit.ByForm(3, 1)
	for nth, more := int32(1), true; more; nth += int32(stride) {
		var err error
		errno := harmless[int(nth)%len(harmless)]
		if more, err = failNth(nth, errno); errors.Is(err, storage.ErrCorrupt) || !more && err != nil {
			t.Errorf("read %d fails with %q: %v", nth, errno, err)
		}
		if errors.Is(err, storage.ErrUnreadable) {
			unreadable++
		}
		if nth%10 == 0 {
			if _, err = failNth(nth, syscall.EIO); errors.Is(err, storage.ErrCorrupt) {
				corrupt++
			}
		}
	}
	if unreadable < 50/stride || corrupt < 5/stride {
		t.Errorf("only %d reads were reported as unreadable, and %d with EIO as corrupt", unreadable, corrupt)
	}
}

func TestFetchDoesNotTrustAFileWhoseSyncFailed(t *testing.T) {
	src, disk := newSource(t), testdisk.NewCrashDisk()
	old := dirtest.NewTarget(t, disk)
	failed := false
	o, err := dirtest.Start(testdisk.FaultFS(disk, func(name string, bytes int) testdisk.Fault {
		if failed || bytes > 0 || !strings.Contains(name, "fetch") || !strings.HasSuffix(name, ".sst") {
			return testdisk.Fault{}
		}
		failed = true
		return testdisk.Fault{Err: syscall.EIO}
	}))
	testkit.Must(t, err)
	defer o.Close()
	if err := src.FetchAll(o.D, 32<<10); !errors.Is(err, syscall.EIO) {
		t.Fatalf("the first attempt: %v", err)
	}
	testkit.Must(t, src.FetchAll(o.D, 32<<10))
	after, err := dirtest.Start(disk.CrashKeeping(0, nil))
	testkit.Must(t, err)
	defer after.Close()
	if isNew, err := after.CheckGeneration(old, src.Values); err != nil || !isNew {
		t.Errorf("the checkpoint did not survive a power loss: %v", err)
	}
}

func TestLockErrorsNameTheirCause(t *testing.T) {
	for want, causes := range map[string][]error{
		"in use by another process": {syscall.EAGAIN, syscall.EACCES},
		"must be writable":          {&fs.PathError{Op: "open", Err: syscall.EACCES}, syscall.EROFS},
		"must support POSIX locks":  {syscall.ENOLCK},
	} {
		for _, cause := range causes {
			files := errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
				if op.Kind == errorfs.OpLock {
					return cause
				}
				return nil
			}))
			_, err := datadir.Open(datadir.Options{Dir: "/data", FS: files, Node: 1})
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%v: got %v, want %q", cause, err, want)
			}
		}
	}
}
