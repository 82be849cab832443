package kv

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2"
	pebblerecord "github.com/cockroachdb/pebble/v2/record"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/fsys"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// StateInspection is what the files of the state hold.
type StateInspection struct {
	Path string
	// Tables is how many there are in use. Bytes is their length plus that of the values in value files.
	Tables int
	Bytes  int64
	// Opened: it could be opened, and Applied is the applied index in it.
	Opened  bool
	Applied uint64
	// Damage is what is wrong.
	Damage []storage.Damage
	// Lost is not empty if nothing is wrong but some values in value files.
	Lost LostValues
}

func (x *StateInspection) damage(path string, offset int64, format string, args ...any) {
	x.Damage = append(x.Damage, storage.Damage{
		Part: storage.PartState, Path: path, Offset: offset,
		What: fmt.Sprintf(format, args...),
	})
}

// Inspect looks into a state: every block of every table, the manifest, the value files, and what look finds in it.
// look may be nil. It is called only for a state that is intact so far, which is closed after the call.
func Inspect(files fsys.FS, path string, group uint16, look func(*State) error) *StateInspection {
	x := &StateInspection{Path: path}
	names, err := files.List(path)
	if err != nil || !slices.ContainsFunc(names, func(name string) bool {
		return strings.HasPrefix(name, "marker.manifest.") || strings.HasSuffix(name, ".sst")
	}) {
		return x // a node that died while it made its directory has none yet
	}
	x.manifest(files, names)
	view, err := x.open(files, group)
	if err != nil {
		x.Damage = append(x.Damage, storage.Damage{
			Part: storage.PartState, Path: path, What: storage.Describe(err),
			Newer: errors.Is(err, storage.ErrVersion),
		})
		x.tables(files, names) // without the manifest it isn't known which are in use
		return x
	}
	x.Opened, x.Applied = true, view.AppliedIndex()
	if used, err := usedTables(view.db); err != nil {
		x.damage(path, 0, "its tables can't be listed: %v", err)
	} else {
		x.tables(files, used)
	}
	if len(x.Damage) == 0 {
		if err := guarded(func() error { return x.values(view) }); err != nil {
			x.damage(path, 0, "%s", storage.Describe(err))
		}
	}
	if len(x.Damage) == 0 && look != nil {
		if err := guarded(func() error { return look(view) }); err != nil {
			x.damage(path, 0, "%s", storage.Describe(err))
		}
	}
	if err := view.Close(); err != nil {
		x.Lost = LostValues{}
		x.damage(path, 0, "%v", err)
	}
	return x
}

// open opens the state for reading.
func (x *StateInspection) open(files fsys.FS, group uint16) (view *State, err error) {
	err = guarded(func() (err error) { view, err = View(files, x.Path, group); return err })
	return view, err
}

// guarded makes an error of a panic: of Pebble, over what should never be in a file.
func guarded(fn func() error) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%w: %v", storage.ErrCorrupt, p)
		}
	}()
	return fn()
}

// usedTables are the names of the tables that a state consists of.
func usedTables(db *pebble.DB) (names []string, err error) {
	levels, err := db.SSTables()
	if err != nil {
		return nil, err
	}
	for _, level := range levels {
		for i := range level {
			names = append(names, fmt.Sprintf("%06d.sst", uint64(level[i].BackingSSTNum)))
		}
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}

// tables reads every block of tables.
func (x *StateInspection) tables(files fsys.FS, names []string) {
	options := StateOptions{}.pebble(files, x.Path).MakeReaderOptions()
	for _, name := range names {
		if !strings.HasSuffix(name, ".sst") {
			continue
		}
		path := files.PathJoin(x.Path, name)
		info, err := files.Stat(path)
		if err != nil {
			x.damage(path, 0, "a table is missing: %v", err)
			continue
		}
		x.Tables, x.Bytes = x.Tables+1, x.Bytes+info.Size()
		if err := guarded(func() error { return verifyTable(files, path, options, nil) }); err != nil {
			x.damage(path, 0, "a table is damaged: %s", storage.Describe(err))
		}
	}
}

// manifest reads Pebble's manifests through. Pebble itself takes a record that it can't read for the end, which may hide all
// that follows.
func (x *StateInspection) manifest(files fsys.FS, names []string) {
	for _, name := range names {
		if !strings.HasPrefix(name, "MANIFEST-") {
			continue
		}
		path := files.PathJoin(x.Path, name)
		if at, err := verifyManifest(files, path); err != nil {
			x.damage(path, at, "the list of tables is damaged: %v", err)
		}
	}
}

// errHidden: what can't be read has something behind it.
var errHidden = errors.New("a record can't be read, and others follow it")

// verifyManifest reads a manifest through. A crash may have cut off its last record, and that is no error.
func verifyManifest(files fsys.FS, path string) (at int64, err error) {
	b, err := fsys.ReadFile(files, path, 1<<30)
	if err != nil {
		return 0, err
	}
	r := pebblerecord.NewReader(&onlyBytes{b}, 0)
	for {
		at = r.Offset()
		part, err := r.Next()
		if err == nil {
			_, err = io.Copy(io.Discard, part)
		}
		switch {
		case err == nil:
		case !pebblerecord.IsInvalidRecord(err) && !fsys.IsEOF(err):
			return at, err
		case chunkBehind(b, at+1):
			return at, errHidden
		default:
			return 0, nil
		}
	}
}

// chunkBehind reports that from an offset on there is something that Pebble wrote and that is whole: checksum (4, masked), length
// (2), type (1), data, within a block of 32 KiB.
func chunkBehind(b []byte, from int64) bool {
	const head, block = 7, 32 << 10
	for p := from; p+head <= int64(len(b)); p++ {
		end := p + head + int64(binary.LittleEndian.Uint16(b[p+4:]))
		if end > min((p/block+1)*block, int64(len(b))) || b[p+6] == 0 {
			continue
		}
		sum := crc32.Checksum(b[p+6:end], castagnoli)
		if (sum>>15|sum<<17)+0xA282EAD8 == binary.LittleEndian.Uint32(b[p:]) {
			return true
		}
	}
	return false
}

// onlyBytes is bytes to be read, and nothing else.
type onlyBytes struct{ b []byte }

func (r *onlyBytes) Read(b []byte) (int, error) {
	if len(r.b) == 0 {
		return 0, io.EOF
	}
	n := copy(b, r.b)
	r.b = r.b[n:]
	return n, nil
}
