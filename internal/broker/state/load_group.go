package state

import (
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/seqnum"
	"github.com/oncemq/oncemq/internal/varint"
)

// groupScan loads the scan position of a subscription that has message groups.
func (m *loader) groupScan(s *subscription, v *varint.Reader) {
	gs := newGroups()
	s.groups, gs.lastAssignment = gs, v.Uint()
	for _, next := range s.address.nextSeq {
		gs.scan = append(gs.scan, v.Uint()|next&^seqnum.CounterMask)
	}
}

// groupRecord loads the owner of a message group.
func (m *loader) groupRecord(k, v *varint.Reader) error {
	id := k.BigEndian64()
	s := m.addresses.subscriptionByID[id]
	if a := m.addresses.byInc[command.Incarnation(id)]; s == nil && a != nil {
		s = a.queue
	}
	if s == nil || s.groups == nil {
		return missing("the subscription")
	}
	g := &group{id: k.BigEndian32(), stored: true, owner: v.Uint(), assignment: v.Uint()}
	g.closed = v.Byte()&1 != 0
	s.groups.byID[g.id] = g
	s.groups.byAge.Update(g, false)
	m.totals.groupsKnown++
	if l := m.links.byID[g.owner]; l != nil {
		l.groupsOwned++
	}
	return nil
}

// countHeld counts a held delivery in its message's group.
func (m *loader) countHeld(s *subscription, mi uint32) error {
	if s.groups != nil {
		if g := s.groups.byID[m.store.groupCode(mi)>>1]; g != nil {
			g.held++
			return nil
		}
	}
	return missing("the group")
}
