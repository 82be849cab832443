package datadir_test

import (
	"errors"
	"flag"
	"fmt"
	"runtime"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/storage/datadir"
	"github.com/oncemq/oncemq/internal/storage/datadir/dirtest"
	"github.com/oncemq/oncemq/internal/storage/kv"
	"github.com/oncemq/oncemq/internal/storage/wal"
	"github.com/oncemq/oncemq/internal/testkit/mutant"
	"github.com/oncemq/oncemq/internal/testkit/testdisk"
)

var (
	images    = flag.Int64("images", 3000, "how many crash images TestCrashImages looks at")
	imageSeed = flag.Uint64("seed", 1, "the first world of TestCrashImages")
)

// TestCrashImages: power is lost behind every write, sync and change of a name that a node's directory sees, of log and Pebble
// together, with nothing, everything and any part of what wasn't synced kept. Whatever is left, a node starts on it: with all that was
// acknowledged and of what was under way everything or nothing, in log, hard state, state, generation, stamp and voters (faults 37 to 43,
// 51, 76; C14, [6.1], [6.2]). make crash IMAGES=100000 is the long form.
func TestCrashImages(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(400)) // starts are small and many
	began := time.Now()
	worlds, total, seen, err := crashImages(*imageSeed, *images)
	if err != nil {
		t.Fatal(err)
	}
	for _, what := range []string{
		"append", "conflict", "cut", "flush", "compact", "install", "renew", "restart", "crash", "voters", "reserve",
		"offer", "link a value file", "remove a value file",
	} {
		if seen[what] == 0 && *images >= 3000 {
			t.Errorf("never: %s; the script is too tame", what)
		}
	}
	t.Logf("%d crash images of %d worlds, no violation, %v; steps: %v", total, worlds, time.Since(began).Round(time.Second), seen)
}

// crashImages runs worlds from a seed on until so many images were looked at, or one is a violation.
func crashImages(seed uint64, limit int64) (worlds, total int64, seen map[string]int, err error) {
	var next, count atomic.Int64
	var mu sync.Mutex
	var wg sync.WaitGroup
	seen = map[string]int{}
	for range runtime.GOMAXPROCS(0) {
		wg.Go(func() {
			for count.Load() < limit {
				w := newCrashWorld(seed+uint64(next.Add(1))-1, &count, limit)
				if limit < 20_000 {
					w.sparse = 20
				}
				e := w.play(40)
				mu.Lock()
				for what, n := range w.seen {
					seen[what] += n
				}
				for what, n := range w.files {
					seen[what] += n
				}
				if e != nil && err == nil {
					err = e
				}
				stop := err != nil
				mu.Unlock()
				if stop {
					return
				}
			}
		})
	}
	wg.Wait()
	return next.Load(), count.Load(), seen, err
}

// play runs the script.
func (w *crashWorld) play(steps int) error {
	w.under("making the directory", func(*crashModel) {})
	var err error
	if w.o, err = w.start(w.fs); err == nil {
		w.acknowledged()
		err = w.voters()
	}
	if err == nil {
		w.under("founding", func(m *crashModel) { m.cluster = [16]byte{9} })
		err = w.done(w.o.D.SetCluster(w.next.cluster, 0))
	}
	for range steps {
		if err != nil || w.over() {
			break
		}
		err = w.step()
	}
	w.mu.Lock()
	w.disk = nil // nobody looks any more
	w.mu.Unlock()
	w.o.Close()
	if w.failed != nil {
		return w.failed
	}
	if err != nil {
		return fmt.Errorf("seed %d, %s: %w", w.seed, w.doing, err)
	}
	return nil
}

// under says what is done now, and what it leads to.
func (w *crashWorld) under(what string, change func(m *crashModel)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	next := w.now
	change(&next)
	w.doing, w.next = what, &next
}

// acknowledged: it is done.
func (w *crashWorld) acknowledged() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.now, w.next = *w.next, nil
}

// done is an end of a step that may have failed.
func (w *crashWorld) done(err error) error {
	if err == nil {
		w.acknowledged()
	}
	return err
}

// step does one thing.
func (w *crashWorld) step() error {
	type action struct {
		name   string
		weight int
		do     func() error
	}
	actions := []action{
		{"append", 30, w.append},
		{"conflict", 4, w.conflict},
		{"vote", 5, w.vote},
		{"apply", 20, w.apply},
		{"flush", 8, w.flush},
		{"compact", 2, w.compact},
		{"cut", 8, w.cut},
		{"give back", 3, w.giveBack},
		{"prepare", 4, w.prepare},
		{"clean", 5, w.clean},
		{"turn over", 5, w.turnOver},
		{"voters", 2, w.voters},
		{"reserve", 2, w.reserve},
		{"offer", 2, w.offer},
		{"install", 4, w.install},
		{"renew", 2, w.renew},
		{"restart", 3, w.restart},
		{"crash", 6, w.powerLoss},
	}
	sum := 0
	for _, a := range actions {
		sum += a.weight
	}
	n := w.rng.IntN(sum)
	for _, a := range actions {
		if n -= a.weight; n < 0 {
			w.seen[a.name]++
			return a.do()
		}
	}
	return nil
}

