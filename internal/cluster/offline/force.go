package offline

import (
	"errors"
	"fmt"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/cluster/stored"
	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/datadir"
	"github.com/oncemq/oncemq/internal/storage/fsys"
	"github.com/oncemq/oncemq/internal/storage/kv"
	"github.com/oncemq/oncemq/internal/storage/wal"
)

// A cluster that has lost its majority for good can't go on: nobody may say what it has committed. An operator may let one of the
// nodes that are left go on as another cluster, of that node alone [8.7]: with everything that its log has, committed or not, and in a
// new history, in which nothing is believed that the old one has promised and this node doesn't know.

// Forecast is what the new cluster of a survivor begins with, and what may be lost.
type Forecast struct {
	// Owner and Voters are those of the directory as it is.
	stored.Owner
	Voters []uint64
	// Last and Term are the entry up to which everything is there. Commit is the last one known to be committed; those behind it may never have been
	// accepted anywhere, and hold from then on.
	Last, Term, Commit uint64
	// LogLast is where the log ends as far as it can be read, above Last where something before it can't be; TailLost: its end is
	// lost as well.
	LogLast  uint64
	TailLost bool
	// Damage is what is wrong with the directory.
	Damage []storage.Damage
	// Queues, Messages, Users and Sessions are those of the state as it is, before the entries that it lacks.
	Queues, Users, Sessions int
	Messages                uint64
}

// ForceOptions are what ForceNewCluster makes of a directory.
type ForceOptions struct {
	// Dir is the data directory of the survivor, which isn't running; in FS (nil: the operating system's).
	Dir string
	FS  fsys.FS
	// Cluster is the new cluster's id, History the next of its directory's.
	Cluster [16]byte
	History uint16
}

// readBytes is how much of the log is read and applied at once.
const readBytes = 1 << 20

// survivor is a directory that is looked into for a forced recovery.
type survivor struct {
	Forecast
	in    *datadir.Inspection
	fresh bool // the state is made from the log alone
	from  uint64
	skips []datadir.Skip // entries to be passed over [4.4]
}

// Foresee says what a forced recovery of a directory would keep and lose, and changes nothing. Errors: those of
// datadir.Inspect, and of a directory that can't be the survivor's.
func Foresee(files fsys.FS, dir string) (*Forecast, error) {
	s, err := survey(files, dir, false)
	if err != nil {
		return nil, err
	}
	return &s.Forecast, s.in.Close()
}

// survey looks into a directory; the caller closes in.
func survey(files fsys.FS, dir string, locked bool) (*survivor, error) {
	s := &survivor{}
	in, err := datadir.Inspect(datadir.InspectOptions{
		Dir: dir, FS: files, Group: stored.Group, Locked: locked,
		State: s.count,
	})
	if err != nil {
		return nil, err
	}
	s.in, s.Damage = in, in.Damage
	if err := s.plan(); err != nil {
		in.Close()
		return nil, err
	}
	return s, nil
}

// count loads the state and counts what is in it.
func (s *survivor) count(in *kv.State) error {
	m, err := stored.LoadMachine(in)
	if err != nil {
		return err
	}
	for _, q := range m.Queues() {
		s.Queues++
		s.Messages += q.Depth
	}
	s.Users, s.Sessions = len(m.Users()), m.Sessions()
	return nil
}

