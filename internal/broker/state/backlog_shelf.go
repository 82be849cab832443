package state

import "slices"

// shelve lays a message that waits on a shelf. What is taken from the midst of one leaves an old entry; where there may be many they are thrown out.
func (m *Machine) shelve(s *subscription, x *shelf, seq uint64) {
	x.numbers.push(seq)
	if len(x.numbers) <= x.most {
		return
	}
	x.numbers = slices.DeleteFunc(x.numbers, func(seq uint64) bool { return m.idle(s, seq) == 0 })
	slices.SortFunc(x.numbers, byOrder) // which makes it a heap
	x.numbers = slices.Compact(x.numbers)
	x.most = 2*len(x.numbers) + 64
}

// top is the first message on a shelf, 0 where none is. Old entries before it go.
func (x *shelf) top(m *Machine, s *subscription) (seq uint64, mi uint32) {
	for {
		seq, ok := x.numbers.top()
		if !ok {
			return 0, 0
		}
		if mi = m.idle(s, seq); mi != 0 {
			return seq, mi
		}
		x.numbers.pop()
	}
}

// idle is the index of a message that waits in s and is kept from no link, else 0.
func (m *Machine) idle(s *subscription, seq uint64) uint32 {
	mi := m.find(s.address, seq)
	if mi == 0 || !m.waits(s, seq, mi) {
		return 0
	}
	if di := m.deliveryOf(s, mi); di != 0 && (m.deliveries.at(di).flags&deliverySkipped != 0 || m.excluded[di].n > 0) {
		return 0
	}
	return mi
}

// shelveReturned lays a message that came back where links look for it.
func (m *Machine) shelveReturned(s *subscription, seq uint64) {
	code := m.groupCode(m.find(s.address, seq))
	switch {
	case s.groups != nil:
		m.sortIn(s, seq, code)
	case code != 0 && s.grouping():
		m.beginGroups(s) // which finds it among those given back
	}
}

// sortIn lays a message on its group's shelf where somebody has that, or still holds something of it, and else among what is loose.
func (m *Machine) sortIn(s *subscription, seq uint64, code uint32) {
	if g := s.groups.of[code>>1]; code != 0 && g != nil && (g.held > 0 || m.lives(g.link)) {
		m.keepFor(s, g, seq)
	} else {
		m.shelve(s, &s.groups.loose, seq)
	}
}

// keepFor lays a message on its group's shelf.
func (m *Machine) keepFor(s *subscription, g *group, seq uint64) {
	m.shelve(s, &g.waiting, seq)
	if g.first == 0 || order(seq) < order(g.first) {
		g.first = seq
	}
	m.lineUp(s, g)
}

// lineUp puts a group where those look who may have what waits of it.
func (m *Machine) lineUp(s *subscription, g *group) {
	to := &s.groups.free
	if l := m.linkByID[g.link]; l != nil && m.lives(l.id) {
		to = &l.groups
	}
	if g.in != nil && g.in != to {
		g.in.update(g, true)
	}
	if g.in = to; g.first != 0 {
		to.update(g, false)
		return
	}
	to.update(g, true)
	if g.in = nil; g.link == 0 && g.held == 0 {
		delete(s.groups.of, g.id)
	}
}

// looseFor is the first loose message that l may have, 0: there is none. Those of groups that others have by now go to their shelves.
func (m *Machine) looseFor(s *subscription, l *link) uint64 {
	gs := s.groups
	for {
		seq, mi := gs.loose.top(m, s)
		if mi == 0 || m.isFor(s, l, mi) {
			return seq
		}
		gs.loose.numbers.pop()
		m.keepFor(s, gs.of[m.groupCode(mi)>>1], seq)
	}
}

// shelvedFor is the first message that waits for l on the shelves of the groups in a heap, 0: there is none.
func (m *Machine) shelvedFor(s *subscription, l *link, in *timers[*group]) uint64 {
	for len(in.heap) > 0 {
		g := in.heap[0]
		switch seq, _ := g.waiting.top(m, s); {
		case seq != g.first:
			g.first = seq
			m.lineUp(s, g)
		case m.mayHave(l, g):
			return seq
		case m.lives(g.link): // it was detached, and is back
			m.lineUp(s, g)
		default: // it comes back with the last message of it that is held
			in.update(g, true)
			g.in = nil
		}
	}
	return 0
}

// shelfFor is the first message on any shelf that l may have, 0: there is none.
func (m *Machine) shelfFor(s *subscription, l *link) uint64 {
	seq := m.looseFor(s, l)
	for _, in := range [...]*timers[*group]{&l.groups, &s.groups.free} {
		if other := m.shelvedFor(s, l, in); other != 0 && (seq == 0 || order(other) < order(seq)) {
			seq = other
		}
	}
	return seq
}

// lookCost is what it takes to look at a message that may be another's, in parts of a step (passedPerStep).
const lookCost = 16

// nextGrouped is the message that l, which has no selector, gets next where there are groups, 0: there is none. It looks at the messages behind those on the shelves, as
// many as budget allows, and says what that has cost, and whether it has looked as far as it had to.
func (m *Machine) nextGrouped(s *subscription, l *link, budget int) (seq uint64, cost int, done bool) {
	for {
		seq = m.shelfFor(s, l)
		at := m.unseen(s, seq)
		if at < 0 {
			return seq, cost, true
		}
		if cost >= budget*passedPerStep {
			return 0, cost, false
		}
		cost += lookCost
		m.glance(s, at)
	}
}

// unseen is the first lane with messages before seq (0: any) at which s hasn't looked, -1: there is none.
func (m *Machine) unseen(s *subscription, seq uint64) int {
	for at, next := range s.address.lanes {
		scan := &s.groups.scan[at]
		*scan = max(*scan, s.lanes[at].cursor)
		if *scan < next && (seq == 0 || order(*scan) < order(seq)) {
			return at
		}
	}
	return -1
}

// glance looks at the next message of a lane, or passes over numbers of which none is there.
func (m *Machine) glance(s *subscription, at int) {
	a, scan := s.address, &s.groups.scan[at]
	m.markPosition(s)
	seq := *scan
	if no := seq >> chunkBits; m.chunk(a, no) == 0 {
		*scan = min((no+1)<<chunkBits, a.lanes[at])
		return
	}
	*scan++
	if mi := m.idle(s, seq); mi != 0 && m.deliveryOf(s, mi) == 0 { // what came back is on a shelf
		m.sortIn(s, seq, m.groupCode(mi))
	}
}

// clearShelves is for a purge.
func (m *Machine) clearShelves(s *subscription) {
	gs := s.groups
	if gs == nil {
		return
	}
	for _, g := range gs.free.heap {
		if g.link == 0 {
			delete(gs.of, g.id)
		}
	}
	gs.loose, gs.free.heap = shelf{}, nil
	for _, l := range s.links {
		l.groups.heap = nil
	}
	for _, g := range gs.known.heap {
		g.waiting, g.first, g.in, g.places[0] = shelf{}, 0, nil, 0
	}
	copy(gs.scan, s.address.lanes)
	m.steps += len(gs.known.heap) / passedPerStep
}
