package state

import (
	"cmp"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/compact"
	"github.com/oncemq/oncemq/internal/broker/state/keys"
	"github.com/oncemq/oncemq/internal/varint"
)

// The settings max-rate and group-rate space deliveries evenly (rule C34 in internal/rules.md). Each delivery takes a
// slot, which is a time at least one interval after the slot before. Log entries come at irregular times, so a delivery
// may be later than its slot, by at most the slack. The intervals of one period add up to the period, the slack and one
// ms. So no span of one period has more deliveries than the rate allows.
//
// Only the last slot is remembered, and only until the slack after the next one has passed. A subscription or group
// that was idle for longer starts afresh, without a burst. Times are in ns of the cluster's uptime, which never runs
// faster than real time. dispatcher_rate.go applies all this.

// A rate gives up a 25th of its period for the slack, but no more than maxSlackMillis.
const (
	periodsPerSlack = 25
	maxSlackMillis  = 250
)

// spacing is what follows from a rate. It is zero for no limit.
type spacing struct{ interval, slack int64 }

func spacingOf(r command.Rate) spacing {
	if r == 0 {
		return spacing{}
	}
	period, count := int64(r.Period()), int64(r.Count())
	slack := min(period/periodsPerSlack, maxSlackMillis) - 1
	return spacing{((period+slack+1)*nanosPerMilli + count - 1) / count, slack * nanosPerMilli}
}

// pacerKey identifies one rate of one subscription.
type pacerKey struct {
	subscription uint64
	ofGroups     bool // it is group-rate, and not max-rate
}

// pacer remembers the recent deliveries under one rate. It exists for as long as it has any.
type pacer struct {
	pacerKey
	sub *subscription
	// paces has an element for each group, or for max-rate a single one with the ID 0.
	paces map[uint32]pace
	// waiting and free divide paces by whether they wait. A change of the rate leaves their order as it is.
	waiting, free compact.Sorted[slotOfGroup]
	due           int64 // the uptime in ms at which the first of those needs a log entry
	timer         int
	// keptUp is true if the last delivery has followed an earlier one at the full rate. Only monitoring reads it.
	keptUp bool
}

// pace is the state of one group under a rate.
type pace struct {
	slot int64 // that of its last delivery
	// offeredTo is 0, or the number from which links with selectors must keep off the group (backlog_paced.go).
	offeredTo uint64
	waits     bool // it may have no delivery yet
	stored    bool
}

type slotOfGroup struct {
	slot  int64
	group uint32
}

// Compare implements compact.Ordered.
func (a slotOfGroup) Compare(b slotOfGroup) int {
	return cmp.Or(cmp.Compare(a.slot, b.slot), cmp.Compare(a.group, b.group))
}

// HeapKey implements timers.Item.
func (p *pacer) HeapKey(int) int64 { return p.due }

// Before implements timers.Item.
func (p *pacer) Before(other *pacer) bool {
	return p.subscription < other.subscription || (p.subscription == other.subscription && other.ofGroups && !p.ofGroups)
}

// HeapIndex implements timers.Item.
func (p *pacer) HeapIndex(int) *int { return &p.timer }

func (p *pacer) listOf(x pace) *compact.Sorted[slotOfGroup] {
	if x.waits {
		return &p.waiting
	}
	return &p.free
}

// firstOf returns the earliest element of a list, if its slot is before the time end.
func firstOf(list *compact.Sorted[slotOfGroup], end int64) (first slotOfGroup, ok bool) {
	for first := range list.From(0) {
		return first, first.slot < end
	}
	return first, false
}

// pacerOf returns a pacer of s, or nil.
func (sb *subscriptionTable) pacerOf(s *subscription, ofGroups bool) *pacer {
	if len(sb.pacers) == 0 {
		return nil
	}
	return sb.pacers[pacerKey{s.id, ofGroups}]
}

// ensurePacer is like pacerOf, but creates a missing one. The caller must give that a pace.
func (sb *subscriptionTable) ensurePacer(s *subscription, ofGroups bool) *pacer {
	key := pacerKey{s.id, ofGroups}
	if sb.pacers[key] == nil {
		sb.pacers[key] = &pacer{pacerKey: key, sub: s, paces: map[uint32]pace{}}
	}
	return sb.pacers[key]
}

// spacingOf returns the spacing that the policies demand of p now.
func (sb *subscriptionTable) spacingOf(p *pacer) spacing {
	if p.ofGroups {
		return spacingOf(sb.policies.limitsOf(p.sub).groupRate)
	}
	return spacingOf(sb.policies.limitsOf(p.sub).maxRate)
}

// pacesShare is the part of the memory budget that paces may take before a subscription stops: a quarter.
const pacesShare = 4

// atRateLimit reports whether max-rate keeps s from delivering another message.
func (sb *subscriptionTable) atRateLimit(s *subscription) bool {
	p := sb.pacerOf(s, false)
	return p != nil && p.waiting.Len() > 0
}

// pacedGroups counts the groups of s that wait for group-rate, whether or not they have messages.
func (sb *subscriptionTable) pacedGroups(s *subscription) int {
	if p := sb.pacerOf(s, true); p != nil {
		return p.waiting.Len()
	}
	return 0
}

