package frontend

import (
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/protocol/core"
)

// smallFrame is the size in bytes of one read. A larger frame needs memory to wait before the rest of it is read.
const smallFrame = 64 << 10

// backlogs keeps the waiting frames of a connection's sessions within the node's memory. All its counts are bytes.
type backlogs struct {
	gw    *gateway.Conn
	bytes int
	// excess is the part of bytes that counts as input, because it did not fit. A send names its address at its end, so
	// a session's first waiting frame has been read before it is known to wait.
	excess int
	// reserved is for a frame that is arriving, and refused is the size of one that is left in the socket, or 0.
	reserved, refused int
}

// fits reports whether the node has memory for the next frame to wait.
func (q *backlogs) fits(size int) bool {
	return size <= q.reserved || q.gw.MayQueue(q.bytes-q.excess+size)
}

// admit is fits, but stops the connection's input if it fails, until a session continues or tick finds memory.
func (q *backlogs) admit(size int) bool {
	fits := q.fits(size)
	if !fits {
		q.refused = size
	}
	return fits
}

func (q *backlogs) tick() {
	if q.refused > 0 && q.fits(q.refused) {
		q.refused = 0
	}
}

// onPartial looks at the start of a frame that is not complete.
func (c *conn) onPartial(b []byte) {
	channel, size := core.PeekFrame(b)
	if s := c.sessions[channel]; size > smallFrame && s != nil && s.backlog.waits() && c.backlogs.admit(size) {
		c.backlogs.reserved = size
	}
}

// EndWaits implements gateway.WaitEnder.
func (c *conn) EndWaits() bool {
	waited := c.backlogs.bytes > 0
	c.forBacklogs((*sender).timeOut)
	return waited
}
