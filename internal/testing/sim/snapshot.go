package sim

import (
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"github.com/oncemq/oncemq/internal/cluster/replica"
	"github.com/oncemq/oncemq/internal/storage/datadir"
	"github.com/oncemq/oncemq/internal/storage/wal"
)

// checkpoint is a copy of a node's state for a peer that lags too far. It is lost when its node crashes.
type checkpoint struct {
	offer  replica.Offer
	values map[string][]byte   // of a fake state
	files  *datadir.Checkpoint // of a real one
}

// flush flushes the open state.
func (d *Disk) flush() error {
	if d.real != nil {
		return d.real.state.Flush()
	}
	if d.failing || d.full {
		return diskError(statePath, d.writeError())
	}
	d.state.flush(len(d.state.changes))
	return nil
}

// Checkpoint flushes the fake state, and returns a copy of it with its applied index.
func (d *Disk) Checkpoint() (values map[string][]byte, applied uint64, err error) {
	if err := d.flush(); err != nil {
		return nil, 0, err
	}
	return d.state.values(), d.state.applied, nil
}

// Install atomically replaces the fake log and state with a checkpoint, as datadir.Dir.Install does. It keeps
// the log's term and vote. It returns false if the log has, or once had, the checkpoint's entry. No handle may
// be open.
func (d *Disk) Install(values map[string][]byte, index, term uint64) bool {
	log := d.written()
	has := index <= log.base || index <= log.last() && index > log.base && log.entries[index-log.base-1].Term == term
	if has || log.state.Commit >= index {
		return false
	}
	state := log.state
	if term > state.Term {
		state = wal.HardState{Term: term}
	}
	state.Commit = index
	d.synced = logImage{base: index, baseTerm: term, state: state}
	d.unsynced = nil
	d.lied = false
	d.state = newStateImage(values, index)
	return true
}

// term returns the term of an entry that is in the open log, or directly before its first one.
func (d *Disk) term(index uint64) (uint64, error) {
	if d.real != nil {
		return d.real.log.Term(index)
	}
	switch log := d.written(); {
	case index > log.last():
		return 0, fmt.Errorf("the state has entry %d, but the log ends with %d", index, log.last())
	case index > log.base:
		return log.entries[index-log.base-1].Term, nil
	default:
		return log.baseTerm, nil
	}
}

// makeCheckpoint is a node's StepOptions.Checkpoint.
func (n *node) makeCheckpoint() (replica.Offer, error) {
	c := new(checkpoint)
	o := replica.Offer{Node: uint64(n.id)}
	var err error
	if n.disk.real == nil {
		c.values, o.Index, err = n.disk.Checkpoint()
	} else if c.files, err = n.disk.real.makeCheckpoint(); err == nil {
		o.Index = c.files.Manifest.Index
	}
	if err != nil {
		return replica.Offer{}, err
	}
	if o.Term, err = n.disk.term(o.Index); err != nil {
		return o, fmt.Errorf("the checkpoint of n%d: %w", n.id, err)
	}
	n.w.seq++
	binary.BigEndian.PutUint64(o.ID[:], n.w.seq)
	c.offer = o
	n.checkpoint = c
	n.w.count("checkpoint")
	n.w.logf("n%d has a checkpoint up to %d", n.id, o.Index)
	return o, nil
}

// dropCheckpoint is a node's StepOptions.Drop.
func (n *node) dropCheckpoint(replica.Offer) {
	if files := n.checkpoint.files; files != nil {
		_ = files.Remove() // it fails only if the power has, and the next start removes the rest
	}
	n.checkpoint = nil
}

// installed records that a checkpoint has replaced the node's entries.
func (n *node) installed(index uint64) {
	n.durable.entries = slices.Clone(n.w.committed[:index])
	n.w.count("checkpoint installed")
}

// fetch fetches a checkpoint if the replica needs one. The transfer succeeds after a random delay if the peer
// is still running and still offers it. The node then restarts with the checkpoint installed, unless a power
// loss interrupts it first.
func (n *node) fetch() {
	o, ok := n.step.Wanted()
	if !ok || n.fetching == n.incarnation {
		return
	}
	n.fetching = n.incarnation
	n.after(n.w.between(5*time.Millisecond, 500*time.Millisecond), func() {
		n.fetching = 0
		maker := n.w.nodes[o.Node-1]
		if still, ok := n.step.Wanted(); !ok || still != o || !maker.up || maker.paused || maker.checkpoint == nil || maker.checkpoint.offer != o {
			n.w.count("checkpoint gone")
			return
		}
		if n.disk.real != nil {
			n.fetchFiles(maker)
			return
		}
		c := maker.checkpoint
		early := n.w.chance(10)
		n.crash(early)
		switch {
		case early:
			n.w.count("crash before a checkpoint was installed")
		case n.disk.Install(c.values, o.Index, o.Term):
			n.installed(o.Index)
			n.w.logf("n%d installs the checkpoint of n%d up to %d", n.id, maker.id, o.Index)
		default:
			n.w.count("checkpoint overtaken")
		}
		n.restartLater()
	})
}
