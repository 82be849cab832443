package state

import (
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/compact"
)

// addressOrder holds the addresses of addressTable.byName in the order of their names, so that a page of them costs no
// more than its length.
type addressOrder struct {
	all, queues, topics compact.Sorted[*address]
}

// Compare orders addresses by name.
func (a *address) Compare(other *address) int { return strings.Compare(a.name, other.name) }

// of returns the queues, the topics, or for command.AnyRouting both.
func (o *addressOrder) of(routing command.Routing) *compact.Sorted[*address] {
	switch routing {
	case command.Anycast:
		return &o.queues
	case command.Multicast:
		return &o.topics
	default:
		return &o.all
	}
}

// list makes a new or loaded address known by its name.
func (ad *addressTable) list(a *address) {
	ad.byName[a.name] = a
	ad.order.all.Add(a)
	ad.order.of(a.routing()).Add(a)
}

// unlist makes the name of a deleted address available again.
func (ad *addressTable) unlist(a *address) {
	if a.isSchedule {
		ad.detachSchedule(a)
		return
	}
	if a.wildcard {
		ad.wildcards.remove(a)
	}
	delete(ad.byName, a.name)
	ad.noteRelief(a)
	ad.order.all.Remove(a)
	ad.order.of(a.routing()).Remove(a)
	ad.markAddress(a)
}
