package datadir_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/cespare/xxhash/v2"
	"github.com/cockroachdb/pebble/v2"

	"github.com/oncemq/oncemq/internal/storage/datadir"
	"github.com/oncemq/oncemq/internal/storage/fsys"
	"github.com/oncemq/oncemq/internal/storage/kv"
	"github.com/oncemq/oncemq/internal/storage/wal"
	"github.com/oncemq/oncemq/internal/testing/dirtest"
	"github.com/oncemq/oncemq/internal/testing/testdisk"
)

// crashSim runs a script that uses a directory as a node does: it appends, replaces and cuts entries, changes,
// flushes and compacts the state, creates and installs checkpoints, writes the small files, restarts, and
// forces a new timeline. After every write, sync, rename and removal, including Pebble's, it checks the disk
// images that a power loss could leave.
type crashSim struct {
	seed  uint64
	rng   *rand.Rand
	disk  *testdisk.CrashDisk
	state kv.StateOptions
	fs    *testdisk.WatchedFS
	o     dirtest.Opened
	total *atomic.Int64 // images checked by all simulations
	limit int64
	// If sparse is above 0, only one in sparse file operations is checked, so that a short run gets beyond the
	// first steps.
	sparse int

	mu     sync.Mutex // Pebble writes from its own goroutines
	now    crashModel // the directory as acknowledged; guarded by mu
	next   *crashModel
	doing  string
	count  uint64     // images checked by this simulation
	crash  *rand.Rand // chooses the data that survives a crash
	failed error
	seen   map[string]int
	files  map[string]int // counts of operations on value files; guarded by mu
}

// crashModel is the expected contents of a directory.
type crashModel struct {
	entries    []wal.Entry         // entries[i] has index i+1
	contents   []map[string]uint64 // contents[i] maps each key to the hash of its value after entry i
	state      wal.HardState
	base, cut  uint64 // entries up to base came with a checkpoint; those below cut may be gone
	flushed    uint64 // lower bound of the state's applied index
	applied    uint64 // upper bound of the state's applied index
	voters     []uint64
	cluster    [16]byte
	timeline   uint16
	generation uint32
}

// changes makes an entry's changes to the state. The first bytes of its data seed them.
func changes(e *wal.Entry, put func(key string, value []byte), remove func(key string), clear func(from, to string)) {
	rng := rand.New(rand.NewPCG(binary.LittleEndian.Uint64(e.Data), 5))
	// large values make Pebble start a new memtable in the middle of the entry
	large := binary.LittleEndian.Uint64(e.Data)%4 == 0
	for range 1 + rng.IntN(4) {
		key := fmt.Sprintf("\x00\x00%02d", rng.IntN(30))
		switch n := rng.IntN(20); {
		case n == 0, n < 4 && large: // a range deletion reaches Pebble at once, without a flush
			clear("\x00\x0010", fmt.Sprintf("\x00\x00%02d", 10+rng.IntN(15)))
		case n < 6:
			remove(key)
		default:
			size := rng.IntN(600)
			if large {
				size = 10_000 + rng.IntN(30_000)
			}
			value := bytes.Repeat([]byte{byte(rng.Uint32()) | 1}, size+8)
			binary.LittleEndian.PutUint64(value, rng.Uint64())
			put(key, value)
		}
	}
	bulkChanges(e, put, remove)
}

// grow makes e the entry after index last, and drops any later entries.
func (m *crashModel) grow(last uint64, e wal.Entry) {
	m.entries = append(m.entries[:last:last], e)
	content := maps.Clone(m.contents[last])
	changes(&e, func(key string, value []byte) { content[key] = xxhash.Sum64(value) }, func(key string) { delete(content, key) },
		func(from, to string) {
			maps.DeleteFunc(content, func(key string, _ uint64) bool { return key >= from && key < to })
		})
	queueStep(m.entries, hashes(content))
	m.contents = append(m.contents[:last+1:last+1], content)
}

func (m *crashModel) last() uint64 { return uint64(len(m.entries)) }

// batch returns the changes of the entries in the inclusive range.
func (m *crashModel) batch(from, to uint64) *kv.Batch {
	b := new(kv.Batch)
	for i := from; i <= to; i++ {
		b.From(i, m.entries[i-1].Term, m.entries[i-1].Data)
		changes(&m.entries[i-1], func(key string, value []byte) { b.Put([]byte(key), value) }, func(key string) { b.Delete([]byte(key)) },
			func(from, to string) { b.DeleteRange([]byte(from), []byte(to)) })
		queueStep(m.entries[:i], b)
	}
	return b
}

