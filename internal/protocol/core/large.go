package core

import (
	"bytes"
	"slices"

	"github.com/oncemq/oncemq/internal/message/jms"
)

// Large collects a message that arrives as a SendLarge and its SendChunk packets. Its memory grows only with the bytes
// that have arrived. The zero value is ready for use.
type Large struct {
	message *Message // nil between messages
	// tooLarge is set once the body has exceeded the limit. Its remaining chunks are dropped.
	tooLarge bool
}

// Begin starts a message with a copy of h, and drops any unfinished one.
func (l *Large) Begin(h *Header) {
	*l = Large{message: &Message{Header: *h}}
	l.message.Properties.entries = bytes.Clone(h.Properties.entries)
}

// Active reports whether a message has begun and its last chunk has not arrived.
func (l *Large) Active() bool { return l.message != nil }

// Header returns the header of the unfinished message, or nil.
func (l *Large) Header() *Header {
	if l.message == nil {
		return nil
	}
	return &l.message.Header
}

// Len returns the number of body bytes that are held.
func (l *Large) Len() int {
	if l.message == nil {
		return 0
	}
	return len(l.message.Body)
}

// Add takes the next chunk, and returns nothing before the last one. Then it returns the message, which the caller
// owns. It returns an *Exception instead if the body has more than limit bytes, or if no message has begun.
func (l *Large) Add(c *SendChunk, limit int) (*Message, error) {
	m := l.message
	if m != nil && !l.tooLarge {
		if l.tooLarge = len(m.Body)+len(c.Chunk) > limit; l.tooLarge {
			m.Body = nil
		} else {
			m.Body = append(growDoubling(m.Body, len(c.Chunk), limit), c.Chunk...)
		}
	}
	if c.More {
		return nil, nil
	}
	tooLarge := l.tooLarge
	*l = Large{}
	switch {
	case m == nil:
		return nil, refuse(CodeIllegalState, "a chunk of a large message arrived without its header")
	case tooLarge:
		return nil, refuseTooLarge(limit)
	}
	return m, nil
}

// growDoubling ensures capacity for n more bytes. On its own, append would copy a large body about five times.
func growDoubling(b []byte, n, limit int) []byte {
	if n <= cap(b)-len(b) {
		return b
	}
	return slices.Grow(b, min(max(n, len(b)), limit-len(b)))
}

func refuseTooLarge(limit int) error {
	return refuse(CodeIllegalState, "the message is larger than the limit of %d bytes", limit)
}

// LargeStart returns the packet that begins r as a large delivery. The body must follow in ReceiveChunk packets.
func LargeStart(v Version, r *Receive) *ReceiveLarge {
	size := int64(len(r.Message.Body))
	start := &ReceiveLarge{Consumer: r.Consumer, DeliveryCount: r.DeliveryCount, Size: size, Header: r.Message.Header}
	properties := &start.Header.Properties
	properties.entries = slices.Clip(properties.entries)
	properties.addNamed(v, []byte(propertyLargeSize), jms.Long(size))
	return start
}

// AppendLarge appends r as a large delivery, with chunks of at most chunkSize bytes. chunkSize must be positive.
func (c *Codec) AppendLarge(dst []byte, channel int64, r *Receive, chunkSize int) []byte {
	const chunkOverhead = FrameHeaderSize + 4 + 1 + 8
	body := r.Message.Body
	dst = c.Append(dst, channel, LargeStart(c.Version, r))
	dst = slices.Grow(dst, len(body)+(len(body)/chunkSize+1)*chunkOverhead)
	chunk := &ReceiveChunk{Consumer: r.Consumer, More: true}
	for chunk.More {
		n := min(len(body), chunkSize)
		chunk.Chunk, body = body[:n], body[n:]
		chunk.More = len(body) > 0
		dst = c.Append(dst, channel, chunk)
	}
	return dst
}
