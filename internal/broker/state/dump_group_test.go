package state

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/state/seqnum"
)

// dumpGroups prints the group state that affects behaviour. Which heap holds a message does not.
func (m *Machine) dumpGroups(p func(string, ...any), s *subscription) {
	if s.retrying.Len() > 0 {
		p("    retrying %x", slices.Collect(s.retrying.All()))
	}
	if s.heldUpUntil != 0 {
		p("    held up until %d", s.heldUpUntil)
	}
	if r := s.retries; r != nil && (r.due.Len() > 0 || r.share != retryShare{}) {
		p("    due retries %x owe %+v", slices.Collect(r.line.From(0)), r.share)
	}
	if r := s.retries; r != nil && r.afterFailure.Len() > 0 {
		p("    after a failure %x", slices.Collect(r.afterFailure.All()))
	}
	if r := s.retries; r.countOnHold()+r.countReleased() > 0 {
		p("    on hold %x released %x", slices.Collect(r.onHold.All()), slices.Collect(r.released.All()))
	}
	if s.retries.hasBounced() {
		p("    bounced %x", slices.Collect(s.retries.bounced.All()))
	}
	failing := s.failing()
	for seq := range failing.All() {
		if d := m.deliveries.records.At(m.deliveries.of(s, m.pager.find(s.address, seq))); d.link == 0 {
			p("    failing %x", seq)
		}
	}
	for _, l := range s.links {
		if l.isWorker() {
			p("    link %x has handlers %d, and is one of %d workers", l.id, l.handlers, s.workers)
		}
	}
	if t := s.turns(); t != nil {
		p("    turns: last %x, round next %v, unfinished %v", t.last, t.roundNext, t.unfinished)
		for _, x := range t.priorities {
			p("    sorted up to %x: %x", x.end&seqnum.CounterMask, slices.Collect(x.messages.From(0)))
		}
	}
	for _, ofGroups := range []bool{false, true} {
		if x := m.subscriptions.pacerOf(s, ofGroups); x != nil {
			p("    paces %+v, waiting %x, free %x, due %d", x.paces, slices.Collect(x.waiting.From(0)),
				slices.Collect(x.free.From(0)), x.due)
		}
	}
	gs := s.groups
	if gs == nil {
		return
	}
	var scan []uint64
	for i := range s.priorities {
		scan = append(scan, max(gs.scan[i], s.priorities[i].cursor))
	}
	p("    groups last %d scan %x passed %x", gs.lastAssignment, scan, gs.passed)
	for _, id := range sortedKeys(gs.byID) {
		if g := gs.byID[id]; g.owner != 0 {
			p("    group %x link %x since %d closed %v held %d, %d in back-off",
				id, g.owner, g.assignment, g.closed, g.held, g.backoffs)
		}
	}
	for _, l := range s.links {
		p("    link %x has %d", l.id, l.groupsOwned)
	}
}

// verifyTurns checks that s has sorted exactly the waiting messages that it has looked at.
func (m *Machine) verifyTurns(s *subscription) error {
	if s.turns() == nil {
		return nil
	}
	if s.workers == 0 || s.turns().unfinished != slices.Contains(m.backlog.lookingAhead, s) {
		return fmt.Errorf("turns for %d workers, unfinished %v", s.workers, s.turns().unfinished)
	}
	var want, got []groupedMessage
	for seq := range numbers(s.address) {
		if s.sortedAheadOf(seq) != nil && m.backlog.waits(s, seq) {
			want = append(want, groupedMessage{seq, m.store.groupOf(s.address, seq) >> 1})
		}
	}
	for _, x := range s.turns().priorities {
		got = slices.AppendSeq(got, x.messages.From(0))
	}
	slices.SortFunc(want, groupedMessage.Compare)
	slices.SortFunc(got, groupedMessage.Compare)
	if !slices.Equal(got, want) {
		return fmt.Errorf("the turns have %x, but %x wait", got, want)
	}
	return nil
}

