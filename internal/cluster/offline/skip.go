package offline

import (
	"errors"
	"fmt"
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/cluster/stored"
	"github.com/oncemq/oncemq/internal/storage/datadir"
	"github.com/oncemq/oncemq/internal/storage/fsys"
	"github.com/oncemq/oncemq/internal/storage/kv"
	"github.com/oncemq/oncemq/internal/storage/wal"
)

// SkipOptions name an entry to be skipped in the directory of a node that isn't running.
type SkipOptions struct {
	// Dir is the data directory, in FS (nil: the operating system's).
	Dir string
	FS  fsys.FS
	// Index and Term are the entry's. Term 0: that of the entry in this directory's log.
	Index, Term uint64
}

// SkipReport says what will be skipped.
type SkipReport struct {
	Node        command.NodeID
	Index, Term uint64
	// InLog: this directory's log has the entry, of Bytes, with these commands: how many of each kind.
	InLog    bool
	Bytes    int
	Commands map[string]int
	// Applied and Last are what the node's state has, and the end of its log; Commit is what it knows to be committed.
	Applied, Commit, Last uint64
}

// SkipEntry notes in the directory that its node passes over an entry [4.4]: when it comes to apply it, none of its commands
// is carried out, and the state remembers so. Every node has to do the same. Errors: those of opening the
// directory; an entry that the state has already, that changes the configuration, or whose term nobody knows here.
func SkipEntry(o SkipOptions) (report SkipReport, err error) {
	stamp, err := datadir.StampOf(o.FS, o.Dir)
	if err != nil {
		return report, err
	}
	d, err := datadir.Open(datadir.Options{
		Dir: o.Dir, FS: o.FS, Node: stamp.Node, SafetyOff: stamp.SafetyOff,
		CheckLevel: command.CheckLevel,
	})
	if err != nil {
		return report, err
	}
	defer func() { err = errors.Join(err, d.Close()) }()
	log, err := d.OpenLog(wal.LogOptions{Group: stored.Group})
	if err != nil {
		return report, err
	}
	defer func() { err = errors.Join(err, log.Close()) }()
	disk, err := d.OpenState(kv.StateOptions{Group: stored.Group})
	if err != nil {
		return report, err
	}
	defer func() { err = errors.Join(err, disk.Close()) }()
	report = SkipReport{
		Node: command.NodeID(stamp.Node), Index: o.Index, Term: o.Term,
		Applied: disk.AppliedIndex(), Commit: log.HardState().Commit, Last: log.LastIndex(),
	}
	if err := report.find(log); err != nil {
		return report, err
	}
	before, err := d.Skips()
	if err != nil {
		return report, err
	}
	return report, d.SetSkips(append(before, datadir.Skip{Index: report.Index, Term: report.Term}))
}

// entryNormal is the type of the Raft entries that carry commands.
const entryNormal = 0

// find looks at the entry.
func (r *SkipReport) find(log *wal.Log) error {
	if r.Index <= r.Applied {
		return fmt.Errorf(
			"entry %d is already in this node's state, which has applied up to %d; there is nothing to skip",
			r.Index, r.Applied)
	}
	if r.Index < log.FirstIndex() || r.Index > r.Last {
		if r.Term == 0 {
			return fmt.Errorf("this node's log ends at %d and doesn't have entry %d: give its term with --term, "+
				"as this command prints it on a node that has the entry", r.Last, r.Index)
		}
		return nil
	}
	entries, err := log.Entries(nil, r.Index, r.Index+1, 0)
	if err != nil {
		return err
	}
	if len(entries) != 1 {
		return fmt.Errorf("entry %d can't be read", r.Index)
	}
	e := &entries[0]
	if r.Term != 0 && r.Term != e.Term {
		return nil // the leader will replace what is here by the one of that term
	}
	if e.Type != entryNormal || len(e.Data) == 0 {
		return fmt.Errorf("entry %d is internal to Raft and can't be skipped", r.Index)
	}
	r.Term, r.InLog, r.Bytes, r.Commands = e.Term, true, len(e.Data), commandsIn(e.Data)
	return nil
}

// commandsIn counts an entry's commands by kind, as far as they can be read.
func commandsIn(entry []byte) map[string]int {
	found := map[string]int{}
	_, records, err := command.DecodeEntry(entry)
	var decoder command.Decoder
	for err == nil && len(records) > 0 {
		var record command.Record
		if record, records, err = command.DecodeRecord(records); err != nil {
			break
		}
		decoder.Reset(record.Body)
		for c := decoder.Next(); c != nil; c = decoder.Next() {
			found[strings.TrimPrefix(fmt.Sprintf("%T", c), "*command.")]++
		}
	}
	return found
}
