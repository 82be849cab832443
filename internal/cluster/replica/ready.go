package replica

import (
	"encoding/binary"
	"slices"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// ready takes Raft's Ready and routes it: new entries to the append step, which writes the log, committed
// entries to the apply step, which runs the state machine, and messages to peers. Storage writes are
// asynchronous, so the leader sends entries while it is still writing them.
func (c *consensus) ready() {
	rd := c.node.Ready()
	c.follow()
	for _, s := range rd.ReadStates {
		if len(s.RequestCtx) == 8 {
			c.barriers.answered(&c.raftView, c.leader, binary.LittleEndian.Uint64(s.RequestCtx), s.Index)
		}
	}
	c.trackEntries(rd.Entries)
	for _, m := range holdVotes(rd.Messages) {
		switch m.GetTo() {
		case raft.LocalAppendThread:
			c.queueAppend(m)
		case raft.LocalApplyThread:
			c.out.applies = append(c.out.applies, applyJob{kind: jobCommitted, message: m})
		default:
			c.send(m)
		}
	}
}

// queueAppend passes a storage write to the append step, without the acknowledgements that only repeat the
// previous one (see notice.go). A write that only raises the commit index does not wake that step, because
// nothing waits for it.
func (c *consensus) queueAppend(m *pb.Message) {
	m.Responses = slices.DeleteFunc(m.Responses, c.notices.isRepeat)
	c.health.queued(&c.raftView, m.Entries)
	before := c.vote
	if m.Term != nil {
		c.vote = ballot{m.GetTerm(), m.GetVote()}
	}
	awaited := len(m.Entries) > 0 || len(m.Responses) > 0 || m.Snapshot != nil || c.vote != before
	if awaited || m.Term != nil {
		c.out.appends, c.out.wakeAppender = append(c.out.appends, m), c.out.wakeAppender || awaited
	}
}

// holdVotes delays a candidate's vote requests until its new term and its own vote are on disk. It moves them
// into the responses of the storage write, and returns the remaining messages.
//
// Raft sends the requests at once, and only delays counting the candidate's own vote. But the votes of the
// other nodes can be enough to elect it. If it then crashed before its term was on disk, it would restart in
// the previous term, campaign for the same term again, and get the same votes. It would lead that term twice,
// and write different entries with the same terms and indexes.
func holdVotes(messages []*pb.Message) []*pb.Message {
	at := slices.IndexFunc(messages, func(m *pb.Message) bool { return m.GetTo() == raft.LocalAppendThread })
	if at < 0 {
		return messages
	}
	write := messages[at]
	return slices.DeleteFunc(messages, func(m *pb.Message) bool {
		vote := m.GetType() == pb.MsgVote
		if vote {
			write.Responses = append(write.Responses, m)
		}
		return vote
	})
}

// trackEntries notes the last index and the timestamps of entries that are about to be appended. On the leader
// it also tells the packer their indexes and, in the demo's unsafe mode, has them applied at once.
func (c *consensus) trackEntries(entries []*pb.Entry) {
	if len(entries) == 0 {
		return
	}
	c.lastIndex = entries[len(entries)-1].GetIndex()
	for _, e := range entries {
		if c.leader != nil {
			c.leader.appended(e)
		}
		if len(e.Data) == 0 || e.GetType() != pb.EntryNormal {
			continue
		}
		if h, _, err := command.DecodeEntry(e.Data); err == nil {
			c.clock.observe(c.now, h)
		}
	}
	if !c.safety && c.isLeader() {
		c.out.applies = append(c.out.applies, applyJob{kind: jobEarly, entries: entries})
	}
}

// send queues a Raft message for a peer, with three additions. An answer to a read barrier gives the peer a
// lease to write deliveries, so it is recorded, or dropped if the peer is about to be declared dead (see
// liveness.go). An append that only announces a commit may be held back (see notice.go), and so is any append to a
// standby (see standby.go).
func (c *consensus) send(m *pb.Message) {
	if m.GetType() == pb.MsgReadIndexResp && c.liveness.withholdsLease(&c.raftView, m.GetTo()) {
		return // the node will ask again
	}
	if m.GetType() == pb.MsgReadIndexResp {
		floor := c.formerFloor
		if c.leader != nil {
			floor = c.leader.early.barrierFloor()
		}
		m.Index = new(max(m.GetIndex(), floor))
	}
	if _, ended := c.liveness.proposedDown[m.GetTo()]; ended && m.GetType() == pb.MsgReadIndexResp {
		// This leader has proposed to end the peer's epoch, and that entry may have been applied after Raft
		// chose the index. Raise the index, so that the peer applies the entry and closes its clients before it
		// uses the lease.
		m.Index = new(max(m.GetIndex(), c.progress.index))
	}
	if s := c.standbys.find(m.GetTo()); s != nil && m.GetType() == pb.MsgApp {
		if m = s.gather(m, c.now); m == nil {
			return
		}
	} else if m.GetType() == pb.MsgApp && c.notices.hold(m) {
		return
	}
	c.out.sends = append(c.out.sends, m)
	if m.GetType() == pb.MsgReadIndexResp {
		c.liveness.granted(m.GetTo(), c.now)
	}
}

// urgent reports whether a Raft message goes on the urgent stream, where it does not queue behind log entries.
func urgent(m *pb.Message) bool {
	return m.GetType() != pb.MsgApp && m.GetType() != pb.MsgSnap
}