// verifyGroups checks that no two live links hold messages of one group, and that the group index is complete.
func (m *Machine) verifyGroups(s *subscription) error {
	if r := s.retries; r != nil && r.due.Len()+r.others.Len() != s.returned.Len() {
		return fmt.Errorf("%d due retries and %d others, but %d returned", r.due.Len(), r.others.Len(), s.returned.Len())
	}
	if r := s.retries; r != nil && r.due.Len() != uint64(r.line.Len()) {
		return fmt.Errorf("%d due retries, but %d in line", r.due.Len(), r.line.Len())
	}
	if err := cmp.Or(verifyLoads(s), m.verifyTurns(s)); err != nil {
		return err
	}
	gs := s.groups
	if gs == nil {
		return nil
	}
	held := make(map[uint32][]*link)
	count, backoffs := make(map[uint32]uint32), make(map[uint32]uint32)
	for _, l := range m.links.bySlot {
		if l == nil || l.sub != s {
			continue
		}
		for di := l.first; di != 0; di = m.deliveries.records.At(di).next {
			d := m.deliveries.records.At(di)
			id := m.store.groupCode(d.message) >> 1
			if d.flags&deliveryGrouped == 0 {
				if id != 0 && m.deliveries.excluded[di].n == 0 {
					return fmt.Errorf("a message of group %x is held and counts in none", id)
				}
				continue
			}
			count[id]++
			if !slices.Contains(held[id], l) && l.id&holdingLinkBit == 0 {
				// A holding link is left out, because a prepared delivery still counts as its owner's.
				held[id] = append(held[id], l)
			}
		}
	}
	for seq := range numbers(s.address) {
		mi := m.pager.find(s.address, seq)
		if mi == 0 || m.deliveries.of(s, mi) == 0 {
			continue
		}
		di, id := m.deliveries.of(s, mi), m.store.groupCode(mi)>>1
		switch d := m.deliveries.records.At(di); {
		case d.wasHeld() && (d.flags&deliveryGrouped == 0 || gs.byID[id].owner != lockedGroup):
			return fmt.Errorf("message %x was put on hold, and does not lock group %x", seq, id)
		case d.link != 0 || d.flags&deliveryGrouped == 0:
		case !d.phase.isSetAside() && !d.wasHeld():
			return fmt.Errorf("message %x counts in group %x, and is neither held nor in back-off", seq, id)
		case gs.byID[id].owner == lockedGroup:
			count[id]++
		default:
			count[id]++
			backoffs[id]++
		}
	}
	for id, links := range held {
		for _, l := range links {
			if len(links) > 1 && gs.byID[id].owner != lockedGroup && m.links.isLive(l.id) {
				return fmt.Errorf("%d links hold messages of group %x, and %x lives", len(links), id, l.id)
			}
			if m.links.isLive(l.id) && gs.byID[id].owner != l.id && gs.byID[id].owner != lockedGroup {
				return fmt.Errorf("link %x holds messages of group %x, which %x has", l.id, id, gs.byID[id].owner)
			}
		}
	}
	known, blocked, pacer := 0, uint64(0), m.subscriptions.pacerOf(s, true)
	for id, g := range gs.byID {
		blocked += uint64(g.blocked)
		if g.id != id || g.held != count[id] || g.backoffs != backoffs[id] ||
			g.owner == 0 && (g.held > 0 || g.first == 0 && !g.hasPace) || g.marked ||
			g.paced != (pacer != nil && pacer.paces[id].waits) || g.first != 0 && g.paced != (g.listedIn == &gs.paced) ||
			g.stored != (g.owner != 0 && g.owner != lockedGroup || gs.passed[id] != nil) ||
			g.owner == lockedGroup && g.held == 0 {
			return fmt.Errorf("group %x: %+v, %d are held", id, *g, count[id])
		}
		if g.listedIn != nil && g.listedIn.Items[g.heapIndex[0]-1] != g || g.listedIn == nil && g.first != 0 && g.held == 0 {
			return fmt.Errorf("group %x isn't in its place: %+v", id, *g)
		}
		if g.owner != 0 {
			known++
		}
	}
	if pacer != nil {
		for id, x := range pacer.paces {
			if g := gs.byID[id]; g == nil || !g.hasPace || x.offeredTo != 0 && gs.passed[id] == nil {
				return fmt.Errorf("the pace %+v belongs to the group %+v", x, g)
			}
		}
	}
	if known != len(gs.byAge.Items)+gs.locked {
		return fmt.Errorf("%d groups have a key, but the counter is %d", known, len(gs.byAge.Items))
	}
	if len(backoffs) != gs.backingOff {
		return fmt.Errorf("%d groups are in back-off, but the counter is %d", len(backoffs), gs.backingOff)
	}
	if blocked != gs.blocked {
		return fmt.Errorf("%d messages are blocked, but the counter is %d", blocked, gs.blocked)
	}
	return m.verifyGroupIndex(s)
}

// verifyLoads checks that the index of loads has exactly the ready links.
func verifyLoads(s *subscription) error {
	if s.loads == nil || s.unreachable() {
		return nil
	}
	var want []load
	for _, l := range s.ready {
		want = append(want, load{l.held, l.id})
	}
	slices.SortFunc(want, load.Compare)
	if got := slices.Collect(s.loads.loads.From(0)); !slices.Equal(got, want) {
		return fmt.Errorf("the loads are %v, but the index has %v", want, got)
	}
	return nil
}

func (m *Machine) verifyGroupIndex(s *subscription) error {
	gs := s.groups
	for seq := range numbers(s.address) {
		at := s.address.priorityIndex(seq)
		mi := m.pager.find(s.address, seq)
		if !m.backlog.waits(s, seq) ||
			m.deliveries.of(s, mi) == 0 && (seq >= gs.scan[at] || seq < s.priorities[at].purgeTo) {
			continue
		}
		if gs.unowned.Has(seq) || gs.looseRetries.Has(seq) {
			continue
		}
		g := gs.byID[m.store.groupCode(mi)>>1]
		if g == nil || !slices.Contains(g.waiting.numbers, seq) || seqnum.Order(g.first) > seqnum.Order(seq) {
			return fmt.Errorf("message %x (group %x) is waiting but not indexed", seq, m.store.groupCode(mi)>>1)
		}
	}
	return nil
}

// verifyGroupsKnown recounts totals.groupsKnown.
func (m *Machine) verifyGroupsKnown() error {
	n := 0
	for _, a := range m.addresses.byInc {
		for _, s := range append([]*subscription{a.queue}, a.subs...) {
			if s.groups != nil {
				n += len(s.groups.byAge.Items) + s.groups.locked
			}
		}
	}
	var paces uint64
	for _, p := range m.subscriptions.pacers {
		if paces += uint64(len(p.paces)); p.sub.unreachable() || p.timer == 0 {
			return fmt.Errorf("the pacer %+v is left over", p.pacerKey)
		}
	}
	if paces != m.totals.paces {
		return fmt.Errorf("there are %d paces, but the counter is %d", paces, m.totals.paces)
	}
	if n != m.totals.groupsKnown {
		return fmt.Errorf("%d groups are known, but the counter is %d", n, m.totals.groupsKnown)
	}
	return nil
}
