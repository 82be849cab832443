package state

import (
	"slices"

	"github.com/oncemq/oncemq/internal/broker/state/seqnum"
)

// A link with a selector returns to the messages that it has passed whenever their group becomes free
// (backlog_scan.go). Under group-rate it would then take one, and pass the group's whole backlog again, while the other
// groups wait. So a group that has a pace offers only the start of its backlog, and the links keep off the rest.

// maxOffered is how many sequence numbers such a group offers at a time.
const maxOffered = 256

// splitOffer divides the spans that links have passed in g into those to offer now, and the rest.
func (bl *backlog) splitOffer(s *subscription, g *group, passed seqnum.Spans) (offered, rest seqnum.Spans) {
	switch {
	case !g.hasPace:
		return passed, nil
	case g.paced:
		return nil, passed
	}
	start := seqnum.Span{From: passed[0].From, To: passed[0].From + maxOffered}
	rest = slices.Clone(passed)
	if rest.DropBefore(start.To); len(rest) == 0 {
		bl.subscriptions.limitOffer(s, g.id, 0)
		return passed, nil
	}
	bl.subscriptions.limitOffer(s, g.id, start.To)
	return seqnum.Spans{start}, rest
}

// awaitsOffer reports whether the message seq of g lies beyond what g has offered. g may be nil.
func (bl *backlog) awaitsOffer(s *subscription, g *group, seq uint64) bool {
	if g == nil || !g.hasPace {
		return false
	}
	end := bl.subscriptions.pacerOf(s, true).paces[g.id].offeredTo
	return end != 0 && seqnum.Compare(seq, end) >= 0
}

// followPace tells a group that its pace has changed or gone. Unless the group now waits, the links may take it.
func (bl *backlog) followPace(p *pacer, id uint32) {
	if !p.ofGroups {
		return
	}
	g := bl.ensureGroup(p.sub, id<<1)
	x, exists := p.paces[id]
	g.hasPace, g.paced = exists, x.waits
	bl.enqueueGroup(p.sub, g)
	if !x.waits && p.sub.groups.passed[id] != nil {
		bl.offerGroups(p.sub, g)
	}
}
