package state

import (
	"cmp"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/compact"
	"github.com/oncemq/oncemq/internal/broker/state/match"
	"github.com/oncemq/oncemq/internal/broker/state/seqnum"
)

// A topic's subscription whose selector has a key is parked once it has examined all messages. Its cursors then lie
// beyond every sequence number, so that a new message is not pending for it, and costs it nothing. A message that
// matches is handed to it on arrival instead (backlog_route.go). The other subscriptions are awake.

// parking divides the subscriptions of a topic. A parked one that is being deleted is in neither part.
type parking struct {
	parked match.Table[*subscription]
	awake  []*subscription // in no particular order
	// alert holds those of awake that have a selector or a link. A new message costs the others nothing. It is nil
	// until there is a subscription.
	alert *compact.Sorted[*subscription]
}

func (p *parking) addAwake(s *subscription) {
	s.awakeAt = len(p.awake)
	p.awake = append(p.awake, s)
	if p.alert == nil {
		p.alert = new(compact.Sorted[*subscription])
	}
	if s.filter != nil {
		p.alert.Add(s)
	}
}

func (p *parking) removeAwake(s *subscription) {
	last := len(p.awake) - 1
	p.awake[last].awakeAt = s.awakeAt
	p.awake[s.awakeAt] = p.awake[last]
	p.awake[last] = nil
	p.awake = p.awake[:last]
	p.alert.Remove(s)
}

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
func (ad *addressTable) park(s *subscription) {
	if s.filter == nil || s.options.NoLocal || s.hasSelectors() || !ad.cluster.has(command.IndexedSelectors) {
		return
	}
	a := s.address
	for at, next := range a.nextSeq {
		if s.priorities[at].cursor != next {
			return
		}
	}
	if !a.parked.Add(usableKey(ad.cluster, s.filter.key), s) {
		return
	}
	a.removeAwake(s)
	s.releasedBytes -= a.publishedBytes
	for at := range s.priorities {
		s.priorities[at].cursor |= seqnum.CounterMask
	}
	ad.markPosition(s)
}

// wake undoes park, if s is parked. Its cursors continue after the newest messages, except that the message unread, if
// that is not 0, is still ahead of them.
func (ad *addressTable) wake(s *subscription, unread uint64) {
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
	ad.markPosition(s)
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
