package state

import (
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/seqnum"
	msgcodec "github.com/oncemq/oncemq/internal/message"
)

// RetryPlace names a message in a subscription, whose ID is 0 for a queue. The zero value lies before all messages.
type RetryPlace struct{ Subscription, Position uint64 }

// RetryView reads the retries and the message groups of one address. It is valid for as long as its View.
type RetryView struct {
	view    *View
	address *address // nil if it does not exist
}

// Retries returns the RetryView of the address with that name, which is empty if there is none.
func (v *View) Retries(name string) RetryView { return RetryView{v, v.addresses.byName[name]} }

// Places returns up to limit messages that are in back-off or on hold, and follow after. They are sorted by
// subscription, and then in delivery order. It reads nothing from disk.
func (r RetryView) Places(after RetryPlace, limit int) []RetryPlace {
	return r.placesIn((*subscription).nextSetAside, after, limit)
}

// nextSetAside returns the first message after seq that is in back-off or on hold, or 0.
func (s *subscription) nextSetAside(seq uint64) uint64 {
	return earliest(s.retrying.After(seq), s.nextOnHold(seq))
}

// nextOnHold returns the first message after seq that is on hold, or 0.
func (s *subscription) nextOnHold(seq uint64) uint64 {
	if s.retries == nil {
		return 0
	}
	return s.retries.onHold.After(seq)
}

// nextFailing returns the first failing message after seq, or 0.
func (s *subscription) nextFailing(seq uint64) uint64 {
	failing := s.failing()
	return failing.After(seq)
}

// failing returns the value of retries.failing, which the caller must not change.
func (s *subscription) failing() seqnum.Set {
	if s.retries == nil {
		return seqnum.Set{}
	}
	return s.retries.failing
}

// placesIn is like Places, for the messages of each subscription that next leads through.
func (r RetryView) placesIn(next func(*subscription, uint64) uint64, after RetryPlace, limit int) []RetryPlace {
	var places []RetryPlace
	a := r.address
	if a == nil {
		return nil
	}
	add := func(s *subscription, id uint64) {
		var seq uint64
		if id == after.Subscription {
			seq = after.Position
		}
		for id >= after.Subscription && len(places) < limit {
			if seq = next(s, seq); seq == 0 {
				return
			}
			places = append(places, RetryPlace{id, seq})
		}
	}
	add(a.queue, 0)
	for _, s := range a.subs {
		add(s, s.id)
	}
	return places
}

// RetryInfo describes a failing message: one that has failed, or whose consumer has named a time for it.
type RetryInfo struct {
	RetryPlace
	// SubscriptionName is empty for a queue.
	SubscriptionName string
	// Group is the message's group-id. HoldsGroup is true if the other messages of that group wait for it.
	Group      string
	HoldsGroup bool
	// HoldsAll is true if its subscription is exclusive, and waits for it as a whole.
	HoldsAll bool
	// Age is the time since it was stored, in seconds.
	Age uint64
	// Attempts counts the calls of its handler that have ended, as far as the returns of the message show them.
	Attempts, Failures uint32
	LastError          string
	// Due is the wall-clock time at which its back-off ends, in ms, or 0 if it is in none.
	Due int64
	// InFlight is true while a consumer holds it, and OnHold while it waits for an operator.
	InFlight, OnHold bool
}

// Describe is like Places, but has all failing messages, with their details. now is as for Watch. If a message cannot
// be read from disk, the list ends before it, and the next call of Trim reports the error.
func (r RetryView) Describe(after RetryPlace, limit int, now int64) []RetryInfo {
	return r.describe(r.placesIn((*subscription).nextFailing, after, limit), now)
}

// DescribeOnHold is like Describe, but has only the messages that are on hold.
func (r RetryView) DescribeOnHold(after RetryPlace, limit int, now int64) []RetryInfo {
	return r.describe(r.placesIn((*subscription).nextOnHold, after, limit), now)
}

func (r RetryView) describe(places []RetryPlace, now int64) (all []RetryInfo) {
	v := r.view
	if v.store.disk.failed != nil {
		return nil
	}
	defer catchPageFault(&v.store.disk.failed)
	for _, place := range places {
		s := r.address.queue
		if place.Subscription != 0 {
			s = v.subscriptions.byID[place.Subscription]
		}
		mi := v.pager.find(s.address, place.Position)
		di := v.deliveries.of(s, mi)
		d := v.deliveries.records.At(di)
		head := msgcodec.SplitHead(v.store.head(nil, mi))
		keepsOrder := v.policies.groupsWait(s.address) || d.wasHeld()
		holdsGroup := keepsOrder && len(head.GroupID()) > 0 && v.deliveries.excluded[di].n == 0
		info := RetryInfo{
			RetryPlace: place, SubscriptionName: s.options.Name,
			Group: string(head.GroupID()), HoldsGroup: holdsGroup,
			HoldsAll: v.policies.awaitsRetry(s) && s.retries.afterFailure.Has(v.store.messages.At(mi).seq),
			Age:      v.cluster.age(v.store.messages.At(mi).arrival.second(), now),
			Attempts: uint32(d.calls), Failures: d.failures, LastError: v.deliveries.lastError(s, mi),
			InFlight: d.link != 0, OnHold: d.phase == phaseOnHold,
		}
		if s.retrying.Has(place.Position) {
			info.Due = v.cluster.wall.toWall(v.deliveries.backoffEnd(di))
		}
		all = append(all, info)
	}
	return all
}

