package frontend

import (
	"strings"

	"github.com/oncemq/oncemq/internal/protocol/openwire"
)

// Messages without credit wait in their sender while the connection goes on reading, so that its consumers can make
// room. If the node has no memory for that, a message stays in the socket until it has credit.

// queuedCost is roughly the bytes that a waiting message holds besides its payload.
const queuedCost = 512

// admission is the state of the message that is being read.
type admission struct {
	// reserved is the memory for it to wait, in bytes.
	reserved int
	// credited is set if it was admitted without that memory. It must then not wait, even if its credit is taken back.
	credited bool
	// starved is its sender while it has neither credit nor memory for size bytes.
	starved *sender
	size    int
}

// admit reports whether the connection may go on with a message of size bytes. If not, the connection is held.
func (t *producerTable) admit(head *openwire.Message, size int) bool {
	x := &t.next
	x.size = size + queuedCost
	if x.credited || t.reserve() {
		return true
	}
	s := t.c.sessions.byID[head.Producer.Session]
	x.credited = s == nil || s.sender.open() != nil || s.sender.takes(head.Destination)
	if !x.credited {
		x.starved = &s.sender
	}
	return x.credited
}

// reserve reports whether the node has memory for the next message to wait.
func (t *producerTable) reserve() bool {
	x := &t.next
	if x.size > x.reserved && t.c.gw.MayQueue(t.queuedBytes+x.size) {
		x.reserved = x.size
	}
	return x.size <= x.reserved
}

// tick ends the wait of a message for which other connections have freed memory.
func (t *producerTable) tick() {
	if t.next.starved != nil && t.reserve() {
		t.next.starved = nil
	}
}

// takes reports whether a message to a destination would not have to wait.
func (s *sender) takes(to openwire.Destination) bool {
	if len(s.queue) > 0 { // any credit is for an earlier message
		return false
	}
	parts, _ := appendParts(nil, to) // a message with a bad destination is refused later
	for _, part := range parts {
		address := storedName(part).Name
		if _, queue, qualified := strings.Cut(address, "::"); qualified {
			address = queue
		}
		s.gw.Aim(address)
		if s.credit == 0 {
			return false
		}
	}
	return true
}

// endStarving makes the connection try its next message again, if that waits for this sender.
func (s *sender) endStarving() {
	if x := &s.c.producers.next; x.starved == s {
		x.starved = nil
	}
}
