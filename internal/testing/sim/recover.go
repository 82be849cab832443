package sim

import (
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/cluster/replica"
	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/wal"
)

// Wreck makes a disk with the fake log and state unreadable until Restore.
func (d *Disk) Wreck() { d.wrecked = true }

// Restore replaces the log and the state with a confirmed checkpoint, as datadir.Dir.Install does in a corrupt
// directory.
func (d *Disk) Restore(values map[string][]byte, term uint64, state wal.HardState) {
	d.synced = logImage{base: state.Commit, baseTerm: term, state: state}
	d.unsynced = nil
	d.lied = false
	d.wrecked = false
	d.state = newStateImage(values, state.Commit)
}

// corruption returns the error for opening a wrecked disk, or nil.
func (d *Disk) corruption() error {
	if d.wrecked {
		return fmt.Errorf("%w: %s can't be read", storage.ErrCorrupt, logPath)
	}
	return nil
}

// wreck crashes a node and makes its whole disk unreadable. Only the other nodes then know its vote and the
// entries that it acknowledged, and some entries may be on only one of them.
func (w *injector) wreck(n *node) {
	if n.disk.real != nil || !w.cluster.mayLoseData(n) {
		return
	}
	n.crash(w.chance(50))
	if n.held {
		return // the disk has also lied about syncs, and its restart is already scheduled
	}
	w.cluster.lossy, n.flipped = n, true
	n.disk.Wreck()
	n.durable = durableLog{}
	w.count("disk wrecked")
	w.logf("n%d's disk can't be read any more", n.id)
	n.restartLater()
}

// recovers starts the recovery of a node that has lost data. The node asks the others for a confirmed
// checkpoint, and takes no part in raft until it has one. recovers returns false for a real disk or a single
// node, which it cannot recover.
func (n *node) recovers() bool {
	if n.disk.real != nil || len(n.w.initialVoters) == 1 {
		return false
	}
	n.crash(false)
	n.recovering = true
	n.w.seq++
	var id [16]byte
	binary.BigEndian.PutUint64(id[:], n.w.seq)
	n.w.logf("n%d recovers", n.id)
	n.ask(id)
	return true
}

// reaches reports whether n can send a request to another running node and get its answer.
func (n *node) reaches(other *node) bool {
	return other.up && !other.paused && !n.w.link(n, other).blocked && !n.w.link(other, n).blocked
}

// ask asks every reachable node for a confirmed checkpoint, and repeats that until one offers it.
func (n *node) ask(id [16]byte) {
	n.w.after(n.w.between(5*time.Millisecond, 200*time.Millisecond), func() {
		if !n.recovering {
			return
		}
		for _, other := range n.w.nodes {
			if other == n || !n.reaches(other) {
				continue
			}
			if other.step.Machine().Removed(command.NodeID(n.id)) {
				n.w.count("removed node told so")
				n.gone, n.recovering = true, false
				return
			}
			c := other.step.Confirm(uint64(n.id), id)
			other.kick()
			if c.Offer.Index > 0 && other.checkpoint != nil && other.checkpoint.offer == c.Offer {
				n.takeOver(other, c, id)
				return
			}
		}
		n.ask(id)
	})
}

// takeOver fetches and installs a confirmed checkpoint. If the checkpoint is gone by the end of the transfer,
// it asks again.
func (n *node) takeOver(maker *node, c replica.Confirmation, id [16]byte) {
	n.w.after(n.w.between(5*time.Millisecond, 500*time.Millisecond), func() {
		if !n.recovering {
			return
		}
		if !n.reaches(maker) || maker.checkpoint == nil || maker.checkpoint.offer != c.Offer {
			n.w.count("checkpoint gone")
			n.ask(id)
			return
		}
		o := c.Offer
		n.disk.Restore(maker.checkpoint.values, o.Term, wal.HardState{Term: c.Term, Vote: c.Leader, Commit: o.Index})
		n.durable = durableLog{entries: slices.Clone(n.w.committed[:o.Index]), term: c.Term, keptTerm: c.Term}
		n.recovering = false
		n.lostData = false
		n.flipped = false
		n.w.lossy = nil
		n.w.count("recovered")
		n.w.logf("n%d has recovered: the checkpoint of n%d up to %d, term %d", n.id, maker.id, o.Index, c.Term)
		n.w.checkHolders(n)
		n.start()
	})
}

// recovered waits until all recoveries have finished, as they must once the faults have ended (K10).
func (w *cluster) recovered() {
	done := func() bool { return !slices.ContainsFunc(w.nodes, func(n *node) bool { return n.recovering }) }
	w.runUntil(w.now+probeBound, done)
	if !done() {
		w.fail("K10", "a damaged node hasn't recovered %v after everything was healed", probeBound)
	}
}
