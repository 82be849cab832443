package state

import (
	"cmp"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/compact"
	"github.com/oncemq/oncemq/internal/broker/state/keys"
	"github.com/oncemq/oncemq/internal/broker/state/timers"
)

// A delivery is the state of one message in one subscription, and a link holds it from dispatch until it is settled
// or returned. A link is live until it ends. A connection's gateway node is the node that accepted it. The mark
// methods queue an object to be written to disk at the end of the log entry.

// linkTable lists the consumer links and keeps their credit. endpoints opens and ends them.
type linkTable struct {
	writer        *writer
	cluster       *clusterState
	totals        *totals
	policies      *policyTable
	addresses     *addressTable
	subscriptions *subscriptionTable

	bySlot    []*link // slot 0 is unused, and free slots are nil
	freeLink  []uint32
	byID      map[uint64]*link
	live      compact.Sorted[*link] // those that have not ended; only monitoring reads it
	unsettled timers.Heap[*link]    // links that have a settle-timeout running, ordered by its deadline
	bypasses  timers.Heap[*bypass]
	returning []*link // ended links whose deliveries a job is returning, sorted by ID

	dirty dirtyLinks
}

// dirtyLinks lists what the current entry has changed in linkTable, for flush to write.
type dirtyLinks struct {
	links    []*link
	credits  []*link
	bypasses []*link
}

// link is a consumer link. It is attached to a connection, or detached and waiting for its session to resume.
// Either way it may have ended, and then gets no new deliveries. An ended link exists for as long as it holds
// deliveries. Either a background job is returning them, or they wait to be settled, for example by an open
// transaction. A holding link is an internal link that keeps the deliveries of prepared transactions, and is
// ended from the start.
type link struct {
	persistence
	creditRecord persistence // bookkeeping of a second stored record, which holds the credit and the delivery counters
	bypassRecord persistence
	id           uint64 // derived from the place in the log of the command that opened it
	slot         uint32 // index in linkTable.bySlot
	sub          *subscription
	conn         *conn    // nil while detached, or while a job returns its deliveries
	number       uint32   // identifies it within conn
	session      *session // nil if the client cannot resume
	name         string
	// presettled means at-most-once delivery: a message is consumed once it has been written to the socket (rule
	// C13 in internal/rules.md).
	presettled bool
	// ended is true if the link gets no more messages, but keeps the deliveries that it holds. A link that
	// ended with a job to return its deliveries has a returnRule instead.
	ended bool
	// graceRule is how a detached link's deliveries are counted if its client does not resume in time.
	graceRule endRule
	// returnRule is how the job that returns its deliveries counts them. It is 0 unless such a job is running.
	returnRule endRule
	// failureCounted is true once that job has counted a failure for the oldest delivery of a lost connection.
	failureCounted bool
	// shares is true if the link referred to its subscription by ID, as Artemis's core protocol does. Several
	// such links may read even an unshared subscription.
	shares bool
	// handlers says whether it belongs to a worker, which shares its groups with the other consumers.
	handlers command.Handlers

	filter *filter // nil unless it has a selector or a bypass
	bypass *bypass
	// bridge is set if the link is the source of a bridge. It is stored with the claim.
	bridge *bridgeClaim
	// lastConsumer is set once a pre-settled link has left its connection, for the records of what it still holds.
	lastConsumer *clientKey

	credit     uint32 // how many more messages may be dispatched to it
	byteCredit uint64 // how many more bytes; the last message may exceed it
	dispatched uint64 // number of deliveries ever dispatched to it
	announced  uint64 // number of deliveries announced to its gateway node since it was attached

	first, last uint32 // slab indexes of the oldest and the newest delivery that it holds, or 0
	held        uint32 // number of deliveries that it holds
	oldestSince uint32 // clusterState.second at which first became the oldest delivery; 0 if that was before Load
	settleBy    int64  // cluster uptime in ms by which first must be settled, or 0
	timer       int    // index + 1 in linkTable.unsettled

	listedLoad uint32 // 1 + its load in subscription.loads, or 0 if it is not there
	// rewoundAt is the value of dispatched when it last returned a message that it could not handle. Only monitoring
	// reads it, and it is not stored.
	rewoundAt uint64

	groups      groupHeaps // the message groups that it owns and that have waiting messages
	groupsOwned int        // number of groups that it owns, with or without waiting messages
}

// endRule specifies how the deliveries of an ended link are counted when they return to the queue (C8, C13).
type endRule uint8

const (
	ruleClosed   endRule = 1 + iota // the client closed it: clear first-acquirer, and leave the delivery-count
	ruleConnLost                    // raise the delivery-count, and count a failure for the oldest delivery
	ruleNodeLost                    // raise the delivery-count, and count no failure
	ruleForced                      // like ruleNodeLost, but the gateway node is alive and has reported what it wrote
)

