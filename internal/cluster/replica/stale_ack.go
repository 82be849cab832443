package replica

import pb "go.etcd.io/raft/v3/raftpb"

// staleAppResp reports whether m is an acknowledgement of index 0 that must be hidden from Raft.
//
// A node answers an append from an earlier term with such an acknowledgement, to make the deposed leader step
// down. Appends have their own stream and can be overtaken by heartbeats, so a leader that is elected twice in
// a row can get this answer to an append from its own previous term. Raft would conclude that the peer's log is
// empty, and try to send it all entries from the first. If those are truncated, the peer would get nothing
// until the leader changes.
//
// Dropping a genuine acknowledgement of index 0 is harmless, because Raft probes again after the next
// heartbeat.
func (c *consensus) staleAppResp(m *pb.Message) bool {
	return m.GetType() == pb.MsgAppResp && m.GetIndex() == 0 && !m.GetReject() && m.GetTerm() <= c.node.BasicStatus().GetTerm()
}