// pacesFillMemory reports whether all paces have used up their part of the memory, and the groups of s more than their
// share of that. They cannot be paged out, so s then delivers nothing until one is forgotten (C19).
func (sb *subscriptionTable) pacesFillMemory(s *subscription) bool {
	p := sb.pacerOf(s, true)
	if p == nil || sb.totals.capacity.budget == 0 {
		return false
	}
	most := sb.totals.capacity.budget / pacesShare / paceCost
	return sb.totals.paces > most && uint64(len(p.paces)) > most/uint64(len(sb.pacers))
}

// setPace adds or replaces the pace of a group. The caller must call schedulePacer afterwards.
func (sb *subscriptionTable) setPace(p *pacer, group uint32, slot int64, waits bool) {
	old, exists := p.paces[group]
	if exists {
		p.listOf(old).Remove(slotOfGroup{old.slot, group})
	} else {
		sb.totals.paces++
	}
	x := pace{slot, old.offeredTo, waits, old.stored}
	p.paces[group] = x
	p.listOf(x).Add(slotOfGroup{slot, group})
	sb.dirty.paces = append(sb.dirty.paces, paceRef{p, group})
}

// limitOffer sets offeredTo in the pace of a group, which must exist.
func (sb *subscriptionTable) limitOffer(s *subscription, group uint32, to uint64) {
	p := sb.pacerOf(s, true)
	x := p.paces[group]
	x.offeredTo = to
	p.paces[group] = x
	sb.dirty.paces = append(sb.dirty.paces, paceRef{p, group})
}

// forgetPace removes the pace of a group. The caller must call schedulePacer afterwards.
func (sb *subscriptionTable) forgetPace(p *pacer, group uint32) {
	x := p.paces[group]
	p.listOf(x).Remove(slotOfGroup{x.slot, group})
	delete(p.paces, group)
	sb.totals.paces--
	if x.stored {
		sb.writer.deleteGroupKey(keys.Pace, p.sub, group)
	}
}

// schedulePacer sets the timer of p after its paces or its rate have changed, or drops p if it is empty. p may be nil.
func (sb *subscriptionTable) schedulePacer(p *pacer) {
	if p == nil {
		return
	}
	x, due := sb.spacingOf(p), int64(Never)
	if first, ok := firstOf(&p.waiting, Never); ok {
		due = first.slot + x.interval
	}
	if first, ok := firstOf(&p.free, Never); ok {
		due = min(due, first.slot+x.interval+x.slack+1)
	}
	if len(p.paces) == 0 {
		delete(sb.pacers, p.pacerKey)
	} else {
		p.due = max(1, (due+nanosPerMilli-1)/nanosPerMilli)
	}
	sb.pacerTimers.Update(p, len(p.paces) == 0)
}

// followRates applies a change of policies to the pacers of an address.
func (sb *subscriptionTable) followRates(a *address) {
	if len(sb.pacers) == 0 {
		return
	}
	for _, s := range append([]*subscription{a.queue}, a.subs...) {
		sb.schedulePacer(sb.pacerOf(s, false))
		sb.schedulePacer(sb.pacerOf(s, true))
	}
}

// dropPacers forgets the recent deliveries of a deleted subscription.
func (sb *subscriptionTable) dropPacers(s *subscription) {
	for _, ofGroups := range []bool{false, true} {
		if p := sb.pacerOf(s, ofGroups); p != nil {
			sb.totals.paces -= uint64(len(p.paces))
			p.paces = nil
			sb.schedulePacer(p)
			sb.writer.deleteUnder(keys.Pace, s.id)
		}
	}
}

type paceRef struct {
	pacer *pacer
	group uint32
}

func (sb *subscriptionTable) flushPaces() {
	wr := sb.writer
	for _, at := range slices.Compact(sb.dirty.paces) {
		x, exists := at.pacer.paces[at.group]
		if !exists {
			continue
		}
		wr.keyBuf = keys.AppendGroup(wr.keyBuf[:0], wr.group, keys.Pace, at.pacer.subscription, at.group)
		wr.valueBuf = putBools(putUint(putInt(wr.valueBuf[:0], x.slot), x.offeredTo), x.waits)
		wr.save(x.stored, wr.keyBuf, wr.valueBuf)
		x.stored = true
		at.pacer.paces[at.group] = x
	}
	sb.dirty.paces = resetList(sb.dirty.paces)
}

func (m *loader) pace(k, v *varint.Reader) error {
	s, group := m.readerOf(k), k.BigEndian32()
	if s == nil || (group != 0 && s.groups == nil) {
		return missing("the subscription")
	}
	x := pace{slot: v.Int(), offeredTo: v.Uint(), stored: true}
	readBools(v, &x.waits)
	p := m.subscriptions.ensurePacer(s, group != 0)
	p.paces[group] = x
	p.listOf(x).Add(slotOfGroup{x.slot, group})
	m.totals.paces++
	m.subscriptions.schedulePacer(p)
	if group != 0 {
		g := m.backlog.ensureGroup(s, group<<1)
		g.hasPace, g.paced = true, x.waits
	}
	return nil
}
