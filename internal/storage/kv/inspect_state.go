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

// StateInspection describes the files of a state that may be corrupt.
type StateInspection struct {
	Path string
	// Tables is the number of tables in use. Bytes is their size plus that of the values in value files.
	Tables int
	Bytes  int64
	// Opened is true if the state could be opened. Applied is then its applied index.
	Opened  bool
	Applied uint64
	// Corruption lists the findings.
	Corruption []storage.Corruption
	// Lost lists the corrupt values if the only corruption is in value files. Otherwise it is empty.
	Lost LostValues
}

func (x *StateInspection) addFinding(path string, offset int64, format string, args ...any) {
	x.Corruption = append(x.Corruption, storage.Corruption{
		Part: storage.PartState, Path: path, Offset: offset,
		What: fmt.Sprintf(format, args...),
	})
}

// Inspect verifies a closed state: Pebble's manifest, every block of every table, and the value files. If all
// of those are intact, it calls look with a read-only view that is valid during the call, and records an error
// from look as corruption. look may be nil.
func Inspect(files fsys.FS, path string, group uint16, look func(*State) error) *StateInspection {
	x := &StateInspection{Path: path}
	names, err := files.List(path)
	if err != nil || !slices.ContainsFunc(names, func(name string) bool {
		return strings.HasPrefix(name, "marker.manifest.") || strings.HasSuffix(name, ".sst")
	}) {
		return x // a node that crashed while creating its directory has no state yet
	}
	x.checkManifests(files, names)
	view, err := x.open(files, group)
	if err != nil {
		x.Corruption = append(x.Corruption, storage.Corruption{
			Part: storage.PartState, Path: path, What: storage.Describe(err),
			Newer: errors.Is(err, storage.ErrVersion),
		})
		x.checkTables(files, names) // check all tables, because it is unknown which are in use
		return x
	}
	x.Opened, x.Applied = true, view.AppliedIndex()
	if used, err := usedTables(view.db); err != nil {
		x.addFinding(path, 0, "its tables can't be listed: %v", err)
	} else {
		x.checkTables(files, used)
	}
	if len(x.Corruption) == 0 {
		if err := catchPanic(func() error { return x.checkValues(view) }); err != nil {
			x.addFinding(path, 0, "%s", storage.Describe(err))
		}
	}
	if len(x.Corruption) == 0 && look != nil {
		if err := catchPanic(func() error { return look(view) }); err != nil {
			x.addFinding(path, 0, "%s", storage.Describe(err))
		}
	}
	if err := view.Close(); err != nil {
		x.Lost = LostValues{}
		x.addFinding(path, 0, "%v", err)
	}
	return x
}

// open opens the state for reading.
func (x *StateInspection) open(files fsys.FS, group uint16) (view *State, err error) {
	err = catchPanic(func() (err error) { view, err = View(files, x.Path, group); return err })
	return view, err
}

// catchPanic calls fn, and turns a panic into ErrCorrupt. Pebble may panic on malformed files.
func catchPanic(fn func() error) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%w: %v", storage.ErrCorrupt, p)
		}
	}()
	return fn()
}

// usedTables returns the sorted file names of the tables in use.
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

// checkTables verifies every block of the named tables.
func (x *StateInspection) checkTables(files fsys.FS, names []string) {
	options := StateOptions{}.pebble(files, x.Path).MakeReaderOptions()
	for _, name := range names {
		if !strings.HasSuffix(name, ".sst") {
			continue
		}
		path := files.PathJoin(x.Path, name)
		info, err := files.Stat(path)
		if err != nil {
			x.addFinding(path, 0, "a table is missing: %v", err)
			continue
		}
		x.Tables, x.Bytes = x.Tables+1, x.Bytes+info.Size()
		if err := catchPanic(func() error { return verifyTable(files, path, options, nil) }); err != nil {
			x.addFinding(path, 0, "a table is damaged: %s", storage.Describe(err))
		}
	}
}

// checkManifests verifies Pebble's manifests. Pebble itself mistakes an unreadable record for the end of the
// file, and would silently ignore the records after it.
func (x *StateInspection) checkManifests(files fsys.FS, names []string) {
	for _, name := range names {
		if !strings.HasPrefix(name, "MANIFEST-") {
			continue
		}
		path := files.PathJoin(x.Path, name)
		if at, err := verifyManifest(files, path); err != nil {
			x.addFinding(path, at, "the list of tables is damaged: %v", err)
		}
	}
}

// errHidden means that a manifest's unreadable record is not its last one.
var errHidden = errors.New("a record can't be read, and others follow it")

// verifyManifest reads a whole manifest, and returns the offset of any error. An incomplete last record is not
// an error, because a crash can leave one.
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
		case hasChunkAfter(b, at+1):
			return at, errHidden
		default:
			return 0, nil
		}
	}
}

// hasChunkAfter reports whether b holds an intact chunk of Pebble's record format at or after from. A chunk
// consists of a masked checksum (4 bytes), a length (2), a type (1) and the data, and lies within one block of
// 32 KiB.
func hasChunkAfter(b []byte, from int64) bool {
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

// onlyBytes reads a byte slice, and implements no interface other than io.Reader.
type onlyBytes struct{ b []byte }

func (r *onlyBytes) Read(b []byte) (int, error) {
	if len(r.b) == 0 {
		return 0, io.EOF
	}
	n := copy(b, r.b)
	r.b = r.b[n:]
	return n, nil
}
