package frontend

import (
	"fmt"
	"slices"

	"github.com/oncemq/oncemq/internal/amqp"
	"github.com/oncemq/oncemq/internal/command"
)

// Anonymous is the principal of SASL ANONYMOUS and of connections without SASL.
const Anonymous = command.Anonymous

// doubt is a "no" that has not left the node: a grant may be committed that this replica hasn't applied (C16). Nothing is written until its barrier has passed.
type doubt struct {
	barrier uint64
	right   command.Right
	address string
}

// maxDoubts bounds them; a client with more loses its connection.
const maxDoubts = 10_000

// may says whether the connection's user has a right. Who may send or consume anywhere may also ask for outcomes, and have temporary queues for the answers.
func (c *Conn) may(right command.Right, address string) bool {
	switch {
	case c.node.cfg.testAccess != nil:
		return c.node.cfg.testAccess(c.opts.Principal, right, address)
	case c.opts.Principal == Anonymous:
		return c.node.cfg.Dev
	case isReserved(address), right == command.RightCreate && command.IsTemporary(address):
		return c.permit.Has(command.RightSend | command.RightConsume | command.RightManage)
	}
	return c.permit.Allows(right, address)
}

// mayCreate says whether an address that isn't there is to be made. The "no" is the state's then, and comes behind any grant before it: see onPermit.
func (c *Conn) mayCreate(address string) bool {
	may := c.may(command.RightCreate, address)
	if !may {
		c.uncreated = address
	}
	return may
}

// allowed asks for a right and gives the refusal.
func (c *Conn) allowed(right command.Right, address string) *amqp.Error {
	if c.may(right, address) {
		return nil
	}
	if len(c.doubts) <= maxDoubts {
		c.lastBarrier++
		id, done := c.lastBarrier, c.opts.Barrier
		c.doubts = append(c.doubts, doubt{id, right, address})
		c.log.Barrier(func(ok bool) { done(id, ok) })
	}
	return refuse(amqp.ErrCondUnauthorizedAccess, fmt.Sprintf(
		"user %s lacks the %s permission on %q: an operator can give it with oncemq grant set",
		c.opts.Principal, right, address))
}

// confirm ends the doubt whose barrier has ended, if there is one.
func (c *Conn) confirm(barrier uint64, ok bool) {
	at := slices.IndexFunc(c.doubts, func(d doubt) bool { return d.barrier == barrier })
	switch {
	case at < 0 || c.mute:
	case !ok || len(c.doubts) > maxDoubts:
		c.hangUp()
	default:
		c.node.cfg.Denied(c.opts.Principal, c.doubts[at].right, c.doubts[at].address)
		c.doubts = slices.Delete(c.doubts, at, at+1)
	}
}

// hangUp ends a connection whose output has a "no" that may be wrong, without writing any of it: its client connects again.
func (c *Conn) hangUp() {
	c.mute = true
	c.force("connect again", command.EndForced)
}

// onPermit takes further rights, or other limits. Connections that lose a right are ended by the state.
func (c *Conn) onPermit(e *command.Effect) {
	permit, _ := e.Detail.(*command.Permit)
	c.setPermit(permit)
	if slices.ContainsFunc(c.doubts, func(d doubt) bool { return c.may(d.right, d.address) }) {
		c.hangUp()
	} else if c.due > 0 && c.uncreated != "" && c.may(command.RightCreate, c.uncreated) {
		c.force("this user has gained a permission that a pending request may need: connect again", command.EndForced)
	}
}

// readsTemporary says that an address is a temporary queue of this connection's.
func (c *Conn) readsTemporary(address string) bool {
	for _, k := range c.consumers {
		if k.address == address {
			return command.IsTemporary(address)
		}
	}
	return false
}

// tooManyLinks refuses a link above the user's limit; it has its name already.
func (c *Conn) tooManyLinks() *amqp.Error {
	if p := c.permit; p != nil && p.Limits.Links != 0 && len(c.names) > int(p.Limits.Links) {
		return refuse(amqp.ErrCondResourceLimitExceeded, fmt.Sprintf("a connection of this user may have %d links: close one, or have the limit raised", p.Limits.Links))
	}
	return nil
}

// tooLarge refuses a message above the user's limit. Questions for outcomes are no messages.
func (c *Conn) tooLarge(p *producer, size int) *amqp.Error {
	if x := c.permit; x != nil && x.Limits.MessageBytes != 0 && size > int(x.Limits.MessageBytes) && !p.reserved() {
		return refuse(amqp.ErrCondMessageSizeExceeded, fmt.Sprintf("a message of %d bytes; this user's limit is %d", size, x.Limits.MessageBytes))
	}
	return nil
}
