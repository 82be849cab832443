package workers

import (
	"sync"
	"sync/atomic"
	"testing"

	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/transport/faultproxy"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// site is a cluster, and the addresses at which workers reach it.
type site struct {
	*cluster.Cluster
	tcp, webSocket []string
	traps          *traps // nil if the workers connect directly
	frozen         atomic.Pointer[cluster.Node]
}

func (s *site) addrs(c *client) []string {
	if c.webSocket {
		return s.webSocket
	}
	return s.tcp
}

// startNode starts a single node.
func startNode(t *testing.T, flags ...string) *site {
	s := &site{webSocket: must(localcluster.FreeAddrs(1))}
	flags = append([]string{"--listen-ws", s.webSocket[0]}, flags...)
	s.Cluster = cluster.StartWith(t, localcluster.Config{Dir: t.TempDir(), Nodes: 1, Flags: flags})
	s.tcp = []string{s.Nodes[0].AMQP}
	return s
}

// startCluster starts three nodes behind proxies that recognize the client's commits. The nodes advertise their
// proxies, so no failover leads around them.
func startCluster(t *testing.T, c *client) *site {
	const nodes = 3
	proxies := must(localcluster.FreeAddrs(nodes))
	webSockets := must(localcluster.FreeAddrs(nodes))
	s := &site{tcp: proxies, webSocket: proxies, traps: new(traps)}
	s.Cluster = cluster.StartWith(t, localcluster.Config{Dir: t.TempDir(), Nodes: nodes, Wrap: func(id int) []string {
		return []string{"env", "ONCEMQ_LISTEN_WS=" + webSockets[id-1], "ONCEMQ_ADVERTISE=" + proxies[id-1]}
	}})
	for i, n := range s.Nodes {
		n.Proxy = &faultproxy.Proxy{Addr: proxies[i], Target: n.AMQP, NewFilter: func() faultproxy.Filter {
			return &filter{traps: s.traps, node: n, recognizer: c.newRecognizer()}
		}}
		if c.webSocket {
			n.Proxy.Target = webSockets[i]
		}
		s.Check(n.Proxy.Listen())
		t.Cleanup(n.Proxy.Close)
	}
	return s
}

// fault is what happens to one commit.
type fault struct {
	// atReply makes the fault wait for the commit's reply. cut drops the commit or that reply, and the connection.
	atReply, cut bool
	// act, if set, runs in the proxy's goroutine before the bytes go on. own is the worker's node.
	act func(own *cluster.Node)
}

// trap is a fault that waits for its commit.
type trap struct {
	fault
	skip   int // the commits that may still pass
	sprung atomic.Bool
}

// traps holds the trap that the connections of all proxies share.
type traps struct {
	mu      sync.Mutex // also guards all filters
	waiting *trap
}

func (t *traps) set(f fault, skip int) *trap {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.waiting = &trap{fault: f, skip: skip}
	return t.waiting
}

// filter springs traps on one connection.
type filter struct {
	traps      *traps
	node       *cluster.Node
	recognizer recognizer
	caught     *trap // waits for the reply to its commit
}

// Pass forwards b, unless a trap drops it.
func (f *filter) Pass(d faultproxy.Direction, b []byte) (forward []byte, cut bool) {
	f.traps.mu.Lock()
	defer f.traps.mu.Unlock()
	if d == faultproxy.ToClient {
		if f.recognizer.Reply(b) && f.caught != nil {
			return f.spring(b)
		}
		return b, false
	}
	t := f.traps.waiting
	if !f.recognizer.Commit(b) || t == nil {
		return b, false
	}
	if t.skip > 0 {
		t.skip--
		return b, false
	}
	f.caught = t
	f.traps.waiting = nil
	if t.atReply {
		return b, false
	}
	return f.spring(b)
}

func (f *filter) spring(b []byte) (forward []byte, cut bool) {
	t := f.caught
	f.caught = nil
	if t.act != nil {
		t.act(f.node)
	}
	t.sprung.Store(true)
	if t.cut {
		return nil, true
	}
	return b, false
}

// Closed passes a trap on to the next commit if the connection ended before the reply.
func (f *filter) Closed() {
	f.traps.mu.Lock()
	defer f.traps.mu.Unlock()
	if f.caught != nil {
		f.traps.waiting = f.caught
	}
}
