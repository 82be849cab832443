package testdisk

import (
	"io"
	"io/fs"
	"maps"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"sync"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/oncemq/oncemq/internal/storage/fsys"
)

// CrashDisk is an in-memory file system that tracks which data is synced, and can simulate a power loss. The
// unsynced data that survives depends only on the calls and on the random source. It can be anything that a
// disk with 512-byte sectors and a file system without ordering guarantees could leave.
//
// File operations are safe for concurrent use. InOrder, Unplug and Flip are not, and neither is the position of
// an open file.
type CrashDisk struct {
	fsys.FS // used only for path operations
	mu      sync.Mutex
	names   map[string]*inode
	durable map[string]*inode // the names as of each directory's last sync
	changes []nameChange      // unsynced changes of names, oldest first
	locked  map[string]bool
	gone    func() bool
	ordered func(dir string) bool // see InOrder; nil if no directory is ordered

	capacity int64 // in bytes, or 0 for no limit
}

// inode is a file or a directory.
type inode struct {
	dir    bool
	data   []byte
	synced []byte
	dirty  [][2]int // the byte ranges written since the last sync

	reserved int // bytes that Preallocate has set aside
}

// nameChange is a creation, removal or rename in one directory.
type nameChange struct {
	dir, gone, name string // gone is empty for a creation, and name for a removal
	node            *inode
}

// CrashReport describes what a crash did to the unsynced data.
type CrashReport struct {
	// Lost is true if any bytes are missing, Torn if only part of a write survived, and Reordered if a later
	// part survived without an earlier one. Zeros is true if a file kept its new length, with zeros in place of
	// lost bytes.
	Lost, Torn, Reordered, Zeros bool
	// Names is true if a creation, removal or rename was lost.
	Names bool
}

const sectorBytes = 512

// NewCrashDisk returns an empty disk.
func NewCrashDisk() *CrashDisk {
	root := map[string]*inode{"/": {dir: true}}
	return &CrashDisk{FS: vfs.NewMem(), names: root, durable: maps.Clone(root), locked: map[string]bool{}}
}

// InOrder selects the directories whose changes of names reach the disk in order, as they do with a journal. In
// other directories, any change may survive a crash without the earlier ones.
func (d *CrashDisk) InOrder(ordered func(dir string) bool) { d.ordered = ordered }

// Crash returns the disk as a power loss at this moment would leave it, and does not change d. With a nil rng,
// only synced data survives.
func (d *CrashDisk) Crash(rng *rand.Rand) (after *CrashDisk, report CrashReport) {
	return d.crash(rng, randomBelow(rng, 3))
}

// CrashKeeping is like Crash, but keeps none of the unsynced data if percent is 0, and all of it if percent is
// 100. For any other value, rng chooses what to keep.
func (d *CrashDisk) CrashKeeping(percent int, rng *rand.Rand) *CrashDisk {
	how := 2
	switch percent {
	case 0:
		rng, how = nil, 0
	case 100:
		rng, how = nil, 1
	}
	after, _ := d.crash(rng, how)
	return after
}

// crash keeps none of the unsynced changes of names if how is 0, all if it is 1, and a random subset if it is
// 2. With a nil rng, how applies to file data too.
func (d *CrashDisk) crash(rng *rand.Rand, how int) (after *CrashDisk, report CrashReport) {
	d.mu.Lock()
	defer d.mu.Unlock()
	after = NewCrashDisk()
	after.ordered = d.ordered
	names := maps.Clone(d.durable)
	ended := map[string]bool{} // ordered directories that have lost a change, and so lose all later ones
	for _, m := range d.changes {
		keep := how == 1 || how == 2 && rng.IntN(2) == 0
		if d.ordered != nil && d.ordered(m.dir) {
			keep = how == 1 || how == 2 && rng.IntN(8) > 0 && !ended[m.dir]
			ended[m.dir] = !keep
		}
		if keep {
			m.do(names)
		} else {
			report.Names = true
		}
	}
	done := map[*inode]*inode{}               // keeps hard links linked
	for _, name := range sortedNames(names) { // parents first
		if _, ok := after.names[path.Dir(name)]; !ok || name == "/" {
			continue
		}
		f := names[name]
		switch {
		case done[f] != nil:
		case rng == nil && how == 1:
			done[f] = f.copy()
		default:
			done[f] = f.crash(rng, &report)
		}
		after.names[name] = done[f]
	}
	after.durable = maps.Clone(after.names)
	return after, report
}

func randomBelow(rng *rand.Rand, n int) int {
	if rng == nil {
		return 0
	}
	return rng.IntN(n)
}

