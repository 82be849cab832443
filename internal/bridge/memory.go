package bridge

import (
	"errors"
	"time"

	"github.com/oncemq/oncemq/internal/budget"
)

// Credit counts messages, whose sizes nobody knows in advance. So a run asks the node's budget before it reads more
// from its source, and TCP holds the source back while it waits.

const (
	// stallTime is how long a run may move nothing while other bridges wait for its memory. It checks every stallCheck.
	stallTime  = time.Minute
	stallCheck = time.Second
)

var errStalled = errors.New("a large message has not moved for a minute, and other bridges need its memory")

// runMemory is a run's part of the node's budget.
type runMemory struct {
	buffered int  // see Bridge.NoteBuffered
	paused   bool // the source must not be read
	// moved is when the run last kept nobody waiting in vain. marks shows whether it has moved since.
	moved time.Time
	marks [2]int
	due   time.Time // when to check that again, or zero
}

// MayRead reports whether the caller may read more from the source's socket. Only Step changes the answer.
func (b *Bridge) MayRead() bool { return b.run == nil || !b.run.memory.paused }

// NoteBuffered reports how many bytes from the source the caller keeps, because its client has not consumed them.
func (b *Bridge) NoteBuffered(bytes int) {
	if b.run != nil {
		b.run.memory.buffered = bytes
	}
}

// charge records what the run holds, and decides whether it may read on.
func (r *run) charge(now time.Time) error {
	hold, m, p := r.b.cfg.Hold, &r.memory, r.pump
	if hold == nil || p == nil {
		return nil
	}
	arriving, _ := r.clients[Source].Unfinished()
	_, leaving := r.clients[Target].Unfinished()
	bytes := m.buffered + arriving + p.bytes
	hold.Set(int64(bytes))
	wasPaused := m.paused
	if r.phase == closing || p.mayOverdraw() {
		m.paused = !hold.Await(int64(bytes))
	} else {
		hold.Cancel()
		m.paused = hold.Overdrawn() || !hold.Try(int64(bytes+budget.Grain))
	}
	if marks := [2]int{bytes, leaving}; !hold.Overdrawn() || marks != m.marks || !hold.Yield() {
		m.moved, m.marks = now, marks
	}
	switch {
	case now.Sub(m.moved) >= stallTime:
		return errStalled
	case m.paused && !wasPaused: // the pump may have to give its messages back
		m.due = now
	case hold.Overdrawn():
		m.due = now.Add(stallCheck)
	default:
		m.due = time.Time{}
	}
	return nil
}

// mayOverdraw reports whether the pump may exceed the budget to finish a message. It must have no other, and must be
// able to pass this one on or to give it back.
func (p *pump) mayOverdraw() bool {
	return p.bytes == 0 && (p.r.peers[Source].oncemq || p.r.sender.HasCredit())
}
