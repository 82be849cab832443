package replica

import pb "go.etcd.io/raft/v3/raftpb"

// staleAppResp reports whether m is an acknowledgement of index 0 that must be hidden from Raft.
//
// A node answers an append from an earlier term with such an acknowledgement, whose higher term makes the
// deposed leader step down. Appends travel on their own connection, and heartbeats can overtake them. So a
// leader that is elected twice in a row can get this answer, with its current term, to an append from its
// previous term. Raft would conclude that the peer's log is empty, and try to send it all entries from the
// first. If those are truncated, the peer would get nothing until the leader changes.
//
// Dropping a genuine acknowledgement of index 0 is harmless, because Raft probes again after the next
// heartbeat.
func (g *logGuard) staleAppResp(m *pb.Message) bool {
	return m.GetType() == pb.MsgAppResp && m.GetIndex() == 0 && !m.GetReject() &&
		m.GetTerm() <= g.node.BasicStatus().GetTerm()
}