func sortedNames(names map[string]*inode) []string { return slices.Sorted(maps.Keys(names)) }

// copy returns the file after a crash that keeps all its data.
func (f *inode) copy() *inode {
	return &inode{dir: f.dir, data: slices.Clone(f.data), synced: slices.Clone(f.data), reserved: f.reserved}
}

// crash returns the file after a crash. Of the unsynced sectors it randomly keeps none (how is 0), all (1), a
// prefix (2), any subset (3), or a prefix followed by zeros (4).
func (f *inode) crash(rng *rand.Rand, report *CrashReport) *inode {
	after := &inode{dir: f.dir, data: slices.Clone(f.synced)}
	how := 0
	if len(f.dirty) > 0 {
		how = randomBelow(rng, 5)
	}
	total, at := 0, 0
	for _, s := range f.dirty {
		total += (s[1] - s[0] + sectorBytes - 1) / sectorBytes
	}
	end := 0
	if how >= 2 {
		end = rng.IntN(total + 1)
	}
	lost := false // an earlier sector was lost
	for _, s := range f.dirty {
		kept, dropped := false, false
		for from := s[0]; from < s[1]; from += sectorBytes {
			to := min(from+sectorBytes, s[1])
			if how == 1 || how >= 2 && how != 3 && at < end || how == 3 && rng.IntN(2) == 0 {
				after.write(f.data[from:to], from)
				kept = true
				report.Reordered = report.Reordered || lost
			} else {
				lost, dropped = true, true
			}
			at++
		}
		report.Torn = report.Torn || kept && dropped
	}
	report.Lost = report.Lost || lost
	if how == 4 && len(after.data) < len(f.data) {
		after.data = append(after.data, make([]byte, len(f.data)-len(after.data))...)
		report.Zeros = true
	}
	after.synced, after.dirty = slices.Clone(after.data), nil
	return after
}

// Unplug makes the disk call gone before every write, sync and change of a name. If gone returns true, the
// operation fails with EIO and has no effect.
func (d *CrashDisk) Unplug(gone func() bool) { d.gone = gone }

// power returns EIO if the disk is unplugged.
func (d *CrashDisk) power() error {
	if d.gone != nil && d.gone() {
		return syscall.EIO
	}
	return nil
}

// Flip simulates silent corruption. It flips one bit in a random non-zero byte of a random file that fits
// accepts. It returns the file and the offset, or "" if it found no such byte.
func (d *CrashDisk) Flip(rng *rand.Rand, fits func(name string) bool) (name string, offset int) {
	var files []string
	for _, name := range sortedNames(d.names) {
		if f := d.names[name]; !f.dir && len(f.data) > 0 && fits(name) {
			files = append(files, name)
		}
	}
	if len(files) == 0 {
		return "", 0
	}
	name = files[rng.IntN(len(files))]
	f := d.names[name]
	for range 1000 {
		if offset = rng.IntN(len(f.data)); f.data[offset] != 0 {
			bit := byte(1) << rng.IntN(8)
			f.data[offset] ^= bit
			if offset < len(f.synced) {
				f.synced[offset] ^= bit
			}
			return name, offset
		}
	}
	return "", 0
}

// DropLastSector shortens a file by one sector, durably, as a power loss during a write that extended it can.
func (d *CrashDisk) DropLastSector(name string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	f := d.names[name]
	f.data = f.data[:len(f.data)-sectorBytes]
	f.synced = f.synced[:len(f.data)]
}

// extended returns b, padded with zeros to size bytes. It doubles the capacity, because append grows large
// slices in smaller steps and so copies more.
func extended(b []byte, size int) []byte {
	if size > cap(b) {
		b = append(make([]byte, 0, max(size, 2*cap(b))), b...)
	}
	return append(b, make([]byte, max(0, size-len(b)))...)
}

// write writes b at offset at, without marking the range as dirty.
func (f *inode) write(b []byte, at int) {
	f.data = extended(f.data, at+len(b))
	copy(f.data[at:], b)
}

func (f *inode) sync() {
	for _, s := range f.dirty {
		f.synced = extended(f.synced, s[1])
		copy(f.synced[s[0]:s[1]], f.data[s[0]:s[1]])
	}
	f.dirty = f.dirty[:0]
}

// forget simulates the operating system after a failed sync. The dirty data counts as clean, so later syncs
// skip it, but readers still see it.
func (f *inode) forget() { f.dirty = f.dirty[:0] }

func (m *nameChange) do(names map[string]*inode) {
	delete(names, m.gone)
	if m.name != "" {
		names[m.name] = m.node
	}
}

