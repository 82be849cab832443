package gateway

import (
	"fmt"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// A disposal that cannot take effect is logged, and its request goes on without it. That deletes nothing, and programs
// that ask for one keep working during an upgrade.

// allowedDisposal returns d if the connection may give it to an address or to a subscription of it, and otherwise zero.
// It drops other users' messages too, so the user must be able to remove those anyway.
func (c *Conn) allowedDisposal(address string, d command.Disposal) command.Disposal {
	if d.IsZero() || command.IsTemporary(address) {
		return command.Disposal{}
	}
	switch r := c.Require(command.Disposals, "it"); {
	case r != nil:
		c.logNoDisposal(address, r.Description)
	case !c.access.has(command.PermConsume, address) && !c.access.has(command.PermDelete, address):
		c.logNoDisposal(address, "it needs the consume or the delete permission")
	default:
		return d
	}
	return command.Disposal{}
}

// createDisposable creates the queue of a send that asks for a disposal, unless it exists. If that fails, the send
// reports why.
func (c *Conn) createDisposable(to target, d command.Disposal) {
	if !to.create {
		return
	}
	if d = c.allowedDisposal(to.name, d); !d.IsZero() {
		c.records.add(&command.QueueCreate{Conn: c.id, Name: to.name, Routing: to.Routing, Disposal: d})
	}
}

// checkDisposal reports a queue or durable subscription that lacks the disposal which its new consumer has asked for.
func (k *Consumer) checkDisposal(opened *command.LinkOpened) {
	lasts := opened.Routing == command.Anycast || opened.Subscription.Durable
	if lasts && !k.disposal.IsZero() && opened.Disposal != k.disposal {
		k.c.logNoDisposal(opened.Address, "the queue or subscription exists already, with other settings")
	}
}

func (c *Conn) logNoDisposal(address, reason string) {
	c.LogRefusal(fmt.Sprintf("the request for automatic deletion has no effect on %.300q: %s", address, reason))
}