// ready reports whether a message can be dispatched to l now.
func (l *link) ready() bool {
	return l.credit > 0 && l.byteCredit > 0 && l.conn != nil && !l.ended && l.returnRule == 0
}

// addLink registers a new or loaded link with its subscription and its connection.
func (lt *linkTable) addLink(l *link) {
	l.slot = takeSlot(&lt.bySlot, &lt.freeLink, l)
	lt.byID[l.id] = l
	lt.totals.filterBytes += l.filter.cost()
	l.sub.retain()
	lt.subscriptions.reviewDisposal(l.sub)
	insertLink(&l.sub.address.allLinks, l)
	if !l.ended && l.returnRule == 0 {
		lt.joinSubscription(l)
	}
	if l.conn != nil {
		l.joinConn()
	}
}

// joinConn lists a link under its number on l.conn.
func (l *link) joinConn() {
	l.conn.links[l.number] = l
	if s := l.session; s != nil {
		s.attached = insertSorted(s.attached, l.number, cmp.Compare)
	}
}

// joinSubscription adds a link to its subscription's live links.
func (lt *linkTable) joinSubscription(l *link) {
	insertLink(&l.sub.links, l)
	lt.live.Add(l)
	if l.isWorker() {
		l.sub.workers++
	}
	if l.filter != nil {
		lt.startScan(l)
	}
}

// startScan lets a live link with a filter examine all waiting messages.
func (lt *linkTable) startScan(l *link) {
	lt.subscriptions.wake(l.sub, 0)
	insertLink(&l.sub.filtered, l)
	l.filter.resetScan(l.sub.address)
}

// leaveSubscription removes a link from its subscription's live links, and reports whether it was one of them.
func (lt *linkTable) leaveSubscription(l *link) bool {
	lt.dropBypass(l)
	if l.filter != nil {
		lt.wake(l)
		removeLink(&l.sub.filtered, l)
		l.filter.again, l.filter.retries = nil, nil
		l.filter.scan, l.filter.matched = nil, nil
	}
	lt.live.Remove(l)
	wasLive := removeLink(&l.sub.links, l)
	if wasLive && l.isWorker() {
		if l.sub.workers--; l.sub.workers == 0 {
			lt.subscriptions.dropTurns(l.sub)
		}
	}
	return wasLive
}

func (l *link) isWorker() bool { return l.handlers != command.NoWorker }

// setHandlers makes a live link a worker's. A worker stays one.
func (lt *linkTable) setHandlers(l *link, handlers command.Handlers) {
	if !l.isWorker() {
		l.sub.workers++
	}
	l.handlers = handlers
	lt.markLink(l)
}

// takeLinks empties the list of a deleted address's links, and returns them. Removing them one by one would take
// quadratic time.
func (a *address) takeLinks() []*link {
	all := a.allLinks
	a.allLinks = nil
	return all
}

// forgetLinks leaves a subscription of a deleted address without links to dispatch to, or to wait for.
func (s *subscription) forgetLinks() {
	s.links = nil
	s.ready = nil
	s.workers = 0
	s.returning = 0
}

// retain counts a link of s, or one that is about to be opened. That keeps s from being deleted until release.
func (s *subscription) retain() {
	if s.refs++; s.refs == 1 {
		s.noteLinks()
	}
}

func (s *subscription) release() {
	if s.refs--; s.refs == 0 {
		s.noteLinks()
	}
}

func compareLinks(a, b *link) int { return cmp.Compare(a.id, b.id) }

func insertLink(in *[]*link, l *link) { *in = insertSorted(*in, l, compareLinks) }

// removeLink reports whether l was in the list. Unlike deleteSorted, it keeps an empty list's memory, because a link
// enters and leaves the list of ready ones with its credit.
func removeLink(in *[]*link, l *link) bool {
	at, found := slices.BinarySearchFunc(*in, l, compareLinks)
	if found {
		*in = slices.Delete(*in, at, at+1)
	}
	return found
}

// unlinkConn takes a link off its connection.
func (lt *linkTable) unlinkConn(l *link) {
	if l.conn != nil && l.presettled && l.held > 0 && lt.policies.rulesOf(l.sub.address).history != 0 {
		l.lastConsumer = new(l.conn.identity)
		lt.markLink(l)
	}
	if l.conn != nil && l.conn.links[l.number] == l {
		delete(l.conn.links, l.number)
		if s := l.session; s != nil {
			s.attached = deleteSorted(s.attached, l.number, cmp.Compare)
		}
	}
	l.conn = nil
}

