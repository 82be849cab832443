package state

import (
	"encoding/binary"

	"github.com/oncemq/oncemq/internal/broker/command"
	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/forward"
)

// Every message enters an address through admit, whether a client sent it or it comes from another address.
// docs/reference/message-states.md gives the rules. admit runs in a command's change step, which cannot fail.
// Limits and quotas are therefore applied earlier, in the check step (admission_capacity.go,
// admission_quota.go).
//
// A message's head is everything before its body. mi is the slab index of a message, and 0 means none. A
// wildcard target of a topic is an address that collects the messages of all topics that match a pattern.

// admission checks limits and quotas, and adds messages to addresses. That includes dead letters, and expired
// or evicted messages that are forwarded. It stores no data of its own.
type admission struct {
	entry         *entry
	cluster       *clusterState
	totals        *totals
	policies      *policyTable
	access        *accessControl
	clients       *clientTable
	routes        *routeTable
	addresses     *addressTable
	subscriptions *subscriptionTable
	store         *messageStore
	deliveries    *deliveryTable
	pager         *pager
	history       *historian
	backlog       *backlog
	duplicates    *duplicateTable

	forwards uint64 // see View.Forwards
}

// incoming is a message on its way into an address.
type incoming struct {
	head     msgcodec.Head
	rawHead  []byte
	size     uint32 // of the whole message, in bytes
	priority uint8
	group    uint32 // its message group, or 0; see groupCodeOf
	// payload is the whole message if it came with this entry, and nil otherwise.
	payload []byte
	// body is the location of its stored body. If it is zero, admit stores the body and sets this field, so
	// that further copies of the message share that body.
	body bodyLocation
	// overlay holds the annotations that the broker adds to a message from another address, such as why it was
	// dead-lettered. A message that a client sent has one only if its transaction or a route passed it on.
	overlay []byte
	// expires and due are the expiry and delivery times that the message itself asks for, or 0. See
	// wallClock.after for their encoding.
	expires, due int64
	from         *clientKey // the sending client, for no-local subscriptions; nil if no client sent it
	// payer is the user whose quota of stored bytes the message counts against, or nil.
	payer *account
	// only is the single subscription of a topic that gets the message, or nil if all do.
	only *subscription
	// sentBy is the commit that sent the message, or 0 if that wrote no record to a history.
	sentBy uint64
	part   uint32 // its index among the sends of that commit
}

// read fills in the fields for a message that a client or an operator has sent. It works in place because it
// runs for every send, and copying the struct shows in profiles.
func (in *incoming) read(payload []byte, now *wallClock) {
	in.head = msgcodec.SplitHead(payload)
	in.size = uint32(len(payload))
	in.payload = payload
	in.rawHead = payload[:in.head.Size]
	in.priority = in.head.Priority()
	in.group = groupCodeOf(&in.head)
	in.expires = expiryOf(&in.head, now)
	in.due = dueAt(&in.head, now)
}

// storeSend admits a message that is sent to a to all its receivers. It reports whether any of them keeps the
// message, which a topic does only if a subscription wants it. overlay may be nil. s.user is empty for an event.
func (am *admission) storeSend(a *address, s sent, overlay []byte, from *clientKey, payer *account) (stays bool) {
	if !a.routed && a.topic && a.liveSubs == 0 && len(am.addresses.wildcardTargets(a)) == 0 &&
		!am.addresses.schedules(a, s.message) {
		am.entry.steps++
		a.traffic.NoSubscription++
		return false
	}
	in := incoming{overlay: overlay, from: from, payer: payer, only: s.only, sentBy: s.commit, part: s.part}
	am.readSent(&in, a, s.message, s.user)
	if s.only != nil {
		am.entry.steps += len(a.subs)
		return am.admit(a, &in)
	}
	if a.routed {
		return am.admitRouted(a, s, &in)
	}
	return am.admitSent(a, &in)
}

// admitSent admits a message to a and to a's wildcard targets, and reports whether any of them keeps it.
func (am *admission) admitSent(a *address, in *incoming) (stays bool) {
	if in.due != 0 && am.addresses.schedules(a, in.rawHead) {
		am.admitScheduled(a, in)
		return true
	}
	if a.topic && a.liveSubs == 0 {
		am.entry.steps++
	} else {
		stays = am.admit(a, in)
	}
	for _, to := range am.addresses.wildcardTargets(a) {
		if to.liveSubs > 0 && am.admit(to, in) {
			stays = true
		}
	}
	if !stays {
		a.traffic.NoSubscription++
	}
	return stays
}

// admit appends a message to a and applies a's TTL, delay and last-value rules. It returns false if a is a
// topic whose subscriptions all ignore the sending client. Selectors do not affect the result.
func (am *admission) admit(a *address, in *incoming) (stays bool) {
	mi := am.appendMessage(a, in)
	if !a.topic {
		am.backlog.wakeLinks(a.queue, mi)
		am.subscriptions.requestDispatch(a.queue)
	}
	// Below feature level 3, no rules apply to a message from another address.
	if in.overlay != nil && !am.cluster.has(command.ForwardsAreAdmitted) {
		return true
	}
	am.store.startLifetime(a, mi, in)
	stays = true
	switch {
	case a.parked.Len() > 0:
		am.backlog.route(a, mi, in)
	case a.topic && !am.backlog.publish(a, mi, in):
		stays = false
	case in.due != 0:
		am.backlog.delay(a, mi, in.due)
	default:
		am.backlog.admitValue(a, mi, &in.head)
	}
	if len(am.policies.list) > 0 {
		am.addresses.throttleIfFull(a)
	}
	return stays
}

// appendMessage stores a message under the next sequence number of its priority, and returns its slab index.
func (am *admission) appendMessage(a *address, in *incoming) uint32 {
	at := am.backlog.ensurePriority(a, in.priority)
	mi := am.store.putMessage(a, a.nextSeq[at], in.size)
	if in.body.inc == 0 {
		in.body = bodyLocation{a.inc, a.nextSeq[at], a.topic}
	} else {
		am.store.setBodyRef(mi, in.body)
	}
	if in.overlay != nil {
		am.store.messages.At(mi).size |= flagOverlay
		am.store.overlays.keep(am.totals, mi, in.overlay)
	}
	var note []byte
	if in.sentBy != 0 {
		note = (&forward.Record{SentBy: in.sentBy, Part: in.part}).Append(make([]byte, 0, 2*binary.MaxVarintLen64))
	}
	am.store.keepNewHead(mi, in.rawHead, note, in.group)
	am.store.addToIndexes(a, mi)
	if in.payer != nil {
		am.access.accounts.charge(in.payer, a, mi, in.size)
	}
	am.backlog.useSeq(a, at)
	am.store.markCreated(mi, in.payload)
	am.entry.steps++
	return mi
}

// movable reports whether an operator may move or delete a queue's message. A link must not hold it, and it
// must not be purged or, below feature level 3, delayed. A message that the current log entry created is not
// movable either, because the operator cannot have seen it.
func (am *admission) movable(s *subscription, mi uint32) bool {
	msg := am.store.messages.At(mi)
	return msg.created() == 0 && !am.deliveries.isHeld(mi) && !am.deliveries.purged(s, msg.seq, mi) &&
		(msg.size&flagDelayed == 0 || am.cluster.has(command.DelayedAreMovable))
}
