package dirtest

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/datadir"
	"github.com/oncemq/oncemq/internal/storage/fsys"
	"github.com/oncemq/oncemq/internal/storage/wal"
)

// Model is the expected contents of a log.
type Model struct {
	Entries []wal.Entry // Entries[i] has index i+1
	State   wal.HardState
	Cut     uint64 // the log may lack the entries below this index, but no others
}

// With returns the model after an append.
func (m Model) With(a wal.Append) Model {
	if a.State != (wal.HardState{}) {
		m.State = a.State
	}
	if len(a.Entries) > 0 {
		m.Entries = append(m.Entries[:a.Entries[0].Index-1:a.Entries[0].Index-1], a.Entries...)
	}
	return m
}

// Check compares a log with the model.
func (m Model) Check(l *wal.Log) error {
	first, last := l.FirstIndex(), l.LastIndex()
	if last != uint64(len(m.Entries)) {
		return fmt.Errorf("last index %d, want %d", last, len(m.Entries))
	}
	if first > max(m.Cut, 1) {
		return fmt.Errorf("first index %d, but only what is below %d was cut", first, m.Cut)
	}
	if s := l.HardState(); s.Term != m.State.Term || s.Vote != m.State.Vote || s.Commit > m.State.Commit {
		return fmt.Errorf("hard state %+v, want %+v", s, m.State)
	}
	if first > 1 {
		if term, err := l.Term(first - 1); err != nil || term != m.Entries[first-2].Term {
			return fmt.Errorf("term of %d: %d, %w", first-1, term, err)
		}
	}
	got, err := l.Entries(nil, first, last+1, 0)
	if err != nil {
		return err
	}
	for i, e := range got {
		want := m.Entries[first-1+uint64(i)]
		term, err := l.Term(e.Index)
		if e.Index != want.Index || e.Term != want.Term || e.Type != want.Type || !bytes.Equal(e.Data, want.Data) ||
			err != nil || term != e.Term {
			return fmt.Errorf("entry %d/%d (%d bytes), want %d/%d (%d bytes); Term %d, %w", e.Index, e.Term, len(e.Data),
				want.Index, want.Term, len(want.Data), term, err)
		}
	}
	if len(got) != int(last+1-first) {
		return fmt.Errorf("%d entries from %d to %d", len(got), first, last)
	}
	return nil
}

// SmallLog makes rollovers, cuts and recycling frequent.
var SmallLog = wal.LogOptions{SegmentBytes: 32 << 10, TailBytes: 6 << 10, SpareSegments: 2}

// OpenDirLog opens the directory /data and its log. It also inspects the log, and fails if the two disagree.
func OpenDirLog(fs fsys.FS, opts wal.LogOptions) (*datadir.Dir, *wal.Log, error) {
	x, err := InspectLog(fs)
	if err != nil {
		return nil, nil, err
	}
	d, l, err := OpenBare(fs, opts)
	if x != nil {
		if e := compareInspection(x, l, err); e != nil {
			return nil, nil, fmt.Errorf("inspected: %w", e)
		}
	}
	return d, l, err
}

// OpenBare is like OpenDirLog, but does not inspect the log.
func OpenBare(fs fsys.FS, opts wal.LogOptions) (*datadir.Dir, *wal.Log, error) {
	d, err := datadir.Open(datadir.Options{Dir: "/data", FS: fs, Node: 1})
	if err != nil {
		return nil, nil, err
	}
	l, err := d.OpenLog(opts)
	if err != nil {
		_ = d.Close()
		return nil, nil, err
	}
	return d, l, nil
}

// LimitedSpace is a file system on which Preallocate fails once Left bytes are reserved.
type LimitedSpace struct {
	fsys.FS
	Left int64
}

type limitedFile struct {
	fsys.File
	fs *LimitedSpace
}

// OpenReadWrite implements fsys.FS.
func (fs *LimitedSpace) OpenReadWrite(name string, c fsys.DiskWriteCategory, o ...fsys.OpenOption) (fsys.File, error) {
	f, err := fs.FS.OpenReadWrite(name, c, o...)
	if err != nil {
		return nil, err
	}
	return &limitedFile{f, fs}, nil
}

