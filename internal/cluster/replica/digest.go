package replica

import (
	"slices"
	"time"

	"github.com/oncemq/oncemq/internal/cluster/peer"
)

// A digest is a running hash of all changes to the state. Every node reports its digest at the same log
// indexes, and the state compares the reports to detect a replica that has diverged.

// digestRetry is how often a node resends a digest that the state has not recorded yet.
const digestRetry = 2 * time.Second

// digestReports holds this node's digests until the state has recorded them (see [7.2] in
// internal/rules.md). They travel to the leader as notes, which are messages outside Raft. A note is lost
// if the leader changes or none is known, so they are resent at the time at.
type digestReports struct {
	waiting []peer.Note // oldest first; the state keeps only four for each node, so add drops older ones
	at      time.Duration
}

func (d *digestReports) add(n peer.Note) {
	if len(d.waiting) == len(progress{}.digestIndexes) {
		d.waiting = d.waiting[1:]
	}
	d.waiting = append(d.waiting, n)
	d.at = 0
}

// recorded drops the digests for the given log indexes, which the state has recorded.
func (d *digestReports) recorded(indexes [4]uint64) {
	if len(d.waiting) > 0 {
		d.waiting = slices.DeleteFunc(d.waiting, func(n peer.Note) bool { return slices.Contains(indexes[:], n.Index) })
	}
}

// wake returns when the digests are next due to be sent, or 0 if no timer is needed.
func (d *digestReports) wake() time.Duration {
	if len(d.waiting) == 0 {
		return 0
	}
	return d.at
}

// send sends the unrecorded digests to the leader.
func (d *digestReports) send(v *raftView, notify func(peer.Note)) {
	if len(d.waiting) == 0 || v.lead == 0 || v.now < d.at {
		return
	}
	d.at = v.now + digestRetry
	for _, n := range d.waiting {
		notify(n)
	}
}