// entry is a new entry of the present term.
func (w *crashWorld) entry(index uint64) wal.Entry {
	e := wal.Entry{Index: index, Term: w.now.state.Term, Data: make([]byte, 8+w.rng.IntN(1<<(6+w.rng.IntN(7))))}
	for i := range e.Data {
		e.Data[i] = byte(w.rng.Uint32())
	}
	return e
}

// extend appends entries above last.
func (w *crashWorld) extend(what string, last uint64, state wal.HardState) error {
	a := wal.Append{State: state}
	w.under(what, func(m *crashModel) {
		m.state = state
		for range 1 + w.rng.IntN(3) {
			e := w.entry(last + uint64(len(a.Entries)) + 1)
			e.Term = state.Term
			m.grow(e.Index-1, e)
			a.Entries = append(a.Entries, e)
		}
	})
	return w.done(w.o.L.Append(a))
}

func (w *crashWorld) append() error {
	state := w.now.state
	state.Term = max(state.Term, 1)
	return w.extend("append", w.now.last(), state)
}

// conflict is a new leader that replaces what was never committed.
func (w *crashWorld) conflict() error {
	state := w.now.state
	state.Term++
	floor := max(w.now.applied, state.Commit, w.now.base)
	return w.extend("conflict", w.now.last()-w.rng.Uint64N(w.now.last()-floor+1), state)
}

func (w *crashWorld) vote() error {
	state := w.now.state
	state.Term, state.Vote = state.Term+1, w.rng.Uint64N(3)
	w.under("vote", func(m *crashModel) { m.state = state })
	return w.done(w.o.L.Append(wal.Append{State: state}))
}

// apply applies some more entries, in one batch: they are committed by then.
func (w *crashWorld) apply() error {
	from := w.o.S.AppliedIndex()
	to := min(from+1+w.rng.Uint64N(4), w.now.last())
	if to == from {
		return nil
	}
	w.under("apply", func(m *crashModel) { m.applied = to })
	w.acknowledged() // a state may have it from now on
	return w.o.S.Apply(w.now.batch(from+1, to), to)
}

func (w *crashWorld) flush() error {
	at := w.o.S.AppliedIndex()
	w.under("flush", func(*crashModel) {})
	if err := w.o.S.Flush(); err != nil {
		return err
	}
	w.under("flush", func(m *crashModel) { m.flushed = at })
	return w.done(nil)
}

func (w *crashWorld) compact() error {
	w.under("compact", func(*crashModel) {})
	return w.done(w.o.S.Compact())
}

func (w *crashWorld) cut() error {
	durable, err := w.o.S.DurableIndex()
	if err != nil {
		return err
	}
	w.under("cut", func(m *crashModel) { m.cut = max(m.cut, durable+1) })
	w.acknowledged()
	return w.o.L.Cut(durable + 1)
}

// giveBack is a cut on a disk that is nearly full: the log removes its spare segments.
func (w *crashWorld) giveBack() error {
	w.o.L.Tight(true)
	defer w.o.L.Tight(false)
	return w.cut()
}

func (w *crashWorld) prepare() error {
	w.under("prepare", func(*crashModel) {})
	_, err := w.o.L.Prepare()
	return w.done(err)
}

func (w *crashWorld) voters() error {
	voters := []uint64{1, 2 + w.rng.Uint64N(5), 9 + w.rng.Uint64N(5)}
	w.under("voters", func(m *crashModel) { m.voters = voters })
	return w.done(w.o.D.SetVoters(voters))
}

func (w *crashWorld) reserve() error {
	w.under("reserve", func(*crashModel) {})
	r := w.o.D.Reserve(datadir.ReserveFile)
	err := r.Hold(1 << 20)
	if err == nil && w.rng.IntN(2) == 0 {
		err = r.Release()
	}
	return w.done(err)
}

// offer makes a checkpoint for others and removes it.
func (w *crashWorld) offer() error {
	if w.o.S.AppliedIndex() == 0 {
		return nil
	}
	w.under("offer", func(m *crashModel) {})
	c, err := w.o.D.MakeCheckpoint(w.o.S, func(m *datadir.Manifest, _ *kv.State) error { m.Term = 1; return nil })
	if err == nil {
		err = c.Remove()
	}
	return w.done(err)
}

