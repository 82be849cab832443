package replica

import (
	"cmp"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/cluster/health"
)

// A leader has several reasons to hand over, and all of them choose the successor here. If each had its own order, two
// nodes with different faults could pass leadership to each other for ever.

// handicap is the worst fault that a leader knows of a possible successor. A higher value harms the cluster more.
type handicap int

const (
	noHandicap handicap = iota
	wrongClock
	avoiding
	catchingUp
	slowNode
	fullDisk
)

// candidate is a voter that can take over.
type candidate struct {
	id       uint64
	handicap handicap
	match    uint64 // the end of its log
}

// transferring reports whether a leadership transfer is in progress. Nothing is proposed during one. l may be nil.
func (l *leader) transferring() bool { return l != nil && l.now < l.transferUntil }

// transferTo transfers leadership to the node to, or to any voter if to is 0. It never picks a node that is
// being removed.
func (l *leader) transferTo(to uint64) {
	l.transfer(func(c candidate) bool { return l.stays(c.id) && (to == 0 || c.id == to) })
}

// transfer transfers leadership to the best reachable voter for which fits returns true. It does nothing if there is
// none.
func (l *leader) transfer(fits func(candidate) bool) {
	var candidates []candidate
	l.node.WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
		votes := l.config.Role(command.NodeID(id)) == state.RoleVoter
		reachable := l.connected[id] && !l.liveness.silent(id, l.now)
		writes := l.capacity.of(l.now, id).stuckAt == 0 // a candidate must store its vote
		c := candidate{id: id, handicap: l.handicapOf(id, pr), match: pr.Match}
		if id != l.self && votes && reachable && writes && fits(c) {
			candidates = append(candidates, c)
		}
	})
	if len(candidates) > 0 {
		l.transferUntil = l.now + transferTimeout
		l.node.TransferLeader(bestSuccessor(l.self, candidates))
	}
}

// bestSuccessor returns the candidate with the smallest handicap, and among those the one with the longest log.
//
// Of equals, it takes the next ID after self, and wraps around. Some faults show only once a node leads, such as a
// state that hangs. Leadership then goes round until it reaches a healthy node.
func bestSuccessor(self uint64, candidates []candidate) uint64 {
	best := slices.MinFunc(candidates, func(a, b candidate) int {
		return cmp.Or(
			cmp.Compare(a.handicap, b.handicap),
			cmp.Compare(b.match, a.match),
			cmp.Compare(a.id-self, b.id-self), // the difference wraps around for a lower ID
		)
	})
	return best.id
}

func (l *leader) handicapOf(id uint64, pr tracker.Progress) handicap {
	switch {
	case l.capacity.of(l.now, id).disk == command.CapacityFull:
		return fullDisk
	case l.health.Of(l.now, id) != health.Healthy:
		return slowNode
	case !l.keepsUp(id, pr) || pr.Match+maxInflightMessages < l.commit:
		return catchingUp
	case l.stances.peerAvoids(id):
		return avoiding
	case !l.clock.seemsRight(l.raftView, id):
		return wrongClock
	default:
		return noHandicap
	}
}
