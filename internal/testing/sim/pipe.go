package sim

import (
	"time"

	"github.com/oncemq/oncemq/internal/protocol"
)

// socketBytes is how much a socket buffers while its reader reads nothing.
const socketBytes = 64 << 10

// socket is a TCP connection between a client and a node.
type socket struct {
	user      string                        // the authenticated user, or "" for an anonymous client
	protocol  func(*node) protocol.Protocol // as in agent
	resetSeen func()                        // if not nil, called when the node ends the connection as reset

	w        *cluster
	id       int
	name     string // for the transcript
	node     *node
	up, down *pipe // to the node, and to the client
}

// pipe is one direction of a socket. It delivers bytes in order, but may split one write into several reads.
type pipe struct {
	w        *cluster
	got      func(b []byte) // called with the bytes that reach the reader
	ended    func(reset bool)
	writable func() // called when a full pipe can take more

	pieces    [][]byte // the pieces in flight, in order
	held      int      // the number of pieces that became due while the pipe was jammed
	bytes     int      // the number of bytes in flight
	full      bool     // write has returned false, so writable must be called
	arrives   time.Duration
	arrival   func() // arrive, bound once to avoid allocations
	jammed    bool   // nothing arrives until release
	delayed   bool   // the pipe has been jammed at some time
	lost      bool   // nothing arrives any more, and neither end is notified
	closing   bool   // a close or reset is in flight
	over      bool
	resetting bool
}

// connect creates a socket. The caller must set the callbacks of both pipes.
func (w *cluster) connect(name string) *socket {
	w.sockets++
	s := &socket{w: w, id: w.sockets, name: name, up: &pipe{w: w}, down: &pipe{w: w}}
	w.open = append(w.open, s)
	return s
}

// write sends b, and always accepts all of it. It returns false if the pipe is now full; writable is then
// called later.
func (p *pipe) write(b []byte) bool {
	if p.over || p.closing || p.lost || len(b) == 0 {
		return true
	}
	p.bytes += len(b)
	p.carry(append([]byte(nil), b...))
	if p.bytes > socketBytes {
		p.full = true
		return false
	}
	return true
}

// carry sends b in one or two pieces.
func (p *pipe) carry(b []byte) {
	if len(b) > 1 && p.w.chance(p.w.knobs.split) {
		at := 1 + p.w.rng.IntN(len(b)-1)
		p.send(b[:at:at])
		b = b[at:]
	}
	p.send(b)
}

func (p *pipe) send(b []byte) {
	p.pieces = append(p.pieces, b)
	p.move()
}

// move schedules the arrival of the next piece.
func (p *pipe) move() {
	p.arrives = max(p.arrives, p.w.now+p.w.between(p.w.knobs.clientDelay[0], p.w.knobs.clientDelay[1]))
	if p.arrival == nil {
		p.arrival = p.arrive
	}
	p.w.after(p.arrives-p.w.now, p.arrival)
}

func (p *pipe) arrive() {
	if p.over || p.lost || len(p.pieces) == 0 {
		return
	}
	if p.jammed {
		p.held++
		return
	}
	b := shift(&p.pieces)
	p.bytes -= len(b)
	p.w.hash(b)
	p.got(b)
	if p.full && p.bytes <= socketBytes {
		p.full = false
		if p.writable != nil {
			p.writable()
		}
	}
}

// end closes the pipe after the bytes in flight. A reset also gets through a jammed pipe.
func (p *pipe) end(reset bool) {
	if p.over || p.closing {
		return
	}
	p.closing, p.resetting = true, reset
	if p.lost || p.jammed && !reset {
		return
	}
	p.finish()
}

func (p *pipe) finish() {
	p.arrives = max(p.arrives, p.w.now+p.w.between(p.w.knobs.clientDelay[0], p.w.knobs.clientDelay[1]))
	p.w.after(p.arrives-p.w.now, func() {
		if p.over || p.lost || p.jammed && !p.resetting { // release calls finish again
			return
		}
		p.over = true
		p.ended(p.resetting)
	})
}

// release ends a jam, and delivers the pieces that have waited.
func (p *pipe) release() {
	if !p.jammed {
		return
	}
	p.jammed, p.delayed = false, true
	held := p.held
	p.held = 0
	for range held {
		p.move()
	}
	if p.closing {
		p.finish()
	}
}

// cut breaks a socket. Both ends see a reset.
func (s *socket) cut() {
	for _, p := range []*pipe{s.up, s.down} {
		p.jammed = false
		p.pieces = nil
		p.held = 0
		p.closing = false
		p.end(true)
	}
}

// vanish silently drops everything in flight and all later writes.
func (p *pipe) vanish() {
	p.lost = true
	p.pieces = nil
	p.held = 0
}

// dead reports whether both directions are closed or lost.
func (s *socket) dead() bool {
	return (s.up.over || s.up.lost) && (s.down.over || s.down.lost)
}

// late reports whether the bytes that the client reads may have been written long ago. That includes a client
// that has not noticed that its node is gone.
func (s *socket) late() bool { return s.down.jammed || s.down.delayed || s.down.lost }
