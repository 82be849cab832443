package state

import (
	"cmp"

	"github.com/oncemq/oncemq/internal/broker/state/compact"
	"github.com/oncemq/oncemq/internal/broker/state/seqnum"
)

// This file tells due retries from the other waiting messages, so that dispatcher_share.go can let those pass. A due
// retry is a returned message whose delivery is in phaseDue.

// retries is what a subscription knows about its failed messages. Only share is stored.
type retries struct {
	// due and others divide subscription.returned into the due retries and the rest.
	due, others seqnum.Set
	// line holds due again, in the order in which those retries get their turns.
	line compact.Sorted[dueRetry]
	// afterFailure holds those of subscription.retrying whose back-off follows from a failure, and not from a named time.
	afterFailure seqnum.Set
	// bounced holds those of others that have twice come back without an attempt, as from a JMS client's prefetch.
	bounced seqnum.Set
	// failing holds the messages that have failed or asked for a later attempt, wherever they are. It leaves out pending
	// deaths, and a message that was held during a purge until it returns. Only monitoring reads it.
	failing seqnum.Set
	// onHold has the messages that wait for an operator, and released those of subscription.returned that did.
	onHold, released seqnum.Set
	share            retryShare
}

// dueRetry is an element of retries.line.
type dueRetry struct {
	seq   uint64
	since int64  // delivery.dueSince
	code  uint32 // of its group; it is here because the message may be paged out
}

// Compare sorts by priority, and then by the time of coming due.
func (x dueRetry) Compare(y dueRetry) int {
	return cmp.Or(seqnum.ComparePriority(x.seq, y.seq), cmp.Compare(x.since, y.since), seqnum.Compare(x.seq, y.seq))
}

// ensureRetries returns s.retries, which it creates if necessary.
func (s *subscription) ensureRetries() *retries {
	if s.retries == nil {
		s.retries = &retries{others: s.returned.Clone()}
	}
	return s.retries
}

// forgetFailing removes a message from r.failing. r may be nil.
func (r *retries) forgetFailing(seq uint64) {
	if r != nil {
		r.failing.Remove(seq)
	}
}

// isDue reports whether a message is a due retry. r may be nil.
func (r *retries) isDue(seq uint64) bool { return r != nil && r.due.Has(seq) }

// countDue counts the due retries. r may be nil.
func (r *retries) countDue() uint64 {
	if r == nil {
		return 0
	}
	return r.due.Len()
}

// hasBounced reports whether r.bounced has any message. r may be nil.
func (r *retries) hasBounced() bool { return r != nil && r.bounced.Len() > 0 }

// firstAttemptLike returns the first waiting message of s that has the priority of retry and is no due retry, or 0.
// s must have no groups, and retry must be its first message.
func (s *subscription) firstAttemptLike(retry uint64) uint64 {
	seq, ok := s.retries.others.FirstLike(retry)
	if at := s.address.priorityIndex(retry); s.unreadIn(at) > 0 && (!ok || s.priorities[at].cursor < seq) {
		return s.priorities[at].cursor
	}
	return seq
}
