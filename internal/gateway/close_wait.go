package gateway

import (
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// maxCloseWait limits a closeWait, so that a node without a majority lets its clients go.
const maxCloseWait = leaseLoss

// closeWait delays the answer to a client's close until the log has the connection's end. Otherwise a crash after the
// answer would undo the client's last settlements, and keep its other deliveries reserved or count them as failed
// (C6, C8). The connection is over meanwhile, but its socket stays open.
type closeWait struct {
	answer  func() // nil unless it waits
	request uint64
	until   time.Time
}

// CloseAndAnswer is Close for a client that has asked for it, and expects an answer. If the connection has had a
// consumer, answer is called once the end is applied, or after 5 s, or when the host ends the wait. Otherwise it is
// called at once.
func (c *Conn) CloseAndAnswer(cause command.EndCause, answer func()) {
	if c.out.hadConsumer {
		c.records.propose() // so that the two commands below fit into one record
	}
	if c.phase != phaseOpen || c.records.closed || !c.out.hadConsumer {
		c.Close(cause, ByPeer)
		answer()
		return
	}
	// The end has no effect of its own, so an empty settlement in its record stands in.
	request := c.settleNothing(func() {})
	c.Close(cause, ByPeer)
	c.closeWait = closeWait{answer: answer, request: request, until: c.now.Add(maxCloseWait)}
	c.wakeBy(c.closeWait.until)
}

// Closing reports whether the client has closed the connection, and has yet to get its answer.
func (e *Endpoint) Closing() bool { return e.c.closeWait.active() }

func (w *closeWait) active() bool { return w.answer != nil }

func (w *closeWait) onEffect(e *command.Effect) {
	if e.Kind == command.EffectConnEnded || (e.Kind == command.EffectSettled && e.Request == w.request) {
		w.end()
	}
}

// tick ends an overdue wait, and returns its deadline.
func (w *closeWait) tick(now time.Time) time.Time {
	if !now.Before(w.until) {
		w.end()
	}
	return w.until
}

// end answers the client, if it is waiting.
func (w *closeWait) end() {
	if answer := w.answer; answer != nil {
		w.answer = nil
		answer()
	}
}
