package state

import (
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/seqnum"
)

// The releases up to feature level 4 kept returned messages in a heap, where one that was taken out of order left a
// stale entry. That entry looks valid at the moment when a link gives the message up, and can then move the stored
// scan position of a selector. To write the same positions, those levels track the entries in s.staleReturns.

// firstReturned returns the first returned message of s or, below feature level 5, an earlier stale entry that looks
// valid.
func (bl *backlog) firstReturned(s *subscription) (seq uint64, ok bool) {
	seq, ok = s.returned.First()
	if bl.cluster.has(command.NoStaleReturns) {
		s.staleReturns = nil
	}
	for len(s.staleReturns) > 0 && (!ok || seqnum.Compare(s.staleReturns[0], seq) < 0) {
		stale := s.staleReturns[0]
		di := bl.returnedDelivery(s, stale, s.purgeGen)
		if di != 0 && bl.deliveries.excluded[di].n == 0 && bl.deliveries.records.At(di).phase != phaseSkipped {
			return stale, true
		}
		s.staleReturns.Pop()
	}
	return seq, ok
}

// noteStaleLevel4 is called after seq has left s.returned. It leaves a stale entry unless seq was at the heap's top.
func (bl *backlog) noteStaleLevel4(s *subscription, seq uint64) {
	if bl.cluster.has(command.NoStaleReturns) {
		return
	}
	before := func(other uint64, ok bool) bool { return ok && seqnum.Compare(other, seq) < 0 }
	if before(s.returned.First()) || before(s.staleReturns.Top()) {
		s.staleReturns.Push(seq)
	}
}

// pruneStaleLevel4 is called after a message has joined s.returned, and drops the stale entries when the heap did.
func (*backlog) pruneStaleLevel4(s *subscription) {
	if uint64(len(s.staleReturns)) > s.returned.Len()+64 {
		s.staleReturns = nil
	}
}
