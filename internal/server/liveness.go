package server

import (
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// probeTime is how long a probed peer has to show that it is alive.
const probeTime = 3 * time.Second

// liveness distinguishes a slow peer from a dead one, by whether its TCP stack still acknowledges bytes.
type liveness struct {
	probing time.Time // when the current probe ends, or zero if there is none
	alive   bool      // the peer has sent something since the probe began
	probed  int       // the unacknowledged bytes when the probe began

	checked time.Time // when a waiting write was last checked for progress
	queued  int       // the unacknowledged bytes at that check
}

// probe starts and evaluates the probe of a connection whose container ID another client wants. An idle peer is
// alive if its TCP stack has acknowledged everything. A busy one always has bytes in flight, so any sign of
// progress counts.
func (c *conn) probe(now time.Time) {
	if c.driver.TakeProbe() && c.probing.IsZero() {
		c.probing, c.alive, c.probed = now.Add(probeTime), false, unacknowledged(c.socket)
	}
	if c.probing.IsZero() || now.Before(c.probing) {
		return
	}
	c.probing = time.Time{}
	if !c.passesProbe(c.writing, unacknowledged(c.socket)) {
		c.driver.Lost(command.EndSilent, now)
	}
}

func (l *liveness) passesProbe(writing bool, unacknowledged int) bool {
	return l.alive || unacknowledged < l.probed || !writing && unacknowledged == 0
}

// extendWrite restarts the timeout of a waiting write while the peer acknowledges bytes. The kernel wakes a
// writer only when a large part of its buffer is free, and a slow but healthy reader can need longer for that
// than any timeout.
func (c *conn) extendWrite(now time.Time) {
	if !c.writing || now.Sub(c.checked) < c.s.cfg.WriteTimeout/8 {
		return
	}
	queued := unacknowledged(c.socket)
	if queued != c.queued {
		c.allowWrite(c.s.cfg.WriteTimeout)
	}
	c.checked, c.queued = now, queued
}
