package repair_test

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/datadir"
	"github.com/oncemq/oncemq/internal/storage/fsys"
	"github.com/oncemq/oncemq/internal/storage/kv"
	"github.com/oncemq/oncemq/internal/storage/repair"
	"github.com/oncemq/oncemq/internal/storage/wal"
	"github.com/oncemq/oncemq/internal/testing/dirtest"
	"github.com/oncemq/oncemq/internal/testing/testdisk"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// testNode is a node's directory in memory, with the position of each entry. Nodes that are created with the
// same arguments have the same log.
type testNode struct {
	t      *testing.T
	fs     *vfs.MemFS
	d      *datadir.Dir
	s      *repair.Salvage
	places map[uint64][]batchAt // positions of each entry, one for every time that its index was appended
	want   map[uint64]wal.Entry
	last   uint64
	hard   wal.HardState
}

// newTestNode creates a directory with the entries 1 to last, one per append. The entries have term 3 below
// index change, and term 4 from there on. The latter replace stale entries of term 3. The state has applied the
// entries up to applied.
func newTestNode(t *testing.T, last, applied, change, stale uint64) *testNode {
	t.Helper()
	p := &testNode{
		t: t, fs: vfs.NewCrashableMem(), places: map[uint64][]batchAt{}, want: map[uint64]wal.Entry{},
		last: last,
	}
	// An append is one write, directly after the previous one in its segment.
	file, written, ends := "", 0, map[uint64]int64{}
	watched := testdisk.FaultFS(p.fs, func(name string, bytes int) testdisk.Fault {
		if bytes > 0 {
			file, written = name, bytes
		}
		return testdisk.Fault{}
	})
	d, err := datadir.Open(datadir.Options{Dir: "/data", FS: watched, Node: 1})
	if err == nil {
		err = errors.Join(d.SetVoters([]uint64{1, 2, 3}), d.SetCluster([16]byte{9}, 0))
	}
	testkit.Must(t, err)
	l, err := d.OpenLog(dirtest.SmallLog)
	testkit.Must(t, err)
	add := func(i, term, commit uint64) {
		p.hard = wal.HardState{Term: term, Vote: 2, Commit: min(i-1, commit)}
		p.want[i] = wal.Entry{
			Index: i, Term: term,
			Data: fmt.Appendf(nil, "%d %d %s", i, term, strings.Repeat("x", int(i%7)*400)),
		}
		testkit.Must(t, l.Append(wal.Append{State: p.hard, Entries: []wal.Entry{p.want[i]}}))
		seq, _ := wal.ParseSegmentName(p.fs.PathBase(file))
		at := ends[seq]
		ends[seq] += int64(written)
		if at == 0 {
			at = firstBatch
		}
		p.places[i] = append(p.places[i], batchAt{seq: seq, start: at})
	}
	for i := uint64(1); i < change+stale; i++ {
		add(i, 3, change-1)
	}
	for i := change; i <= last; i++ {
		add(i, 4, max(applied, change-1))
	}
	s, err := d.OpenState(dirtest.SmallState)
	testkit.Must(t, err)
	p.apply(s, applied)
	testkit.Must(t, errors.Join(s.Flush(), s.Close(), l.Close(), d.Close()))
	return p
}

// apply applies the entries up to to. Each one stores a key.
func (p *testNode) apply(s *kv.State, to uint64) {
	b := s.NewBatch()
	for i := s.AppliedIndex() + 1; i <= to; i++ {
		b.Put(fmt.Appendf(nil, "\x00\x00%04d", i), p.want[i].Data)
		testkit.Must(p.t, s.Apply(b, i))
	}
}

// lose corrupts the latest append of each entry in the range.
func (p *testNode) lose(from, to uint64) *testNode {
	for i := from; i <= to; i++ {
		at := p.places[i][len(p.places[i])-1]
		dirtest.FlipByte(p.t, p.fs, "/data/log/"+wal.SegmentName(at.seq), at.start+batchHeaderSize+9)
	}
	return p
}

func (p *testNode) loseState() *testNode {
	testkit.Must(p.t, p.fs.RemoveAll("/data/state"))
	return p
}

