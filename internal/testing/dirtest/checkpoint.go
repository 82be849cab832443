package dirtest

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/storage/datadir"
	"github.com/oncemq/oncemq/internal/storage/fsys"
	"github.com/oncemq/oncemq/internal/storage/kv"
	"github.com/oncemq/oncemq/internal/storage/wal"
	"github.com/oncemq/oncemq/internal/testing/testdisk"
)

// FetchConfirmed fetches the whole checkpoint with a leader's confirmation.
func (src *Source) FetchConfirmed(d *datadir.Dir, c datadir.Confirmation) error {
	f, err := d.BeginFetch(src.Checkpoint.Manifest.Encode())
	if err != nil {
		return err
	}
	err = f.Confirm(c)
	f.Close()
	if err != nil {
		return err
	}
	return src.FetchAll(d, 20_000)
}

// Names returns the sorted file names in /data.
func Names(t *testing.T, files fsys.FS) []string {
	t.Helper()
	list, err := files.List("/data")
	if err != nil {
		t.Fatal(err)
	}
	slices.Sort(list)
	return list
}

// SmallState makes the state write many small tables.
var SmallState = kv.StateOptions{MemTableBytes: 256 << 10, SpillInApply: true}

// Source is a node with a checkpoint to offer.
type Source struct {
	Checkpoint *datadir.Checkpoint
	Values     map[string]string
}

// SourceIndex is the applied index of the checkpoint, and SourceTerm that entry's term.
const (
	SourceIndex = 50
	SourceTerm  = 7
)

