package state

import (
	"cmp"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/state/compact"
	"github.com/oncemq/oncemq/internal/broker/state/keys"
	"github.com/oncemq/oncemq/internal/broker/state/match"
	"github.com/oncemq/oncemq/internal/broker/state/seqnum"
	"github.com/oncemq/oncemq/internal/broker/state/timers"
)

// subscriptionTable holds the subscriptions of topics. It also lists the subscriptions, including those of queues, that
// wait for dispatch, for a job or for their deletion. A job is work that continues over several log entries.
type subscriptionTable struct {
	writer    *writer
	entry     *entry
	cluster   *clusterState
	totals    *totals
	policies  *policyTable
	access    *accessControl
	routes    *routeTable
	addresses *addressTable

	bySlot []*subscription // slot 0 is unused, and free slots are nil
	free   []uint32        // free slots of bySlot
	byID   map[uint64]*subscription
	named  map[subscriptionKey]*subscription  // durable and shared subscriptions
	order  compact.Sorted[listedSubscription] // those that are not being deleted
	// namesakes holds the durable subscriptions until they are forgotten.
	namesakes compact.Groups[namesakeKey, *subscription]

	toDispatch []*subscription        // those that may have something to deliver
	cleanups   []*subscription        // those with a deletion or purge in progress, sorted by ID
	disposals  timers.Heap[*disposal] // those with a scheduled deletion

	pacers      map[pacerKey]*pacer
	pacerTimers timers.Heap[*pacer]

	dirty dirtySubscriptions
}

// dirtySubscriptions lists what the current entry has changed in subscriptionTable, for flush to write.
type dirtySubscriptions struct {
	pauses        []*pause
	disposals     []*disposal
	subscriptions []*subscription
	positions     []*subscription
	paces         []paceRef
}

// A subscription is one reader's view of an address: a cursor for each priority, and a set of deliveries. A
// delivery is the state of one message in one subscription. A link holds a delivery from dispatch until it
// settles or returns it.
//
// A message before the cursor either has a delivery or is gone. The exception is a purged message: a purge
// hides messages at once, and a job drops them over the following log entries. A message at or after the cursor
// is waiting unless it has a delivery, for example because a link with a selector took it out of order.
type subscription struct {
	persistence             // only for a topic's subscription; a queue's is stored with its address
	position    persistence // bookkeeping of a second stored record, which holds lastLink and priorities
	// needsDispatch is true while the subscription is in subscriptionTable.toDispatch.
	needsDispatch     bool
	topicSubscription           // zero for a queue
	pause             *pause    // nil unless this subscription itself is paused
	disposal          *disposal // nil unless its creator has it deleted for lack of consumers
	expiry            *disposal // nil unless a policy does so
	id                uint64    // for a queue, the incarnation of its address
	address           *address
	priorities        []priorityState // parallel to address.nextSeq
	// returned holds the sequence numbers of the messages that links have returned. They are delivered again in
	// their original order, before the unread messages of their priority (rule C11 in internal/rules.md).
	returned     seqnum.Set
	staleReturns seqnum.Heap // only below feature level 5; see legacy_returned.go
	// delayed holds the messages that are not due yet or in back-off, except purged and unread ones.
	delayed seqnum.Set
	// retrying holds those of delayed that are in back-off, except pending deaths.
	retrying seqnum.Set
	retries  *retries // nil until a message fails or bounces
	// heldUpUntil is the uptime, in seconds, until which a retry may have kept other messages waiting.
	heldUpUntil uint32
	workers     uint32 // how many of links belong to workers
	// restricted holds, in delivery order, the returned messages that some link has settled as
	// undeliverable-here. They are not in returned.
	restricted []restrictedMessage
	// purgedReturns holds the returned messages that a purge job has yet to drop: one set for each purge,
	// oldest first.
	purgedReturns []purgedSet
	purgeGen      uint32     // incremented by each purge; a delivery returned in an earlier generation is purged
	drops         dropRun    // only monitoring reads it
	outflow       outflow    // likewise
	links         []*link    // links that have not ended, whether attached or waiting to resume; sorted by ID
	ready         []*link    // those of links that have credit and are not parked
	filtered      []*link    // those of links that have a selector and are not parked
	groups        *groups    // nil until the first grouped message
	loads         *loadIndex // nil until dispatcher.balances has been true
	lastLink      uint64     // ID of the link that got the last message, for round-robin
	inFlight      uint64     // number of messages that links hold
	heldBytes     uint64     // total size of those messages
	// number of ended links whose deliveries a job is returning; dispatch waits for them to keep the order
	// (C11)
	returning int
	// parkedLinks holds those of links that wait for a message with their selector's key (links_park.go).
	parkedLinks match.Table[*link]
}

