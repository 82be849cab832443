package wire

// A connection takes no input while either limit is reached, so a client that sends without reading waits.
const (
	// MaxUnanswered limits the requests that an adapter is working on.
	MaxUnanswered = 4096
	// MaxReplyBytes limits the replies that the socket has not taken.
	MaxReplyBytes = 1 << 20
)

// keptBuffer is the size in bytes of the largest buffer that an Output reuses, unless KeepLarge is set.
const keptBuffer = 1 << 20

// Output collects the bytes for a connection's peer. The zero value is ready for use.
type Output struct {
	// Bytes is what Take has not returned yet. Append deliveries to it directly, because credit limits them.
	Bytes []byte
	// KeepLarge reuses buffers of any size. It is for a protocol that cuts large messages into frames, and so fills the
	// same buffer again and again.
	KeepLarge bool

	replyBytes int // the part of Bytes that came through AddReply
}

// AddReply takes Bytes with a reply appended, and counts that reply against MaxReplyBytes.
func (o *Output) AddReply(extended []byte) {
	o.replyBytes += len(extended) - len(o.Bytes)
	o.Bytes = extended
}

// Len returns the number of bytes that wait.
func (o *Output) Len() int { return len(o.Bytes) }

// Cap returns the size in bytes of the buffer.
func (o *Output) Cap() int { return cap(o.Bytes) }

// ReplyBytes returns how many of the waiting bytes are replies.
func (o *Output) ReplyBytes() int { return o.replyBytes }

// Full reports whether the waiting replies have reached MaxReplyBytes.
func (o *Output) Full() bool { return o.replyBytes >= MaxReplyBytes }

// Take returns the waiting bytes, which the caller then owns, or nil if there are none. It may keep spare as its next
// buffer.
func (o *Output) Take(spare []byte) []byte {
	if cap(spare) > keptBuffer && !o.KeepLarge {
		spare = nil
	}
	if len(o.Bytes) == 0 {
		if cap(o.Bytes) == 0 {
			o.Bytes = spare[:0]
		}
		return nil
	}
	b := o.Bytes
	o.Bytes = spare[:0]
	o.replyBytes = 0
	return b
}

// Shed drops the buffer if it is empty.
func (o *Output) Shed() {
	if len(o.Bytes) == 0 {
		o.Bytes = nil
	}
}
