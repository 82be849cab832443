package engine

import (
	"errors"
	"strings"

	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// queueHeader queues our protocol header, once.
func (c *Conn) queueHeader() {
	if !c.headerOut {
		c.headerOut = true
		c.out.Bytes = amqp.AppendProtoHeader(c.out.Bytes, amqp.ProtoAMQP)
	}
}

// setLimit sets the maximum size of incoming frames.
func (c *Conn) setLimit(maxFrame uint32) { c.dec.Limits.MaxFrameSize = maxFrame }

// readHeader reads the peer's protocol header. ok is true if it is complete and supported. Any other header is
// answered with ours, and fails the connection (2.2; checklist 2).
func (c *Conn) readHeader(b []byte) (consumed int, ok bool) {
	if c.err != nil || c.closeIn {
		return len(b), false
	}
	h, err := amqp.ParseProtoHeader(b)
	if errors.Is(err, amqp.ErrShort) {
		return 0, false
	}
	if err != nil || !h.Supported() || h.ID != amqp.ProtoAMQP {
		c.queueHeader()
		c.err = &Error{
			Scope: ScopeConnection, cause: ErrHeader,
			AMQP: amqp.Error{Condition: amqp.ErrCondFramingError, Description: "the protocol header is not AMQP 1.0.0"},
		}
		c.closeOut = true
		c.terminate(c.err)
		return len(b), false
	}
	c.headerIn = true
	c.queueHeader()
	return amqp.ProtoHeaderSize, true
}

// readFrame handles the frame at the start of b, and returns its size. It returns 0 if the frame is incomplete
// or invalid.
func (c *Conn) readFrame(b []byte) (consumed int) {
	size, err := amqp.FrameSize(b, c.dec.Limits)
	if err == nil && len(b) >= size && !isHot(b[:size]) {
		b = append([]byte(nil), b[:size]...) // decode a copy, because the caller may keep the performative
	}
	var f amqp.Frame
	if err == nil {
		f, size, err = c.dec.Decode(b)
	}
	if err != nil {
		c.undecodable(err)
		return 0
	}
	if f.Type != amqp.FrameAMQP {
		c.fail(amqp.ErrCondFramingError, "a SASL frame after the SASL exchange")
		return 0
	}
	if f.Body != nil {
		c.dispatch(f.Channel, f.Body, f.Payload)
	}
	return size
}

// undecodable fails the connection, unless err only means that more bytes are needed.
func (c *Conn) undecodable(err error) {
	var bad *message.DecodeError
	if errors.As(err, &bad) {
		c.fail(bad.Condition, bad.What)
	}
}

// isHot reports whether frame is a Flow, Transfer or Disposition in the usual encoding. These are decoded
// without a copy.
func isHot(frame []byte) bool {
	at := int(frame[4]) * 4
	return at+2 < len(frame) && frame[at] == 0 && frame[at+1] == 0x53 && frame[at+2] >= 0x13 && frame[at+2] <= 0x15
}

// append encodes a frame into the output, after any pending disposition.
func (c *Conn) append(channel uint16, p amqp.Performative) {
	c.flushDisposition()
	c.out.Bytes = amqp.AppendFrame(c.out.Bytes, channel, p, nil)
}

// appendIfFits is like append, but adds nothing and returns false if the frame exceeds the peer's limit.
func (c *Conn) appendIfFits(channel uint16, p amqp.Performative) bool {
	c.flushDisposition()
	start := c.out.Len()
	c.out.Bytes = amqp.AppendFrame(c.out.Bytes, channel, p, nil)
	if c.openIn != nil && c.out.Len()-start > int(c.maxOut) {
		c.out.Bytes = c.out.Bytes[:start]
		return false
	}
	return true
}

// maxDescription is the length to which an error's description is cut if its frame is too large.
const maxDescription = 128

// appendWithError encodes a frame that may carry an error. If the frame is too large for the peer, the error
// loses its info and most of its description, but keeps its condition.
func (c *Conn) appendWithError(channel uint16, e *amqp.Error, with func(*amqp.Error) amqp.Performative) {
	if c.appendIfFits(channel, with(e)) {
		return
	}
	c.append(channel, with(truncateError(e)))
}

func truncateError(e *amqp.Error) *amqp.Error {
	if e == nil {
		return nil
	}
	cut := amqp.Error{Condition: e.Condition, Description: e.Description}
	if len(cut.Description) > maxDescription {
		cut.Description = strings.ToValidUTF8(cut.Description[:maxDescription], "") // the cut may split a character
	}
	return &cut
}
