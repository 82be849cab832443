package rescue

import (
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/cluster/offline"
	"github.com/oncemq/oncemq/internal/cluster/replica"
	"github.com/oncemq/oncemq/internal/cluster/stored"
	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/datadir"
	"github.com/oncemq/oncemq/internal/storage/kv"
	"github.com/oncemq/oncemq/internal/storage/wal"
)

// Dir is the data directory of a stopped node, open for reading. It is not safe for concurrent use.
type Dir struct {
	in    *datadir.Inspection
	log   *wal.Piece
	disk  *kv.State // nil if the log has to rebuild the whole state
	skips []datadir.Skip
	// applied is the stored state's applied index.
	applied uint64
}

// ErrNoLog means that a directory's node has never run.
var ErrNoLog = errors.New("oncemq: the data directory has no log")

// Open opens a directory, and keeps its node from starting until Close. It returns ErrNoLog, the errors of
// [datadir.Inspect], and storage.ErrCorrupt unless the log is intact and fits the state.
func Open(path string) (*Dir, error) {
	in, err := datadir.Inspect(datadir.InspectOptions{Dir: path, Group: stored.Group, LogOnly: true})
	if err != nil {
		return nil, err
	}
	d := &Dir{in: in, log: in.Log.Newest()}
	if err := d.open(); err != nil {
		return nil, errors.Join(err, d.Close())
	}
	return d, nil
}

func (d *Dir) open() (err error) {
	if len(d.in.Corruption) > 0 {
		first := d.in.Corruption[0]
		return fmt.Errorf("%w: %s: %s; use another node's, or see oncemq fsck", storage.ErrCorrupt, first.Path, first.What)
	}
	if d.log == nil {
		return fmt.Errorf("%w: %s", ErrNoLog, d.in.Path)
	}
	if d.skips, err = d.in.Skips(); err != nil {
		return err
	}
	d.disk, err = d.in.ViewState(stored.Group)
	if err == nil {
		d.applied = d.disk.AppliedIndex()
	} else if d.log.First() > 1 {
		return err
	}
	return d.in.CheckBounds(d.applied)
}

// Close closes the directory. Its copies can no longer be used.
func (d *Dir) Close() (err error) {
	if d.disk != nil {
		err = d.disk.Close()
	}
	return errors.Join(err, d.in.Close())
}

// readBytes is roughly how much of the log is read at once.
const readBytes = 1 << 20

// entries yields the entries from first to last, or ends with an error.
func (d *Dir) entries(first, last uint64) iter.Seq2[*wal.Entry, error] {
	return func(yield func(*wal.Entry, error) bool) {
		for next := first; next <= last; {
			batch, err := d.log.Entries(nil, next, last+1, readBytes)
			if err != nil {
				yield(nil, err)
				return
			}
			for i := range batch {
				if !yield(&batch[i], nil) {
					return
				}
			}
			next += uint64(len(batch))
		}
	}
}

// Copy is a directory's state after some of its entries.
type Copy struct {
	*state.Machine
	// Keys reads the keys of that state.
	Keys state.Source
	// Applied is the index of the last entry that it includes.
	Applied uint64
}

// replay applies the entries up to last to a new copy. It returns either that copy, or the entry that fails.
//
// It goes beyond the stored commit index, because that lags behind what clients were told.
func (d *Dir) replay(last uint64, keepBodies bool) (*Copy, *Failure, error) {
	keys := newOverlay(noKeys{}, keepBodies)
	if d.disk != nil {
		keys.Keys = d.disk
	}
	m, err := stored.LoadMachine(keys)
	if err != nil {
		return nil, nil, err
	}
	for e, err := range d.entries(d.applied+1, last) {
		if err != nil {
			return nil, nil, err
		}
		if offline.HasCommands(e) && slices.Contains(d.skips, datadir.Skip{Index: e.Index, Term: e.Term}) {
			err = m.Skip(e.Index, e.Data, keys)
		} else {
			err = replica.ApplyOffline(m, e, keys)
		}
		if err == nil {
			err = m.Trim()
		}
		switch {
		case errors.Is(err, state.ErrPageIn), errors.Is(err, command.ErrNewer): // no bug is to blame for these
			return nil, nil, stored.MarkCorrupt(err)
		case err != nil:
			return nil, newFailure(e, err), nil
		}
	}
	return &Copy{Machine: m, Keys: keys, Applied: last}, nil, nil
}

// Latest returns the state from before the first entry that fails, or after the whole log if none does. It keeps the
// bodies of the messages that the stored state lacks in memory.
func (d *Dir) Latest() (*Copy, error) { return d.latestUpTo(d.log.Last(), true) }

func (d *Dir) latestUpTo(last uint64, keepBodies bool) (*Copy, error) {
	for {
		c, failure, err := d.replay(last, keepBodies)
		if failure == nil {
			return c, err
		}
		last = failure.Index - 1 // the failure has left that copy half changed
	}
}