// purgedSet holds the messages that were in subscription.returned at the time of a purge. Each purge takes
// over the set as it is, which costs constant time even if the previous purge has not finished.
type purgedSet struct {
	gen     uint32     // the subscription's purgeGen before the purge
	numbers seqnum.Set // may list messages that have expired since
}

// restrictedMessage is a waiting message that some links must not receive. excluded is a copy of its delivery's
// list of those links, so that skipping the message needs no lookup.
type restrictedMessage struct {
	seq      uint64
	excluded exclusions
}

func (p restrictedMessage) compare(seq uint64) int { return seqnum.Compare(p.seq, seq) }

// waiting counts the messages that are ready for delivery, which excludes held, delayed and purged ones. A topic's
// delayed message counts until s has reached it.
func (s *subscription) waiting() uint64 {
	n := s.unread()
	for i := range s.priorities {
		// In a topic, purged messages stay ahead of the cursor until it has passed them.
		if pr := &s.priorities[i]; s.ofTopic() && pr.cursor < pr.purgeTo {
			n -= min(n, pr.purgeTo-pr.cursor-pr.purgedGaps)
		}
	}
	return n + s.returned.Len() + uint64(len(s.restricted))
}

// notDue counts the messages that s has set aside: those that are delayed, in back-off or on hold.
func (s *subscription) notDue() uint64 { return s.delayed.Len() + s.retries.countOnHold() }

// depth counts all messages of s, except purged ones.
func (s *subscription) depth() uint64 { return s.waiting() + s.inFlight + s.notDue() }

// forgetWaiting empties the lists of a deleted subscription, whose job finds the messages by their numbers.
func (sb *subscriptionTable) forgetWaiting(s *subscription) {
	s.returned = seqnum.Set{}
	s.delayed = seqnum.Set{}
	sb.forgetRetries(s)
	s.restricted = nil
	s.purgedReturns = nil
}

// forgetRetries empties the sets of failed messages after a purge or a deletion.
func (sb *subscriptionTable) forgetRetries(s *subscription) {
	s.retrying = seqnum.Set{}
	if r := s.retries; r != nil {
		sb.totals.dueRetries -= r.due.Len()
		*r = retries{share: r.share}
	}
}

// attached counts the links that are on a connection.
func (s *subscription) attached() (n int) {
	for _, l := range s.links {
		if l.conn != nil {
			n++
		}
	}
	return n
}

// isQueue reports whether s is the address.queue of its address. ofTopic reports the opposite: s is a
// subscription that clients have created on a topic.
func (s *subscription) isQueue() bool { return s.slot == 0 }
func (s *subscription) ofTopic() bool { return s.slot != 0 }

// unreachable reports whether the subscription or its address has been deleted.
func (s *subscription) unreachable() bool { return s.deleting || s.address.deleting }

// requestDispatch makes the end of the entry check whether s has something to deliver.
func (sb *subscriptionTable) requestDispatch(s *subscription) {
	if !s.needsDispatch && !s.unreachable() {
		s.needsDispatch = true
		sb.toDispatch = append(sb.toDispatch, s)
	}
}

// requestDispatchAll calls requestDispatch for each subscription of a.
func (sb *subscriptionTable) requestDispatchAll(a *address) {
	if !a.topic {
		sb.requestDispatch(a.queue)
	}
	if a.schedule != nil { // it may have to evict
		sb.requestDispatch(a.schedule.queue)
	}
	for _, s := range a.subs {
		sb.requestDispatch(s)
	}
}

// swapToDispatch replaces sb.toDispatch with list, and returns the old list.
func (sb *subscriptionTable) swapToDispatch(list []*subscription) (old []*subscription) {
	old, sb.toDispatch = sb.toDispatch, list
	return old
}

// cancelDeletedDispatch removes the deleted subscriptions from sb.toDispatch.
func (sb *subscriptionTable) cancelDeletedDispatch() {
	sb.toDispatch = slices.DeleteFunc(sb.toDispatch, func(s *subscription) bool {
		s.needsDispatch = !s.unreachable()
		return !s.needsDispatch
	})
}

// unlist hides a subscription that is deleted, and makes its name available again.
func (sb *subscriptionTable) unlist(s *subscription) {
	if sb.named[s.key] == s {
		delete(sb.named, s.key)
	}
	sb.order.Remove(listedSubscription{s})
}

// needsCleanup reports whether a deletion or purge of s has work left for its job.
func (s *subscription) needsCleanup() bool {
	return s.unreachable() || s.purging() || len(s.purgedReturns) > 0
}

