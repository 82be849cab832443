package state

import (
	"github.com/oncemq/oncemq/internal/broker/command"
	msgcodec "github.com/oncemq/oncemq/internal/message"
)

// This file refuses the messages that would be confirmed, and then reach nobody (rule C33 in internal/rules.md).
// The texts are stored for numbered sends, so they can change only with a feature level.

// checkReachable refuses such a message. a is nil if the send will create the address with that name and routing.
func (am *admission) checkReachable(a *address, name string, routing command.Routing, message []byte) *command.Refusal {
	if a == nil {
		a = plannedAddress(name, routing)
	}
	head := msgcodec.SplitHead(message)
	if am.expiresBeforeDue(a, &head) {
		return refusal(command.CondInvalid, "the message would expire before it is due: its TTL counts from now, "+
			"so make that longer than its delay")
	}
	return am.checkOutboxSend(a, &head)
}

// expiresBeforeDue reports whether a would drop a message by its own times alone. One that has expired already is just
// late, as it may be after a wait in an outbox or a file.
func (am *admission) expiresBeforeDue(a *address, head *msgcodec.Head) bool {
	if head.MessageAnnotations == nil || !am.cluster.has(command.ExpiryBeforeDelayIsRefused) {
		return false
	}
	wall := &am.cluster.wall
	expires := expiryOf(head, wall)
	if expires == 0 || wall.reached(expires) {
		return false
	}
	due := dueAt(head, wall)
	return due != 0 && !wall.sooner(due, expires) && !am.forwardsExpired(a)
}
