package frontend

import "github.com/oncemq/oncemq/internal/protocol/core"

// backlog holds the packets of a paused session.
type backlog struct {
	frames []byte
	// paused is set while a packet waits for the log or for credit. running is set while frames are being handled.
	paused, running bool
	// calls counts the blocking calls in frames, and others the packets that have nothing to do with sending.
	calls, others int
	// excess is its part of backlogs.excess, which can only be the first frame.
	excess int
}

// waits reports whether the session's next packet would join the backlog.
func (b *backlog) waits() bool { return b.paused || len(b.frames) > 0 }

// input takes one of the session's packets from the socket, unless backlogs.admit refuses it. raw is its frame.
func (s *session) input(p core.Packet, raw []byte) {
	if _, ok := p.(*core.Confirmed); ok {
		return // nothing is kept for a re-attachment
	}
	blocking, b, q := blocks(p, s.c.codec.Version), &s.backlog, &s.c.backlogs
	switch {
	case !b.waits():
	case b.others == 0 && b.calls == 0 && !blocking && s.sender.starved() && overtakesSends(p):
		s.take(p)
		return
	case !q.admit(len(raw)):
		return
	}
	if blocking {
		s.latest++
	}
	if !b.waits() {
		s.current = s.latest
		if s.take(p) {
			return
		}
		if !q.fits(len(raw)) {
			b.excess = len(raw)
			q.excess += b.excess
		}
	}
	b.frames = append(b.frames, raw...)
	q.bytes += len(raw)
	b.count(p, blocking, 1)
}

// overtakesSends reports whether a packet may pass sends that wait for credit. Otherwise a session that fills a queue
// could not empty it.
func overtakesSends(p core.Packet) bool {
	switch p.(type) {
	case *core.Ack, *core.Expired, *core.ConsumerCredit, *core.ForceDelivery:
		return true
	}
	return false
}

func (b *backlog) count(p core.Packet, blocking bool, delta int) {
	if blocking {
		b.calls += delta
	}
	switch p.(type) {
	case *core.Send, *core.SendLarge, *core.SendChunk, *core.CreditRequest, *core.CreateProducer, *core.RemoveProducer:
	default:
		b.others += delta
	}
}

// pause makes the session's further packets wait until resume.
func (s *session) pause() { s.backlog.paused = true }

// resume handles the packets that have waited, until one pauses the session again.
func (s *session) resume() {
	b, c := &s.backlog, s.c
	b.paused = false
	c.backlogs.refused = 0
	if b.running {
		return
	}
	b.running = true
	for len(b.frames) > 0 && !b.paused && !c.gw.Done() {
		f, n, _ := core.ParseFrame(b.frames, maxFrame) // it has been decoded before
		p, _ := c.codec.Decode(f)
		blocking := blocks(p, c.codec.Version)
		s.current = s.latest - uint64(b.calls)
		if blocking {
			s.current++
		}
		if !s.take(p) {
			break
		}
		b.count(p, blocking, -1)
		b.frames = b.frames[n:]
		c.backlogs.bytes -= n
		c.backlogs.excess -= b.excess
		b.excess = 0
	}
	b.running = false
	if len(b.frames) == 0 {
		b.frames, s.sender.timedOut = nil, false
	}
	s.endBatch()
}
