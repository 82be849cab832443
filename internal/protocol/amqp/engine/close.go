package engine

import (
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// Close sends a Close frame, either to start closing or to answer the peer's Close. e may be nil. If no Open
// was sent yet, an Open with amqp:connection-establishment-failed goes first. Queued transfers are dropped, and
// nothing is sent afterwards. The event Closed reports the peer's answer. Calling Close again does nothing.
func (c *Conn) Close(e *amqp.Error) error {
	if c.closeOut {
		return nil
	}
	if !c.headerOut { // no frame may precede the protocol header
		c.closeOut, c.closeIn = true, true
		return nil
	}
	c.sendClose(e)
	c.dropWaiting()
	return nil
}

func (c *Conn) sendClose(e *amqp.Error) {
	if !c.openOut {
		o := amqp.NewOpen("")
		o.Properties = message.Map{{Key: amqp.PropConnectionEstablishmentFail, Value: true}}
		c.sendOpen(o)
	}
	c.appendWithError(0, e, func(e *amqp.Error) amqp.Performative { return &amqp.Close{Error: e} })
	c.closeOut = true
}

// peerClose handles the peer's Close. Only our answer may still be sent.
func (c *Conn) peerClose(p *amqp.Close) {
	c.closeIn = true
	c.terminate(remoteError(ScopeConnection, p.Error))
}

// remoteError wraps an error that the peer sent. It returns nil if e is nil.
func remoteError(scope Scope, e *amqp.Error) *Error {
	if e == nil {
		return nil
	}
	return &Error{Scope: scope, Remote: true, AMQP: *e}
}

// dropWaiting drops every delivery that has not been fully sent.
func (c *Conn) dropWaiting() {
	for _, s := range c.byLocal {
		if s != nil {
			s.dropWaiting()
		}
	}
}