// examine sets the directory's loss flags and opens it for repair.
func (p *testNode) examine(files fsys.FS, mark storage.Loss) error {
	var err error
	if p.d, err = datadir.Open(datadir.Options{Dir: "/data", FS: files, Node: 1}); err == nil {
		p.t.Cleanup(func() { p.d.Close() })
		err = p.d.MarkLoss(mark, errors.New("found out"))
	}
	if err == nil {
		p.s, err = repair.Open(p.d, 0, nil)
	}
	if err == nil {
		p.t.Cleanup(func() { p.s.Close() })
	}
	return err
}

// helpedBy fetches entries and checkpoints from the others, as a recovering node does, and then tries the
// repair.
func (p *testNode) helpedBy(others ...*testNode) (done *repair.Result, err error) {
	descend := func(floor uint64) {
		for more := true; more; {
			more = false
			for _, o := range others {
				q, ok := p.s.NextQuery(floor)
				if !ok {
					return
				}
				x, ok, err := o.s.ReadRange(q)
				testkit.Must(p.t, err)
				if ok {
					more = p.s.AddRange(&x) == nil || more
				}
			}
		}
	}
	if own, ok := p.s.AppliedIndex(); ok {
		descend(own)
	}
	for range 2 {
		has := uint64(0)
		for _, o := range others {
			has = max(has, o.s.OfferIndex())
			if p.s.Complete() || o.s.OfferIndex() < p.s.MinCheckpointIndex() {
				continue
			}
			c, err := o.s.Checkpoint(func(m *datadir.Manifest, _ *kv.State) error { m.Voters = []uint64{1, 2, 3}; return nil })
			if err == nil {
				err = (&dirtest.Source{Checkpoint: c}).FetchAll(p.d, 20_000)
			}
			if err != nil {
				return nil, err
			}
		}
		descend(has)
	}
	return p.s.Repair(dirtest.SmallLog)
}

// checkRepaired opens the directory as a starting node does, and compares its log and state with the expected
// ones.
func (p *testNode) checkRepaired(files fsys.FS) error {
	o, err := dirtest.Start(files)
	defer func() { o.Close() }()
	if err != nil {
		return err
	}
	if d := o.D.Loss(); d != 0 {
		return fmt.Errorf("it is marked with %d", d)
	}
	h := o.L.HardState()
	if o.L.LastIndex() != p.last || h.Term != p.hard.Term || h.Vote != p.hard.Vote || h.Commit < p.hard.Commit {
		return fmt.Errorf("the log ends with %d, %+v; want %d, %+v", o.L.LastIndex(), h, p.last, p.hard)
	}
	entries, err := o.L.Entries(nil, o.L.FirstIndex(), p.last+1, 0)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if w := p.want[e.Index]; e.Term != w.Term || !bytes.Equal(e.Data, w.Data) {
			return fmt.Errorf("entry %d is %q of term %d", e.Index, e.Data, e.Term)
		}
	}
	p.apply(o.S, p.last)
	for i := uint64(1); i <= p.last; i++ {
		if v, ok, err := o.S.Get(fmt.Appendf(nil, "\x00\x00%04d", i), nil); err != nil || !ok ||
			!bytes.Equal(v, p.want[i].Data) {
			return fmt.Errorf("entry %d isn't in the state (%w)", i, err)
		}
	}
	return nil
}

