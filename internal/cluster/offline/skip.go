package offline

import (
	"errors"
	"fmt"
	"iter"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/cluster/stored"
	"github.com/oncemq/oncemq/internal/storage/datadir"
	"github.com/oncemq/oncemq/internal/storage/fsys"
	"github.com/oncemq/oncemq/internal/storage/kv"
	"github.com/oncemq/oncemq/internal/storage/wal"
)

// SkipOptions identifies an entry to skip on a stopped node.
type SkipOptions struct {
	// Dir is the data directory in FS, which defaults to the operating system's file system.
	Dir string
	FS  fsys.FS
	// Index and Term identify the entry. If Term is 0, it is taken from this directory's log.
	Index, Term uint64
}

// SkipReport describes the entry that will be skipped.
type SkipReport struct {
	Node        command.NodeID
	Index, Term uint64
	// InLog is set if this directory's log has the entry. Bytes is then its size, and Commands counts its
	// commands by kind.
	InLog    bool
	Bytes    int
	Commands map[string]int
	// Applied, Commit and Last are the node's applied index, commit index and last log index.
	Applied, Commit, Last uint64
}

// SkipEntry records in a data directory that its node must skip an entry [4.4]. The node then runs none of the
// entry's commands, and notes the skip in its state. The operator must do the same on every node. It does not
// check that the entry fails; package rescue does.
//
// SkipEntry fails if the directory cannot be opened, if the entry is already applied or is internal to Raft, or
// if its term is neither given nor in the log.
func SkipEntry(o SkipOptions) (report SkipReport, err error) {
	identity, err := datadir.ReadIdentity(o.FS, o.Dir)
	if err != nil {
		return report, err
	}
	d, err := datadir.Open(datadir.Options{
		Dir: o.Dir, FS: o.FS, Node: identity.Node, SafetyOff: identity.SafetyOff,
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
		Node: command.NodeID(identity.Node), Index: o.Index, Term: o.Term,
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

// find checks that the entry can be skipped, and fills in what the log knows about it.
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
		return nil // the leader will replace this entry with the one of the given term
	}
	if !HasCommands(e) {
		return fmt.Errorf("entry %d is internal to Raft and can't be skipped", r.Index)
	}
	r.Term = e.Term
	r.InLog = true
	r.Bytes = len(e.Data)
	r.Commands = map[string]int{}
	for _, c := range Commands(e) {
		r.Commands[c.Header().Kind.Name()]++
	}
	return nil
}

// HasCommands reports whether an entry is for the state machine, and not internal to Raft.
func HasCommands(e *wal.Entry) bool { return e.Type == entryNormal && len(e.Data) > 0 }

// Commands yields an entry's commands with their nodes, as far as they can be decoded. Each is valid until the next.
func Commands(e *wal.Entry) iter.Seq2[command.NodeID, command.Command] {
	return func(yield func(command.NodeID, command.Command) bool) {
		_, records, err := command.DecodeEntry(e.Data)
		if err != nil || !HasCommands(e) {
			return
		}
		var decoder command.Decoder
		for len(records) > 0 {
			var record command.Record
			if record, records, err = command.DecodeRecord(records); err != nil {
				return
			}
			decoder.Reset(record.Body)
			for c := decoder.Next(); c != nil; c = decoder.Next() {
				if !yield(record.Node, c) {
					return
				}
			}
		}
	}
}
