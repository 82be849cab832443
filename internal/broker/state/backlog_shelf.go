package state

import "slices"

// shelve lays a message that waits on a shelf. What is taken from the midst of one leaves an old entry; where there may
// be many they are thrown out.
func (bl *backlog) shelve(s *subscription, x *shelf, seq uint64) {
	x.numbers.push(seq)
	if len(x.numbers) <= x.most {
		return
	}
	x.numbers = slices.DeleteFunc(x.numbers, func(seq uint64) bool {
		if bl.store.pagedOut(s.address, seq) { // it has no delivery, and a long shelf must not be read in as a whole
			return seq < s.lane(seq).cursor
		}
		return bl.idle(s, seq) == 0
	})
	slices.SortFunc(x.numbers, byOrder) // which makes it a heap
	x.numbers = slices.Compact(x.numbers)
	x.most = 2*len(x.numbers) + 64
}

// top is the first message on a shelf, 0 where none is. Old entries before it go.
func (x *shelf) top(bl *backlog, s *subscription) (seq uint64, mi uint32) {
	for {
		seq, ok := x.numbers.top()
		if !ok {
			return 0, 0
		}
		if mi = bl.idle(s, seq); mi != 0 {
			return seq, mi
		}
		x.numbers.pop()
	}
}

// idle is the index of a message that waits in s and is kept from no link, else 0.
func (bl *backlog) idle(s *subscription, seq uint64) uint32 {
	mi := bl.store.find(s.address, seq)
	if mi == 0 || !bl.store.waits(s, seq, mi) {
		return 0
	}
	if di := bl.store.deliveryOf(s, mi); di != 0 &&
		(bl.store.deliveries.at(di).flags&deliverySkipped != 0 || bl.store.excluded[di].n > 0) {
		return 0
	}
	return mi
}

// shelveReturned lays a message that came back where links look for it.
func (bl *backlog) shelveReturned(s *subscription, seq uint64) {
	code := bl.store.groupCode(bl.store.find(s.address, seq))
	switch {
	case s.groups != nil:
		bl.sortIn(s, seq, code)
	case code != 0 && s.grouping():
		bl.beginGroups(s) // which finds it among those given back
	}
}

// sortIn lays a message on its group's shelf where somebody has that, or still holds something of it, and else among
// what is loose.
func (bl *backlog) sortIn(s *subscription, seq uint64, code uint32) {
	if g := s.groups.of[code>>1]; code != 0 && g != nil && (g.held > 0 || bl.links.lives(g.link)) {
		bl.keepFor(s, g, seq)
	} else {
		bl.shelve(s, &s.groups.loose, seq)
	}
}

// keepFor lays a message on its group's shelf.
func (bl *backlog) keepFor(s *subscription, g *group, seq uint64) {
	bl.shelve(s, &g.waiting, seq)
	if g.first == 0 || order(seq) < order(g.first) {
		g.first = seq
	}
	bl.lineUp(s, g)
}

// lineUp puts a group where those look who may have what waits of it.
func (bl *backlog) lineUp(s *subscription, g *group) {
	to := &s.groups.free
	if l := bl.links.byID[g.link]; l != nil && bl.links.lives(l.id) {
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

// looseFor is the first loose message that l may have, 0: there is none. Those of groups that others have by now go to
// their shelves.
func (bl *backlog) looseFor(s *subscription, l *link) uint64 {
	gs := s.groups
	for {
		seq, mi := gs.loose.top(bl, s)
		if mi == 0 || bl.isFor(s, l, mi) {
			return seq
		}
		gs.loose.numbers.pop()
		bl.keepFor(s, gs.of[bl.store.groupCode(mi)>>1], seq)
	}
}

// shelvedFor is the first message that waits for l on the shelves of the groups in a heap, 0: there is none.
func (bl *backlog) shelvedFor(s *subscription, l *link, in *timers[*group]) uint64 {
	for len(in.heap) > 0 {
		g := in.heap[0]
		switch seq, _ := g.waiting.top(bl, s); {
		case seq != g.first:
			g.first = seq
			bl.lineUp(s, g)
		case bl.mayHave(l, g):
			return seq
		case bl.links.lives(g.link): // it was detached, and is back
			bl.lineUp(s, g)
		default: // it comes back with the last message of it that is held
			in.update(g, true)
			g.in = nil
		}
	}
	return 0
}

// shelfFor is the first message on any shelf that l may have, 0: there is none.
func (bl *backlog) shelfFor(s *subscription, l *link) uint64 {
	seq := bl.looseFor(s, l)
	for _, in := range [...]*timers[*group]{&l.groups, &s.groups.free} {
		if other := bl.shelvedFor(s, l, in); other != 0 && (seq == 0 || order(other) < order(seq)) {
			seq = other
		}
	}
	return seq
}

// lookCost is what it takes to look at a message that may be another's, in parts of a step (passedPerStep).
const lookCost = 16

// nextGrouped is the message that l, which has no selector, gets next where there are groups, 0: there is none. It
// looks at the messages behind those on the shelves, as many as budget allows, and says what that has cost, and whether
// it has looked as far as it had to.
func (bl *backlog) nextGrouped(s *subscription, l *link, budget int) (seq uint64, cost int, done bool) {
	for {
		seq = bl.shelfFor(s, l)
		at := bl.unseen(s, seq)
		if at < 0 {
			return seq, cost, true
		}
		if cost >= budget*passedPerStep {
			return 0, cost, false
		}
		cost += lookCost
		bl.glance(s, at)
	}
}

// unseen is the first lane with messages before seq (0: any) at which s hasn't looked, -1: there is none.
func (bl *backlog) unseen(s *subscription, seq uint64) int {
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
func (bl *backlog) glance(s *subscription, at int) {
	a, scan := s.address, &s.groups.scan[at]
	bl.addresses.markPosition(s)
	seq := *scan
	if no := seq >> chunkBits; !bl.store.hasChunk(a, no) {
		*scan = min((no+1)<<chunkBits, a.lanes[at])
		return
	}
	*scan++
	if mi := bl.idle(s, seq); mi != 0 && bl.store.deliveryOf(s, mi) == 0 { // what came back is on a shelf
		bl.sortIn(s, seq, bl.store.groupCode(mi))
	}
}

// clearShelves is for a purge.
func (bl *backlog) clearShelves(s *subscription) {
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
	bl.entry.steps += len(gs.known.heap) / passedPerStep
}
