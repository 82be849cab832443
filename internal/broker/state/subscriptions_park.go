package state

import (
	"cmp"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/seqnum"
)

// A topic's subscription whose selector has a key is parked once it has examined all messages. Its cursors then lie
// beyond every sequence number, so that a new message is not pending for it, and costs it nothing. A message that
// matches is handed to it on arrival instead (backlog_route.go). The other subscriptions are awake.

// noteLinks is called when a subscription has got its first link or lost its last. One with a selector is alert
// whenever it is awake, and one without is never parked.
func (s *subscription) noteLinks() {
	switch {
	case s.isQueue() || s.filter != nil:
	case s.refs > 0:
		s.address.alert.Add(s)
	default:
		s.address.alert.Remove(s)
	}
}

func (pr *priorityState) parked() bool { return pr.cursor&seqnum.CounterMask == seqnum.CounterMask }

func (s *subscription) parked() bool { return s.priorities[0].parked() }

// Compare orders subscriptions by ID.
func (s *subscription) Compare(other *subscription) int { return cmp.Compare(s.id, other.id) }

// park parks s if it can. A no-local subscription stays awake, and so does one whose links have selectors of their
// own, because both react to every message.
func (sb *subscriptionTable) park(s *subscription) {
	if s.filter == nil || s.options.NoLocal || s.hasSelectors() || !sb.cluster.has(command.IndexedSelectors) {
		return
	}
	a := s.address
	for at, next := range a.nextSeq {
		if s.priorities[at].cursor != next {
			return
		}
	}
	if !a.parked.Add(usableKey(sb.cluster, s.filter.key), s) {
		return
	}
	a.removeAwake(s)
	s.releasedBytes -= a.publishedBytes
	for at := range s.priorities {
		s.priorities[at].cursor |= seqnum.CounterMask
	}
	sb.markPosition(s)
}

// wake undoes park, if s is parked. Its cursors continue after the newest messages, except that the message unread, if
// that is not 0, is still ahead of them.
func (sb *subscriptionTable) wake(s *subscription, unread uint64) {
	if !s.parked() {
		return
	}
	a := s.address
	a.parked.Remove(s.filter.key, s)
	a.addAwake(s)
	s.releasedBytes += a.publishedBytes
	for at, cursor := range a.nextSeq {
		if unread != 0 && cursor == unread+1 {
			cursor = unread
		}
		s.priorities[at].cursor = cursor
		if s.groups != nil {
			s.groups.scan[at] = cursor
		}
	}
	sb.markPosition(s)
}

// restoreParked is called when the cursors of a topic's subscription have been loaded.
func (m *loader) restoreParked(s *subscription) error {
	if !s.parked() {
		return nil
	}
	s.address.removeAwake(s)
	if !s.deleting && (s.filter == nil || !s.address.parked.Add(s.filter.key, s)) {
		return missing("a selector with a key")
	}
	return nil
}
