package frontend

import (
	"time"

	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
)

// maxDetachDelay limits the wait for a closing sender's outcomes, so that its close does not hang in an outage.
const maxDetachDelay = time.Second

// delayedDetach is the answer to a sender's Detach, which follows the outcomes of its messages. Quarkus's connector
// closes a link right behind a transfer, and still waits for the outcome.
type delayedDetach struct {
	link   *engine.Link
	closed bool
	until  time.Time
}

// answer does nothing if it is called again, or after the session has ended.
func (d delayedDetach) answer() { _ = d.link.Detach(d.closed, nil) }

// delayDetach answers a link's Detach after maxDetachDelay, unless the returned function does so earlier.
func (c *conn) delayDetach(l *engine.Link, closed bool) (answer func()) {
	d := delayedDetach{link: l, closed: closed, until: c.gw.Now().Add(maxDetachDelay)}
	c.detaches = append(c.detaches, d)
	c.gw.WakeBy(d.until)
	return d.answer
}

// answerOverdueDetaches returns when the next one is due, or the zero time.
func (c *conn) answerOverdueDetaches(now time.Time) time.Time {
	for ; len(c.detaches) > 0; c.detaches = c.detaches[1:] {
		d := c.detaches[0]
		if d.until.After(now) {
			return d.until
		}
		d.answer()
	}
	c.detaches = nil
	return time.Time{}
}