// appendHolds ignores pauses and stall-time, as the alert for dead letters does.
func (v problemFinder) appendHolds(all []Problem, a *address) []Problem {
	add := func(s *subscription) {
		if s.retries.countOnHold() > 0 {
			all = append(all, Problem{Kind: ProblemOnHold, Address: a.name, Topic: a.topic, Holders: []Holder{holderOf(s)}})
		}
	}
	add(a.queue)
	for _, s := range a.subs {
		add(s)
	}
	return all
}

// GroupsInfo sums up the retries and the message groups of an address.
type GroupsInfo struct {
	// Failing counts the messages that Describe lists, Retrying those in back-off, and OnHold those on hold.
	Failing, Retrying, OnHold uint64
	// InFlightLimit is the value of max-in-flight if that keeps messages of a subscription waiting, and otherwise 0.
	InFlightLimit uint32
	// MaxRate is the same for max-rate.
	MaxRate command.Rate
	// GroupRate is the value of group-rate if that keeps messages waiting, and otherwise 0. AtRateMemory is true if the
	// subscription then delivers nothing, because it remembers too many groups.
	GroupRate    command.Rate
	AtRateMemory bool
	// Serial is true if messages wait in a subscription in which serial groups are locked.
	Serial bool
	// Halted is true if messages wait in a subscription in which a sticky group waits for a retry, or that is exclusive
	// and does so as a whole.
	Halted bool
	// Sticky is true if messages wait in a subscription where a consumer is idle while another one keeps its groups.
	Sticky bool
	// AtMemoryLimit is true if a subscription delivers only retries, because too many of its groups wait.
	AtMemoryLimit bool
}

// Groups sums up all subscriptions of the address.
func (r RetryView) Groups() (info GroupsInfo) {
	v, a := r.view, r.address
	if a == nil {
		return info
	}
	for _, s := range append([]*subscription{a.queue}, a.subs...) {
		problemFinder{View: v}.addGroups(&info, s)
	}
	return info
}

// addGroups adds the retries and groups of s to info.
func (v problemFinder) addGroups(info *GroupsInfo, s *subscription) {
	failing := s.failing()
	info.Failing += failing.Len()
	info.Retrying += s.retrying.Len()
	info.OnHold += s.retries.countOnHold()
	if s.paused() || s.waiting() == 0 {
		return
	}
	x := v.policies.limitsOf(s)
	if v.policies.atInFlightLimit(s) {
		info.InFlightLimit = x.maxInFlight
	}
	if v.isLimitedByRate(s) {
		info.MaxRate = x.maxRate
	}
	if fills := v.subscriptions.pacesFillMemory(s); fills || v.hasPacedMessages(s) {
		info.GroupRate, info.AtRateMemory = x.groupRate, info.AtRateMemory || fills
	}
	isSerial := v.policies.serial(s.address)
	info.Halted = info.Halted || v.policies.awaitsRetry(s) || (!isSerial && s.haltedGroups() > 0)
	if s.groups == nil {
		return
	}
	var idle, busy bool
	for _, l := range s.links {
		idle = idle || (l.ready() && l.filter == nil)
		busy = busy || (!l.ready() && l.groupsOwned > 0 && !l.isWorker())
	}
	info.Serial = info.Serial || (isSerial && s.groups.locked > 0)
	info.Sticky = info.Sticky || (idle && busy && !v.policies.exclusive(s))
	info.AtMemoryLimit = info.AtMemoryLimit || v.backlog.locksFillMemory(s)
}

// isLimitedByRate reports whether max-rate sets the speed of s. Between two deliveries to a slow consumer, the rate
// waits too, but is not the cause.
func (v problemFinder) isLimitedByRate(s *subscription) bool {
	p := v.subscriptions.pacerOf(s, false)
	return p != nil && (p.keptUp || (v.subscriptions.atRateLimit(s) && len(s.ready) > 0))
}

// hasPacedMessages reports whether messages of s wait for group-rate. Links with selectors use no group index.
func (v problemFinder) hasPacedMessages(s *subscription) bool {
	return v.subscriptions.pacedGroups(s) > 0 && (len(s.groups.paced.Items) > 0 || len(s.groups.passed) > 0)
}
