package state

import (
	"cmp"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/state/seqnum"
	msgcodec "github.com/oncemq/oncemq/internal/message"
)

// This file tells the trouble of a few groups from that of a whole queue, and finds the groups that make up a backlog.

// fewGroups is how many groups may wait for a retry or for their rate without making their queue count as behind.
const fewGroups = 10

// splitAge divides the age of s. failing is that of the oldest group that waits for a retry, and rest that of all
// messages outside the fewGroups oldest groups that wait for a retry or for their rate. It reads nothing from disk.
func (v problemFinder) splitAge(s *subscription, age uint64, delays delayIndex) (rest, failing uint64) {
	x := workSearch{ageSearch{view: v.View, s: s, now: v.now}, s.failing(), map[uint32]bool{}}
	hasRate := v.policies.limitsOf(s).groupRate != 0
	servesOthers := s.groups != nil && len(s.links) > 0 && !s.paused() && !v.policies.awaitsRetry(s)
	if !servesOthers || (x.failing.Len() == 0 && !hasRate) {
		return age, 0
	}
	var ages []uint64 // one for each group that waits
	for _, next := range s.address.nextSeq {
		visitSet(x.failing, next, func(seq uint64) bool {
			switch group, isResident := x.groupOf(seq); {
			case s.retries.isOnHold(seq): // it has an alert of its own
			case isResident && group == 0:
				x.visit(seq)
			case !isResident || !x.halted[group]:
				x.halted[group] = true
				ages = append(ages, x.ageOf(seq))
				failing = max(failing, ages[len(ages)-1])
			}
			return true
		})
	}
	x.visitTaken(func(mi uint32) bool {
		// Under group-rate, a group alternates between its calls and its waits, and must count the same in both.
		group := v.store.groupCode(mi) >> 1
		if group != 0 && hasRate && !x.halted[group] {
			x.halted[group] = true
			ages = append(ages, x.ageOf(v.store.messages.At(mi).seq))
		}
		return group == 0 || !x.halted[group]
	})
	ages = append(ages, x.pacedAges()...)
	x.visitWaiting(delays)
	if slices.Sort(ages); len(ages) > fewGroups {
		x.oldest = max(x.oldest, ages[len(ages)-1-fewGroups])
	}
	switch {
	case hasRate || age <= x.oldest:
		return x.oldest, failing
	case failing == 0:
		return age, 0
	}
	return x.oldest, age // a message can be older than the one for which its group waits
}

// pacedAges returns the ages of the oldest paced groups, except those in x.halted.
func (x *workSearch) pacedAges() (ages []uint64) {
	paced := x.s.groups.paced.Items
	waits := func(seq uint64) bool { return x.view.backlog.waits(x.s, seq) }
	for _, g := range paced[:min(len(paced), maxAged)] {
		first := g.waiting.numbers[:min(len(g.waiting.numbers), 3)] // the top of the heap may be stale
		if at := slices.IndexFunc(first, waits); at >= 0 && !x.halted[g.id] {
			ages = append(ages, x.ageOf(first[at]))
		}
	}
	return ages
}

// GroupCount is a group's part of a backlog.
type GroupCount struct {
	ID       string
	Messages uint64
}

// Census names the largest groups among the first messages that wait in a subscription.
type Census struct {
	// Read is how many messages were counted.
	Read uint64
	// Largest has up to five groups with several messages, the largest first.
	Largest []GroupCount
}

const (
	// maxCounted limits the messages of one address that are read for censuses, during which no entry is applied.
	maxCounted = 10_000
	maxNamed   = 5
)

// censusOf counts up to limit messages of s, which it may read from disk. If that fails, the result is empty, and the
// next call of Trim reports the error.
func (v problemFinder) censusOf(s *subscription, limit uint64, delays delayIndex) (result Census) {
	if v.store.disk.failed != nil {
		return result
	}
	defer catchPageFault(&v.store.disk.failed)
	type tally struct{ seq, messages uint64 }
	var read uint64
	tallies := map[uint32]tally{}
	count := func(seq uint64) bool {
		mi := v.pager.find(s.address, seq)
		if group := v.store.groupCode(mi) >> 1; group != 0 && v.backlog.has(s, mi) {
			tallies[group] = tally{seq, tallies[group].messages + 1}
		}
		read++
		return read < limit
	}
	x := ageSearch{view: v.View, s: s, now: v.now}
	for seq := range s.returned.All() {
		if !count(seq) {
			break
		}
	}
	for at := range s.priorities {
		for seq := range x.unread(at, 0, delays) {
			if read >= limit || !count(seq) {
				break
			}
		}
	}
	var all []tally
	for _, group := range sortedKeys(tallies) {
		all = append(all, tallies[group])
	}
	slices.SortFunc(all, func(a, b tally) int {
		return cmp.Or(cmp.Compare(b.messages, a.messages), seqnum.Compare(a.seq, b.seq))
	})
	var largest []GroupCount
	for _, t := range all[:min(len(all), maxNamed)] {
		if t.messages > 1 {
			head := msgcodec.SplitHead(v.store.head(nil, v.pager.find(s.address, t.seq)))
			largest = append(largest, GroupCount{string(head.GroupID()), t.messages})
		}
	}
	return Census{read, largest}
}

// OfGroup returns those of places whose messages have that group-id. It may read them from disk. If that fails, the
// list ends early, and the next call of Trim reports the error.
func (r RetryView) OfGroup(places []RetryPlace, id string) (found []RetryPlace) {
	v := r.view
	if v.store.disk.failed != nil {
		return nil
	}
	defer catchPageFault(&v.store.disk.failed)
	var buf []byte
	for _, place := range places {
		buf = v.store.head(buf[:0], v.pager.find(r.address, place.Position))
		if head := msgcodec.SplitHead(buf); string(head.GroupID()) == id {
			found = append(found, place)
		}
	}
	return found
}