// contentOf maps each key of a state to the hash of its value.
func contentOf(s *kv.State) (map[string]uint64, error) {
	got := map[string]uint64{}
	err := s.IterateRange([]byte{0}, []byte{1}, func(k, v []byte) bool { got[string(k)] = xxhash.Sum64(v); return true })
	return got, err
}

// check compares an opened directory with the model.
func (m *crashModel) check(o *dirtest.Opened) error {
	id := o.D.Identity()
	if id.Cluster != m.cluster || id.Timeline != m.timeline || id.Generation != m.generation {
		return fmt.Errorf("cluster %x, timeline %d, generation %d; want %x, %d, %d", id.Cluster[:2], id.Timeline,
			id.Generation, m.cluster[:2], m.timeline, m.generation)
	}
	if voters, err := o.D.Voters(); err != nil || !slices.Equal(voters, m.voters) {
		return fmt.Errorf("voters %v, %w; want %v", voters, err, m.voters)
	}
	if err := (dirtest.Model{Entries: m.entries, State: m.state, Cut: max(m.cut, m.base+1)}).Check(o.L); err != nil {
		return fmt.Errorf("log: %w", err)
	}
	at := o.S.AppliedIndex()
	if at < m.flushed || at > m.applied {
		return fmt.Errorf("the state has entry %d applied; want %d to %d", at, m.flushed, m.applied)
	}
	if got, err := contentOf(o.S); err != nil || !maps.Equal(got, m.contents[at]) {
		return fmt.Errorf("the state of entry %d has %d keys, or other values; want %d; %w", at, len(got), len(m.contents[at]), err)
	}
	return nil
}

// replay applies the entries above the applied index, as a starting node does, and compares the state with the
// model.
func (m *crashModel) replay(o *dirtest.Opened) error {
	at := o.S.AppliedIndex()
	entries, err := o.L.Entries(nil, at+1, o.L.LastIndex()+1, 0)
	if err != nil || len(entries) == 0 {
		return err
	}
	if err := o.S.Apply((&crashModel{entries: slices.Concat(m.entries[:at:at], entries)}).batch(at+1, m.last()),
		m.last()); err != nil {
		return err
	}
	if got, err := contentOf(o.S); err != nil || !maps.Equal(got, m.contents[m.last()]) {
		return fmt.Errorf("replayed to entry %d: %d keys, or other values; want %d; %w", m.last(), len(got), len(m.contents[m.last()]), err)
	}
	return nil
}

// imageCache is one block cache for all states, because creating a cache costs more than a start. States cannot
// see each other's blocks, even under equal file numbers, because each has its own namespace in the cache.
var imageCache = sync.OnceValue(func() *pebble.Cache { return pebble.NewCache(4 << 20) })

// newCrashSim returns a simulation whose directory does not exist yet.
func newCrashSim(seed uint64, total *atomic.Int64, limit int64) *crashSim {
	w := &crashSim{
		seed: seed, rng: rand.New(rand.NewPCG(seed, 11)), crash: rand.New(rand.NewPCG(seed, 12)), total: total, limit: limit,
		disk: testdisk.NewCrashDisk(), seen: map[string]int{}, files: map[string]int{},
		// With an odd seed, the state writes to Pebble from a background goroutine.
		state: kv.StateOptions{
			MemTableBytes: 256 << 10, SpillInApply: seed%2 == 0, Fatal: func(error) {},
			Cache: imageCache(),
		},
		now: crashModel{contents: []map[string]uint64{{}}},
	}
	w.use(w.disk)
	return w
}

// use moves the node to disk. Pebble relies on the changes to a directory becoming durable in order, so the
// disk guarantees that for the state's directory, but for no other.
func (w *crashSim) use(disk *testdisk.CrashDisk) {
	disk.InOrder(func(dir string) bool { return strings.HasSuffix(dir, "/"+kv.DirName) })
	w.disk = disk
	w.fs = &testdisk.WatchedFS{FS: disk, After: func(op string) { w.checkCrashNow(op, disk) }}
}

// crashLog keeps enough spare segments for several to be removed at once.
var crashLog = wal.LogOptions{SegmentBytes: dirtest.SmallLog.SegmentBytes, TailBytes: dirtest.SmallLog.TailBytes}

