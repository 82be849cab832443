package cluster

import (
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/transport/faultproxy"
)

// NewProxy starts a proxy in front of target, and closes it when the test ends.
func NewProxy(tb testing.TB, target string) *faultproxy.Proxy {
	tb.Helper()
	// With small socket buffers, a throttled link has a backlog of seconds rather than minutes.
	p := &faultproxy.Proxy{Addr: "127.0.0.1:0", Target: target, ReadBuffer: 64 << 10}
	if err := p.Listen(); err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(p.Close)
	return p
}

// StartWithPeerProxies is like StartWith, and puts a proxy on the way from each node to each other node.
func StartWithPeerProxies(tb testing.TB, cfg localcluster.Config) *Cluster {
	tb.Helper()
	proxies := map[[2]int]*faultproxy.Proxy{}
	cfg.Dial = func(from, to int, addr string) string {
		p := NewProxy(tb, addr)
		proxies[[2]int{from, to}] = p
		return p.Addr
	}
	c := StartWith(tb, cfg)
	c.peerProxies = proxies
	return c
}

// PeerProxy returns the proxy of the connections that one node opens to another. A node sends its Raft messages only
// on connections that it has opened.
func (c *Cluster) PeerProxy(from, to *Node) *faultproxy.Proxy {
	return c.peerProxies[[2]int{from.ID, to.ID}]
}

// Isolate silently stalls all traffic between n and the other nodes. Clients still reach n. The stalled bytes arrive
// when rejoin is called. The cluster must have peer proxies.
func (c *Cluster) Isolate(n *Node) (rejoin func()) {
	stall := func(on bool) {
		for _, other := range c.Others(n) {
			c.PeerProxy(n, other).SetBoth(faultproxy.Conditions{Stall: on})
			c.PeerProxy(other, n).SetBoth(faultproxy.Conditions{Stall: on})
		}
	}
	stall(true)
	return func() { stall(false) }
}

// WithClientProxies sets the Proxy of each node, and returns c.
func (c *Cluster) WithClientProxies() *Cluster {
	c.tb.Helper()
	for _, n := range c.Nodes {
		n.Proxy = NewProxy(c.tb, n.AMQP)
	}
	return c
}

// ProxyURLs returns the address list of the client proxies, starting at the node with index first.
func (c *Cluster) ProxyURLs(first int) string {
	var urls []string
	for i := range c.Nodes {
		urls = append(urls, "amqp://"+c.Nodes[(first+i)%len(c.Nodes)].Proxy.Addr)
	}
	return strings.Join(urls, ",")
}
