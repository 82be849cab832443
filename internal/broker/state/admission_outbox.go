package state

import (
	"bytes"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/forward"
)

// A relay deletes a row of its outbox once the broker has accepted the message. A topic would accept it without keeping
// it, so the relay marks its sends, and the topic refuses those until it has a lasting reader (rule C33).

func isFromOutbox(head *msgcodec.Head) bool {
	return msgcodec.SectionValue(head.DeliveryAnnotations).Lookup(forward.FromOutbox) != nil
}

func isLiveOnly(head *msgcodec.Head) bool {
	address, isText := msgcodec.SectionValue(head.MessageAnnotations).Lookup(forward.LiveOnly).Text()
	return isText && bytes.Equal(address, head.To())
}

// checkOutboxSend refuses a marked message for a topic that leads to neither a queue nor a durable subscription. The
// condition is that of a missing address, so that a relay tries no further rows for the topic.
func (am *admission) checkOutboxSend(a *address, head *msgcodec.Head) *command.Refusal {
	if !a.topic || command.IsTemporary(a.name) || !am.cluster.has(command.OutboxAwaitsSubscription) {
		return nil
	}
	if !isFromOutbox(head) || isLiveOnly(head) {
		return nil
	}
	if am.policies.rulesOf(a).liveOnly {
		return nil
	}
	for to := range am.addresses.destinations(a) {
		if !to.topic || slices.ContainsFunc(to.subs, outlastsItsReaders) {
			return nil
		}
	}
	// This text is stored, so it can change only with a feature level. An outbox keeps its first 255 characters.
	return refusal(command.CondNotFound, "topic %+.80q has no durable subscription, and no route to one or a queue: "+
		"start its reader, run oncemq sub create, or set the policy live-only=true if only live listeners need it", a.name)
}

func outlastsItsReaders(s *subscription) bool {
	return s.options.Durable && !s.deleting && !s.ending
}
