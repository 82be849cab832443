package oncetest

import (
	"slices"
	"sync"

	"github.com/oncemq/oncemq/internal/transport/faultproxy"
)

// network carries all traffic to and between the nodes. Faults are injected here, so the nodes run unmodified code.
type network struct {
	commits commitTraps

	mu      sync.Mutex
	routes  []route
	running map[*Node]bool
	paused  map[*Node]bool
}

// route carries the connections to a node from another node or, if from is nil, from clients.
type route struct {
	from, to *Node
	*faultproxy.Proxy
}

func newNetwork(nodes []*Node) *network {
	w := &network{running: map[*Node]bool{}, paused: map[*Node]bool{}}
	for _, to := range nodes {
		clients := &faultproxy.Proxy{Addr: to.Addr, Target: to.listen, NewFilter: w.commits.newFilter}
		w.routes = append(w.routes, route{nil, to, clients})
		for _, from := range nodes {
			if from != to {
				peer := &faultproxy.Proxy{Addr: to.peerAddrs[from.index], Target: to.peerAddrs[to.index]}
				w.routes = append(w.routes, route{from, to, peer})
			}
		}
	}
	return w
}

// plug connects a node that is about to start.
func (w *network) plug(n *Node) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.running[n] = true
	w.updateRoutes()
	for _, r := range w.routes {
		if r.to != n {
			continue
		}
		if err := r.Listen(); err != nil {
			return err
		}
	}
	return nil
}

// unplug closes a node's ports and connections, and ends its pause.
func (w *network) unplug(n *Node) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.running[n], w.paused[n] = false, false
	w.updateRoutes()
}

func (w *network) pause(n *Node, on bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.paused[n] = on
	w.updateRoutes()
}

// updateRoutes sets the faults of each route from the state of its two ends. The caller holds mu.
func (w *network) updateRoutes() {
	for _, r := range w.routes {
		if !w.running[r.to] {
			r.StopListening()
		}
		// Refuse comes first, so that the stalled bytes of a killed node are never delivered.
		r.Refuse(!w.running[r.to] || (r.from != nil && !w.running[r.from]))
		r.SetBoth(faultproxy.Conditions{Stall: w.paused[r.from] || w.paused[r.to], StallClose: true})
	}
}

func (w *network) cutClients() {
	for _, r := range w.routes {
		if r.from == nil {
			r.Cut()
		}
	}
}

func (w *network) close() {
	for _, r := range w.routes {
		r.Close()
	}
}

// active returns those of the nodes that are running and not paused.
func (w *network) active(nodes []*Node) []*Node {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(nodes), func(n *Node) bool { return !w.running[n] || w.paused[n] })
}
