package state

import (
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/testkit/mutant"
)

// Every message enters an address through admit, whether a client sent it or it comes from another address.
// docs/messaging/message-states.md gives the rules. Limits are the one rule that is applied earlier (capacity.go,
// quota.go), because a change cannot fail.

// arrival is a message on its way into an address.
type arrival struct {
	head     sections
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
	in.head, in.size, in.payload = splitHead(payload), uint32(len(payload)), payload
	in.rawHead, in.priority, in.group = payload[:in.head.size], in.head.priority(), in.head.groupCode()
	in.expires = in.head.expiryOf(now)
	if !mutant.On(mutant.DelayIgnored) {
		in.due = in.head.dueAt(now)
	}
}

// storeSend admits a sent message to a and to the wildcard addresses that a feeds. It reports whether any of them keeps
// the message: a topic keeps nothing that no subscription wants.
func (m *Machine) storeSend(a *address, payload []byte, from *clientKey, payer *account) (stays bool) {
	fed := m.feeds(a)
	if a.topic && a.living == 0 {
		m.steps++
		if len(fed) == 0 {
			return false
		}
	}
	in := arrival{from: from, payer: payer}
	in.read(payload, &m.civil)
	if !a.topic || a.living > 0 {
		stays = m.admit(a, &in)
	}
	for _, to := range fed {
		if to.living > 0 && m.admit(to, &in) {
			stays = true
		}
	}
	return stays
}

// admit appends a message to a and applies a's TTL, delay and last-value rules. It returns false if a is a topic and
// no subscription wants the message.
func (m *Machine) admit(a *address, in *arrival) (stays bool) {
	mi := m.appendMessage(a, in)
	if !a.topic {
		m.touch(a.queue)
	}
	if in.history != nil && !m.uniformAdmission() {
		return true
	}
	m.startLifetime(a, mi, in)
	stays = !a.topic || m.publish(a, mi, in)
	switch {
	case !stays:
	case in.due != 0:
		m.delay(a, mi, in.due)
	default:
		m.admitValue(a, mi, &in.head)
	}
	if len(m.policies) > 0 {
		m.holdSenders(a)
	}
	return stays
}

// uniformAdmission reports whether messages that come from another address follow the rules of the one they enter.
// Before level 3 they were appended and nothing more.
func (m *Machine) uniformAdmission() bool { return m.since(command.Level3) }

// appendMessage gives a message the next number of its priority in a, and returns its index.
func (m *Machine) appendMessage(a *address, in *arrival) uint32 {
	at := m.laneOf(a, in.priority)
	mi := m.putMessage(a, a.lanes[at], in.size)
	if in.body.inc == 0 {
		in.body = origin{a.inc, a.lanes[at], a.topic}
	} else {
		m.messages.at(mi).size |= flagMoved
		m.keepOrigin(mi, in.body)
	}
	if in.history != nil {
		m.messages.at(mi).size |= flagOverlay
		m.keepOverlay(m.overlays, mi, in.history)
	}
	m.keepHead(mi, in.rawHead, in.group)
	if in.payer != nil {
		m.accounts.charge(in.payer, a, mi, in.size)
	}
	a.lanes[at]++
	m.markPlace(a)
	m.markCreated(mi, in.payload)
	m.steps++
	return mi
}