// Fill applies the entries in the inclusive range, each of which stores one key, and flushes after every
// twentieth. It records the keys in values.
func Fill(t *testing.T, s *kv.State, values map[string]string, what string, from, to uint64) {
	t.Helper()
	b := s.NewBatch()
	for i := from; i <= to; i++ {
		key, value := fmt.Sprintf("\x00\x00%s%04d", what, i), strings.Repeat(what, 2000)
		b.Put([]byte(key), []byte(value))
		values[key] = value
		if err := s.Apply(b, i); err != nil {
			t.Fatal(err)
		}
		if i%20 == 0 {
			if err := s.Flush(); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// FetchAll fetches the rest of the checkpoint into d, in writes of chunk bytes, and verifies it.
func (src *Source) FetchAll(d *datadir.Dir, chunk int) error {
	f, err := d.BeginFetch(src.Checkpoint.Manifest.Encode())
	if err != nil {
		return err
	}
	defer f.Close()
	for {
		file, offset, err := f.Next()
		if err != nil {
			return err
		}
		if file == 0 {
			return f.Finish(0, nil)
		}
		r, err := src.Checkpoint.Open(file, offset)
		if err != nil {
			return err
		}
		for buf := make([]byte, chunk); err == nil; {
			var n int
			if n, err = r.Read(buf); n > 0 {
				err = errors.Join(f.Write(buf[:n]), err)
			}
		}
		_ = r.Close()
		if !errors.Is(err, io.EOF) && !strings.HasSuffix(err.Error(), "EOF") {
			return err
		}
		if err := f.Done(); err != nil {
			return err
		}
	}
}

// FetchUnsynced writes one whole file of the checkpoint, and stops before syncing it.
func (src *Source) FetchUnsynced(t *testing.T, d *datadir.Dir) {
	f, err := d.BeginFetch(src.Checkpoint.Manifest.Encode())
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	file, offset, err := f.Next()
	if err != nil || file == 0 || offset != 0 {
		t.Fatal(file, offset, err)
	}
	r, err := src.Checkpoint.Open(file, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = r.Close() }()
	b, err := io.ReadAll(r)
	if err = errors.Join(err, f.Write(b)); err != nil {
		t.Fatal(err)
	}
}

// TargetLast is the last index in the log that NewTarget writes, and TargetApplied is the applied index of its
// state.
const (
	TargetLast    = 20
	TargetApplied = 10
)

var targetState = wal.HardState{Term: 6, Vote: 3, Commit: 12}

// NewTarget writes the directory of a node that is to install a checkpoint, and returns the contents of its state.
func NewTarget(t *testing.T, fs fsys.FS) (values map[string]string) {
	t.Helper()
	d, l, err := OpenDirLog(fs, SmallLog)
	if err != nil {
		t.Fatal(err)
	}
	if err := d.SetCluster([16]byte{9}, 0); err != nil {
		t.Fatal(err)
	}
	var entries []wal.Entry
	for i := uint64(1); i <= TargetLast; i++ {
		entries = append(entries, wal.Entry{Index: i, Term: 5, Data: bytes.Repeat([]byte{byte(i)}, 2000)})
	}
	for i := 0; i < TargetLast; i += 4 {
		if err := l.Append(wal.Append{State: targetState, Entries: entries[i : i+4]}); err != nil {
			t.Fatal(err)
		}
	}
	s, err := d.OpenState(SmallState)
	if err != nil {
		t.Fatal(err)
	}
	values = map[string]string{}
	Fill(t, s, values, "old", 1, TargetApplied)
	if err := errors.Join(s.Flush(), s.Close(), l.Close(), d.Close()); err != nil {
		t.Fatal(err)
	}
	return values
}

// Opened is an open directory with its log and state.
type Opened struct {
	D *datadir.Dir
	L *wal.Log
	S *kv.State
}

// Start opens /data as a starting node does.
func Start(fs fsys.FS) (o Opened, err error) {
	if o.D, err = datadir.Open(datadir.Options{Dir: "/data", FS: fs, Node: 1}); err != nil {
		return o, err
	}
	if _, err = o.D.Install(SmallLog); err != nil {
		return o, err
	}
	if o.L, err = o.D.OpenLog(SmallLog); err != nil {
		return o, err
	}
	if o.S, err = o.D.OpenState(SmallState); err != nil {
		return o, err
	}
	_, err = datadir.CheckBounds(o.L, o.S)
	return o, err
}

// Close closes the state, the log and the directory. A second call does nothing.
func (o *Opened) Close() {
	if o.S != nil {
		_ = o.S.Close()
	}
	if o.L != nil {
		_ = o.L.Close()
	}
	if o.D != nil {
		_ = o.D.Close()
	}
	*o = Opened{}
}

// CheckGeneration checks that the directory holds exactly the generation of NewTarget, with the keys old, or
// that of the installed checkpoint, with the keys fresh. It reports which one.
func (o *Opened) CheckGeneration(old, fresh map[string]string) (isNew bool, err error) {
	h := o.L.HardState()
	want := old
	last := uint64(TargetLast)
	first := uint64(1)
	if o.S.AppliedIndex() == SourceIndex {
		isNew = true
		want = fresh
		last = SourceIndex
		first = SourceIndex + 1
		if term, err := o.L.Term(SourceIndex); term != SourceTerm || err != nil {
			return true, fmt.Errorf("the term of entry %d is %d, %w", SourceIndex, term, err)
		}
		if h.Term != SourceTerm || h.Vote != 0 || h.Commit != SourceIndex {
			return true, fmt.Errorf("hard state %+v", h)
		}
	} else if h.Term != targetState.Term || h.Vote != targetState.Vote {
		return false, fmt.Errorf("hard state %+v went back", h)
	}
	if o.L.LastIndex() != last || o.L.FirstIndex() != first {
		return isNew, fmt.Errorf("applied %d, and a log of %d to %d", o.S.AppliedIndex(), o.L.FirstIndex(), o.L.LastIndex())
	}
	got := map[string]string{}
	err = o.S.IterateRange([]byte{0}, []byte{1}, func(k, v []byte) bool { got[string(k)] = string(v); return true })
	if err != nil || !maps.Equal(got, want) {
		return isNew, fmt.Errorf("applied %d, and %d keys instead of %d: %w", o.S.AppliedIndex(), len(got), len(want), err)
	}
	return isNew, nil
}

// Killed is the percent for CrashImage that simulates a killed process instead of a power loss. All writes and
// removals survive.
const Killed = -1

// CrashImage returns the file system after a crash that keeps percent of the unsynced data.
func CrashImage(t *testing.T, mem fsys.FS, seed uint64, percent int) fsys.FS {
	if percent != Killed {
		return testdisk.CrashFS(mem, seed, percent)
	}
	image := testdisk.NewMemFS()
	if ok, err := testdisk.Clone(mem, image, "/data"); !ok || err != nil {
		t.Errorf("copying: %v", err)
	}
	return image
}
