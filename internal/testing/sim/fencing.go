package sim

import (
	"encoding/binary"
	"time"
)

// lastDelivery is the latest delivery of a message that any client has received.
type lastDelivery struct {
	attempt uint32
	at      time.Duration
	to      *agent
}

// attemptOf returns the delivery attempt from one of the broker's delivery tags. It follows the queue's
// incarnation and the message's position (amqp-extensions.md).
func attemptOf(tag []byte) uint32 {
	if len(tag) != 20 {
		return 0
	}
	return binary.BigEndian.Uint32(tag[16:])
}

// checkFencing checks that no node writes an older delivery of a message once a client has received a newer one
// (K11, [3.8]). An older delivery may still come late if it was already in flight, or was buffered in a client
// that froze or lost its connection. arrived is the earliest time at which it can have reached the client's
// prefetch buffer.
func (w *checker) checkFencing(a *agent, m *message, queue string, attempt uint32, arrived time.Duration) {
	if queue != m.queue {
		return
	}
	last := &m.newest
	if attempt >= last.attempt {
		*last = lastDelivery{attempt, w.now, a}
		return
	}
	w.count("late hand-out")
	onItsWay := w.knobs.clientDelay[1] + time.Millisecond
	if a.sock == nil || a.away || a.sock.late() || a.wentOn > last.at || arrived <= last.at+onItsWay {
		return
	}
	w.fail("K11", "%s got hand-out %d of %s %v after %s got hand-out %d",
		a.name, attempt, m.id, arrived-last.at, last.to.name, last.attempt)
}