// install fetches a checkpoint from a node that is far ahead, and begins anew with it.
func (w *crashWorld) install() error {
	next := w.now
	from := max(w.now.applied, w.now.state.Commit, w.now.base)
	next.state.Term, next.state.Vote = next.state.Term+1, 0
	at := w.now.last() + 1 + w.rng.Uint64N(5)
	for i := from; i < at; i++ {
		e := w.entry(i + 1)
		e.Term = next.state.Term
		next.grow(i, e)
	}
	next.base, next.applied, next.flushed, next.cut, next.state.Commit = at, at, at, at+1, at
	next.generation++
	src, err := w.ahead(&next, at)
	if err != nil {
		return err
	}
	w.under("fetch", func(m *crashModel) { *m = next }) // a start installs what is complete
	if err := src.FetchAll(w.o.D, 1<<20); err != nil {
		return err
	}
	w.under("install", func(m *crashModel) { *m = next })
	w.o.Close()
	if w.o, err = w.start(w.fs); err == nil && w.o.D.Stamp().Generation != next.generation {
		err = errors.New("the checkpoint wasn't installed")
	}
	return w.done(err)
}

// ahead is another node, whose state has entry at applied.
func (w *crashWorld) ahead(m *crashModel, at uint64) (*dirtest.Source, error) {
	d, err := datadir.Open(datadir.Options{Dir: "/source", FS: testdisk.NewCrashDisk(), Node: 2, Cluster: m.cluster})
	if err != nil {
		return nil, err
	}
	defer d.Close()
	if err := d.SetCluster(m.cluster, m.history); err != nil {
		return nil, err
	}
	log, err := d.OpenLog(dirtest.SmallLog)
	if err != nil {
		return nil, err
	}
	defer func() { _ = log.Close() }()
	for some := range slices.Chunk(m.entries, 16) {
		if err := log.Append(wal.Append{Entries: some}); err != nil {
			return nil, err
		}
	}
	s, err := d.OpenState(w.stateOver(log))
	if err != nil {
		return nil, err
	}
	defer s.Close()
	if err := s.Apply(m.batch(1, at), at); err != nil {
		return nil, err
	}
	c, err := d.MakeCheckpoint(s, func(x *datadir.Manifest, _ *kv.State) error {
		x.Term = m.entries[at-1].Term
		return nil
	})
	return &dirtest.Source{Checkpoint: c}, err
}

// renew makes the directory that of the only node of another cluster, with all that its log has.
func (w *crashWorld) renew() error {
	at := w.now.last()
	if at == 0 {
		return nil
	}
	next := w.now
	next.history, next.cluster[0] = next.history+1, byte(100+next.history)
	next.voters, next.generation = []uint64{1}, next.generation+1
	next.base, next.applied, next.flushed, next.cut, next.state.Commit = at, at, at, at+1, at
	r := datadir.Renewal{
		Cluster: next.cluster, History: next.history, Index: at, Hard: next.state,
		Segment: w.o.L.NextSegment(),
	}
	var err error
	if r.Term, err = w.o.L.Term(at); err != nil {
		return err
	}
	w.under("renew", func(m *crashModel) { *m = next })
	w.o.Close()
	d, err := datadir.Open(datadir.Options{Dir: "/data", FS: w.fs, Node: 1})
	if err != nil {
		return err
	}
	err = d.Renew(r, dirtest.SmallLog, w.state, func(s *kv.State) error {
		if from := s.AppliedIndex() + 1; from <= at {
			return s.Apply(w.now.batch(from, at), at)
		}
		return nil
	})
	if err = errors.Join(err, d.Close()); err == nil {
		w.o, err = w.start(w.fs)
	}
	return w.done(err)
}

// restart stops and starts in order.
func (w *crashWorld) restart() error {
	w.under("restart", func(*crashModel) {})
	w.o.Close()
	var err error
	w.o, err = w.start(w.fs)
	return w.done(err)
}

// powerLoss goes on with what a crash leaves.
func (w *crashWorld) powerLoss() error {
	w.under("crash", func(*crashModel) {})
	w.mu.Lock()
	past := w.o
	w.use(w.disk.CrashKeeping([]int{0, 50, 50, 100}[w.rng.IntN(4)], w.rng))
	w.mu.Unlock()
	past.Close()
	var err error
	if w.o, err = w.start(w.fs); err != nil {
		return err
	}
	w.under("crash", func(m *crashModel) { m.applied = w.o.S.AppliedIndex() })
	return w.done(nil)
}

// TestCrashImagesFind: faults that a loss of power brings to light are found. (An applied index in a batch of its own is not among them: it
// needs a memtable that is full between the two, which the simulator's scenario has.)
func TestCrashImagesFind(t *testing.T) {
	if !mutant.Enabled {
		t.Skip("without the build tag mutants nothing can be broken")
	}
	defer mutant.Set("")
	for _, m := range []mutant.Mutant{
		mutant.NoSync, mutant.NameNotSynced, mutant.SharedSegmentReused, mutant.CensusOfMemory,
		mutant.NewReferenceIgnored, mutant.SplitRunKept,
	} {
		if !mutant.Set(m) {
			t.Fatalf("%s can't be switched on", m)
		}
		_, total, _, err := crashImages(1, 19_000)
		if err == nil {
			t.Errorf("%s survived %d images", m, total)
			continue
		}
		t.Logf("%-32s %6d images: %v", m, total, err)
	}
}
