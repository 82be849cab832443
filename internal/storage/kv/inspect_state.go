package kv

import (
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2"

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

// checkManifests verifies Pebble's manifests.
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
