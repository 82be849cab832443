package throttle

import (
	"context"
	"time"
)

// The intervals of a Poller, while its subject changes and while it does not.
const (
	busyPoll = 200 * time.Millisecond
	idlePoll = time.Second
)

// Poller paces a loop that looks at something: five times a second while that changes, and otherwise once. One
// goroutine at a time may use it.
type Poller struct {
	nextChange func() <-chan struct{}
	changed    <-chan struct{}
	// A ticker does not wake the process while no goroutine waits for it.
	busy, idle <-chan time.Time
}

// NewPoller returns a Poller. nextChange returns a channel that the subject's next change closes.
func NewPoller(nextChange func() <-chan struct{}) *Poller {
	return &Poller{nextChange: nextChange, changed: nextChange(), busy: time.Tick(busyPoll), idle: time.Tick(idlePoll)}
}

// Wait returns true when the next poll is due or wake has a value, and false when ctx ends. With busy set, it acts as
// if the subject had changed. wake may be nil.
func (p *Poller) Wait(ctx context.Context, busy bool, wake <-chan struct{}) bool {
	tick, changed := p.idle, p.changed
	if busy {
		tick, changed = p.busy, nil
	}
	select {
	case <-changed:
		return p.Wait(ctx, true, wake)
	case <-tick:
	case <-wake:
	case <-ctx.Done():
		return false
	}
	p.changed = p.nextChange()
	return true
}
