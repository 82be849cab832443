package state

import (
	"cmp"
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/timers"
	"github.com/oncemq/oncemq/internal/message/forward"
)

// With the policy setting history, a message that leaves a subscription is added to the history of its address
// (addresses_history.go). Such a record is an ordinary stored message that shares the original's body. Its note says
// when and why it left. mi is the slab index of a message.

// historian writes records, and decides which must go. jobs_history.go drops them.
type historian struct {
	writer     *writer
	entry      *entry
	cluster    *clusterState
	totals     *totals
	policies   *policyTable
	addresses  *addressTable
	store      *messageStore
	deliveries *deliveryTable
	pager      *pager

	byDue, bySize timers.Heap[*history]
	bytes         uint64 // the sum of history.bytes
	shedding      shedding

	// The other fields are scratch of the current entry.
	changed    []*history // those whose places in the heaps may be out of date
	written    int        // number of new records
	copied     int        // bytes of the heads in those of topics
	cause      settlement
	head, note []byte
}

// settlement describes the settlements that are being applied. It is zero at all other times.
type settlement struct {
	by clientKey
	// clientName is that of the connection that settles them, or empty.
	clientName string
	// commit is the log position of their transaction's commit, or 0 if there is none.
	commit uint64
	tx     command.TxID
	name   string // the xid, or tx as text once a record has needed it
	sent   uint32 // how many messages the transaction sends
	// recorded is true once one of them has written a record.
	recorded bool
}

// maxRecordedName limits the name of a client or a subscription in a record, in bytes.
const maxRecordedName = 256

// recordedPerStep is how many bytes of a head make its record cost one more step.
const recordedPerStep = 1024

// keeps reports whether the messages that leave a are recorded. Those of an address that was deleted without history
// are not, because a later policy is meant for its successor.
func (hs *historian) keeps(a *address) bool {
	return hs.policies.keeping > 0 && a.history == nil && (!a.deleting || a.deletedIn != 0) &&
		hs.policies.rulesOf(a).history != 0
}

// beginSettlement attributes the records from now until endSettlement to a consumer or an operator. clientName is what
// its connection calls itself, if that is known.
func (hs *historian) beginSettlement(by clientKey, clientName string) {
	hs.cause = settlement{by: by, clientName: clientName}
}

// beginCommit is beginSettlement for a transaction that commits. tx and xid may be zero.
func (hs *historian) beginCommit(by clientKey, clientName string, tx command.TxID, xid string, sent int) {
	commit := command.IndexPosition(hs.entry.index, hs.entry.position)
	hs.cause = settlement{by: by, clientName: clientName, commit: commit, tx: tx, name: xid, sent: uint32(sent)}
}

// endSettlement returns the commit that the transaction's sends must name, or 0 if no record could lead to them.
func (hs *historian) endSettlement() (sentBy uint64) {
	if hs.cause.recorded {
		sentBy = hs.cause.commit
	}
	hs.cause = settlement{}
	return sentBy
}

// record adds a message that is leaving s to the history, if its address keeps one. Call it while s still has the
// message and its delivery. to names the address that the message is passed on to, if any.
func (hs *historian) record(s *subscription, mi uint32, reason forward.Reason, to string) {
	if !hs.keeps(s.address) {
		return
	}
	// A topic's head is copied for each subscription, and nothing can be paged out before the entry ends.
	if (s.ofTopic() && hs.copied > maxCopiedHeads) || hs.entry.memory.isExhausted() {
		hs.shedding.forMemory++
		hs.shedding.marked = true
		hs.addresses.extendGapToNow(hs.addresses.gapHolder(s.address.name))
		return
	}
	h := hs.addresses.historyOf(s.address.name)
	hs.noteOrigin(h, s.address)
	isLate := h.succession.isLate(s.address)
	if limit := hs.policies.rulesOf(h.address).historyBytes; isLate && limit != 0 && h.succession.lateBytes >= limit {
		hs.addresses.extendGapToNow(h.address)
		return
	}
	r := hs.describe(s, mi)
	r.Reason, r.To = reason, to
	hs.note = r.Append(hs.note[:0])
	hs.head = hs.store.head(hs.head[:0], mi)
	hs.putRecord(h.address, s, mi, hs.head, hs.note)
	hs.addresses.countRecord(h)
	if isLate {
		hs.noteLate(h, s.address, uint64(hs.store.messages.At(mi).size&sizeMask))
	}
	hs.markChanged(h)
	hs.written++
	hs.entry.memory.copies += forwardPeak(s.address, len(hs.head)+len(hs.note), len(hs.deliveries.overlayOf(s, mi)))
	if s.ofTopic() {
		hs.copied += len(hs.head)
	}
	hs.entry.steps += 1 + len(hs.head)/recordedPerStep
}

