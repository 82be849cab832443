package fsck

import (
	"encoding/hex"
	"errors"
	"fmt"
	"iter"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/cluster/rescue"
	"github.com/oncemq/oncemq/internal/cluster/stored"
	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/datadir"
	"github.com/oncemq/oncemq/internal/storage/kv"
	"github.com/oncemq/oncemq/internal/storage/wal"
)

// group is the ID of the only Raft group.
const group = 0

// Options configures Check.
type Options struct {
	// Dir is the data directory.
	Dir string
}

// checker holds the state of one check.
type checker struct {
	in      *datadir.Inspection
	out     *Report
	machine *state.Machine // nil if the state could not be loaded
	bodies  []string       // the problems found in message bodies
}

// Check inspects the data directory of a stopped node, and changes nothing. Corruption is not an error; it is
// listed in the report. Check returns datadir.ErrNotDataDir if there is no data directory, and storage.ErrLocked
// if the node is running.
func Check(opts Options) (*Report, error) {
	c := &checker{out: &Report{Directory: opts.Dir}}
	in, err := datadir.Inspect(datadir.InspectOptions{Dir: opts.Dir, Group: group, State: c.load})
	if errors.Is(err, storage.ErrLocked) {
		return nil, fmt.Errorf("stop the node that is using the directory first: %w", err)
	}
	if err != nil {
		return nil, err
	}
	c.in = in
	c.describe()
	for _, what := range c.bodies {
		c.add(storage.Corruption{Part: storage.PartState, Path: in.State.Path, What: what})
	}
	c.checkEntries()
	c.checkIdentity()
	if err := errors.Join(in.Close(), c.applyLog()); err != nil {
		return nil, err
	}
	c.reportCorruption()
	c.describeLoss()
	c.advise()
	return c.out, nil
}

// applyLog looks for an entry that would stop the node, if the directory is intact. The inspection must be closed.
func (c *checker) applyLog() error {
	if len(c.in.Corruption) > 0 || c.in.Log.Newest() == nil {
		return nil
	}
	c.machine = nil // frees its memory for the copy
	d, err := rescue.Open(c.in.Path)
	if err != nil {
		return err
	}
	c.out.Failure, err = d.FindFailure()
	if newer := errors.Is(err, command.ErrNewer); newer || errors.Is(err, storage.ErrCorrupt) {
		c.add(storage.Corruption{Part: storage.PartState, Path: c.in.Base, What: storage.Describe(err), Newer: newer})
		err = nil
	}
	return errors.Join(err, d.Close())
}

// load loads the state as a starting node would, and checks the message bodies.
func (c *checker) load(s *kv.State) error {
	m, err := stored.LoadMachine(s)
	if errors.Is(err, command.ErrNewer) {
		c.out.Newer = true
		return err
	}
	if err != nil {
		return fmt.Errorf("the tables are intact, but their contents can't be decoded: %w", err)
	}
	c.machine = m
	st := &StateReport{}
	for _, q := range m.Queues() {
		st.Queues++
		st.Messages += q.Depth
	}
	st.Users, st.Sessions = len(m.Users()), m.Sessions()
	c.out.State = st
	r, err := state.CheckBodies(group, reader{s})
	if err != nil {
		return fmt.Errorf("the messages' bodies can't be read: %w", err)
	}
	st.Bodies = r.Bodies
	st.BodyBytes = r.Bytes
	st.Orphans = r.Orphans
	c.bodies = r.Wrong
	if more := r.Faults - uint64(len(r.Wrong)); more > 0 {
		c.bodies = append(c.bodies, fmt.Sprintf("and %d more are wrong", more))
	}
	return nil
}

// reader implements state.KeyReader.
type reader struct{ *kv.State }

// Range implements state.KeyReader.
func (r reader) Range(from, to []byte) (state.Cursor, func() error) {
	var err error
	next, stop := iter.Pull2(func(yield func(k, v []byte) bool) { err = r.IterateRange(from, to, yield) })
	return next, func() error { stop(); return err }
}

