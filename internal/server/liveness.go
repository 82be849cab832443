package server

import (
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// probeTime is how long a probed peer has to show that it is alive.
const probeTime = 3 * time.Second

// liveness tells a slow peer from a dead one, by whether its TCP still takes bytes.
type liveness struct {
	probing time.Time // when a probe is to be judged
	alive   bool      // since the probe began, the peer has sent something
	probed  int       // unacknowledged bytes when it began

	checked time.Time // when a waiting write was last checked for progress
	queued  int       // unacknowledged bytes then
}

// judge starts and ends the probe of a connection whose container-id another client wants. An idle peer is alive if its
// TCP has acknowledged everything. A busy one always has bytes in flight, so any sign of progress counts.
func (c *conn) judge(now time.Time) {
	if c.fe.TakeProbe() && c.probing.IsZero() {
		c.probing, c.alive, c.probed = now.Add(probeTime), false, unacknowledged(c.socket)
	}
	if c.probing.IsZero() || now.Before(c.probing) {
		return
	}
	c.probing = time.Time{}
	if !c.passesProbe(c.writing, unacknowledged(c.socket)) {
		c.fe.Lost(command.EndSilent, now)
	}
}

func (l *liveness) passesProbe(writing bool, unacknowledged int) bool {
	return l.alive || unacknowledged < l.probed || !writing && unacknowledged == 0
}

// extendWrite restarts the time-out of a waiting write while the peer takes bytes. The kernel wakes a writer only when
// a large part of its buffer is free, which takes a slow but healthy reader longer than any time-out.
func (c *conn) extendWrite(now time.Time) {
	if !c.writing || now.Sub(c.checked) < c.s.cfg.WriteTimeout/8 {
		return
	}
	queued := unacknowledged(c.socket)
	if queued != c.queued {
		c.mayWrite(c.s.cfg.WriteTimeout)
	}
	c.checked, c.queued = now, queued
}