// recordIfSelected is record for a message that the selector of s may not have examined yet.
func (hs *historian) recordIfSelected(s *subscription, mi uint32, reason forward.Reason) {
	if hs.keeps(s.address) && hs.store.selects(s, mi) {
		hs.record(s, mi, reason, "")
	}
}

// recordDeleted records a topic's message for a deleted subscription, or one of a deleted topic, if it has the message.
func (hs *historian) recordDeleted(s *subscription, mi uint32) {
	if !hs.keeps(s.address) {
		return
	}
	seq := hs.store.messages.At(mi).seq
	pr := s.priority(seq)
	pending := seq >= pr.cursor && (!s.deleting || seq < pr.purgeTo)
	if di := hs.deliveries.of(s, mi); di != 0 {
		pending = hs.deliveries.records.At(di).phase != phaseSkipped
	}
	if pending {
		hs.recordIfSelected(s, mi, forward.Deleted)
	}
}

// describe returns the record of a message that leaves s now, without the reason.
func (hs *historian) describe(s *subscription, mi uint32) forward.Record {
	msg, cause := hs.store.messages.At(mi), &hs.cause
	arrival := msg.arrival
	if msg.created() != 0 {
		arrival = hs.cluster.arrivalNow()
	}
	if cause.name == "" && !cause.tx.IsZero() {
		cause.name = cause.tx.String()
	}
	cause.recorded = true
	r := forward.Record{
		Incarnation: uint64(s.address.inc), Position: msg.seq,
		Time: hs.cluster.wall.now, ClockShift: hs.cluster.wall.shift, Arrived: hs.cluster.arrived(arrival),
		User: cause.by.principal, Client: truncate(cause.by.container, maxRecordedName), ClientName: cause.clientName,
		Commit: cause.commit, Transaction: cause.name, Sent: cause.sent,
		Stamped: hs.policies.rulesOf(s.address).stampSender, Scheduled: s.address.isSchedule,
	}
	r.SentBy, r.Part = hs.sentBy(mi)
	if r.Commit == 0 {
		r.Index = cmp.Or(s.address.deletedIn, hs.entry.index)
	}
	if di := hs.deliveries.of(s, mi); di != 0 {
		r.Attempts = hs.deliveries.records.At(di).attempt
	}
	if msg.size&flagDelayed != 0 && r.Attempts == 0 {
		r.Delay = uint64(max(0, hs.cluster.wall.toWall(hs.store.lifetimeOf(mi).due)-r.Time))
	}
	if s.ofTopic() {
		r.SubscriptionID = s.id
		r.Subscription = truncate(s.options.Name, maxRecordedName)
		r.Owner = s.key.principal
	}
	return r
}

// consumerOf returns the name under which records list a connection that settles deliveries of l, which may be nil.
func consumerOf(c *conn, l *link) clientKey {
	if l == nil || l.bridge == nil {
		return c.identity
	}
	name, _, _ := strings.Cut(l.bridge.key.name, "@")
	return clientKey{principal: c.identity.principal, container: "bridge " + name}
}

// putRecord stores a record of the message mi of s under the next position of the history a.
func (hs *historian) putRecord(a *address, s *subscription, mi uint32, head, note []byte) {
	record := hs.store.putMessage(a, a.nextSeq[0], hs.store.messages.At(mi).size&sizeMask)
	hs.store.setBodyRef(record, hs.store.bodyOf(s.address, mi))
	if overlay := hs.deliveries.overlayOf(s, mi); overlay != nil {
		hs.store.restoreOverlay(record, overlay)
	}
	hs.store.keepHead(record, head, note, hs.store.groupCode(mi))
	hs.store.markCreated(record, nil)
	hs.store.weigh(record) // at once, or it would count against the sends that follow in this entry
	hs.store.retireIfFull(record)
}

// sentBy returns the commit that sent a message, or 0 if that wrote no record, and its index among the sends.
func (hs *historian) sentBy(mi uint32) (commit uint64, part uint32) {
	if hs.store.messages.At(mi).head&headNoted == 0 {
		return 0, 0
	}
	_, note := hs.store.headAndNote(mi)
	return forward.SendOf(note)
}
