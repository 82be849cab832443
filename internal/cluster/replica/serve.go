package replica

import (
	"errors"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/storage"
)

// Propose queues a record for the log, and takes ownership of its body, which holds encoded commands of at most
// one connection. It returns false, and queues nothing, if the node is stopping or has no epoch, the cluster's
// permission to serve clients.
//
// A connection's records are applied in the order in which they were proposed, but those of other connections can
// overtake them (see scheduler.go). Propose may run Raft on the caller's goroutine, but does not block otherwise.
func (s *steps) Propose(body []byte) bool {
	if !s.proposals.propose(body, nil) {
		return false
	}
	s.events.run()
	return true
}

// propose is like Propose, but never runs Raft on the caller's goroutine. It calls done when the body is
// applied or the epoch ends.
func (s *steps) propose(body []byte, done func(error)) bool {
	if !s.proposals.propose(body, done) {
		return false
	}
	s.events.kick()
	return true
}

// Backlog returns how many bytes this node has proposed and not yet applied. Above 8 MiB, senders should get no
// credit (see [8.6] in internal/rules.md).
func (s *steps) Backlog() int { return s.proposals.backlog() }

// LargeBacklog returns the part of Backlog that belongs to large bodies, and has not entered the log.
func (s *steps) LargeBacklog() int { return s.proposals.largeBacklog() }

// Barrier performs a read barrier (Raft's ReadIndex). It calls done with true once this replica has applied
// every entry that was committed before the call, and has given the effects to the Mailbox. It calls done with
// false if no majority answers within 5 s.
//
// done is called at most once, on the apply goroutine and never on the caller's stack. It must not block. It is
// not called after the replica has stopped.
func (s *steps) Barrier(done func(ok bool)) { s.events.put(event{kind: evBarrier, done: done}) }

// LeaseUntil returns the end of the node's lease: the monotonic time until which it may write deliveries to its
// clients. It returns the zero time if there is no usable lease [3.8].
//
// The lease ends 1 s after the last successful barrier was sent. After a lapse, a new lease is usable only once
// the replica has applied up to that barrier's index, because the messages may have gone to other consumers in
// the meantime. While WantLease is set, the lease is renewed every 300 ms.
func (s *steps) LeaseUntil() time.Time {
	if until := s.lease.Load(); until != 0 {
		return s.began.Add(time.Duration(until))
	}
	return time.Time{}
}

// WantLease turns the renewal of the lease on or off. Turn it on only while clients are connected, so that an
// idle node sends no barriers.
func (s *steps) WantLease(want bool) { s.events.put(event{kind: evLease, refused: !want}) }

// Lag returns how long this node has known that its oldest unapplied entry is committed. It is 0 for a node
// that keeps up [3.5].
func (s *steps) Lag() time.Duration { return time.Duration(s.lagNanos.Load()) }

// Lagging reports whether Lag is above 2 s. Such a node is not ready, and should withdraw its consumers' credit
// from the replicated state, so that their messages go to consumers on other nodes.
func (s *steps) Lagging() bool { return s.Lag() > notReadyLag }

// Message appends a stored message to dst, with all sections as they were received. inc identifies the queue or
// topic, and message is the message's number there. Message returns command.ErrNoMessage if the message is
// gone. A corrupt or unreadable message also stops the replica, which then recovers from its peers if it can.
func (s *steps) Message(dst []byte, inc command.Incarnation, message uint64) ([]byte, error) {
	body, ok, err := state.ReadMessage(dst, group, inc, message, s.getStored)
	if err == nil && !ok {
		err = command.ErrNoMessage
	}
	return body, err
}

// Heads returns a new reader of the stored messages' heads. Like Message, it works on any goroutine.
func (s *steps) Heads() *state.HeadReader { return &state.HeadReader{Group: group, Get: s.getStored} }

// getStored reads a key of the stored state, and stops the replica if that is corrupt.
func (s *steps) getStored(key, dst []byte) (value []byte, ok bool, err error) {
	value, ok, err = s.state.Get(key, dst)
	if errors.Is(err, storage.ErrCorrupt) || errors.Is(err, storage.ErrUnreadable) {
		s.abort(err)
	}
	return value, ok, err
}
