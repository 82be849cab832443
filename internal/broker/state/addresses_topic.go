package state

import (
	"github.com/oncemq/oncemq/internal/broker/state/compact"
	"github.com/oncemq/oncemq/internal/broker/state/match"
	"github.com/oncemq/oncemq/internal/broker/state/seqnum"
)

// This file has the parts of an address that only topics use. backlog_topic.go explains how a topic keeps its
// messages, and what a skip marker is.

// topicAddress holds the fields of an address that only a topic uses.
type topicAddress struct {
	parking
	subs     []*subscription // sorted by ID, including those being deleted
	liveSubs int             // how many of subs are not being deleted
	// noLocal lists those of subs that ignore the messages sent under their own client ID, sorted by ID.
	noLocal     []*subscription
	skipMarkers int // number of skip markers in all its subscriptions
	// publishedBytes is the total size of all messages published since the topic was created or loaded. Each
	// subscription derives its own size from it (subscription.bytes), so publishing need not visit the
	// subscriptions.
	publishedBytes uint64
	// notDue holds the messages that have flagDelayed, and is nil until there is one. Only monitoring reads it.
	notDue *seqnum.Set
	// schedule holds the messages that are published when they are due, and is nil until there is one.
	schedule *address
}

// parking divides the subscriptions of a topic (subscriptions_park.go). A parked one that is being deleted is in
// neither part.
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