// dropLink removes a link that holds no deliveries. That may delete its subscription or its temporary address.
func (lt *linkTable) dropLink(l *link) {
	if l.gone {
		return
	}
	lt.dropBypass(l)
	l.gone = true
	lt.unsettled.Update(l, true)
	lt.bySlot[l.slot] = nil
	lt.freeLink = append(lt.freeLink, l.slot)
	delete(lt.byID, l.id)
	lt.totals.filterBytes -= l.filter.cost()
	lt.live.Remove(l)
	removeLink(&l.sub.address.allLinks, l)
	lt.addresses.considerDeletion(l.sub.address)
	lt.markLink(l)
	lt.markCredit(l)
	l.sub.release()
	lt.subscriptions.reviewDisposal(l.sub)
	lt.subscriptions.deleteIfUnused(l.sub)
}

// dropIfDrained removes an ended link once it holds no deliveries. If a job is returning the link's deliveries,
// that job removes the link instead.
func (lt *linkTable) dropIfDrained(l *link) {
	if !l.ended || l.held != 0 || l.returnRule != 0 {
		return
	}
	lt.unlinkConn(l)
	if s := l.session; s != nil && s.links[l.name] == l {
		delete(s.links, l.name)
	}
	lt.dropLink(l)
}

// setCredit sets how many messages and bytes may be dispatched to a link.
func (lt *linkTable) setCredit(l *link, messages uint32, bytes uint64) {
	if l.credit == messages && l.byteCredit == bytes {
		return
	}
	l.credit, l.byteCredit = messages, bytes
	lt.markCredit(l)
	if l.ready() {
		if !l.parked() {
			insertLink(&l.sub.ready, l)
		}
		lt.subscriptions.requestDispatch(l.sub)
	} else {
		removeLink(&l.sub.ready, l)
	}
	l.updateLoad()
}

// spendCredit takes one message of that many bytes off a link's credit. The caller updates the list of ready links.
func (lt *linkTable) spendCredit(l *link, bytes uint64) {
	l.credit--
	l.byteCredit -= min(l.byteCredit, bytes)
	l.updateLoad()
	lt.markCredit(l)
}

// Upper limits on a link's credit. They are higher than any gateway node grants.
const (
	maxCredit     = 1 << 20
	maxByteCredit = 1 << 32
)

// startReturn queues a job that returns the deliveries of an ended link.
func (lt *linkTable) startReturn(l *link) {
	l.sub.returning++
	insertLink(&lt.returning, l)
}

// endFirstReturn removes the first return job from the queue.
func (lt *linkTable) endFirstReturn() {
	lt.returning[0].sub.returning--
	lt.returning = slices.Delete(lt.returning, 0, 1)
}

// cancelReturn removes l's return job, if it has one.
func (lt *linkTable) cancelReturn(l *link) { removeLink(&lt.returning, l) }

func (lt *linkTable) markLink(l *link) { markDirty(&lt.dirty.links, l, &l.persistence) }

func (lt *linkTable) markCredit(l *link) { markDirty(&lt.dirty.credits, l, &l.creditRecord) }

func (lt *linkTable) flushLinks() {
	d := &lt.dirty
	for _, l := range d.links {
		lt.writer.write(&l.persistence, lt.writer.idKey(keys.Link, l.id), l.encode)
	}
	for _, l := range d.credits {
		l.creditRecord.gone = l.gone
		lt.writer.write(&l.creditRecord, lt.writer.idKey(keys.Credit, l.id), l.encodeCredit)
	}
	d.links, d.credits = resetList(d.links), resetList(d.credits)
	lt.flushBypasses()
}

// isLive reports whether the link with that ID exists and can still receive messages.
func (lt *linkTable) isLive(link uint64) bool {
	l := lt.byID[link]
	return l != nil && !l.ended && l.returnRule == 0
}

// holdingLink returns the link that holds the deliveries of s for prepared transactions, and creates it if
// necessary. It is removed with its last delivery.
func (lt *linkTable) holdingLink(s *subscription) *link {
	l := lt.byID[s.id|holdingLinkBit]
	if l == nil {
		l = &link{id: s.id | holdingLinkBit, sub: s, ended: true}
		lt.addLink(l)
		lt.markLink(l)
	}
	return l
}

// A consumer that hangs while its connection stays up would hold its messages for ever. If a policy sets a
// settle-timeout, a link must settle its oldest delivery within that time. The time counts from when the
// delivery became the oldest, so time spent behind other messages in the client's prefetch buffer does not
// count. The next three methods order links by that deadline.

func (l *link) HeapKey(int) int64       { return l.settleBy }
func (l *link) Before(other *link) bool { return l.id < other.id }
func (l *link) HeapIndex(int) *int      { return &l.timer }

// resetSettleTimer restarts a link's settle-timeout, or stops it if none applies.
func (lt *linkTable) resetSettleTimer(l *link) {
	by := lt.policies.settleTimeout(l)
	if by != 0 {
		by += lt.cluster.uptime
	}
	if by != l.settleBy {
		l.settleBy = by
		lt.unsettled.Update(l, false)
		lt.markCredit(l)
	}
}