// change changes a name. The change becomes durable when its directory is synced.
func (d *CrashDisk) change(gone, name string, node *inode) {
	m := nameChange{dir: path.Dir(gone + name), gone: gone, name: name, node: node}
	if gone != "" {
		m.dir = path.Dir(gone)
	}
	m.do(d.names)
	d.changes = append(d.changes, m)
}

// syncDir makes the changes of names in a directory durable.
func (d *CrashDisk) syncDir(dir string) {
	rest := d.changes[:0]
	for _, m := range d.changes {
		if m.dir == dir {
			m.do(d.durable)
		} else {
			rest = append(rest, m)
		}
	}
	d.changes = rest
}

func (d *CrashDisk) find(op, name string) (*inode, error) {
	if f := d.names[path.Clean(name)]; f != nil {
		return f, nil
	}
	return nil, &fs.PathError{Op: op, Path: name, Err: fs.ErrNotExist}
}

// Create implements FS.
func (d *CrashDisk) Create(name string, _ vfs.DiskWriteCategory) (vfs.File, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.create(name)
}

func (d *CrashDisk) create(name string) (vfs.File, error) {
	if _, err := d.find("create", path.Dir(name)); err != nil {
		return nil, err
	}
	if err := d.power(); err != nil {
		return nil, err
	}
	f := &inode{}
	d.change("", path.Clean(name), f)
	return &crashFile{d: d, name: path.Clean(name), f: f}, nil
}

// open implements Open. The caller must hold d.mu.
func (d *CrashDisk) open(name string) (vfs.File, error) {
	f, err := d.find("open", name)
	if err != nil {
		return nil, err
	}
	return &crashFile{d: d, name: path.Clean(name), f: f}, nil
}

// Open implements FS.
func (d *CrashDisk) Open(name string, _ ...vfs.OpenOption) (vfs.File, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.open(name)
}

// OpenReadWrite implements FS.
func (d *CrashDisk) OpenReadWrite(name string, _ vfs.DiskWriteCategory, _ ...vfs.OpenOption) (vfs.File, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.openOrCreate(name)
}

func (d *CrashDisk) openOrCreate(name string) (vfs.File, error) {
	if _, err := d.find("open", name); err != nil {
		return d.create(name)
	}
	return d.open(name)
}

// OpenDir implements FS.
func (d *CrashDisk) OpenDir(name string) (vfs.File, error) { return d.Open(name) }

// Remove implements FS.
func (d *CrashDisk) Remove(name string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if _, err := d.find("remove", name); err != nil {
		return err
	}
	if err := d.power(); err != nil {
		return err
	}
	d.change(path.Clean(name), "", nil)
	return nil
}

// Rename implements FS. Both names must be in the same directory. A crash leaves exactly one of them.
func (d *CrashDisk) Rename(from, to string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	f, err := d.find("rename", from)
	if err != nil {
		return err
	}
	if err := d.power(); err != nil {
		return err
	}
	d.change(path.Clean(from), path.Clean(to), f)
	return nil
}

// MkdirAll implements FS.
func (d *CrashDisk) MkdirAll(name string, _ fs.FileMode) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.mkdirAll(name)
}

func (d *CrashDisk) mkdirAll(name string) error {
	name = path.Clean(name)
	if d.names[name] != nil {
		return nil
	}
	if err := d.mkdirAll(path.Dir(name)); err != nil {
		return err
	}
	if err := d.power(); err != nil {
		return err
	}
	d.change("", name, &inode{dir: true})
	return nil
}

// Lock implements FS.
func (d *CrashDisk) Lock(name string) (io.Closer, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	name = path.Clean(name)
	if d.locked[name] {
		return nil, syscall.EAGAIN
	}
	if _, err := d.openOrCreate(name); err != nil {
		return nil, err
	}
	d.locked[name] = true
	return unlock(func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		delete(d.locked, name)
	}), nil
}

type unlock func()

func (u unlock) Close() error { u(); return nil }

// List implements FS.
func (d *CrashDisk) List(dir string) (names []string, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	dir = path.Clean(dir)
	for _, name := range sortedNames(d.names) {
		if path.Dir(name) == dir && name != "/" {
			names = append(names, strings.TrimPrefix(name[len(dir):], "/"))
		}
	}
	return names, nil
}

// Stat implements FS.
func (d *CrashDisk) Stat(name string) (vfs.FileInfo, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	f, err := d.find("stat", name)
	if err != nil {
		return nil, err
	}
	return d.describe(name, f), nil
}
