package state

import "github.com/oncemq/oncemq/internal/broker/command"

// groupsBegun reads how far a subscription with groups has looked.
func (m *loader) groupsBegun(s *subscription, v *fields) {
	gs := newGroups()
	s.groups, gs.last = gs, v.uint()
	for _, next := range s.address.lanes {
		gs.scan = append(gs.scan, v.uint()|next&^laneMask)
	}
}

// groupRecord reads who has a group.
func (m *loader) groupRecord(k, v *fields) error {
	id := k.be64()
	s := m.addresses.subscriptionByID[id]
	if a := m.addresses.byInc[command.Incarnation(id)]; s == nil && a != nil {
		s = a.queue
	}
	if s == nil || s.groups == nil {
		return missing("the subscription")
	}
	g := &group{id: k.be32(), stored: true, link: v.uint(), since: v.uint()}
	g.closed = v.byte()&1 != 0
	s.groups.of[g.id] = g
	s.groups.known.update(g, false)
	m.totals.groupsKnown++
	if l := m.links.byID[g.link]; l != nil {
		l.groupsOwned++
	}
	return nil
}

// heldOf counts a delivery that a link holds in its message's group.
func (m *loader) heldOf(s *subscription, mi uint32) error {
	if s.groups != nil {
		if g := s.groups.of[m.store.groupCode(mi)>>1]; g != nil {
			g.held++
			return nil
		}
	}
	return missing("the group")
}

// shelved lays on their shelves what came back, and what waits where the subscription has looked.
func (m *loader) shelved(s *subscription) {
	gs := s.groups
	if gs == nil {
		return
	}
	for _, seq := range s.returned {
		m.backlog.sortIn(s, seq, m.store.groupCode(m.store.find(s.address, seq)))
	}
	for at := range s.lanes {
		for seq := s.lanes[at].cursor; seq < gs.scan[at]; seq++ {
			m.trimBefore(s.address, seq)
			if mi := m.backlog.idle(s, seq); mi != 0 && m.store.deliveryOf(s, mi) == 0 {
				m.backlog.sortIn(s, seq, m.store.groupCode(mi))
			}
		}
	}
}
