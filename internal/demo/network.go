package demo

import (
	"errors"
	"sync"

	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/transport/faultproxy"
)

// network relays the traffic between the nodes, so that the live page can isolate one without special privileges. It is
// safe for concurrent use. A run without a live page has a network without relays.
type network struct {
	mu     sync.Mutex
	relays []relay
	err    error // from route, which cannot return it
}

// relay carries the connections that one node opens to another.
type relay struct {
	from, to int
	*faultproxy.Proxy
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
	n.relays = append(n.relays, relay{from, to, &faultproxy.Proxy{Addr: free[0], Target: target}})
	return free[0]
}

func (n *network) each(do func(relay)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, r := range n.relays {
		do(r)
	}
}

// up opens the relays to a node.
func (n *network) up(node int) (err error) {
	n.each(func(r relay) {
		if r.to == node {
			err = errors.Join(err, r.Listen())
		}
	})
	n.mu.Lock()
	defer n.mu.Unlock()
	return errors.Join(n.err, err)
}

// down closes the relays to a node. The other nodes detect a killed process by the refusal of their connections, so a
// relay that went on accepting them would slow the failover down.
func (n *network) down(node int) {
	n.each(func(r relay) {
		if r.to == node {
			r.StopListening()
		}
	})
}

// isolate holds back all traffic between a node and the others, as a pulled cable does, until reconnect is called.
func (n *network) isolate(node int) (reconnect func()) {
	stall := func(on bool) {
		n.each(func(r relay) {
			if r.from == node || r.to == node {
				r.SetBoth(faultproxy.Conditions{Stall: on})
			}
		})
	}
	stall(true)
	return func() { stall(false) }
}

func (n *network) close() { n.each(relay.Close) }
