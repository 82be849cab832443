package client

import (
	"encoding/binary"

	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
)

// browser tracks the position of a receiver that reads a queue without consuming from it. The broker forgets
// the position when the connection ends, and starts again at the head of the queue. The client therefore skips
// the messages that it has already seen. If the queue has been recreated, the client starts again too.
type browser struct {
	queue uint64 // an ID of the queue, which changes if the queue is deleted and recreated
	// seen is the highest message number received for each priority. The broker delivers each priority in
	// ascending order of number (docs/reference/amqp-extensions.md).
	seen map[uint8]uint64
}

// browseTagLen is the length of a browsed message's delivery-tag: 8 bytes for the queue's ID, and 8 for the
// message's number.
const browseTagLen = 16

// advance moves the position to the delivery ed. It returns false if the browser has already seen that message,
// and the caller must then drop it. A delivery with a tag of another length always counts as new.
func (b *browser) advance(ed *engine.Delivery) bool {
	tag := ed.Tag()
	if len(tag) != browseTagLen {
		return true
	}
	queue, number := binary.BigEndian.Uint64(tag), binary.BigEndian.Uint64(tag[8:])
	if b.seen == nil || b.queue != queue {
		b.queue, b.seen = queue, make(map[uint8]uint64)
	}
	priority := message.DefaultPriority
	if s, err := message.ParseSections(ed.Payload, message.Limits{}); err == nil {
		if h, err := message.DecodeHeader(s.Header); err == nil {
			priority = h.Priority
		}
	}
	if number <= b.seen[priority] {
		return false
	}
	b.seen[priority] = number
	return true
}
