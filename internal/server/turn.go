package server

import (
	"sync"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// The most that the apply goroutine does for a connection itself. Other connections wait meanwhile.
const (
	quickEffects = 32
	quickBytes   = 16 << 10 // of messages to deliver
)

// turns decides which goroutine drives a connection. Whoever has an event for it does, so that an operation needs no
// wake-up: the reader for input, and the apply goroutine for a few effects. The connection's own goroutine takes all
// other events, and ends the connection.
type turns struct {
	c *conn

	mu     sync.Mutex // held while the driver is in use
	open   bool       // other goroutines may drive
	broken bool       // one of them has panicked
	timer  *time.Timer
	armed  time.Time // when timer fires; zero: it does not
}

// loop drives the gateway until the connection is over. It returns false after a panic on another goroutine. After its
// return, only the caller uses the driver.
func (t *turns) loop() (sound bool) {
	c := t.c
	t.timer = time.NewTimer(time.Hour)
	defer t.timer.Stop()
	for event := func(time.Time) {}; t.own(event); {
		select {
		case ck := <-c.input:
			event = func(now time.Time) { c.take(ck, now) }
		case <-c.mail.signal:
			event = c.collect
		case err := <-c.written:
			event = func(now time.Time) { c.wrote(err, now) }
		case <-t.timer.C:
			event = t.tick
		}
	}
	return !t.broken
}

// own takes a turn on the connection's goroutine, and reports whether more follow.
func (t *turns) own(event func(now time.Time)) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.open = false // stays so after a panic
	t.open = !t.broken && t.turn(event)
	return t.open
}

func (t *turns) tick(now time.Time) {
	t.armed = time.Time{}
	t.c.fe.Tick(now)
}

// turn handles an event and writes the output. It returns false once the connection is over. t.mu is held.
func (t *turns) turn(event func(now time.Time)) bool {
	event(time.Now())
	now := time.Now()
	t.c.fe.Turn(now)
	if t.c.fe.Done() {
		return false
	}
	if wake := t.c.nextWake(); t.armed.IsZero() || wake.Before(t.armed) {
		t.armed = wake
		t.timer.Reset(max(0, wake.Sub(now)))
	}
	return true
}

// borrow takes a turn on another goroutine, which has locked t.mu, and unlocks it. It returns false, and does nothing,
// if only the connection's goroutine may drive.
func (t *turns) borrow(event func(now time.Time)) (taken bool) {
	defer t.mu.Unlock()
	if taken = t.open; !taken {
		return false
	}
	defer func() {
		if !t.open {
			t.c.mail.wake()
		}
	}()
	defer t.c.recovered("connection", func() { t.open, t.broken = false, true; t.c.abandon() })
	t.open = t.turn(event)
	return true
}

// read passes on the reader's bytes.
func (t *turns) read(b []byte) {
	t.mu.Lock()
	if !t.borrow(func(now time.Time) { t.c.take(chunk{b: b}, now) }) {
		t.c.input <- chunk{b: b}
	}
}

// Finish handles the mail on the caller's goroutine if nobody drives the connection and it holds no input, of which
// there could be much. Otherwise it wakes the connection's goroutine.
func (t *turns) Finish() {
	if t.mu.TryLock() {
		if t.open && !t.c.holding {
			t.borrow(t.c.collect)
			return
		}
		t.mu.Unlock()
	}
	t.c.mail.wake()
}

// quick reports whether effects take so little time that the apply goroutine may handle them.
func quick(effects []command.Effect) bool {
	if len(effects) > quickEffects {
		return false
	}
	bytes := 0
	for i := range effects {
		bytes += int(effects[i].Size)
	}
	return bytes <= quickBytes
}