// startCleanup queues a job that deletes or purges s.
func (sb *subscriptionTable) startCleanup(s *subscription) {
	if at, found := sb.cleanupIndex(s); !found {
		sb.cleanups = slices.Insert(sb.cleanups, at, s)
	}
}

// cleanupIndex returns the index of s in sb.cleanups, or where it would be inserted, and whether it is there.
func (sb *subscriptionTable) cleanupIndex(s *subscription) (at int, found bool) {
	return slices.BinarySearchFunc(sb.cleanups, s.id,
		func(x *subscription, id uint64) int { return cmp.Compare(x.id, id) })
}

// endCleanup removes s from sb.cleanups.
func (sb *subscriptionTable) endCleanup(s *subscription) {
	sb.cleanups = slices.DeleteFunc(sb.cleanups, func(x *subscription) bool { return x == s })
}

// cancelCleanups removes all subscriptions of a from sb.cleanups.
func (sb *subscriptionTable) cancelCleanups(a *address) {
	sb.cleanups = slices.DeleteFunc(sb.cleanups, func(x *subscription) bool { return x.address == a })
}

// dropGroups forgets all message groups of a deleted subscription, and its recent deliveries.
func (sb *subscriptionTable) dropGroups(s *subscription) {
	sb.dropPacers(s)
	if s.groups == nil {
		return
	}
	if n := len(s.groups.byAge.Items) + s.groups.locked; n > 0 || len(s.groups.passed) > 0 {
		sb.totals.groupsKnown -= n
		sb.writer.deleteUnder(keys.Group, s.id)
	}
	sb.totals.indexBytes -= passedCost * uint64(len(s.groups.passed))
	sb.dropTurns(s)
	s.groups = nil
}

// dropTurns forgets how far s has looked ahead, and frees the memory for that.
func (sb *subscriptionTable) dropTurns(s *subscription) {
	if s.turns() == nil {
		return
	}
	for i := range s.turns().priorities {
		sb.totals.sortedAhead -= uint64(s.turns().priorities[i].messages.Len())
	}
	s.groups.turns = nil
	sb.markPosition(s)
}

// maxPinned limits the subscriptions that one connection pins, because they all end in one entry.
const maxPinned = 4096

// pin makes a connection keep a non-durable subscription alive while it has no consumers. If lasting is false,
// the first consumer removes the pin. s must have a higher ID than the connection's other pinned subscriptions,
// so that c.pinned stays sorted.
func (s *subscription) pin(c *conn, lasting bool) {
	s.pinnedBy, s.pinUntilClose = c, lasting
	c.pinned = append(c.pinned, s)
}

// unpin undoes pin, if s is pinned. The caller deletes the subscription if it is now unused.
func (sb *subscriptionTable) unpin(s *subscription) {
	if c := s.pinnedBy; c != nil {
		c.pinned = deleteSorted(c.pinned, s, (*subscription).Compare)
		s.pinnedBy, s.pinUntilClose = nil, false
		sb.mark(s)
	}
}

// unpinAll unpins the subscriptions of a connection that ends, and deletes those that are now unused.
func (sb *subscriptionTable) unpinAll(c *conn) {
	for _, s := range slices.Clone(c.pinned) {
		sb.unpin(s)
		sb.deleteIfUnused(s)
	}
}

// noteFilterText stores the source text of a named subscription's selector, unless it already has one.
func (sb *subscriptionTable) noteFilterText(s *subscription, text string) {
	if text != "" && s.filter != nil && s.filter.text == "" && s.options.Named() {
		s.filter.text = text
		sb.mark(s)
	}
}

func (sb *subscriptionTable) mark(s *subscription) {
	markDirty(&sb.dirty.subscriptions, s, &s.persistence)
}

// markPosition notes that a subscription's cursors have changed. Those of a queue are stored in its address's
// position record.
func (sb *subscriptionTable) markPosition(s *subscription) {
	if s.isQueue() {
		sb.addresses.markAddressPosition(s.address)
	} else {
		markDirty(&sb.dirty.positions, s, &s.position)
	}
}

func (sb *subscriptionTable) flushSubscriptions() {
	d := &sb.dirty
	for _, s := range d.subscriptions {
		sb.writer.write(&s.persistence, sb.writer.idKey(keys.Subscription, s.id), s.encode)
	}
	for _, s := range d.positions {
		s.position.gone = s.gone
		sb.writer.write(&s.position, sb.writer.idKey(keys.Position, s.id), s.encodePosition)
	}
	d.subscriptions, d.positions = resetList(d.subscriptions), resetList(d.positions)
}