// start opens a directory as a node does.
func (w *crashSim) start(fs fsys.FS) (o dirtest.Opened, err error) {
	if o.D, err = datadir.Open(datadir.Options{
		Dir: "/data", FS: fs, Node: 1,
		Random: rand.New(rand.NewPCG(w.seed, 13)).Uint64,
	}); err != nil {
		return o, err
	}
	if _, err = o.D.Install(dirtest.SmallLog); err != nil {
		return o, err
	}
	if o.L, err = o.D.OpenLog(crashLog); err != nil {
		return o, err
	}
	if o.S, err = o.D.OpenState(w.stateOver(o.L)); err != nil {
		return o, err
	}
	_, err = datadir.CheckBounds(o.L, o.S)
	return o, err
}

// checkCrashNow checks several crash images of this moment.
func (w *crashSim) checkCrashNow(op string, disk *testdisk.CrashDisk) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.countValueFiles(op)
	if w.over() || disk != w.disk || w.sparse > 0 && w.crash.IntN(w.sparse) > 0 {
		return
	}
	for i, percent := range []int{0, 100, 50, 50} {
		w.count++
		w.total.Add(1)
		where := fmt.Sprintf("%s, after %q, %d %% (%d)", w.doing, op, percent, i)
		image := disk.CrashKeeping(percent, w.crash)
		if err := w.checkImage(image, where); err != nil {
			w.failed = fmt.Errorf("seed %d, image %d (%s): %w", w.seed, w.count, where, err)
			return
		}
	}
}

func (w *crashSim) over() bool { return w.failed != nil || w.total.Load() >= w.limit }

// checkImage checks that a crash image holds the acknowledged data, with or without the operation in flight. It
// also continues from some images, and crashes others again while they start.
func (w *crashSim) checkImage(image *testdisk.CrashDisk, where string) error {
	if w.count%37 == 0 {
		again := &testdisk.WatchedFS{FS: image}
		var inner error
		var one sync.Mutex // Pebble writes from its own goroutines
		again.After = func(op string) {
			one.Lock()
			defer one.Unlock()
			w.total.Add(1)
			if inner == nil {
				_, _, inner = w.startAndCheck(image.CrashKeeping(50, w.crash), false)
				if inner != nil {
					inner = fmt.Errorf("started, and again after %q: %w", op, inner)
				}
			}
		}
		_, _, err := w.startAndCheck(again, false)
		return errors.Join(err, inner)
	}
	if w.count%16 == 0 {
		if err := checkIntact(image); err != nil {
			return err
		}
	}
	_, _, err := w.startAndCheck(image, w.count%8 == 0)
	return err
}

// checkIntact returns an error if Inspect reports corruption in image.
func checkIntact(image fsys.FS) error {
	x, err := datadir.Inspect(datadir.InspectOptions{Dir: "/data", FS: image, Locked: true})
	if errors.Is(err, datadir.ErrNotDataDir) {
		return nil
	}
	if err == nil && len(x.Corruption) > 0 {
		err = fmt.Errorf("inspected: %+v", x.Corruption)
	}
	return errors.Join(err, x.Close())
}

// startAndCheck starts from a crash image and compares it with the model. It returns the applied index, and
// whether the operation in flight took effect. If goOn is true, it also replays the log and appends to it.
func (w *crashSim) startAndCheck(fs fsys.FS, goOn bool) (applied uint64, isNext bool, err error) {
	o, err := w.start(fs)
	defer func() { o.Close() }()
	if err != nil {
		return 0, false, err
	}
	m := &w.now
	if err = m.check(&o); err != nil && w.next != nil {
		m, isNext = w.next, true
		if e := m.check(&o); e != nil {
			err = fmt.Errorf("neither what was acknowledged (%w) nor what was in flight (%w)", err, e)
		} else {
			err = nil
		}
	}
	applied = o.S.AppliedIndex()
	if err != nil || !goOn {
		return applied, isNext, err
	}
	if err = m.replay(&o); err != nil {
		return applied, isNext, err
	}
	// An append that is acknowledged now must survive another crash.
	a := wal.Append{
		State:   wal.HardState{Term: m.state.Term + 1, Vote: 3},
		Entries: []wal.Entry{{Index: m.last() + 1, Term: m.state.Term + 1, Data: []byte("one more")}},
	}
	if err = o.L.Append(a); err != nil {
		return applied, isNext, err
	}
	then, err := w.start(fs.(*testdisk.CrashDisk).CrashKeeping(0, nil))
	defer func() { then.Close() }()
	if err == nil && (then.L.LastIndex() != m.last()+1 || then.L.HardState().Term != m.state.Term+1) {
		err = fmt.Errorf("the log ends with %d, %+v", then.L.LastIndex(), then.L.HardState())
	}
	if err != nil {
		err = fmt.Errorf("after one more append: %w", err)
	}
	return applied, isNext, err
}
