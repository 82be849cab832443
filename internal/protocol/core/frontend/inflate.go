package frontend

import (
	"bytes"

	"github.com/oncemq/oncemq/internal/message/jms"
	"github.com/oncemq/oncemq/internal/protocol/core"
)

// A compressed message can be a thousand times larger than its packets. So it is measured first, and waits until the
// node has memory for it.

// smallInflated is the size in bytes up to which a message is inflated without asking. It is that of one read.
const smallInflated = 64 << 10

func compressed(h *core.Header) bool {
	_, artemis := h.Properties.Get("_AMQ_LARGE_COMPRESSED")
	_, hornetQ := h.Properties.Get("_HQ_LARGE_COMPRESSED")
	return artemis || hornetQ
}

// mayInflate reports whether the node has memory for the message that a packet completes. If not, it pauses the session
// until the connection's next turn.
func (p *sender) mayInflate(packet core.Packet) bool {
	c := p.s.c
	if p.inflated == 0 {
		p.inflated = p.inflatedSize(packet)
	}
	if p.inflated <= smallInflated || (!c.awaitsMemory && c.gw.MayExpand(p.inflated)) {
		p.inflated = 0
		return true
	}
	p.s.pause()
	c.runnable = append(c.runnable, p.s)
	c.awaitsMemory = true
	return false
}

// inflatedSize returns the bytes of the compressed message that a packet completes, and 0 for any other packet.
func (p *sender) inflatedSize(packet core.Packet) int {
	limit := p.s.c.gw.MaxMessageSize()
	switch x := packet.(type) {
	case *core.Send:
		if compressed(&x.Message.Header) {
			return jms.InflatedSize(bytes.NewReader(x.Message.Body), limit)
		}
	case *core.SendChunk:
		if compressed(p.large.Header()) {
			return jms.InflatedSize(p.large.Body(x), limit)
		}
	}
	return 0
}
