package faultproxy

import (
	"cmp"
	"net"
	"time"
)

const (
	// chunkSize is the most bytes that the proxy reads at once.
	chunkSize = 4 << 10
	// maxQueuedChunks limits the chunks that wait in each direction of a connection. Beyond it the sender blocks.
	maxQueuedChunks = 64
	// minFlipSize is the size in bytes from which a chunk is taken for data rather than a heartbeat.
	minFlipSize = 200
)

// Conditions are the faults of one direction. The zero value forwards all bytes unchanged.
type Conditions struct {
	// Stall holds all bytes back. They arrive when the condition is lifted.
	Stall bool
	// StallClose makes Stall hold back the sender's close too, even if no bytes are waiting.
	StallClose bool
	// Delay is how much later each byte arrives.
	Delay time.Duration
	// Rate limits the bytes per second of all connections together. Zero means no limit.
	Rate int
	// Flip changes one bit of the next chunk that is longer than a heartbeat, and then clears itself.
	Flip bool
}

// flow is the state of one direction, across all connections. Proxy.mu guards it.
type flow struct {
	Conditions
	resumed   chan struct{} // closed when the stall ends
	busyUntil time.Time     // when the chunks scheduled so far will have passed at Rate
	queued    int           // bytes read but not yet forwarded
	passed    int           // bytes forwarded since Arm
}

// chunk is the result of one read.
type chunk struct {
	bytes     []byte
	at        time.Time // the chunk is due at this time plus Delay
	scheduled bool      // at already accounts for Rate
}

// trigger cuts all connections after a number of bytes in one direction.
type trigger struct {
	direction Direction
	remaining int
	action    func()
}

// Set replaces the conditions of one direction, for open and future connections.
func (p *Proxy) Set(d Direction, c Conditions) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f := &p.flows[d]
	if f.Stall && !c.Stall {
		close(f.resumed)
	}
	if c.Stall && !f.Stall {
		f.resumed = make(chan struct{})
	}
	f.Conditions = c
}

// SetBoth replaces the conditions of both directions.
func (p *Proxy) SetBoth(c Conditions) {
	p.Set(ToServer, c)
	p.Set(ToClient, c)
}

// Flipped reports whether no bit flip is pending in direction d.
func (p *Proxy) Flipped(d Direction) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return !p.flows[d].Flip
}

// Queued returns how many bytes the proxy has read in direction d and not yet forwarded.
func (p *Proxy) Queued(d Direction) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.flows[d].queued
}

func (p *Proxy) addQueued(d Direction, n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.flows[d].queued += n
}

// Arm lets exactly n more bytes pass in direction d. When another arrives, the proxy calls action, if it is not nil,
// and closes all connections. The action must not call the proxy.
func (p *Proxy) Arm(d Direction, n int, action func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.trigger = &trigger{d, n, action}
	p.flows[ToServer].passed, p.flows[ToClient].passed = 0, 0
}

// Disarm undoes Arm. It reports whether the proxy had not cut yet, and the bytes forwarded while it was armed.
func (p *Proxy) Disarm() (armed bool, toServer, toClient int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	armed, p.trigger = p.trigger != nil, nil
	return armed, p.flows[ToServer].passed, p.flows[ToClient].passed
}

// pump forwards one direction of c, and closes c when that direction ends.
func (p *Proxy) pump(c *conn, d Direction, from, to net.Conn) {
	chunks := make(chan chunk, cmp.Or(p.Window/chunkSize, maxQueuedChunks))
	go p.read(d, from, chunks)
	open := true
	for b := range chunks { // after a close, this drains the queue so that the reader ends
		if open = open && p.await(c, d, b) && !c.closed() && p.forward(c, d, to, b.bytes); !open {
			c.close()
		}
		p.addQueued(d, -len(b.bytes))
	}
	p.mu.Lock()
	stallClose := p.flows[d].StallClose
	p.mu.Unlock()
	if stallClose {
		p.await(c, d, chunk{})
	}
	c.close()
}

func (p *Proxy) read(d Direction, from net.Conn, chunks chan<- chunk) {
	defer close(chunks)
	for {
		buf := make([]byte, chunkSize)
		n, err := from.Read(buf)
		if n > 0 {
			p.addQueued(d, n)
			chunks <- chunk{at: time.Now(), bytes: buf[:n]}
		}
		if err != nil {
			return
		}
	}
}

// await waits until the conditions let b pass, and flips a bit of it if they ask for that. It returns false if the
// connection is closed first.
func (p *Proxy) await(c *conn, d Direction, b chunk) bool {
	for {
		p.mu.Lock()
		resumed, wait := p.flows[d].admit(&b)
		p.mu.Unlock()
		var due <-chan time.Time
		if wait > 0 {
			due = time.After(wait)
		} else if resumed == nil {
			return true
		}
		select {
		case <-resumed:
		case <-due:
		case <-c.done:
			return false
		}
	}
}

// admit returns what b must wait for: the end of a stall, or some time. If it returns neither, b may pass.
func (f *flow) admit(b *chunk) (resumed <-chan struct{}, wait time.Duration) {
	if f.Stall {
		return f.resumed, 0
	}
	now := time.Now()
	if f.Rate > 0 && !b.scheduled && !now.Before(b.at.Add(f.Delay)) {
		if f.busyUntil.Before(now) {
			f.busyUntil = now
		}
		f.busyUntil = f.busyUntil.Add(time.Duration(len(b.bytes)) * time.Second / time.Duration(f.Rate))
		b.at, b.scheduled = f.busyUntil.Add(-f.Delay), true
	}
	if wait = b.at.Add(f.Delay).Sub(now); wait <= 0 && f.Flip && len(b.bytes) >= minFlipSize {
		b.bytes[len(b.bytes)/2] ^= 0x10
		f.Flip = false
	}
	return nil, wait
}

// forward writes as much of b as the filter and the trigger allow. It returns false if the connection must close.
func (p *Proxy) forward(c *conn, d Direction, to net.Conn, b []byte) bool {
	cut := false
	if c.filter != nil {
		b, cut = c.filter.Pass(d, b)
	}
	p.mu.Lock()
	t := p.trigger
	if t == nil {
		p.mu.Unlock() // the write blocks if the other side has stopped reading
		_, err := to.Write(b)
		return err == nil && !cut
	}
	defer p.mu.Unlock()
	fired := d == t.direction && len(b) > t.remaining
	if d == t.direction {
		b = b[:min(len(b), t.remaining)]
		t.remaining -= len(b)
	}
	p.flows[d].passed += len(b)
	if _, err := to.Write(b); err != nil && len(b) > 0 {
		return false
	}
	if fired {
		p.trigger = nil
		if t.action != nil {
			t.action()
		}
		p.cutLocked()
	}
	return !fired && !cut
}
