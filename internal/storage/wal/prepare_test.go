package wal_test

import (
	"errors"
	"path"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/fsys"
	"github.com/oncemq/oncemq/internal/storage/wal"
	"github.com/oncemq/oncemq/internal/testing/bubble"
	"github.com/oncemq/oncemq/internal/testing/dirtest"
	"github.com/oncemq/oncemq/internal/testing/testdisk"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

const (
	preparedSegmentBytes = 4 << 20
	bodyBytes            = 64 << 10
)

// preparedLog is a log on a disk that counts the bytes written.
type preparedLog struct {
	*wal.Log
	t       *testing.T
	disk    fsys.FS
	written atomic.Int64
	// onSync, if set, decides the result of each sync of the second segment.
	onSync func() error
	// syncTime is how long a sync takes on the fake clock of a bubble.
	syncTime time.Duration
}

func newPreparedLog(t *testing.T, opts wal.LogOptions) *preparedLog {
	l := &preparedLog{t: t}
	l.disk = testdisk.FaultFS(testdisk.NewCrashDisk(), func(name string, bytes int) testdisk.Fault {
		l.written.Add(int64(bytes))
		if bytes == 0 {
			time.Sleep(l.syncTime)
		}
		if bytes == 0 && l.onSync != nil && path.Base(name) == wal.SegmentName(2) {
			return testdisk.Fault{Err: l.onSync()}
		}
		return testdisk.Fault{}
	})
	d, log, err := dirtest.OpenDirLog(l.disk, opts)
	testkit.Must(t, err)
	t.Cleanup(func() { _, _ = log.Close(), d.Close() })
	l.Log = log
	return l
}

func (l *preparedLog) add(bytes int) error {
	next := l.LastIndex() + 1
	return l.Append(wal.Append{State: wal.HardState{Term: 1}, Entries: dirtest.MakeEntries(next, next, 1, bytes)})
}

func (l *preparedLog) addMany(count, bytes int) {
	l.t.Helper()
	for range count {
		testkit.Must(l.t, l.add(bytes))
	}
}

// prepareIfDue does what a node's goroutine does, and returns the bytes that it has written.
func (l *preparedLog) prepareIfDue() int64 {
	l.t.Helper()
	before := l.written.Load()
	select {
	case <-l.NextDue():
		for more := true; more; {
			var err error
			more, err = l.PrepareNext()
			testkit.Must(l.t, err)
		}
	default:
	}
	return l.written.Load() - before
}

func (l *preparedLog) activeLength() int64 {
	info, err := l.disk.Stat(l.ActivePath())
	testkit.Must(l.t, err)
	return info.Size()
}

func TestGrowingBacklogOverwritesOnlyZeros(t *testing.T) {
	l := newPreparedLog(t, wal.LogOptions{SegmentBytes: preparedSegmentBytes})
	for l.LastSeq() < 4 {
		l.addMany(1, bodyBytes)
		if length := l.activeLength(); length != preparedSegmentBytes {
			t.Fatalf("segment %d takes appends with a length of %d", l.LastSeq(), length)
		}
		if zeros := l.prepareIfDue(); zeros > 1<<20 {
			t.Fatalf("one append has caused %d bytes of zeros", zeros)
		}
	}
	wantEntries(t, l.Log, dirtest.MakeEntries(1, l.LastIndex(), 1, bodyBytes))
}

// A node cuts its log each time that four segments are full.
func TestLogThatIsCutRegularlyNeedsNoMoreZeros(t *testing.T) {
	l := newPreparedLog(t, wal.LogOptions{SegmentBytes: 1 << 20})
	for l.LastSeq() < 20 {
		l.addMany(1, bodyBytes)
		if zeros := l.prepareIfDue(); zeros > 0 && l.LastSeq() > 6 {
			t.Fatalf("%d bytes of zeros were written beside segment %d", zeros, l.LastSeq())
		}
		if live := l.Live(); len(live) > 4 && live[4].End() > 1<<19 {
			testkit.Must(t, l.Cut(l.LastIndex()))
		}
	}
}

func TestNextSegmentIsNotPreparedWhereThatDoesNotPay(t *testing.T) {
	for name, c := range map[string]struct {
		opts         wal.LogOptions
		count, bytes int
		lowSpace     bool
	}{
		"little use":   {opts: wal.LogOptions{SegmentBytes: 4 << 20}, count: 5, bytes: bodyBytes},
		"huge appends": {opts: wal.LogOptions{SegmentBytes: 16 << 20}, count: 8, bytes: 1 << 20},
		"far behind":   {opts: wal.LogOptions{SegmentBytes: 24 << 20}, count: 300, bytes: bodyBytes},
		"low space":    {opts: wal.LogOptions{SegmentBytes: 4 << 20}, count: 30, bytes: bodyBytes, lowSpace: true},
		"no allowance": {
			opts:  wal.LogOptions{SegmentBytes: 4 << 20, NewSegmentLimit: func() int64 { return 3 << 20 }},
			count: 30, bytes: bodyBytes,
		},
	} {
		l := newPreparedLog(t, c.opts)
		l.SetLowDiskSpace(c.lowSpace)
		l.addMany(c.count, c.bytes)
		zeros := l.prepareIfDue()
		if names, err := l.disk.List(l.Path()); zeros > 0 || len(names) != 1 {
			t.Errorf("%s: %d bytes of zeros, and the files %v: %v", name, zeros, names, err)
		}
	}
}

func TestLargeAppendsGetZerosOnlyWhereNewBlocksAreSlow(t *testing.T) {
	for _, c := range []struct {
		sync      time.Duration
		bytes     int
		wantZeros bool
	}{
		{3 * time.Millisecond, bodyBytes, true},
		{300 * time.Microsecond, bodyBytes, false},
		{300 * time.Microsecond, 16 << 10, true},
	} {
		bubble.Test(t, func(t *testing.T) {
			l := newPreparedLog(t, wal.LogOptions{SegmentBytes: 16 << 20, Synced: func(time.Duration) {}})
			l.syncTime = c.sync
			l.addMany(4<<20/c.bytes, c.bytes)
			l.syncTime = 5 * time.Millisecond // a busy moment changes nothing
			l.addMany(5, c.bytes)
			if zeros := l.prepareIfDue(); (zeros > 0) != c.wantZeros {
				t.Errorf("%+v: %d bytes of zeros", c, zeros)
			}
		})
	}
}

func TestSlowLogRecyclesASegmentInsteadOfWritingZeros(t *testing.T) {
	l := newPreparedLog(t, wal.LogOptions{SegmentBytes: preparedSegmentBytes})
	l.addMany(1, bodyBytes)
	for first := l.ActiveSegment(); l.ActiveSegment() == first; {
		l.addMany(1, bodyBytes)
	}
	l.SetIdle(true)
	testkit.Must(t, l.Cut(l.LastIndex()))
	l.addMany(30, bodyBytes)
	if zeros := l.prepareIfDue(); zeros > 0 {
		t.Errorf("%d bytes of zeros were written", zeros)
	}
}

func TestIdleLogKeepsItsZerosAndWritesNoMore(t *testing.T) {
	l := newPreparedLog(t, wal.LogOptions{SegmentBytes: preparedSegmentBytes})
	l.addMany(30, bodyBytes)
	if l.prepareIfDue() == 0 {
		t.Fatal("no zeros were written")
	}
	before := l.written.Load()
	l.SetIdle(true)
	testkit.Must(t, l.Cut(l.FirstIndex()))
	if more, err := l.PrepareNext(); more || err != nil || l.written.Load() != before || len(l.Ready()) != 1 {
		t.Errorf("more: %v, %v; %d bytes written, %d spares", more, err, l.written.Load()-before, len(l.Ready()))
	}
}

// Appends go on during a sync of zeros. If that sync fails, the append that waits for the segment fails too (C14).
func TestFailedSyncOfZerosIsFinal(t *testing.T) {
	l := newPreparedLog(t, wal.LogOptions{SegmentBytes: preparedSegmentBytes})
	l.addMany(20, bodyBytes)
	syncing, proceed := make(chan struct{}), make(chan struct{})
	var once sync.Once
	l.onSync = func() (err error) {
		once.Do(func() {
			close(syncing)
			<-proceed
			err = syscall.ENOSPC
		})
		return err
	}
	prepared := make(chan error)
	go func() {
		var err error
		for more := true; more; {
			more, err = l.PrepareNext()
		}
		prepared <- err
	}()
	<-syncing
	l.addMany(20, bodyBytes)
	close(proceed)
	for doing, err := range map[string]error{"append": l.add(preparedSegmentBytes / 2), "prepare": <-prepared} {
		if !errors.Is(err, storage.ErrDisk) {
			t.Errorf("%s: %v", doing, err)
		}
	}
}

func TestZerosNeverOverwriteConcurrentAppends(t *testing.T) {
	l := newPreparedLog(t, wal.LogOptions{SegmentBytes: 64 << 10, TailBytes: 1})
	stop := make(chan struct{})
	var preparing sync.WaitGroup
	preparing.Go(func() {
		for {
			select {
			case <-stop:
				return
			default:
			}
			if _, err := l.PrepareNext(); err != nil {
				t.Error(err)
				return
			}
		}
	})
	defer preparing.Wait()
	defer close(stop)
	for round := range 20 {
		l.addMany(30, 10<<10)
		wantEntries(t, l.Log, dirtest.MakeEntries(l.FirstIndex(), l.LastIndex(), 1, 10<<10))
		l.SetIdle(round%2 == 0)
		testkit.Must(t, l.Cut(l.LastIndex()))
	}
}
