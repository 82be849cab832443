package state

import (
	"math/bits"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// This file serves monitoring. Its traffic counters and ages are not stored and may differ between nodes, so
// applying a log entry must never depend on them.

// Traffic counts messages since this machine was loaded.
type Traffic struct {
	// Stored counts messages that entered an address, and Consumed those that were accepted. Delivered counts
	// all deliveries, and Redelivered those that were not the first.
	Stored, Delivered, Redelivered, Consumed uint64
	// Expired and Displaced count the messages that an address has dropped, once for each subscription. Those in
	// Displaced gave way to newer ones in a ring or a last-value queue.
	Expired, Displaced uint64
	// NoSubscription counts the messages of a topic that met no subscription, not even a wildcard's. It ignores selectors.
	NoSubscription uint64
	// Duplicates counts the messages that an address has skipped, because it remembered their duplicate IDs.
	Duplicates uint64
}

func (t *Traffic) deliver(first bool) {
	t.Delivered++
	if !first {
		t.Redelivered++
	}
}

// Traffic returns the total for all addresses, including deleted ones.
func (v *View) Traffic() Traffic { return v.totals.traffic }

// Ages are in seconds, and 0 if there is no such message. A node does not know for how long a delivery was
// unsettled before its last restart, so Unsettled counts from that restart at the earliest. The same applies to
// the others for a message that was stored below feature level 4.
type Ages struct {
	// Due is the time for which the oldest unconsumed message has been due, wherever it is.
	Due uint64
	// Waiting is the age of the oldest message at the front of the queue, which has one front for each priority
	// and one for returned messages. Unsettled is the longest time for which any link's oldest delivery has
	// been its oldest.
	Waiting, Unsettled uint64
}

// raiseAges raises the values in x to those of a subscription, if they are higher. delays is that of its address.
func (v *View) raiseAges(x *Ages, s *subscription, delays delayIndex, now int64) {
	due, _ := v.dueAge(s, delays, now)
	x.Due = max(x.Due, due)
	if seq, ok := s.returned.First(); ok {
		x.Waiting = max(x.Waiting, v.ageAt(s.address, seq, now))
	}
	for at := range s.priorities {
		if s.unreadIn(at) <= v.unreadDelays(delays, s, at) {
			continue
		}
		if seq := delays.readyFrom(s.priorities[at].cursor); seq != 0 {
			x.Waiting = max(x.Waiting, v.ageAt(s.address, seq, now))
		}
	}
	for _, l := range s.links {
		x.Unsettled = max(x.Unsettled, v.cluster.unsettledFor(l, now))
	}
}

// ageAt returns the age of the first message from seq on in the same chunk of sequence numbers, or 0. If that is paged
// out of memory, it uses the chunk's summary, so that monitoring reads nothing from disk.
func (v *View) ageAt(a *address, seq uint64, now int64) uint64 {
	c := v.store.chunk(a, seq>>chunkBits)
	if c == 0 {
		return 0
	}
	ch := v.store.chunks.At(c)
	place := bits.TrailingZeros64(uint64(ch.present) &^ (1<<placeOf(seq) - 1))
	if place == chunkSize {
		return 0
	}
	second := ch.arrived[place/arrivalRun]
	if mi := v.store.residentIn(ch, ch.seq(place)); mi != 0 {
		second = v.store.messages.At(mi).arrival.second()
	}
	return v.cluster.age(second, now)
}

// Watched describes a queue or topic and its activity.
type Watched struct {
	QueueInfo
	Traffic
	Ages
	// Mark changes whenever a message is stored in the address. A [command.Allowance] can depend on it.
	Mark command.Fingerprint
	// Full is true while its senders get no credit because it has reached a limit. Temporary is true if it
	// belongs to a connection.
	Paused, Full, Temporary bool
	// Refusing is true if its limit, or that of a matching wildcard, refuses sends instead of throttling them.
	Refusing bool
	// HeldBack is true while its senders wait because the cluster is short of room. Heaviest is true if it uses the
	// most of that room.
	HeldBack, Heaviest bool
	History            HistoryInfo
	// DuplicateIDs counts the IDs that it remembers, and OldestID is the age of the first of them, in seconds.
	DuplicateIDs, OldestID uint64
	// LastDuplicate is the time in seconds since it last skipped a duplicate, if it has.
	LastDuplicate uint64
	// Workable counts the messages that consumers hold or that a new consumer could take. Only Watch sets it, and
	// only for a queue.
	Workable uint64
}

func (v *View) watch(a *address, now int64) Watched {
	delays := v.delaysOf(a)
	w := Watched{
		QueueInfo: v.describe(a, delays), Traffic: a.traffic, Paused: a.pause != nil, Full: a.throttled, Temporary: a.owned(),
		Mark: a.mark(),
	}
	w.History = v.historyWith(a.name, v.policies.rulesOf(a))
	if ids := v.duplicates.byName[a.name]; ids != nil {
		w.DuplicateIDs = ids.countIDs()
		w.OldestID = uint64(max(0, now-v.cluster.wall.fromSteady(ids.oldestAt)) / 1000)
	}
	w.LastDuplicate = v.cluster.age(a.lastDuplicate, now)
	w.Refusing = problemFinder{View: v, now: now}.refusesSends(a)
	if short := v.survey.result; short != nil {
		w.HeldBack = short.RoomAt(a.name) != command.CapacityOK
		w.Heaviest = short.Heaviest == a.name
	}
	if !a.topic {
		v.raiseAges(&w.Ages, a.queue, nil, now)
	}
	for _, s := range a.subs {
		if !s.deleting {
			v.raiseAges(&w.Ages, s, delays, now)
		}
	}
	return w
}

// Watch describes the address or history with that name. now is the current wall-clock time in ms.
func (v *View) Watch(name string, now int64) (w Watched, ok bool) {
	if a := v.addresses.byName[name]; a != nil {
		w = v.watch(a, now)
		if !a.topic {
			w.Workable = problemFinder{View: v, now: now}.workable(a.queue)
		}
		return w, true
	}
	if origin, ok := command.CutHistory(name); ok {
		h := v.History(origin)
		w.History = h
		w.QueueInfo = QueueInfo{Name: name, Incarnation: h.Incarnation, Depth: h.Records, Bytes: h.Bytes}
		w.Mark = command.Undefined
		if records := v.addresses.readable(name); records != nil {
			w.Mark = records.mark()
		}
		return w, h.Records > 0 || v.addresses.isEmptyHistory(name)
	}
	return w, false
}

// WatchAll is like Watch for all addresses. It leaves sorting to the caller, because no entry can be applied
// while it runs.
func (v *View) WatchAll(now int64) []Watched {
	all := make([]Watched, 0, len(v.addresses.byName))
	for a := range v.addresses.listed {
		all = append(all, v.watch(a, now))
	}
	return all
}

// SubscriptionInfo describes a topic's subscription for the admin API.
type SubscriptionInfo struct {
	command.Subscription
	Ages
	ID                            uint64
	Topic, Principal, ContainerID string
	// Depth counts its messages, InFlight those that links hold, and Links the attached consumers.
	Depth, InFlight uint64
	Links           int
	// Paused is true if the subscription or its topic is paused.
	Paused bool
	// Ended is true if it has lost its name, and remains only until its last link ends.
	Ended    bool
	Selector SelectorInfo
	// ExpiresIn is the time in seconds until subscription-expiry deletes it, or nil if that time is not running.
	ExpiresIn *uint64
	// Declarable is true if SubscriptionCreate can create one like it. Implicit is true if that can still add a selector.
	Declarable, Implicit bool
	// Declared is true if only an operator can replace or delete it.
	Declared bool
	// Mark is that of its topic.
	Mark command.Fingerprint
}

// Subscriptions describes the subscriptions of all topics, by topic and ID. now is as for Watch.
func (v *View) Subscriptions(now int64) []SubscriptionInfo {
	return whole(v.SubscriptionsPage(WholeList, now))
}

// SubscriptionsOf is like Subscriptions, for one topic.
func (v *View) SubscriptionsOf(topic string, now int64) (all []SubscriptionInfo) {
	a := v.addresses.byName[topic]
	if a == nil {
		return nil
	}
	delays := v.delaysOf(a)
	for _, s := range a.subs {
		if !s.deleting {
			all = append(all, v.describeSubscription(s, delays, now))
		}
	}
	return all
}

// describeSubscription describes s. delays is that of its topic.
func (v *View) describeSubscription(s *subscription, delays delayIndex, now int64) SubscriptionInfo {
	x := SubscriptionInfo{
		Subscription: s.options, ID: s.id, Topic: s.address.name, Principal: s.key.principal, ContainerID: s.key.container,
		Depth: s.depth(), InFlight: s.inFlight, Links: s.attached(), Paused: s.paused(),
		Ended: s.ending, Selector: s.filter.info(), Declarable: s.isDeclarable(), Implicit: s.takesFilter(),
		Declared: s.declared, Mark: s.address.mark(),
	}
	v.raiseAges(&x.Ages, s, delays, now)
	if left, ok := v.expiresIn(s, now); ok {
		x.ExpiresIn = new(left)
	}
	return x
}

// SelectorInfo describes a selector. The zero value means that there is none.
type SelectorInfo struct {
	// Form is the parsed selector. Text is the selector as the client wrote it, if that was kept.
	Form []byte
	Text string
}

func (f *filter) info() SelectorInfo {
	if f == nil {
		return SelectorInfo{}
	}
	return SelectorInfo{Form: slices.Clone(f.encoded), Text: f.text}
}

// LinkInfo describes a consumer for the admin API.
type LinkInfo struct {
	Name, Address string
	// Conn is zero while the link waits for its client to reconnect.
	Conn ConnInfo
	// Selector is the link's own, and SubscriptionSelector that of its subscription.
	Selector, SubscriptionSelector SelectorInfo
	// Credit is how many more messages the state may dispatch to the link, and Held how many are in flight.
	// Unsettled is as in Ages.
	Credit, Held uint32
	Unsettled    uint64
	// Resumes is true if the link keeps its deliveries when its client reconnects.
	Resumes bool
}

// Links describes the consumers that have not ended, by address and ID. now is as for Watch.
func (v *View) Links(now int64) []LinkInfo { return whole(v.LinksPage(WholeList, now)) }

// LinksOf is like Links, for the consumers of one address.
func (v *View) LinksOf(address string, now int64) (all []LinkInfo) {
	for l := range v.links.live.Seek(func(l *link) bool { return l.sub.address.name >= address }) {
		if l.sub.address.name != address {
			break
		}
		all = append(all, v.describeLink(l, now))
	}
	return all
}

func (v *View) describeLink(l *link, now int64) LinkInfo {
	x := LinkInfo{
		Name: l.name, Address: l.sub.address.name, Selector: l.filter.info(), SubscriptionSelector: l.sub.filter.info(),
		Credit: l.credit, Held: l.held, Unsettled: v.cluster.unsettledFor(l, now), Resumes: l.session != nil,
	}
	if l.conn != nil {
		x.Conn = l.conn.info()
	}
	return x
}

func (c *conn) info() ConnInfo {
	return ConnInfo{
		Conn: c.id, Node: c.node, Local: c.local, Principal: c.client.key.principal,
		ContainerID: c.identity.container, Links: len(c.links), Protocol: c.protocol, Name: c.name,
	}
}

// NoRecord is the reason why the state has no outcome for a transaction.
type NoRecord uint8

// The reasons for the outcome command.TxExpired.
const (
	// NoSession means that the session never existed, closed with all outcomes acknowledged, or ended too long ago.
	NoSession NoRecord = iota
	// OtherTimeline means that the session is from the other side of a restore or forced recovery.
	OtherTimeline
	// Acknowledged means that the session is known, and its client has acknowledged the outcome.
	Acknowledged
	// TokenMovedOn means that the session is a transaction token that has since been used for too many other
	// transactions.
	TokenMovedOn
)

// WhyNoRecord explains the outcome command.TxExpired of a transaction.
func (v *View) WhyNoRecord(tx command.TxID) NoRecord {
	switch s := v.sessions.byID[tx.Session()]; {
	case tx.Session().Timeline() != v.cluster.timeline:
		return OtherTimeline
	case s == nil:
		return NoSession
	case s.token:
		return TokenMovedOn
	}
	return Acknowledged
}