func (f *limitedFile) Preallocate(at, size int64) error {
	if size > f.fs.Left {
		return syscall.ENOSPC
	}
	f.fs.Left -= size
	return nil
}

// compareInspection checks that Inspect and OpenLog agree. Inspect must report corruption exactly if OpenLog
// refuses the log. Otherwise both must find the same range of entries and the same hard state.
func compareInspection(x *datadir.Inspection, l *wal.Log, openErr error) error {
	in := x.Log
	if openErr != nil {
		if refused := errors.Is(openErr, storage.ErrCorrupt) || errors.Is(openErr, storage.ErrForeign) ||
			errors.Is(openErr, storage.ErrVersion); refused != (len(x.Corruption) > 0) {
			return fmt.Errorf("found %+v, and opening failed with: %w", x.Corruption, openErr)
		}
		return nil
	}
	if len(x.Corruption) > 0 || len(in.Pieces) > 1 || !in.StateCertain || in.TailLost {
		return fmt.Errorf("opened, and found %+v in %d pieces, hard state certain: %v", x.Corruption, len(in.Pieces),
			in.StateCertain)
	}
	h := l.HardState()
	if len(in.Pieces) == 0 {
		if !l.Empty() {
			return fmt.Errorf("no pieces of a log of %d to %d", l.FirstIndex(), l.LastIndex())
		}
		return nil
	}
	p := in.Pieces[0]
	if p.First() != l.FirstIndex() || p.Last() != l.LastIndex() || in.State != h {
		return fmt.Errorf("found %d to %d, %+v; opened: %d to %d, %+v", p.First(), p.Last(), in.State, l.FirstIndex(),
			l.LastIndex(), h)
	}
	return nil
}

// InspectLog inspects the log in /data. It returns nil if there is no data directory.
func InspectLog(fs fsys.FS) (*datadir.Inspection, error) {
	x, err := datadir.Inspect(datadir.InspectOptions{Dir: "/data", FS: fs, LogOnly: true, Locked: true})
	if errors.Is(err, datadir.ErrNotDataDir) {
		return nil, nil
	}
	return x, err
}

// Pieces formats the readable pieces of a log, as in "1-5 7-9". A "|" replaces the space before a contiguous
// piece, and a final "…" marks a lost tail.
func Pieces(in *wal.LogInspection) string {
	var b strings.Builder
	for i, p := range in.Pieces {
		if i > 0 {
			b.WriteString(map[bool]string{true: "|", false: " "}[p.Contiguous])
		}
		fmt.Fprintf(&b, "%d-%d", p.First(), p.Last())
	}
	if in.TailLost {
		b.WriteString("…")
	}
	return b.String()
}

// CheckPieces reads the entries of all pieces, and compares them with the model.
func (m Model) CheckPieces(in *wal.LogInspection) error {
	for _, p := range in.Pieces {
		got, err := p.Entries(nil, p.First(), p.Last()+1, 0)
		if err != nil {
			return err
		}
		for _, e := range got {
			want := m.Entries[e.Index-1]
			if term, err := p.Term(e.Index); e.Term != want.Term || term != want.Term || err != nil ||
				string(e.Data) != string(want.Data) {
				return fmt.Errorf("entry %d isn't what was written (%w)", e.Index, err)
			}
		}
	}
	return nil
}

// MakeEntries returns the entries lo to hi inclusive, each with about size bytes of data.
func MakeEntries(lo, hi, term uint64, size int) (entries []wal.Entry) {
	for i := lo; i <= hi; i++ {
		entries = append(entries, wal.Entry{
			Index: i, Term: term, Type: uint8(i % 3),
			Data: bytes.Repeat([]byte{byte(i), byte(term)}, size/2),
		})
	}
	return entries
}

// MustAppend fails the test if the append fails.
func MustAppend(t *testing.T, l *wal.Log, a wal.Append) {
	t.Helper()
	if err := l.Append(a); err != nil {
		t.Fatal(err)
	}
}

// Unpaced is a storage.Pace that never waits.
func Unpaced(int) error { return nil }

// Prepare does one step of each kind that writes zeros to a log, and reports whether either has more to do.
func Prepare(l *wal.Log) (more bool, err error) {
	if more, err = l.Prepare(); err != nil {
		return false, err
	}
	moreOfNext, err := l.PrepareNext()
	return more || moreOfNext, err
}
