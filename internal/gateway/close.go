package gateway

import (
	"cmp"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// Ending describes why a connection is over.
type Ending struct {
	Cause command.EndCause
	// Reason tells the operator why the node has ended the connection, or is ByPeer.
	Reason string
}

// ByPeer is the reason for an end that neither the gateway nor the adapter has chosen: the client has said goodbye, or
// its socket is gone.
const ByPeer = ""

// Close ends the connection because the client closed it, fell silent or broke the protocol. The cause decides whether
// its deliveries count as failed, and whether its sessions wait for it to come back. Codec.Closed is not called.
// reason is for the node's log.
func (c *Conn) Close(cause command.EndCause, reason string) {
	c.proposeEnd(c.causeForState(cause))
	c.xa.leave(true)
	c.finish(Ending{cause, reason})
}

// causeForState replaces a cause that counts a failure if a consumer's oldest delivery may not be to blame.
func (c *Conn) causeForState(cause command.EndCause) command.EndCause {
	if cause != command.EndReset && cause != command.EndSilent {
		return cause
	}
	for _, k := range inOrder(c.out.consumers) {
		if k.mayBeAhead != nil && k.mayBeAhead() {
			return command.EndForced
		}
	}
	return cause
}

// LogFault tells the operator which rule of the protocol the client has broken. Call it once, before Close.
func (c *Conn) LogFault(reason string) {
	if c.opts.Fault != nil {
		c.opts.Fault(reason)
	}
}

// LogRefusal tells the operator of a refusal whose reason the protocol cannot show to the application. It reports at
// most one for a connection in 10 s.
func (c *Conn) LogRefusal(reason string) {
	if c.opts.Refused != nil && c.now.Sub(c.timers.lastRefusal) >= refusalInterval {
		c.timers.lastRefusal = c.now
		c.opts.Refused(reason)
	}
}

// ExpectClose records whether the client has closed everything that it had open, in a protocol that has no
// goodbye. If it has, the end of its socket counts as a clean close.
func (c *Conn) ExpectClose(expected bool) { c.closeExpected = expected }

// Force ends the connection for a reason on this node's side, so the client should try another node. It calls
// Codec.Closed.
func (c *Conn) Force(reason string) { c.force(reason, false) }

func (c *Conn) force(reason string, moved bool) {
	if c.phase == phaseOver {
		c.closeWait.end()
		return
	}
	c.proposeEnd(command.EndForced)
	c.finish(Ending{command.EndForced, reason})
	c.codec.Closed(refuse(command.CondForced, reason), moved)
}

// stop implements Endpoint.Stop.
func (c *Conn) stop(reason string) {
	if c.stopping != "" || (c.txs.deciding == 0 && !c.closeWait.active()) {
		c.leave(reason)
		return
	}
	c.stopping = reason
}

// leave completes a graceful end.
func (c *Conn) leave(reason string) { c.force(reason, c.moving && c.phase == phaseOpen) }

// onEnded handles an end that the state decided, such as a takeover by the client's next connection.
func (c *Conn) onEnded(e *command.Effect) {
	c.records.closed = true
	r := refusalOr(e, command.CondForced, "the connection was ended")
	c.finish(Ending{command.EndForced, cmp.Or(r.Description, r.Condition)})
	c.codec.Closed(r, false)
}

// proposeEnd proposes the connection's end, with the deliveries that were never written (C8).
func (c *Conn) proposeEnd(cause command.EndCause) {
	if c.records.closed {
		return
	}
	if c.id != 0 {
		c.out.noteWritten()
		c.records.add(&command.ConnEnd{Conn: c.id, Cause: cause, Links: c.out.unwritten()})
	}
	c.records.close()
}

// finish releases the connection's part of the node's shared resources. Only the first ending is kept.
func (c *Conn) finish(why Ending) {
	if c.phase != phaseOver {
		c.ending = why
	}
	c.phase = phaseOver
	c.closeWait.end()
	c.xa.leave(false)
	c.count()
	for _, k := range inOrder(c.out.consumers) {
		if k.browser != nil {
			k.browser.end()
		}
	}
	for _, p := range c.in.producers {
		p.returnRation()
	}
	c.memory.close()
}
