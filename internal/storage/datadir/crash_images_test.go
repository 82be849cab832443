package datadir_test

import (
	"errors"
	"flag"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/storage/datadir"
	"github.com/oncemq/oncemq/internal/storage/kv"
	"github.com/oncemq/oncemq/internal/storage/wal"
	"github.com/oncemq/oncemq/internal/testing/dirtest"
	"github.com/oncemq/oncemq/internal/testing/mutant"
	"github.com/oncemq/oncemq/internal/testing/testdisk"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// fastImages is enough for the script to reach every kind of step.
const fastImages = 1000

var (
	images = flag.Int64("images", testkit.ByForm[int64](fastImages, 3000),
		"how many crash images TestCrashImages looks at")
	imageSeed = flag.Uint64("seed", 1, "the seed of the first simulation of TestCrashImages")
)

// A script uses a directory as a node does, and the power fails after every write, sync, rename and removal, of
// both the log and Pebble. Each crash image keeps none, all or a random part of the unsynced data.
//
// A node must start from every image. It must find everything that was acknowledged, and all or nothing of the
// operation in flight, in the log, hard state, state, generation, identity and voters (faults 37 to 43, 51, 76;
// C14, [6.1], [6.2]). For a longer run, use make test-crash-images IMAGES=100000.
func TestCrashImages(t *testing.T) {
	testkit.Slow(t)
	began := time.Now()
	sims, total, seen, err := crashImages(*imageSeed, *images)
	testkit.Must(t, err)
	for _, what := range []string{
		"append", "conflict", "cut", "flush", "compact", "install", "renew", "restart", "crash", "voters", "reserve",
		"offer", "link a value file", "remove a value file",
	} {
		if seen[what] == 0 && *images >= fastImages {
			t.Errorf("step %s never ran; the script covers too little", what)
		}
	}
	t.Logf("%d crash images of %d simulations, no violation, %v; steps: %v", total, sims,
		time.Since(began).Round(time.Second), seen)
}

// crashImages runs simulations with consecutive seeds until it has checked limit images, or one of them fails.
func crashImages(seed uint64, limit int64) (sims, total int64, seen map[string]int, err error) {
	var next, count atomic.Int64
	var mu sync.Mutex
	var wg sync.WaitGroup
	seen = map[string]int{}
	for range runtime.GOMAXPROCS(0) {
		wg.Go(func() {
			for count.Load() < limit {
				w := newCrashSim(seed+uint64(next.Add(1))-1, &count, limit)
				if limit < 20_000 {
					w.sparse = 20
				}
				e := w.run(40)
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

// run creates the directory and performs random steps on it.
func (w *crashSim) run(steps int) error {
	w.begin("making the directory", func(*crashModel) {})
	var err error
	if w.o, err = w.start(w.fs); err == nil {
		w.acknowledged()
		err = w.voters()
	}
	if err == nil {
		w.begin("bootstrap", func(m *crashModel) { m.cluster = [16]byte{9} })
		err = w.done(w.o.D.SetCluster(w.next.cluster, 0))
	}
	for range steps {
		if err != nil || w.over() {
			break
		}
		err = w.step()
	}
	w.mu.Lock()
	w.disk = nil // take no more images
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

// begin starts an operation. change applies the operation's effect to the model, which crash images may show
// from now on.
func (w *crashSim) begin(what string, change func(m *crashModel)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	next := w.now
	change(&next)
	w.doing, w.next = what, &next
}

// acknowledged ends the operation in flight. Every crash image must show its effect from now on.
func (w *crashSim) acknowledged() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.now, w.next = *w.next, nil
}

// done acknowledges the operation in flight if err is nil, and returns err.
func (w *crashSim) done(err error) error {
	if err == nil {
		w.acknowledged()
	}
	return err
}

// step performs one random action.
func (w *crashSim) step() error {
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
		{"give back", 3, w.cutWithLowSpace},
		{"prepare", 4, w.prepare},
		{"clean", 5, w.clean},
		{"turn over", 5, w.turnOver},
		{"voters", 2, w.voters},
		{"reserve", 2, w.reserve},
		{"offer", 2, w.offer},
		{"install", 4, w.install},
		{"renew", 2, w.forceNewCluster},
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

// entry returns an entry of the current term with random data.
func (w *crashSim) entry(index uint64) wal.Entry {
	e := wal.Entry{Index: index, Term: w.now.state.Term, Data: make([]byte, 8+w.rng.IntN(1<<(6+w.rng.IntN(7))))}
	for i := range e.Data {
		e.Data[i] = byte(w.rng.Uint32())
	}
	return e
}

// extend appends up to three entries after index last.
func (w *crashSim) extend(what string, last uint64, state wal.HardState) error {
	a := wal.Append{State: state}
	w.begin(what, func(m *crashModel) {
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

func (w *crashSim) append() error {
	state := w.now.state
	state.Term = max(state.Term, 1)
	return w.extend("append", w.now.last(), state)
}

// conflict simulates a new leader that replaces uncommitted entries.
func (w *crashSim) conflict() error {
	state := w.now.state
	state.Term++
	floor := max(w.now.applied, state.Commit, w.now.base)
	return w.extend("conflict", w.now.last()-w.rng.Uint64N(w.now.last()-floor+1), state)
}

func (w *crashSim) vote() error {
	state := w.now.state
	state.Term, state.Vote = state.Term+1, w.rng.Uint64N(3)
	w.begin("vote", func(m *crashModel) { m.state = state })
	return w.done(w.o.L.Append(wal.Append{State: state}))
}

// apply treats a few more entries as committed, and applies them in one batch.
func (w *crashSim) apply() error {
	from := w.o.S.AppliedIndex()
	to := min(from+1+w.rng.Uint64N(4), w.now.last())
	if to == from {
		return nil
	}
	w.begin("apply", func(m *crashModel) { m.applied = to })
	w.acknowledged() // applied is an upper bound, so raise it before the state can reach it
	return w.o.S.Apply(w.now.batch(from+1, to), to)
}

func (w *crashSim) flush() error {
	at := w.o.S.AppliedIndex()
	w.begin("flush", func(*crashModel) {})
	if err := w.o.S.Flush(); err != nil {
		return err
	}
	w.begin("flush", func(m *crashModel) { m.flushed = at })
	return w.done(nil)
}

func (w *crashSim) compact() error {
	w.begin("compact", func(*crashModel) {})
	return w.done(w.o.S.Compact())
}

func (w *crashSim) cut() error {
	durable, err := w.o.S.DurableIndex()
	if err != nil {
		return err
	}
	w.begin("cut", func(m *crashModel) { m.cut = max(m.cut, durable+1) })
	w.acknowledged()
	return w.o.L.Cut(durable + 1)
}

// cutWithLowSpace cuts the log as on a nearly full disk, which also removes spare segments.
func (w *crashSim) cutWithLowSpace() error {
	w.o.L.SetLowDiskSpace(true)
	defer w.o.L.SetLowDiskSpace(false)
	return w.cut()
}

func (w *crashSim) prepare() error {
	w.begin("prepare", func(*crashModel) {})
	_, err := dirtest.Prepare(w.o.L)
	return w.done(err)
}

func (w *crashSim) voters() error {
	voters := []uint64{1, 2 + w.rng.Uint64N(5), 9 + w.rng.Uint64N(5)}
	w.begin("voters", func(m *crashModel) { m.voters = voters })
	return w.done(w.o.D.SetVoters(voters))
}

func (w *crashSim) reserve() error {
	w.begin("reserve", func(*crashModel) {})
	r := w.o.D.Reserve(datadir.ReserveFile)
	err := r.Hold(1 << 20)
	if err == nil && w.rng.IntN(2) == 0 {
		err = r.Release()
	}
	return w.done(err)
}

// offer creates a checkpoint and removes it.
func (w *crashSim) offer() error {
	if w.o.S.AppliedIndex() == 0 {
		return nil
	}
	w.begin("offer", func(m *crashModel) {})
	c, err := w.o.D.MakeCheckpoint(w.o.S, func(m *datadir.Manifest, _ *kv.State) error { m.Term = 1; return nil })
	if err == nil {
		err = c.Remove()
	}
	return w.done(err)
}

// install fetches a checkpoint from a node that is further ahead, and restarts with it.
func (w *crashSim) install() error {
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
	src, err := w.sourceAt(&next, at)
	if err != nil {
		return err
	}
	w.begin("fetch", func(m *crashModel) { *m = next }) // a start installs a complete fetch
	if err := src.FetchAll(w.o.D, 1<<20); err != nil {
		return err
	}
	w.begin("install", func(m *crashModel) { *m = next })
	w.o.Close()
	if w.o, err = w.start(w.fs); err == nil && w.o.D.Identity().Generation != next.generation {
		err = errors.New("the checkpoint wasn't installed")
	}
	return w.done(err)
}

// sourceAt returns another node's checkpoint with the applied index at.
func (w *crashSim) sourceAt(m *crashModel, at uint64) (*dirtest.Source, error) {
	d, err := datadir.Open(datadir.Options{Dir: "/source", FS: testdisk.NewCrashDisk(), Node: 2, Cluster: m.cluster})
	if err != nil {
		return nil, err
	}
	defer d.Close()
	if err := d.SetCluster(m.cluster, m.timeline); err != nil {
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

// forceNewCluster performs a forced recovery that applies the whole log.
func (w *crashSim) forceNewCluster() error {
	at := w.now.last()
	if at == 0 {
		return nil
	}
	next := w.now
	next.timeline, next.cluster[0] = next.timeline+1, byte(100+next.timeline)
	next.voters, next.generation = []uint64{1}, next.generation+1
	next.base, next.applied, next.flushed, next.cut, next.state.Commit = at, at, at, at+1, at
	r := datadir.ForcedRecovery{
		Cluster: next.cluster, Timeline: next.timeline, Index: at, Hard: next.state,
		Segment: w.o.L.NextSegment(),
	}
	var err error
	if r.Term, err = w.o.L.Term(at); err != nil {
		return err
	}
	w.begin("renew", func(m *crashModel) { *m = next })
	w.o.Close()
	d, err := datadir.Open(datadir.Options{Dir: "/data", FS: w.fs, Node: 1})
	if err != nil {
		return err
	}
	err = d.ForceNewCluster(r, dirtest.SmallLog, w.state, func(s *kv.State) error {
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

// restart stops the node cleanly and starts it again.
func (w *crashSim) restart() error {
	w.begin("restart", func(*crashModel) {})
	w.o.Close()
	var err error
	w.o, err = w.start(w.fs)
	return w.done(err)
}

// powerLoss continues the script from a crash image.
func (w *crashSim) powerLoss() error {
	w.begin("crash", func(*crashModel) {})
	w.mu.Lock()
	past := w.o
	w.use(w.disk.CrashKeeping([]int{0, 50, 50, 100}[w.rng.IntN(4)], w.rng))
	w.mu.Unlock()
	past.Close()
	var err error
	if w.o, err = w.start(w.fs); err != nil {
		return err
	}
	w.begin("crash", func(m *crashModel) { m.applied = w.o.S.AppliedIndex() })
	return w.done(nil)
}

// The crash images must catch each mutant that only a power loss reveals. The mutant that writes the applied
// index in a separate batch is left to the simulator, because it needs the memtable to fill up between the two
// batches.
func TestCrashImagesFind(t *testing.T) {
	if !mutant.Enabled {
		t.Skip("only in make test-mutants-scripted")
	}
	defer mutant.Set("")
	for _, m := range []mutant.Mutant{
		mutant.NoSync, mutant.NameNotSynced, mutant.SharedSegmentReused, mutant.ScanOfMemory,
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
