package engine

import (
	"time"

	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// Open sends our Open, either before the peer's or in answer to it. MaxFrameSize, ChannelMax, IdleTimeout and
// an empty ContainerID are filled in from the Config. A server's Input continues afterwards; see InputPaused.
func (c *Conn) Open(o amqp.Open) error {
	if c.closeOut {
		return ErrClosed
	}
	if c.openOut {
		return nil
	}
	c.sendOpen(&o)
	return nil
}

func (c *Conn) sendOpen(o *amqp.Open) {
	if o.ContainerID == "" {
		o.ContainerID = c.cfg.ContainerID
	}
	o.MaxFrameSize, o.ChannelMax = c.cfg.MaxFrameSize, c.cfg.ChannelMax
	if c.cfg.IdleTimeout > 0 {
		o.IdleTimeout = message.Some(uint32(max(c.cfg.IdleTimeout.Milliseconds()/2, 1)))
	}
	c.openOut = true
	c.append(0, o)
}

// peerOpen handles the peer's Open. If it is invalid, fail sends our Open before the Close, as AMQP requires.
func (c *Conn) peerOpen(channel uint16, o *amqp.Open) {
	c.openIn = o
	if channel != 0 {
		c.fail(amqp.ErrCondFramingError, "open must be sent on channel 0")
		return
	}
	if o.MaxFrameSize < amqp.MinMaxFrameSize {
		c.fail(amqp.ErrCondInvalidField, "max-frame-size is below 512")
		return
	}
	if idle := time.Duration(o.IdleTimeout.V) * time.Millisecond; o.IdleTimeout.Set && idle > 0 {
		if idle < minIdleTimeout {
			c.fail(amqp.ErrCondInvalidField, "idle-time-out is below the minimum of 20 ms")
			return
		}
		c.peerIdle = idle
	}
	c.maxOut = min(o.MaxFrameSize, c.cfg.MaxFrameSize)
	c.peerChannelMax = o.ChannelMax
	c.setLimit(c.cfg.MaxFrameSize)
	c.emit(Opened).Open = o
}
