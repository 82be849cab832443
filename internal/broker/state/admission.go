package state

import (
	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/testkit/mutant"
)

// admission checks limits and quotas and puts messages into addresses. That includes dead letters and expired or
// evicted messages that are forwarded. It has no data of its own.
type admission struct {
	entry     *entry
	cluster   *clusterState
	totals    *totals
	policies  *policyTable
	access    *accessControl
	clients   *clientTable
	addresses *addressTable
	store     *messageStore
	backlog   *backlog
}

// Every message enters an address through admit, whether a client sent it or it comes from another address.
// docs/messaging/message-states.md gives the rules. Limits are the one rule that is applied earlier
// (admission_capacity.go, admission_quota.go), because a change cannot fail.

// arrival is a message on its way into an address.
type arrival struct {
	head     msgcodec.Head
	rawHead  []byte
	size     uint32 // of the whole message, in bytes
	priority uint8
	group    uint32 // its groupCode
	// payload is the whole message if it came with this entry, and nil otherwise.
	payload []byte
	// body is where its body is stored. If it is zero, admit stores the body and sets it.
	body origin
	// history is the overlay of a message that comes from another address, and nil for one that was sent.
	history []byte
	// expires and due are the moments that the message itself asks for, or 0.
	expires, due int64
	from         *clientKey // nil if no client sent it
	// payer is the user whose quota of stored bytes the message counts against, or nil.
	payer *account
	// only is the one subscription of a topic that gets the message. It is nil if all do.
	only *subscription
}

// read fills in the arrival of a message that a client or an operator has sent. It works in place because it is on the
// path of every send, where copying the struct shows in profiles.
func (in *arrival) read(payload []byte, now *civilTime) {
	in.head, in.size, in.payload = msgcodec.SplitHead(payload), uint32(len(payload)), payload
	in.rawHead, in.priority, in.group = payload[:in.head.Size], in.head.Priority(), groupCodeOf(&in.head)
	in.expires = expiryOf(&in.head, now)
	if !mutant.On(mutant.DelayIgnored) {
		in.due = dueAt(&in.head, now)
	}
}

// storeSend admits a sent message to a and to the wildcard addresses that a feeds. It reports whether any of them keeps
// the message: a topic keeps nothing that no subscription wants.
func (am *admission) storeSend(a *address, payload []byte, from *clientKey, payer *account) (stays bool) {
	fed := am.addresses.feeds(a)
	if a.topic && a.living == 0 {
		am.entry.steps++
		if len(fed) == 0 {
			return false
		}
	}
	in := arrival{from: from, payer: payer}
	in.read(payload, &am.cluster.civil)
	if !a.topic || a.living > 0 {
		stays = am.admit(a, &in)
	}
	for _, to := range fed {
		if to.living > 0 && am.admit(to, &in) {
			stays = true
		}
	}
	return stays
}

// admit appends a message to a and applies a's TTL, delay and last-value rules. It returns false if a is a topic and
// no subscription wants the message.
func (am *admission) admit(a *address, in *arrival) (stays bool) {
	mi := am.appendMessage(a, in)
	if !a.topic {
		am.addresses.touch(a.queue)
	}
	if in.history != nil && !am.cluster.uniformAdmission() {
		return true
	}
	am.store.startLifetime(a, mi, in)
	stays = !a.topic || am.backlog.publish(a, mi, in)
	switch {
	case !stays:
	case in.due != 0:
		am.backlog.delay(a, mi, in.due)
	default:
		am.backlog.admitValue(a, mi, &in.head)
	}
	if len(am.policies.list) > 0 {
		am.addresses.holdSenders(a)
	}
	return stays
}

// appendMessage gives a message the next number of its priority in a, and returns its index.
func (am *admission) appendMessage(a *address, in *arrival) uint32 {
	at := am.backlog.laneOf(a, in.priority)
	mi := am.store.putMessage(a, a.lanes[at], in.size)
	if in.body.inc == 0 {
		in.body = origin{a.inc, a.lanes[at], a.topic}
	} else {
		am.store.messages.at(mi).size |= flagMoved
		am.store.keepOrigin(mi, in.body)
	}
	if in.history != nil {
		am.store.messages.at(mi).size |= flagOverlay
		am.store.keepOverlay(am.store.overlays, mi, in.history)
	}
	am.store.keepHead(mi, in.rawHead, in.group)
	if in.payer != nil {
		am.access.accounts.charge(in.payer, a, mi, in.size)
	}
	a.lanes[at]++
	am.addresses.markPlace(a)
	am.store.markCreated(mi, in.payload)
	am.entry.steps++
	return mi
}

// movable reports whether an operator can take a queue's message. Nobody can know of one that this entry has brought.
func (am *admission) movable(s *subscription, mi uint32) bool {
	p := am.store.messages.at(mi)
	return p.fresh() == 0 && !am.store.inHand(mi) && !am.store.purged(s, p.seq, mi) &&
		(p.size&flagDelayed == 0 || am.cluster.coversAllStates())
}
