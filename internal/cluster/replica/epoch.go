package replica

import (
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/cluster/peer"
)

// An epoch is one period in which a node may serve clients. It begins when the node's NodeUp command is
// applied, and is identified by that entry's index. It ends with a NodeDown command or the node's next NodeUp.
// The state then closes the node's connections, gives their messages to other consumers, and ignores any late
// commands from that epoch.
//
// A node writes deliveries to its clients only while it holds a lease (see barrier.go). So before the leader
// ends the epoch of a node that may still be running, it stops renewing that node's lease and waits until the
// lease has expired. Nodes send their requests to the leader as notes, which are small messages outside Raft.

const (
	// silenceLimit is how long a node may fail to answer the leader. After that the leader grants it no further
	// lease. Once silenceLimit has also passed since the last grant, the leader ends the node's epoch. The
	// limit is longer than leaseLength, so the node has stopped writing deliveries by then (see [3.8] in
	// internal/rules.md).
	silenceLimit = 1500 * time.Millisecond
	// epochRequestEvery is how often a node without an epoch asks for one.
	epochRequestEvery = 200 * time.Millisecond
	// resignEvery is how often a node repeats its request to end an epoch that it no longer serves.
	resignEvery = time.Second
	// downEvery is how often the leader repeats the NodeDown command for a node.
	downEvery = 300 * time.Millisecond
	// refusedFor is how long a refused connection attempt counts as evidence that a node's process is gone.
	refusedFor = 3 * time.Second
	// A running node whose epoch is ended three times within flapWindow waits flapPause before it asks for
	// another epoch.
	flapWindow = 10 * time.Second
	flapPause  = 5 * time.Second
	// A node closes its client connections when it has been applying entries more than closeAfterLag late, or
	// has been without a lease for closeAfterLeaseless [3.5, 3.8].
	closeAfterLag       = command.MaxLagMillis * time.Millisecond
	closeAfterLeaseless = command.MaxLeaselessMillis * time.Millisecond
	// closeAfterNoFirstLease replaces closeAfterLeaseless when a node gets a client after having none, until
	// its first lease. A node without clients does not notice that it is cut off. The limit is shorter because
	// the client may already have lost time at another node.
	closeAfterNoFirstLease = 2 * time.Second
	// notReadyLag is the lag above which a node is not ready.
	notReadyLag = 2 * time.Second
)

// ownEpoch asks the leader for this node's epochs, and gives up those that it cannot serve [1.2]. The leader's side is
// in liveness.go.
type ownEpoch struct {
	proposals    *proposalQueue
	announcement command.Announcement // what this node reports about itself when it asks for an epoch

	requestAt time.Duration // when this node may next ask for an epoch
	endedAt   []time.Duration
	abandoned bool // this node has given up its epoch, and has told its apply step to close the clients
	// resignAt is when this node may next ask the leader to end an epoch that it no longer serves.
	resignAt time.Duration
	// answeredAt is the last time at which the node had at most Limits.UnansweredProposals.
	answeredAt time.Duration
}

// maintain asks for an epoch while the node has none, and gives up an epoch that the node can no longer
// serve. notify sends a note to the leader.
func (e *ownEpoch) maintain(v *raftView, b *barriers, notify func(peer.Note)) {
	epoch, nonce, wanted := e.proposals.currentEpoch()
	if e.proposals.unanswered() <= v.limits.UnansweredProposals {
		e.answeredAt = v.now
	}
	if epoch != 0 {
		e.abandonIfUnfit(v, b)
		if e.abandoned {
			// do not wait for the apply step to end the epoch locally, because it may be stuck
			e.resign(v.now, notify, epoch)
		}
		return
	}
	e.abandoned = false
	if v.progress.members.outside(v.self) || !wanted || v.lead == 0 || (!v.safety && !v.isLeader()) ||
		v.now < e.requestAt {
		return
	}
	if v.lag.at(v.now) > notReadyLag {
		for _, ne := range v.progress.epochs {
			if uint64(ne.node) == v.self {
				e.resign(v.now, notify, ne.epoch)
			}
		}
		return
	}
	e.requestAt = v.now + epochRequestEvery
	notify(peer.Note{Kind: peer.NoteNodeUp, Nonce: nonce, Data: command.AppendAnnouncement(nil, &e.announcement)})
}

// resign asks the leader to end an epoch that this node has stopped serving. A lagging node asks for no new
// epoch, but still answers heartbeats. Without this request, its clients' messages and client IDs would stay
// reserved.
func (e *ownEpoch) resign(now time.Duration, notify func(peer.Note), epoch command.Epoch) {
	if now < e.resignAt {
		return
	}
	e.resignAt = now + resignEvery
	notify(peer.Note{Kind: peer.NoteNodeDown, Index: uint64(epoch)})
}

// leaseUntil returns the time until which this node may write deliveries, or 0 if it has no usable lease. A
// node that has given up its epoch has none.
func (e *ownEpoch) leaseUntil(v *raftView, b *barriers) time.Duration {
	if e.abandoned {
		return 0
	}
	return b.usableLease(v.progress.index)
}

// abandonIfUnfit gives up this node's epoch, which closes its clients, if the node has lagged, been without a
// lease, or held too many unanswered proposals for too long. In the demo's unsafe mode it also does so if the node is
// not the leader.
func (e *ownEpoch) abandonIfUnfit(v *raftView, b *barriers) {
	reason := ""
	switch {
	case e.abandoned:
	case !v.safety && !v.isLeader():
		reason = "safety is off and this node isn't the leader; try another node"
	case v.lag.at(v.now) > closeAfterLag:
		reason = "this node is too far behind the cluster; try another node"
	case b.timeWithoutLease(v.now) > closeAfterLeaseless,
		b.noLeaseYet && b.timeWithoutLease(v.now) > closeAfterNoFirstLease:
		reason = "this node can't reach a majority of the cluster; try another node"
	case v.now-e.answeredAt > closeAfterLag:
		// Leases need no disk, so they last while a majority is full. Clients that give up and try again would add
		// records without end.
		reason = "the cluster commits none of this node's requests; try another node"
	}
	if reason != "" {
		// A connection may have just checked the lease and be about to write. So the node asks the leader to
		// end the epoch only after the lease has expired.
		e.abandoned, e.resignAt = true, v.now+silenceLimit
		v.out.applies = append(v.out.applies, applyJob{kind: jobEndEpoch, reason: reason})
	}
}

// ended is called when the cluster has ended this node's epoch. Three ends within flapWindow suggest that
// something is wrong with the node, so it pauses before it asks for the next epoch.
func (e *ownEpoch) ended(v *raftView) {
	e.endedAt = append(e.endedAt, v.now)
	if n := len(e.endedAt); n >= 3 {
		if v.now-e.endedAt[n-3] < flapWindow {
			e.requestAt = v.now + flapPause
			v.logger.Warn("this node's epoch was ended three times within 10 s; pausing",
				"event", "node.epoch", "for", flapPause)
			e.endedAt = nil
			return
		}
		e.endedAt = e.endedAt[n-2:]
	}
}