// Directories that are corrupt in different places repair each other without a leader. A directory that may
// have lost a vote or an acknowledged entry is not repaired (faults 48, 59; C14).
func TestNodesRepairEachOtherWithoutALeader(t *testing.T) {
	const last = 60
	intact := func(applied uint64) *testNode { return newTestNode(t, last, applied, 30, 0) }
	vote := func(p *testNode) *testNode {
		d, l, err := dirtest.OpenDirLog(p.fs, dirtest.SmallLog)
		if err == nil {
			p.hard.Term++
			err = errors.Join(l.Append(wal.Append{State: p.hard}),
				l.Append(wal.Append{State: wal.HardState{Term: p.hard.Term + 1}}), l.Close(), d.Close())
		}
		testkit.Must(t, err)
		return p
	}
	for _, c := range []struct {
		name  string
		nodes []*testNode
		want  string // one letter per node: l if repaired locally, o if with the others' help, - if not at all
	}{
		{"a hole below the state", []*testNode{intact(40).lose(10, 12)}, "l"},
		{"several holes below the state", []*testNode{intact(55).lose(10, 12).lose(20, 20).lose(30, 31)}, "l"},
		{"holes above the states", []*testNode{intact(10).lose(20, 25), intact(10).lose(40, 45)}, "oo"},
		{"a state, and a hole", []*testNode{intact(10).loseState().lose(1, 3), intact(50).lose(20, 25)}, "ol"},
		{
			"both states, the logs go back to the first entry",
			[]*testNode{intact(10).loseState(), intact(10).loseState()},
			"ll",
		},
		{
			"both states, and holes",
			[]*testNode{intact(10).loseState().lose(10, 20), intact(10).loseState().lose(30, 40)},
			"oo",
		},
		{"each node lacks a different part", []*testNode{
			intact(5).loseState().lose(10, 20),
			intact(5).loseState().lose(30, 40), intact(25).lose(45, 50),
		}, "ooo"},
		{"holes side by side", []*testNode{intact(10).lose(20, 25), intact(10).lose(26, 27)}, "oo"},
		{"holes side by side, the other way round", []*testNode{intact(10).lose(26, 27), intact(10).lose(20, 25)}, "oo"},
		{"holes side by side, where a term begins", []*testNode{intact(10).lose(27, 29), intact(10).lose(30, 31)}, "--"},
		{"the same hole", []*testNode{intact(10).lose(20, 25), intact(10).lose(22, 23)}, "--"},
		{"the end is lost", []*testNode{intact(40).lose(58, 60), intact(40)}, "-l"},
		{"a vote after a lost end", []*testNode{vote(intact(40)).lose(55, 60), intact(40)}, "-l"},
	} {
		for _, p := range c.nodes {
			if err := p.examine(p.fs, storage.LostLog); err != nil {
				t.Fatal(c.name, err)
			}
		}
		var got []byte
		for i, p := range c.nodes {
			was := byte('l')
			done, err := p.s.Repair(dirtest.SmallLog)
			if done == nil && err == nil {
				was = 'o'
				done, err = p.helpedBy(slices.Delete(slices.Clone(c.nodes), i, i+1)...)
			}
			if done == nil {
				was = '-'
			}
			got = append(got, was)
			if err != nil {
				t.Errorf("%s, node %d: %v", c.name, i+1, err)
			}
			reason := p.s.NeedsLeader()
			if was == '-' && (reason != nil) != (p.d.Loss()&storage.LostPromise != 0) {
				t.Errorf("%s, node %d: %v, marked with %d", c.name, i+1, reason, p.d.Loss())
			}
		}
		if string(got) != c.want {
			t.Errorf("%s: %s, want %s", c.name, got, c.want)
			continue
		}
		for i, p := range c.nodes {
			_ = p.s.Close()
			if got[i] != '-' {
				p.d.Close()
				if err := p.checkRepaired(p.fs); err != nil {
					t.Errorf("%s, node %d: %v", c.name, i+1, err)
				}
			}
		}
	}
}

// The lost part of the log replaced entries at the end of the piece before it. Those stale entries are never
// used, and the repair does not finish if no node has their replacements.
func TestRepairNeverUsesReplacedEntries(t *testing.T) {
	broken := func() *testNode { return newTestNode(t, 40, 10, 20, 6).lose(20, 29) }
	for _, c := range []struct {
		name     string
		helper   *testNode
		repaired bool
	}{
		{"all of it", newTestNode(t, 40, 10, 20, 0), true},
		{"from where they agree", newTestNode(t, 40, 5, 20, 0).lose(11, 18), true},
		{"only what was replaced", newTestNode(t, 40, 5, 20, 0).lose(11, 22), false},
	} {
		p := broken()
		testkit.Must(t, errors.Join(p.examine(p.fs, storage.LostLog), c.helper.examine(c.helper.fs, storage.LostLog)))
		done, err := p.helpedBy(c.helper)
		if err != nil || (done != nil) != c.repaired {
			t.Errorf("%s: %+v, %v", c.name, done, err)
		}
		_ = p.s.Close()
		if done != nil {
			p.d.Close()
			if err := p.checkRepaired(p.fs); err != nil {
				t.Errorf("%s: %v", c.name, err)
			}
		}
	}
}

