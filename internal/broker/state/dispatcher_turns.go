package state

import (
	"cmp"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// This file divides a log entry's steps among the subscriptions that have work. Addresses get equal shares, and the
// subscriptions of a topic take turns within its share. A step is roughly the cost of touching one message.

// minTurn is the smallest share in steps. If there are too many addresses for that, the others go first next time.
const minTurn = 64

// dispatchAll runs at the end of an entry, and serves the subscriptions that may have something to deliver. Work
// beyond the budget is left for the next entry.
func (dp *dispatcher) dispatchAll(budget int) {
	dp.backlog.dispatchPublished()
	// Eviction and expiry may add dead-letter queues to the new list meanwhile.
	left := dp.subscriptions.swapToDispatch(nil)
	if dp.cluster.has(command.TurnsByAddress) {
		left, dp.resumeAt = dp.serveAddresses(left, &budget)
		if budget > 0 && len(left) > 0 {
			left, _ = dp.serveAddresses(left, &budget) // share out what the others did not need
		}
		left = slices.DeleteFunc(left, dp.finished)
	} else {
		left, dp.resumeAt = dp.serve(left, dp.resumeAt, &budget)
	}
	dp.subscriptions.swapToDispatch(append(left, slices.DeleteFunc(dp.subscriptions.toDispatch, dp.finished)...))
	dp.backlog.lookAhead(min(budget, dp.entry.scanBudget))
}

// stopsForLocks reports whether s must deliver nothing because its waiting groups fill their part of the memory,
// and tells followBudget.
func (dp *dispatcher) stopsForLocks(s *subscription) bool {
	stops := dp.backlog.locksFillMemory(s) || dp.subscriptions.pacesFillMemory(s)
	if stops && !slices.Contains(dp.stopped, s) {
		dp.stopped = append(slices.DeleteFunc(dp.stopped, (*subscription).unreachable), s)
	}
	return stops
}

// followBudget stops or resumes subscriptions after an entry that may have changed their part of the memory.
func (dp *dispatcher) followBudget() {
	for _, s := range dp.stopped {
		dp.subscriptions.requestDispatch(s)
	}
	dp.stopped = nil
	dp.subscriptions.swapToDispatch(slices.DeleteFunc(dp.subscriptions.toDispatch, dp.finished))
}

// finished reports whether s has no work left, and if so withdraws its request for dispatch.
func (dp *dispatcher) finished(s *subscription) bool {
	s.needsDispatch = dp.canDispatch(s)
	return !s.needsDispatch
}

// serveAddresses gives each address its share of *budget and of entry.scanBudget, and subtracts what it uses. It
// returns the unfinished subscriptions in the memory of all, and the first address that had to go without, or 0.
func (dp *dispatcher) serveAddresses(all []*subscription, budget *int) (left []*subscription, next uint64) {
	slices.SortFunc(all, func(a, b *subscription) int {
		return compareFrom(dp.resumeAt, uint64(a.address.inc), uint64(b.address.inc))
	})
	addresses := 0
	for rest := all; len(rest) > 0; rest = rest[sameAddress(rest):] {
		addresses++
	}
	left = all[:0]
	for rest := all; len(rest) > 0; addresses-- {
		a, n := rest[0].address, sameAddress(rest)
		scans := dp.entry.scanBudget
		share := takeShare(budget, addresses)
		dp.entry.scanBudget = takeShare(&scans, addresses)
		starved := share <= 0 || dp.entry.scanBudget == 0
		// A topic's own queue has no links, so its lastLink stores whose turn it is.
		unfinished, turn := dp.serve(rest[:n], a.queue.lastLink, &share)
		if a.topic && !a.deleting && turn != a.queue.lastLink {
			a.queue.lastLink = turn
			dp.addresses.markAddressPosition(a)
		}
		if starved && len(unfinished) > 0 && next == 0 {
			next = uint64(a.inc)
		}
		*budget += share
		dp.entry.scanBudget += scans
		left = append(left, unfinished...)
		rest = rest[n:]
	}
	clear(all[len(left):])
	return left, next
}

// sameAddress counts the subscriptions at the start of a list that belong to the same address.
func sameAddress(list []*subscription) (n int) {
	for n < len(list) && list[n].address == list[0].address {
		n++
	}
	return n
}

// takeShare subtracts the share of one of that many addresses from *budget, and returns it.
func takeShare(budget *int, addresses int) int {
	share := min(*budget, max(*budget/addresses, minTurn))
	*budget -= share
	return share
}

// compareFrom orders IDs in a circle that starts at first.
func compareFrom(first, a, b uint64) int { return cmp.Compare(a-first, b-first) }

// serve dispatches for subscriptions in order of ID, starting at first, and subtracts the steps from *budget. It
// returns the unfinished ones in the memory of all, and the ID at which to continue, or 0.
func (dp *dispatcher) serve(all []*subscription, first uint64, budget *int) (left []*subscription, next uint64) {
	slices.SortFunc(all, func(a, b *subscription) int { return compareFrom(first, a.id, b.id) })
	left = all[:0]
	for _, s := range all {
		used := 0
		if *budget > 0 {
			used = dp.dispatch(s, *budget)
			*budget -= used
		}
		mayHaveStopped := *budget <= 0 || dp.entry.scanBudget == 0 || dp.totals.forwardsWait()
		s.needsDispatch = mayHaveStopped && dp.canDispatch(s)
		if !s.needsDispatch {
			continue
		}
		if next == 0 {
			next = s.id
			if used > 0 { // s has had its turn, so start after it
				next++
			}
		}
		left = append(left, s)
	}
	clear(all[len(left):])
	return left, next
}
