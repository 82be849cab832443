package demo

import (
	"context"
	"errors"
	"io"
	"net"
	"sync"

	"github.com/oncemq/oncemq/internal/cli/localcluster"
)

// network relays the traffic between the nodes, so that the live page can isolate one without special privileges. It is
// safe for concurrent use, and all methods but route do nothing on a nil network.
type network struct {
	ctx     context.Context // ends with close
	stop    context.CancelFunc
	running sync.WaitGroup

	mu       sync.Mutex
	relays   []*relay
	isolated int           // a node, or 0
	healed   chan struct{} // closed when that isolation ends
	err      error         // the first of route
}

// relay is the way from one node to another.
type relay struct {
	from, to        int
	address, target string
	listener        net.Listener // nil while the target is down
}

func newNetwork() *network {
	ctx, stop := context.WithCancel(context.Background())
	return &network{ctx: ctx, stop: stop}
}

// route implements localcluster.Config.Dial. The relay accepts connections after up.
func (n *network) route(from, to int, target string) string {
	n.mu.Lock()
	defer n.mu.Unlock()
	free, err := localcluster.FreeAddrs(1)
	if err != nil {
		n.err = errors.Join(n.err, err)
		return target
	}
	n.relays = append(n.relays, &relay{from: from, to: to, address: free[0], target: target})
	return free[0]
}

// up opens the relays to a node.
func (n *network) up(node int) (err error) {
	if n == nil {
		return nil
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, r := range n.relays {
		if r.to != node || r.listener != nil {
			continue
		}
		l, err := net.Listen("tcp", r.address)
		if err != nil {
			return err
		}
		r.listener = l
		n.running.Go(func() {
			for c, err := l.Accept(); err == nil; c, err = l.Accept() {
				n.running.Go(func() { n.serve(r, c) })
			}
		})
	}
	return n.err
}

// down closes the relays to a node, or to all if it is 0. The other nodes detect a killed process by the refusal of
// their connections, so a relay that went on accepting them would slow the failover down.
func (n *network) down(node int) {
	if n == nil {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, r := range n.relays {
		if r.listener != nil && (node == 0 || r.to == node) {
			_ = r.listener.Close() // its only error is that it is closed
			r.listener = nil
		}
	}
}

// isolate holds back all traffic between a node and the others, as a pulled cable does, until heal is called.
func (n *network) isolate(node int) (heal func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.isolated, n.healed = node, make(chan struct{})
	return func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.isolated = 0
		close(n.healed)
	}
}

func (n *network) serve(r *relay, in net.Conn) {
	ctx, hangUp := context.WithCancel(n.ctx)
	defer hangUp()
	context.AfterFunc(ctx, func() { _ = in.Close() })
	out, err := new(net.Dialer).DialContext(ctx, "tcp", r.target)
	if err != nil {
		return
	}
	context.AfterFunc(ctx, func() { _ = out.Close() })
	// Either end's failure is the end of the connection, which the nodes handle.
	n.running.Go(func() {
		defer hangUp()
		_, _ = io.Copy(gate{out, n, r}, in)
	})
	_, _ = io.Copy(gate{in, n, r}, out)
}

// gate is a writer that waits while one end of its relay is isolated.
type gate struct {
	to      io.Writer
	network *network
	relay   *relay
}

func (g gate) Write(p []byte) (int, error) {
	g.network.mu.Lock()
	isolated, healed := g.network.isolated, g.network.healed
	g.network.mu.Unlock()
	if isolated == g.relay.from || isolated == g.relay.to {
		select {
		case <-healed:
		case <-g.network.ctx.Done():
		}
	}
	return g.to.Write(p)
}

func (n *network) close() {
	if n != nil {
		n.down(0)
		n.stop()
		n.running.Wait()
	}
}
