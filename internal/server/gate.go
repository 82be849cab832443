package server

import (
	"errors"
	"net"
	"sync"
	"syscall"
)

// gate switches a listener off and on. While it is off, the kernel refuses connections. It is safe for concurrent use.
type gate struct {
	socket *net.TCPListener // nil if the listener cannot be switched

	mu      sync.Mutex
	changed sync.Cond
	off     bool
	ended   bool
}

// newGate returns the gate for a listener from bindSocket, which starts switched off.
func newGate(ln net.Listener) *gate {
	g := &gate{off: true}
	g.socket, _ = ln.(*net.TCPListener)
	g.changed.L = &g.mu
	return g
}

// set switches the listener on or off. An error means that it can no longer accept connections.
func (g *gate) set(on bool) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.off != on || g.ended || g.socket == nil {
		return nil
	}
	g.off = !on
	g.changed.Broadcast()
	if err := setListening(g.socket, on); on && !errors.Is(err, net.ErrClosed) {
		return err
	}
	return nil // if it cannot be switched off, the server closes the connections that it accepts
}

// wait reports whether Accept failed with err because the listener was off. If so, it returns once that has changed or
// the listener is closed.
func (g *gate) wait(err error) bool {
	if !errors.Is(err, syscall.EINVAL) {
		return false
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	for g.off && !g.ended {
		g.changed.Wait()
	}
	return true
}

// end releases all current and future calls of wait. Call it after closing the listener.
func (g *gate) end() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.ended = true
	g.changed.Broadcast()
}
