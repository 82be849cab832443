package client

import (
	"encoding/binary"

	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
)

// browser is how far a receiver has come that reads a queue without taking anything. The broker knows nothing of it beyond the connection, so that the next
// one begins at the front again: what was seen is passed over here.
type browser struct {
	queue uint64 // its incarnation: one that was deleted and made anew has other messages
	// seen is the highest number that came, by priority: numbers of one priority rise (amqp-extensions.md, a copy's
	// delivery-tag).
	seen map[uint8]uint64
}

// copyTag is the length of a copy's delivery-tag: incarnation ‖ message.
const copyTag = 16

// fresh says whether a copy is to be shown, and notes it.
func (b *browser) fresh(ed *engine.Delivery) bool {
	tag := ed.Tag()
	if len(tag) != copyTag {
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
