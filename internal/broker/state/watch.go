package state

import (
	"math/bits"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// What this file keeps is for those who watch. It is neither stored nor the same on all nodes, and no decision may look
// at it.

// Traffic counts messages since this machine was loaded.
type Traffic struct {
	// Stored came to an address, Delivered were handed out, Redelivered of them not for the first time, Consumed were
	// settled for good.
	Stored, Delivered, Redelivered, Consumed uint64
}

func (t *Traffic) deliver(first bool) {
	if t.Delivered++; !first {
		t.Redelivered++
	}
}

// Traffic is that of all addresses, deleted ones included.
func (m *Machine) Traffic() Traffic { return m.totals.traffic }

// Ages are in seconds, 0 where there is no such message. Unsettled counts from the loading of the machine at most, and
// so does Waiting for a message that was stored below feature level 4.
type Ages struct {
	// Waiting is that of the oldest among the messages that are next, Unsettled for how long a delivery has been the
	// oldest of its link [8.9].
	Waiting, Unsettled uint64
}

// ages raises x to those of a subscription.
func (m *Machine) ages(x *Ages, s *subscription, now int64) {
	look := func(seq uint64) {
		if summary := m.store.pager.of(s.address, seq>>chunkBits); summary != nil {
			if rest := summary.present &^ (1<<(seq&(chunkSize-1)) - 1); rest != 0 {
				x.Waiting = max(x.Waiting, m.cluster.age(summary.arrived[bits.TrailingZeros64(rest)/arrivalRun], now))
			}
		} else if c := m.store.chunk(s.address, seq>>chunkBits); c != 0 {
			k := m.store.chunks.at(c)
			for i := seq & (chunkSize - 1); i < chunkSize; i++ {
				if k.message[i] != 0 {
					x.Waiting = max(x.Waiting, m.cluster.age(m.store.messages.at(k.message[i]).birth.second(), now))
					return
				}
			}
		}
	}
	if seq, ok := s.returned.top(); ok && s.count > 0 {
		look(seq)
	}
	for at := range s.lanes {
		if s.freshIn(at) > 0 {
			look(s.lanes[at].cursor)
		}
	}
	for _, l := range s.links {
		x.Unsettled = max(x.Unsettled, m.cluster.unsettledFor(l, now))
	}
}

// Watched is a queue or a topic with what goes on there.
type Watched struct {
	QueueInfo
	Traffic
	Ages
	// Full: its senders get no credit. Temporary: it goes with a connection.
	Paused, Full, Temporary bool
	// Refusing means that it has reached a limit, and refuses sends instead of holding them back.
	Refusing bool
}

func (m *Machine) watch(a *address, now int64) Watched {
	w := Watched{QueueInfo: a.info(), Traffic: a.traffic, Paused: a.pause != nil, Full: a.holding, Temporary: a.owned()}
	w.Refusing = m.admission.refusing(a)
	if !a.topic {
		m.ages(&w.Ages, a.queue, now)
	}
	for _, s := range a.subs {
		if !s.dying {
			m.ages(&w.Ages, s, now)
		}
	}
	return w
}

// Watch is the address of that name at the civil time now, in ms.
func (m *Machine) Watch(name string, now int64) (w Watched, ok bool) {
	if a := m.addresses.byName[name]; a != nil {
		return m.watch(a, now), true
	}
	return w, false
}

// WatchAll is Watch of every address, in no order: entries wait meanwhile, so sorting is the caller's.
func (m *Machine) WatchAll(now int64) []Watched {
	all := make([]Watched, 0, len(m.addresses.byName))
	for _, a := range m.addresses.bySlot {
		if a != nil && !a.dying {
			all = append(all, m.watch(a, now))
		}
	}
	return all
}

// SubscriptionInfo is what admin shows of a topic's subscription.
type SubscriptionInfo struct {
	command.Subscription
	Ages
	ID                            uint64
	Topic, Principal, ContainerID string
	// Depth counts its messages, InFlight those of them that links hold, Links the consumers that are attached.
	Depth, InFlight uint64
	Links           int
	// Paused: by itself, or with its topic.
	Paused   bool
	Selector SelectorInfo
}

// Subscriptions lists those of all topics, in no order; now is as for Watch.
func (m *Machine) Subscriptions(now int64) (all []SubscriptionInfo) {
	for _, s := range m.addresses.subscriptions {
		if s == nil || s.over() {
			continue
		}
		x := SubscriptionInfo{
			Subscription: s.is, ID: s.id, Topic: s.address.name, Principal: s.key.principal, ContainerID: s.key.container,
			Depth: s.waiting() + s.inFlight + s.delayed, InFlight: s.inFlight, Links: s.attached(), Paused: s.paused(),
			Selector: s.filter.info(),
		}
		m.ages(&x.Ages, s, now)
		all = append(all, x)
	}
	return all
}

// SelectorInfo is a selector, or zero for none.
type SelectorInfo struct {
	// Form is its parsed form, which nobody may change. Text is what a client wrote, if that was kept.
	Form []byte
	Text string
}

func (f *filter) info() SelectorInfo {
	if f == nil {
		return SelectorInfo{}
	}
	return SelectorInfo{Form: f.encoded, Text: f.text}
}

// LinkInfo is what admin shows of a consumer.
type LinkInfo struct {
	Name, Address string
	// Conn is zero while it waits for its client to come back.
	Conn ConnInfo
	// Selector is its own, and SubscriptionSelector that of the subscription that it reads.
	Selector, SubscriptionSelector SelectorInfo
	// Allowance and Held count messages; Unsettled is as in Ages.
	Allowance, Held uint32
	Unsettled       uint64
}

// Links lists the consumers that haven't ended, in no order; now is as for Watch.
func (m *Machine) Links(now int64) (all []LinkInfo) {
	for _, l := range m.links.bySlot {
		if l == nil || l.ended || l.ending != 0 {
			continue
		}
		x := LinkInfo{
			Name: l.name, Address: l.sub.address.name, Selector: l.filter.info(), SubscriptionSelector: l.sub.filter.info(),
			Allowance: l.messages, Held: l.held, Unsettled: m.cluster.unsettledFor(l, now),
		}
		if l.conn != nil {
			x.Conn = l.conn.info()
		}
		all = append(all, x)
	}
	return all
}

func (c *conn) info() ConnInfo {
	return ConnInfo{
		Conn: c.id, Node: c.node, Local: c.local, Principal: c.client.key.principal,
		ContainerID: c.identity.container, Links: len(c.links), Protocol: c.protocol,
	}
}

// NoRecord says why the state has no outcome for a transaction.
type NoRecord uint8

// The reasons for the outcome command.TxExpired.
const (
	// NoSession means that the session never existed, closed with all outcomes acknowledged, or ended too long ago.
	NoSession NoRecord = iota
	// OtherTimeline means that the session is of another timeline than the cluster's.
	OtherTimeline
	// Acknowledged means that the session is known, and its client has acknowledged the outcome.
	Acknowledged
	// TokenMovedOn means that the session is a transaction token, which has been used for too many later transactions.
	TokenMovedOn
)

// WhyNoRecord explains the outcome command.TxExpired of a transaction.
func (m *Machine) WhyNoRecord(tx command.TxID) NoRecord {
	switch s := m.sessions.byID[tx.Session()]; {
	case tx.Session().History() != m.cluster.history:
		return OtherTimeline
	case s == nil:
		return NoSession
	case s.token:
		return TokenMovedOn
	}
	return Acknowledged
}