// plan finds up to which entry everything is there.
func (s *survivor) plan() error {
	in := s.in
	if !in.StampRead {
		return fmt.Errorf("%w: %s has no readable identity file (STAMP); restore it first, see oncemq fsck",
			storage.ErrCorrupt, in.Path)
	}
	s.Owner = stored.Owner{Node: command.NodeID(in.Stamp.Node), Cluster: in.Stamp.Cluster, History: in.Stamp.History}
	s.Voters, s.Commit, s.TailLost = in.Voters, in.Log.State.Commit, in.Log.TailLost
	pieces := in.Log.Pieces
	if n := len(pieces); n > 0 {
		s.LogLast = pieces[n-1].Last()
	}
	s.fresh = !in.State.Opened || len(in.State.Damage) > 0
	if s.fresh && (len(pieces) == 0 || pieces[0].First() != 1) {
		return fmt.Errorf("%w: the state in %s can't be used, and the log doesn't reach back to the first entry, "+
			"so this directory can't be recovered; use another survivor, or a backup", storage.ErrCorrupt, in.State.Path)
	}
	if !s.fresh {
		s.from = in.State.Applied
	}
	s.Last, s.Term = s.from, in.Log.State.Term
	for _, p := range pieces {
		if p.First() > s.Last+1 {
			break // what lies between is lost, and with it what follows
		}
		if p.Last() < s.Last {
			continue
		}
		s.Last = p.Last()
		if term, err := p.Term(s.Last); err == nil {
			s.Term = term
		}
	}
	if s.Last == 0 {
		return fmt.Errorf("%w: nothing was ever accepted in %s", datadir.ErrNothing, in.Path)
	}
	if s.History == 1<<16-1 {
		return fmt.Errorf("oncemq: %s has the last of 65,536 history numbers, so no new one can be started", in.Path)
	}
	return nil
}

// ForceNewCluster makes the directory of a survivor that of the only node of a new cluster: everything that its log has is applied, and
// a new history begins. One atomic write decides; before it, nothing of the directory is changed. The node must not be running.
// Errors: those of Foresee, storage.ErrDisk, and of entries that can't be applied.
func ForceNewCluster(o ForceOptions) error {
	owner, _, err := datadir.Whose(o.FS, o.Dir)
	if err != nil {
		return err
	}
	d, err := datadir.Open(datadir.Options{Dir: o.Dir, FS: o.FS, Node: owner.Node, SafetyOff: owner.SafetyOff})
	if err != nil {
		return err
	}
	defer d.Close()
	s, err := survey(o.FS, o.Dir, true)
	if err != nil {
		return err
	}
	defer s.in.Close()
	if s.skips, err = d.Skips(); err != nil {
		return err
	}
	return d.Renew(datadir.Renewal{
		Cluster: o.Cluster, History: o.History, Index: s.Last, Term: s.Term, Fresh: s.fresh, Segment: s.in.Log.LastSegment + 1,
		// Nobody else is there who could know of a vote that this node has forgotten.
		Hard: wal.HardState{Term: max(s.Term, s.in.Log.State.Term)},
	}, wal.LogOptions{Group: stored.Group}, kv.StateOptions{Group: stored.Group}, s.bring)
}

// bring applies what the state lacks. Changes of the configuration are passed over: the new history has its own.
func (s *survivor) bring(to *kv.State) error {
	m, err := stored.LoadMachine(to)
	if err != nil {
		return err
	}
	batch := new(kv.Batch)
	for _, p := range s.in.Log.Pieces {
		for at := to.AppliedIndex(); at < s.Last && p.First() <= at+1 && at < p.Last(); at = to.AppliedIndex() {
			entries, err := p.Entries(nil, at+1, min(p.Last(), s.Last)+1, readBytes)
			if err != nil {
				return err
			}
			for i := range entries {
				if err := s.bringEntry(m, &entries[i], batch); err != nil {
					return err
				}
			}
			if err := to.Apply(batch, at+uint64(len(entries))); err != nil {
				return err
			}
		}
	}
	return nil
}

// machine is the part of [state.Machine] that a forced recovery uses.
type machine interface {
	stored.Applier
	Skip(index uint64, entry []byte, out state.Changes) error
}

// bringEntry applies an entry, for its changes alone, or passes over it, where the directory says so.
func (s *survivor) bringEntry(m machine, e *wal.Entry, batch *kv.Batch) error {
	if e.Type != entryNormal || len(e.Data) == 0 {
		return nil
	}
	if slices.Contains(s.skips, datadir.Skip{Index: e.Index, Term: e.Term}) {
		return m.Skip(e.Index, e.Data, batch)
	}
	_, err := stored.Apply(m, e.Index, e.Term, e.Data, batch, nil)
	if p := (*stored.ApplyPanic)(nil); errors.As(err, &p) {
		return fmt.Errorf("%w\n%s", err, p.Stack)
	}
	return err
}
