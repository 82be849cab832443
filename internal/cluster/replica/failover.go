package replica

import (
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/cluster/peer"
)

const (
	// deadJitter spreads out the campaigns of nodes that saw the leader die at the same moment.
	deadJitter = 20 * time.Millisecond
	// While there is no leader, a node campaigns again after retryMin plus up to retryJitter. With Raft's
	// pre-vote, a campaign that cannot win disturbs no other node. But a new campaign discards the votes that a
	// candidate has collected. So the pause doubles after each term that elects no leader, at most
	// retryDoublings times, which gives slow disks time to sync their votes.
	retryDoublings = 5

	retryMin    = 40 * time.Millisecond
	retryJitter = 80 * time.Millisecond
	// startPause delays a node's first campaign, so that a rejoining node hears from an existing leader first.
	startPause = 120 * time.Millisecond
	// transferTimeout is how long a leadership transfer may take before the leader resumes its work.
	transferTimeout = time.Second
)

// failover decides when to campaign without waiting for Raft's election timeout. That happens at startup, and
// when the leader's process is known to be gone. up records which peers this node is connected to.
type failover struct {
	campaignAt time.Duration // when to campaign next, or 0 if no campaign is scheduled
	up         map[uint64]bool

	term        uint64 // the highest term that campaignTimer has seen
	futileTerms int    // how many terms have begun, on any node, since there was a leader
}

// leaderChanged cancels the scheduled campaign. lead is the new leader, or 0 if there is none, in which case
// campaignTimer schedules a new campaign.
func (f *failover) leaderChanged(lead uint64) {
	f.campaignAt = 0
	if lead != 0 {
		f.futileTerms = 0
	}
}

// majorityConnected reports whether this node is connected to enough voters to win an election.
func (c *consensus) majorityConnected() bool {
	enough := func(voters []command.NodeID) bool {
		n := 0
		for _, id := range voters {
			if uint64(id) == c.self || c.failover.up[uint64(id)] {
				n++
			}
		}
		return n > len(voters)/2
	}
	return enough(c.config.Voters) && (!c.config.Joint() || enough(c.config.Outgoing))
}

// campaignTimer schedules and starts campaigns while there is no leader.
func (c *consensus) campaignTimer() {
	f := &c.failover
	begun := c.term > f.term
	f.term = c.term
	if c.lead != 0 || !c.isVoter(c.self) || !c.majorityConnected() {
		f.campaignAt = 0
		return
	}
	if begun {
		// A new term has begun, so this node or another is a candidate. Give it time to collect its votes.
		f.campaignAt = c.now + (retryMin+c.jitter(retryJitter))<<min(f.futileTerms, retryDoublings)
		f.futileTerms++
		return
	}
	if f.campaignAt == 0 {
		f.campaignAt = c.now
		if !c.soleVoter() {
			f.campaignAt += startPause + c.jitter(retryJitter)
		}
	}
	if c.now >= f.campaignAt {
		f.campaignAt = c.now + retryMin + c.jitter(retryJitter)
		_ = c.node.Campaign()
	}
}

func (c *consensus) jitter(limit time.Duration) time.Duration {
	return time.Duration(c.rng.Int64N(int64(limit)))
}

// peerChanged handles a change in the connection to a peer.
func (c *consensus) peerChanged(e *event) {
	f := &c.failover
	switch e.kind {
	case evPeerUp:
		f.up[e.from] = true
		delete(c.epochs.refused, e.from)
		if e.from == c.lead {
			c.sender.restart(c.now)
			c.epochs.requestAt = min(c.epochs.requestAt, c.now)
		}
	case evPeerLost:
		f.up[e.from] = false
		c.node.ReportUnreachable(e.from) // sent entries may be lost, so Raft must probe the peer's log
		if s := c.packer.streams[e.from]; s != nil {
			s.id = 0 // accept any ID for its next stream of records, because a restarted peer may use a lower one
		}
	case evPeerGone:
		f.up[e.from] = false
		if e.refused {
			c.onRefusedDial(e.from)
		}
	default: // handle passes no other kinds
	}
}

