package datadir

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/fsys"
	"github.com/oncemq/oncemq/internal/storage/kv"
	"github.com/oncemq/oncemq/internal/storage/wal"
)

// InspectOptions says which directory is looked into.
type InspectOptions struct {
	// Dir is the data directory, in FS (nil: the operating system's).
	Dir string
	FS  fsys.FS
	// Group is the raft group of log and state.
	Group uint16
	// State is called with the state, open for reading, where it could be opened; it is closed behind the call. What it returns is
	// damage of the state. Nil: nothing is looked at but this package's own keys.
	State func(s *kv.State) error
	// LogOnly leaves the state and everything but stamp and log out.
	LogOnly bool
	// Locked says that the caller has the directory open, and so its lock.
	Locked bool
}

// Inspection is what Inspect found. Close it.
type Inspection struct {
	Path string
	// Stamp is the directory's, if StampRead.
	Stamp     Stamp
	StampRead bool
	// Generation counts the checkpoints that were installed; Base is the directory that holds its log and state.
	Generation uint32
	Base       string
	// Voters are those of the file; nil where there is none.
	Voters []uint64
	// Alone says that the node is the only member of its cluster, which may have grown or shrunk since Voters.
	Alone bool
	// Log and State are never nil; empty where there is nothing to read.
	Log   *wal.LogInspection
	State *kv.StateInspection
	// Damage is everything that is wrong, those of log and state included.
	Damage []storage.Damage
	// Notes say what lies there beside log and state, and is no damage: what a start goes on with or removes.
	Notes []string

	lock interface{ Close() error }
}

// ErrNothing is Inspect's error of a directory that holds nothing of a node.
var ErrNothing = errors.New("oncemq: not a node's data directory")

// Inspect looks into the data directory of a node that isn't running, and changes nothing in it. What is damaged is no error, but
// described in what it returns. Errors: ErrNothing, ErrLocked, ErrUnreadable, and those of a directory that can't be
// listed.
func Inspect(opts InspectOptions) (*Inspection, error) {
	if opts.FS == nil {
		opts.FS = fsys.Default
	}
	if info, err := opts.FS.Stat(opts.Dir); err != nil || !info.IsDir() {
		return nil, fmt.Errorf("%w: %s isn't a directory that can be read", ErrNothing, opts.Dir)
	}
	x := &Inspection{Path: opts.Dir, Base: opts.Dir, Log: &wal.LogInspection{}, State: &kv.StateInspection{}}
	if !opts.Locked {
		lock, err := lockShared(opts.FS, opts.Dir)
		if err != nil {
			return nil, err
		}
		x.lock = lock
	}
	files := &fsys.Witness{FS: opts.FS}
	err := x.inspect(fsys.ReadOnly(files), opts)
	if err = cmp.Or(files.Err(), err); err != nil {
		return nil, errors.Join(err, x.Close())
	}
	return x, nil
}

// Close closes the files that the pieces of the log are read from, and lets a node start.
func (x *Inspection) Close() error {
	x.Log.Close()
	if x.lock == nil {
		return nil
	}
	return x.lock.Close()
}

func (x *Inspection) inspect(files fsys.FS, opts InspectOptions) error {
	empty, err := Empty(files, x.Path)
	if err != nil {
		return fmt.Errorf("reading %s: %w", x.Path, err)
	}
	names, err := files.List(x.Path)
	if err != nil {
		return fmt.Errorf("listing %s: %w", x.Path, err)
	}
	slices.Sort(names)
	if empty && !slices.ContainsFunc(names, func(name string) bool { _, ok := parseGenerationName(name); return ok }) {
		return fmt.Errorf("%w: there is no identity file (STAMP), no log and no state in %s", ErrNothing, x.Path)
	}
	d := &Dir{fs: files, path: x.Path}
	stamp, key, err := readStamp(files, d.Path(stampName))
	if err != nil {
		x.damage(storage.PartStamp, d.Path(stampName), err)
		x.unstamped(files, opts)
		return nil
	}
	d.stamp, d.key, d.draw = stamp, key, func() uint64 { return 0 }
	x.Stamp, x.StampRead, x.Generation, x.Base = stamp, true, stamp.Generation, d.base()
	if _, err := files.Stat(x.Base); err != nil {
		x.add(storage.Damage{
			Part: storage.PartLog, Path: x.Base,
			What: "the generation of log and state that STAMP names is missing",
		})
	} else {
		x.Log = wal.Inspect(d.logIn(x.Base), opts.Group)
	}
	x.Damage = append(x.Damage, x.Log.Damage...)
	if opts.LogOnly {
		return nil
	}
	x.voters(d)
	x.State = kv.Inspect(files, files.PathJoin(x.Base, kv.DirName), opts.Group, opts.State)
	x.Damage = append(x.Damage, x.State.Damage...)
	x.bounds()
	x.notes(d, names)
	return nil
}