// Fetched entries are accepted only if they match the anchor.
func TestRepairAcceptsOnlyEntriesOfTheSameLog(t *testing.T) {
	p := newTestNode(t, 40, 10, 20, 0).lose(22, 25) // term 4
	other := newTestNode(t, 40, 10, 41, 0)          // term 3 throughout, so a different log
	testkit.Must(t, errors.Join(p.examine(p.fs, storage.LostLog), other.examine(other.fs, storage.LostLog)))
	q, _ := p.s.NextQuery(10)
	if q != (wal.RangeQuery{Lowest: 10, Last: 25, Anchor: 26}) {
		t.Fatalf("it wants %+v", q)
	}
	x, ok, err := other.s.ReadRange(q)
	if err != nil || !ok {
		t.Fatal(ok, err)
	}
	if err := p.s.AddRange(&x); !errors.Is(err, wal.ErrBadRange) {
		t.Errorf("entries of another log: %v", err)
	}
	same := newTestNode(t, 40, 10, 20, 0)
	testkit.Must(t, same.examine(same.fs, storage.LostLog))
	if x, ok, err = same.s.ReadRange(q); err != nil || !ok {
		t.Fatal(ok, err)
	}
	for what, change := range map[string]func(x *wal.EntryRange){
		"one is missing":       func(x *wal.EntryRange) { x.Entries = slices.Delete(x.Entries, 3, 4) },
		"the last is missing":  func(x *wal.EntryRange) { x.Entries = x.Entries[:len(x.Entries)-1] },
		"none":                 func(x *wal.EntryRange) { x.Entries = nil },
		"terms that fall":      func(x *wal.EntryRange) { x.Entries[2].Term = 4 },
		"a term of the future": func(x *wal.EntryRange) { x.Entries[len(x.Entries)-1].Term = 5 },
		"no term":              func(x *wal.EntryRange) { x.Entries[0].Term, x.PrevTerm = 0, 0 },
		"before another entry": func(x *wal.EntryRange) { x.Anchor.Index++ },
	} {
		y := x
		y.Entries = slices.Clone(x.Entries)
		change(&y)
		if err := p.s.AddRange(&y); !errors.Is(err, wal.ErrBadRange) {
			t.Errorf("%s: %v", what, err)
		}
	}
	if z, err := wal.DecodeEntryRange(x.AppendTo(nil)); err != nil || p.s.AddRange(&z) != nil || !p.s.Complete() {
		t.Errorf("the right ones aren't accepted: %v", err)
	}
	b := x.AppendTo(nil)
	for n := range b {
		if _, err := wal.DecodeEntryRange(b[:n]); !errors.Is(err, wal.ErrBadRange) {
			t.Fatalf("cut at %d: %v", n, err)
		}
	}
}

// A checkpoint is accepted only if the log continues after it, or if none of the log's later entries can be
// committed.
func TestRepairAcceptsOnlyACheckpointThatFits(t *testing.T) {
	for _, c := range []struct {
		name    string
		at      uint64
		term    uint64
		fits    bool
		first   uint64 // first index of the repaired log
		last    uint64
		newTerm bool
	}{
		{"below the log", 25, 4, false, 0, 0, false},
		{"in the log", 35, 4, true, 32, 40, false},
		{"its end", 40, 4, true, 32, 40, false},
		{"beyond it", 45, 4, true, 46, 45, false},
		{"beyond it, of a later term", 45, 7, true, 46, 45, true},
		{"another entry there, which was never committed", 35, 7, true, 36, 35, true},
		{"another entry where one was committed", 31, 7, false, 0, 0, false},
	} {
		p := newTestNode(t, 40, 31, 20, 0).loseState().lose(22, 30)
		helper := newTestNode(t, 50, c.at, 20, 0)
		testkit.Must(t, errors.Join(p.examine(p.fs, storage.LostLog), helper.examine(helper.fs, storage.LostLog)))
		cp, err := helper.s.Checkpoint(func(m *datadir.Manifest, _ *kv.State) error { m.Term = c.term; return nil })
		if err == nil {
			err = (&dirtest.Source{Checkpoint: cp}).FetchAll(p.d, 20_000)
		}
		if err != nil {
			t.Fatal(c.name, err)
		}
		done, err := p.s.Repair(dirtest.SmallLog)
		if c.fits != (done != nil) || c.fits != (err == nil) || !c.fits && !errors.Is(err, storage.ErrFetched) {
			t.Errorf("%s: %+v, %v", c.name, done, err)
		}
		p.s.Close()
		_ = p.d.Close()
		if done == nil {
			if m, err := p.d.CompleteFetch(); m != nil || err != nil || p.d.Loss()&storage.LostState == 0 {
				t.Errorf("%s: %v, %v is left, marked with %d", c.name, m, err, p.d.Loss())
			}
			continue
		}
		o, err := dirtest.Start(p.fs)
		if err != nil {
			t.Errorf("%s: %v", c.name, err)
		} else {
			want := wal.HardState{Term: 4, Vote: 2, Commit: max(31, c.at)}
			if c.newTerm {
				want.Term, want.Vote = c.term, 0
			}
			if h := o.L.HardState(); o.L.FirstIndex() != c.first || o.L.LastIndex() != c.last || o.S.AppliedIndex() != c.at ||
				h != want {
				t.Errorf("%s: log of %d to %d, state of %d, %+v; want %+v", c.name, o.L.FirstIndex(), o.L.LastIndex(),
					o.S.AppliedIndex(), h, want)
			}
		}
		o.Close()
	}
}