// onRefusedDial handles a refused connection to a peer, which suggests that the peer's process is gone. It
// tells all other nodes, because with two witnesses the leader releases the peer's clients and messages without
// waiting (see epoch.go). If the peer was the leader, it also starts an election.
func (c *consensus) onRefusedDial(node uint64) {
	c.epochs.refusedDial(node, c.self, c.now)
	for _, other := range c.others {
		if other != node {
			c.out.notes = append(c.out.notes, outNote{other, peer.Note{Kind: peer.NoteRefused, Node: node}})
		}
	}
	if node != c.lead {
		return
	}
	c.logger.Info("the leader is gone", "event", "raft.role", "leader", node)
	// With CheckQuorum, a follower that still knows a leader ignores vote requests until its election timeout.
	_ = c.node.ForgetLeader()
	c.lead = 0
	c.failover.campaignAt = c.now + c.jitter(deadJitter)
}

// stays reports whether a node will remain a member, that is, no removal of it has been requested.
func (c *consensus) stays(id uint64) bool { return !c.progress.members.leaving(id) }

// transferTo transfers leadership to the node to, or to any voter if to is 0. It never picks a node that is
// being removed.
func (c *consensus) transferTo(to uint64) {
	c.transfer(func(id uint64) bool { return c.stays(id) && (to == 0 || id == to) })
}

// transfer transfers leadership to the reachable voter with the longest log among those for which fits returns
// true. It does nothing if there is none.
func (c *consensus) transfer(fits func(id uint64) bool) {
	if !c.isLeader() {
		return
	}
	best, match := uint64(0), uint64(0)
	c.node.WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
		votes := c.config.Role(command.NodeID(id)) == state.RoleVoter
		reachable := c.failover.up[id] && !c.epochs.silent(id, c.now)
		if id != c.self && reachable && pr.Match >= match && votes && fits(id) {
			best, match = id, pr.Match
		}
	})
	if best != 0 {
		c.transferUntil = c.now + transferTimeout
		c.node.TransferLeader(best)
	}
}

// announceSynced computes the highest committed index that every node has on disk, and announces it when it
// rises. Nodes truncate their logs up to that index, and past it only if the log has grown too long (see [6.2]
// in docs/internals/rules.md).
//
// The index is also repeated to every voter that has not acknowledged it to this leader. Such a node may have
// lost entries that it acknowledged to an earlier leader, and has no other way to find out (see
// lost_entries.go).
func (c *consensus) announceSynced() {
	synced := c.commit
	var lagging []uint64
	c.node.WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
		synced = min(synced, pr.Match)
		// A learner may never have had these entries, and no majority depends on it.
		if id != c.self && pr.Match < c.syncedByAll && c.isVoter(id) {
			lagging = append(lagging, id)
		}
	})
	recipients := lagging
	if synced > c.syncedByAll {
		c.syncedByAll, c.out.syncedByAll = synced, synced
		recipients = c.others
	}
	for _, other := range recipients {
		c.out.notes = append(c.out.notes, outNote{other, peer.Note{Kind: peer.NoteSynced, Index: c.syncedByAll}})
	}
}

// lagMeter measures the node's lag: how long it has known that its oldest unapplied entry is committed [3.5].
// It keeps samples of the commit index with their times, and the oldest unapplied sample gives the lag.
type lagMeter struct {
	known   uint64 // the highest index known to be committed, from any source
	samples []lagSample
}

type lagSample struct {
	index uint64
	at    time.Duration
}

const lagSampleEvery = 100 * time.Millisecond

// committed records the commit index in a message from the leader.
func (l *lagMeter) committed(index uint64, kind pb.MessageType, _ time.Duration) {
	if kind == pb.MsgApp || kind == pb.MsgHeartbeat {
		l.known = max(l.known, index)
	}
}

// answered records the index of a read barrier. If it is the first of a new term, it replaces any higher index,
// because the entries of an earlier leader's early notice may be lost.
func (l *lagMeter) answered(index uint64, newTerm bool) {
	if l.known = max(l.known, index); newTerm {
		l.known = index
		l.samples = slices.DeleteFunc(l.samples, func(s lagSample) bool { return s.index > index })
	}
}

// sample drops the samples that have been applied, and adds one if the commit index has risen.
func (l *lagMeter) sample(now time.Duration, applied uint64) {
	n := 0
	for n < len(l.samples) && l.samples[n].index <= applied {
		n++
	}
	l.samples = l.samples[n:]
	if l.known <= applied {
		return
	}
	if k := len(l.samples); k == 0 || l.samples[k-1].index < l.known && now-l.samples[k-1].at >= lagSampleEvery {
		l.samples = append(l.samples, lagSample{l.known, now})
	}
}

// at returns the lag at the given time.
func (l *lagMeter) at(now time.Duration) time.Duration {
	if len(l.samples) == 0 {
		return 0
	}
	return now - l.samples[0].at
}