// describe copies the facts of the inspection into the report.
func (c *checker) describe() {
	in, out := c.in, c.out
	if in.IdentityRead {
		s := in.Identity
		out.Node = s.Node
		out.Cluster = hex.EncodeToString(s.Cluster[:])
		out.Timeline = s.Timeline
		out.Generation = in.Generation
		out.SafetyOff = s.SafetyOff
	}
	out.Voters, out.Notes = in.Voters, in.Notes
	l := in.Log
	out.Log = &LogReport{
		Segments: l.Segments, Bytes: l.Bytes, Term: l.State.Term, Vote: l.State.Vote, Commit: l.State.Commit,
		HardStateIntact: l.StateCertain, TailLost: l.TailLost, Pieces: []Range{},
	}
	for _, p := range l.Pieces {
		out.Log.Pieces = append(out.Log.Pieces, Range{p.First(), p.Last()})
		out.Log.LastTerm, _ = p.Term(p.Last()) // 0 if it is not known
	}
	if out.State == nil {
		out.State = &StateReport{}
	}
	if n := out.State.Orphans; n > 0 {
		out.Notes = append(out.Notes, fmt.Sprintf(
			"%d bodies in the state belong to no message; they use space but are harmless", n))
	}
	out.State.Applied = in.State.Applied
	out.State.Tables = in.State.Tables
	out.State.Bytes = in.State.Bytes
}

// readBytes is roughly how much of the log is read at once.
const readBytes = 4 << 20

// checkEntries reads and decodes every entry of the log.
func (c *checker) checkEntries() {
	for _, p := range c.in.Log.Pieces {
		for next := p.First(); next <= p.Last(); {
			entries, err := p.Entries(nil, next, p.Last()+1, readBytes)
			if err != nil || len(entries) == 0 {
				c.add(storage.Corruption{
					Part: storage.PartLog, Path: c.in.Log.Path,
					What: fmt.Sprintf("entry %d can't be read: %v", next, err),
				})
				return
			}
			for i := range entries {
				if err := decode(&entries[i]); err != nil {
					c.add(storage.Corruption{
						Part: storage.PartLog, Path: c.in.Log.Path, Newer: errors.Is(err, command.ErrNewer),
						What: fmt.Sprintf("entry %d has a valid checksum but can't be decoded: %v", entries[i].Index, err),
					})
					return
				}
			}
			next += uint64(len(entries))
		}
	}
}

// decode decodes an entry and its records. It ignores configuration changes, which are in Raft's own format.
func decode(e *wal.Entry) error {
	if e.Type != 0 || len(e.Data) == 0 {
		return nil
	}
	_, records, err := command.DecodeEntry(e.Data)
	for err == nil && len(records) > 0 {
		_, records, err = command.DecodeRecord(records)
	}
	return err
}

func (c *checker) add(d storage.Corruption) { c.in.Corruption = append(c.in.Corruption, d) }

// checkIdentity compares the identity file with the cluster and timeline in the state.
func (c *checker) checkIdentity() {
	if c.machine == nil || !c.in.IdentityRead {
		return
	}
	cluster, timeline, ok := c.machine.Cluster()
	identity := c.in.Identity
	match := timeline == identity.Timeline && cluster == identity.Cluster
	if !ok || match || timeline < identity.Timeline {
		return // they match, the cluster is not bootstrapped, or its new timeline has not started
	}
	c.add(storage.Corruption{Part: storage.PartBounds, Path: c.in.Base, What: fmt.Sprintf(
		"the identity file (STAMP) is for cluster %x, timeline %d, but the state is for cluster %x, timeline %d",
		identity.Cluster, identity.Timeline, cluster, timeline)})
}

// reportCorruption copies the corruption that was found into the report.
func (c *checker) reportCorruption() {
	for _, d := range c.in.Corruption {
		c.out.Corruption = append(c.out.Corruption, Corruption{
			Part: string(d.Part), Path: d.Path, Offset: d.Offset, Bytes: d.Bytes, What: d.What,
		})
		c.out.Newer = c.out.Newer || d.Newer
	}
	c.out.Intact = len(c.out.Corruption) == 0
}