// unstamped looks at what can be judged without the stamp: the tables have checksums without a key.
func (x *Inspection) unstamped(files fsys.FS, opts InspectOptions) {
	if opts.LogOnly {
		return
	}
	x.Notes = append(x.Notes, "without STAMP, fsck can't tell which log and state are current, "+
		"or whether the log is intact: its checksums depend on the key in STAMP")
	path := files.PathJoin(x.Path, kv.DirName)
	if _, err := files.Stat(path); err == nil {
		x.State = kv.Inspect(files, path, opts.Group, opts.State)
		x.Damage = append(x.Damage, x.State.Damage...)
	}
}

func (x *Inspection) add(d storage.Damage) { x.Damage = append(x.Damage, d) }

// damage adds what an error says.
func (x *Inspection) damage(part storage.Part, path string, err error) {
	x.add(storage.Damage{Part: part, Path: path, What: storage.Describe(err), Newer: errors.Is(err, storage.ErrVersion)})
}

// voters looks at the list of nodes.
func (x *Inspection) voters(d *Dir) {
	voters, err := d.Voters()
	x.Voters, x.Alone = voters, len(voters) == 1
	if members, _ := d.Members(); len(members) > 0 { // a file that cannot be read names nobody
		x.Alone = len(members) == 1
	}
	switch path := d.Path(votersName); {
	case err != nil:
		x.damage(storage.PartVoters, path, err)
	case voters == nil && x.Stamp.Cluster != [16]byte{}:
		x.add(storage.Damage{
			Part: storage.PartVoters, Path: path,
			What: "STAMP names a cluster, but the list of its nodes is missing",
		})
	}
}

// bounds compares log and state, each of which must be sound.
func (x *Inspection) bounds() {
	if len(x.Damage) > 0 || x.Log.Newest() == nil {
		return
	}
	if _, err := Begin(beginLog{x.Log}, beginState{x.State}); err != nil {
		x.damage(storage.PartBounds, x.Base, err)
	}
}

// beginLog and beginState are what Begin wants.
type (
	beginLog   struct{ *wal.LogInspection }
	beginState struct{ *kv.StateInspection }
)

func (l beginLog) HardState() wal.HardState { return l.State }
func (l beginLog) FirstIndex() uint64       { return l.Newest().First() }
func (l beginLog) LastIndex() uint64        { return l.Newest().Last() }
func (l beginLog) Path() string             { return l.LogInspection.Path }

func (s beginState) AppliedIndex() uint64 { return s.Applied }
func (s beginState) Path() string         { return s.StateInspection.Path }

// notes looks at what lies beside log and state.
func (x *Inspection) notes(d *Dir, names []string) {
	if x.Stamp.Loss != 0 {
		x.Notes = append(x.Notes, stampName+": an earlier start found corruption and marked the directory; "+
			"the node stays out of the cluster until it has recovered from the others")
	}
	for _, name := range names {
		n, ok := parseGenerationName(name)
		switch {
		case name == fetchName:
			x.Notes = append(x.Notes, d.fetchNote())
		case name == RepairDir:
			x.Notes = append(x.Notes, name+": entries fetched from other nodes to repair the log")
		case name == checkpointName:
			x.Notes = append(x.Notes, name+": copies of the state that were offered to other nodes; the next start removes them")
		case ok && n != x.Generation, x.Generation != 0 && (name == wal.DirName || name == kv.DirName):
			x.Notes = append(x.Notes, name+": belongs to a generation that isn't in use; the next start removes it")
		case strings.HasSuffix(name, ".tmp"):
			x.Notes = append(x.Notes, name+": a partly written file; it will be overwritten")
		}
	}
}

// fetchNote says how far the fetch of a checkpoint has come.
func (d *Dir) fetchNote() string {
	for _, name := range []string{completeName, manifestName} {
		b, err := fsys.ReadFile(d.fs, d.fs.PathJoin(d.Path(fetchName), name), MaxManifestBytes)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		var m Manifest
		if err == nil {
			m, err = DecodeManifest(b)
		}
		if err != nil {
			break
		}
		if name == completeName {
			return fmt.Sprintf(
				"%s: a complete checkpoint of entry %d; the next start installs it, unless the log has that entry",
				fetchName, m.Index)
		}
		have := int64(0)
		for i := range m.Files {
			if info, err := d.fs.Stat(d.fetched(&m.Files[i])); err == nil {
				have += info.Size()
			}
		}
		return fmt.Sprintf(
			"%s: a checkpoint of entry %d, of which %d of %d bytes were fetched; the node resumes the fetch",
			fetchName, m.Index, have, m.Bytes())
	}
	return fetchName + ": remains of a checkpoint fetch; the node removes them"
}