// The power fails after each file operation of a repair with fetched entries or a fetched state. The directory
// is then either still marked and has all its old files, or fully repaired (faults 37 to 43, 59; C14).
func TestCrashWhileRepairing(t *testing.T) {
	stride := testkit.ByForm(3, 1) // the fast form checks one or two images of each moment, of each kind in turn
	for name, state := range map[string]bool{"own state": true, "another's state": false} {
		p, helper := newTestNode(t, 60, 10, 30, 0).lose(20, 25), newTestNode(t, 60, 50, 30, 0)
		if !state {
			p.loseState()
		}
		var images, olds, news int
		marked, switched := false, false
		var mu sync.Mutex // Pebble writes from its own goroutines
		fs := &testdisk.WatchedFS{FS: p.fs}
		crash := func(op string) {
			mu.Lock()
			defer mu.Unlock()
			for _, percent := range []int{0, 100, 50, dirtest.Killed} {
				if images++; images%stride != 0 && !switched {
					continue
				}
				clone := dirtest.CrashImage(t, p.fs, uint64(images), percent)
				d, err := datadir.Open(datadir.Options{Dir: "/data", FS: clone, Node: 1})
				if err != nil {
					t.Errorf("%s, image %d (%s): %v", name, images, op, err)
					continue
				}
				loss := d.Loss()
				d.Close()
				switch kept := dirtest.Names(t, clone); {
				case loss == 0 && p.checkRepaired(clone) == nil:
					news++
				case switched, marked && loss == 0:
					t.Errorf("%s, image %d (%s), %d %%: loss %d: %v", name, images, op, percent, loss, p.checkRepaired(clone))
				case !slices.Contains(kept, wal.DirName), state && !slices.Contains(kept, kv.DirName):
					t.Errorf("%s, image %d (%s), %d %%: %v is left of what was there", name, images, op, percent, kept)
				default:
					olds++
				}
			}
		}
		testkit.Must(t, errors.Join(helper.examine(helper.fs, storage.LostLog), p.examine(fs, storage.LostLog)))
		marked, fs.After = true, crash
		if done, err := p.helpedBy(helper); done == nil || err != nil {
			t.Fatalf("%s: %+v, %v", name, done, err)
		}
		switched = true
		crash("at the end")
		fs.After = nil
		if left := dirtest.Names(t, p.fs); slices.Contains(left, datadir.RepairDir) || slices.Contains(left, "fetch") ||
			slices.Contains(left, wal.DirName) {
			t.Errorf("%s: %v is left", name, left)
		}
		if olds < 40/stride || news < 8/stride {
			t.Errorf("%s: %d images were corrupt, %d recovered: too few", name, olds, news)
		}
	}
}

