package state

import (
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

// Places returns up to limit messages that are in back-off and follow after. They are sorted by subscription, and then
// in delivery order. It reads nothing from disk.
func (r RetryView) Places(after RetryPlace, limit int) []RetryPlace {
	return r.placesIn(func(s *subscription) seqnum.Set { return s.retrying }, after, limit)
}

// failing returns the value of retries.failing, which the caller must not change.
func (s *subscription) failing() seqnum.Set {
	if s.retries == nil {
		return seqnum.Set{}
	}
	return s.retries.failing
}

// placesIn is like Places, for any set of each subscription.
func (r RetryView) placesIn(setOf func(*subscription) seqnum.Set, after RetryPlace, limit int) (places []RetryPlace) {
	a := r.address
	if a == nil {
		return nil
	}
	add := func(s *subscription, id uint64) {
		set := setOf(s)
		var seq uint64
		if id == after.Subscription {
			seq = after.Position
		}
		for id >= after.Subscription && len(places) < limit {
			if seq = set.After(seq); seq == 0 {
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
	// InFlight is true while a consumer holds it.
	InFlight bool
}

// Describe is like Places, but has all failing messages, with their details. now is as for Watch. If a message cannot
// be read from disk, the list ends before it, and the next call of Trim reports the error.
func (r RetryView) Describe(after RetryPlace, limit int, now int64) (all []RetryInfo) {
	v := r.view
	if v.store.disk.failed != nil {
		return nil
	}
	defer catchPageFault(&v.store.disk.failed)
	for _, place := range r.placesIn((*subscription).failing, after, limit) {
		s := r.address.queue
		if place.Subscription != 0 {
			s = v.subscriptions.byID[place.Subscription]
		}
		mi := v.pager.find(s.address, place.Position)
		di := v.deliveries.of(s, mi)
		d := v.deliveries.records.At(di)
		head := msgcodec.SplitHead(v.store.head(nil, mi))
		holdsGroup := v.policies.groupsWait(s.address) && len(head.GroupID()) > 0 && v.deliveries.excluded[di].n == 0
		info := RetryInfo{
			RetryPlace: place, SubscriptionName: s.options.Name,
			Group: string(head.GroupID()), HoldsGroup: holdsGroup,
			HoldsAll: v.policies.awaitsRetry(s) && s.retries.afterFailure.Has(v.store.messages.At(mi).seq),
			Age:      v.cluster.age(v.store.messages.At(mi).arrival.second(), now),
			Attempts: uint32(d.calls), Failures: d.failures, LastError: v.deliveries.lastError(s, mi),
			InFlight: d.link != 0,
		}
		if s.retrying.Has(place.Position) {
			info.Due = v.cluster.wall.toWall(v.deliveries.backoffEnd(di))
		}
		all = append(all, info)
	}
	return all
}

// GroupsInfo sums up the retries and the message groups of an address.
type GroupsInfo struct {
	// Failing counts the messages that Describe lists, and Retrying those of them that are in back-off.
	Failing, Retrying uint64
	// Serial is true if messages wait in a subscription in which serial groups are locked.
	Serial bool
	// Halted is true if messages wait in a subscription in which a sticky group waits for a retry, or that is exclusive
	// and does so as a whole.
	Halted bool
	// Sticky is true if messages wait in a subscription where a consumer is idle while another one owns groups.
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
	if s.paused() || s.waiting() == 0 {
		return
	}
	isSerial := v.policies.serial(s.address)
	info.Halted = info.Halted || v.policies.awaitsRetry(s) || (!isSerial && s.haltedGroups() > 0)
	if s.groups == nil {
		return
	}
	var idle, busy bool
	for _, l := range s.links {
		idle = idle || (l.ready() && l.filter == nil)
		busy = busy || (!l.ready() && l.groupsOwned > 0)
	}
	info.Serial = info.Serial || (isSerial && s.groups.locked > 0)
	info.Sticky = info.Sticky || (idle && busy && !v.policies.exclusive(s))
	info.AtMemoryLimit = info.AtMemoryLimit || v.backlog.locksFillMemory(s)
}
