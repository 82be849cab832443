package oncemq

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"time"
)

// maxHandshakes limits the TLS handshakes that one process runs with one node. Thousands at once, as after a failover,
// would share the CPU until all of them time out, and then start again.
const maxHandshakes = 100

var errHandshakesBusy = errors.New("oncemq: other clients of this process are still connecting to this node")

// handshakeCounts has the number of running handshakes for each address. It is safe for concurrent use.
type handshakeCounts struct {
	mu      sync.Mutex
	running map[string]int
}

var handshakes = handshakeCounts{running: map[string]int{}}

// begin waits up to patience for a free slot. If it returns nil, the caller must call end. It polls, because clients in
// different bubbles of testing/synctest must not share a channel.
func (h *handshakeCounts) begin(ctx context.Context, addr string, patience time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for !h.tryBegin(addr) {
		select {
		case <-time.After(rand.N(400 * time.Millisecond)):
		case <-ctx.Done():
			return errHandshakesBusy
		}
	}
	return nil
}

func (h *handshakeCounts) tryBegin(addr string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.running[addr] >= maxHandshakes {
		return false
	}
	h.running[addr]++
	return true
}

func (h *handshakeCounts) end(addr string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.running[addr]--
	if h.running[addr] == 0 {
		delete(h.running, addr)
	}
}