// A repair on a full disk changes nothing, and succeeds once there is space.
func TestRepairOnFullDiskChangesNothing(t *testing.T) {
	p := newTestNode(t, 60, 40, 30, 0).lose(10, 12)
	fs := &testdisk.FailingDisk{FS: p.fs}
	testkit.Must(t, p.examine(fs, storage.LostLog))
	fs.OnWrite = fmt.Errorf("writing: %w", syscall.ENOSPC)
	for range 2 {
		if done, err := p.s.Repair(dirtest.SmallLog); done != nil || !errors.Is(err, storage.ErrFull) {
			t.Fatalf("on a full disk: %+v, %v", done, err)
		}
		if left := dirtest.Names(t, p.fs); p.d.Loss() != storage.LostLog || !slices.Contains(left, wal.DirName) ||
			slices.Contains(left, "gen-00000001") {
			t.Errorf("marked with %d, and %v is there", p.d.Loss(), left)
		}
	}
	fs.OnWrite = nil
	if done, err := p.s.Repair(dirtest.SmallLog); done == nil || err != nil {
		t.Fatalf("with space: %+v, %v", done, err)
	}
	p.s.Close()
	p.d.Close()
	if err := p.checkRepaired(p.fs); err != nil {
		t.Error(err)
	}
}

// Entries that were fetched before a restart are reused, unless their file is corrupt.
func TestRepairReusesFetchedEntries(t *testing.T) {
	for _, corrupt := range []bool{false, true} {
		p, helper := newTestNode(t, 60, 10, 30, 0).lose(20, 25), newTestNode(t, 60, 10, 30, 0)
		testkit.Must(t, errors.Join(p.examine(p.fs, storage.LostLog), helper.examine(helper.fs, storage.LostLog)))
		q, _ := p.s.NextQuery(10)
		x, _, err := helper.s.ReadRange(q)
		if err = errors.Join(err, p.s.AddRange(&x), p.s.Close(), p.d.Close()); err != nil {
			t.Fatal(err)
		}
		if corrupt {
			dirtest.FlipByte(t, p.fs, "/data/mend/"+repair.RangeFileName(q.Last), 40)
		}
		if err := p.examine(p.fs, storage.LostLog); err != nil || p.s.Complete() == corrupt {
			t.Errorf("corrupt: %v; complete: %v, %v", corrupt, p.s.Complete(), err)
		}
	}
}

// An unconfirmed checkpoint that was fetched before a restart is kept, unless the directory is marked with
// LostPromise.
func TestUnconfirmedCheckpointIsKeptUnlessAPromiseIsLost(t *testing.T) {
	for mark, kept := range map[storage.Loss]bool{
		storage.LostLog: true, storage.LostState: true,
		storage.LostLog | storage.LostPromise: false,
	} {
		p, helper := newTestNode(t, 40, 31, 20, 0), newTestNode(t, 50, 35, 20, 0)
		testkit.Must(t, errors.Join(p.examine(p.fs, mark), helper.examine(helper.fs, storage.LostLog)))
		c, err := helper.s.Checkpoint(func(*datadir.Manifest, *kv.State) error { return nil })
		if err == nil {
			err = (&dirtest.Source{Checkpoint: c}).FetchAll(p.d, 20_000)
		}
		testkit.Must(t, err)
		installed, err := p.d.Install(dirtest.SmallLog)
		if installed != nil || err != nil {
			t.Errorf("marked with %d: %v, %v", mark, installed, err)
		}
		if m, err := p.d.CompleteFetch(); err != nil || (m != nil) != kept {
			t.Errorf("marked with %d: %v is left, %v", mark, m, err)
		}
	}
}

// A corrupt node offers its state only if the term of the last applied entry is certain.
func TestStateWithUncertainTermIsNotOffered(t *testing.T) {
	// The applied entry 24 is lost. The earlier piece still has the stale entry 24 that it replaced.
	p := newTestNode(t, 40, 24, 20, 6).lose(20, 26)
	testkit.Must(t, p.examine(p.fs, storage.LostLog))
	if got := p.s.OfferIndex(); got != 0 {
		t.Errorf("it offers the state of entry %d", got)
	}
	if c, err := p.s.Checkpoint(nil); !errors.Is(err, storage.ErrUnavailable) {
		t.Errorf("a checkpoint: %v, %v", c, err)
	}
}

// batchAt is where an append starts: a segment and an offset in it.
type batchAt struct {
	seq   uint64
	start int64
}

// The offset of a segment's first batch and the size of a batch header, from docs/format/log.md.
const firstBatch, batchHeaderSize = 4096, 48
