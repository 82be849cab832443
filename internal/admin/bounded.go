package admin

import (
	"context"
	"net"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/oncemq/oncemq/internal/transport/origin"
)

// bounded is a listener with so many connections at most: idle callers must not take the descriptors that the log needs. Where there is no room, the oldest
// connection goes over which nobody has authenticated, of the host that has most of those. So strangers push out each other.
type bounded struct {
	net.Listener
	most int

	mu   sync.Mutex
	open []*counted // the oldest first
}

// Accept implements net.Listener.
func (b *bounded) Accept() (net.Conn, error) {
	for {
		nc, err := b.Listener.Accept()
		if err != nil {
			return nil, err
		}
		c := &counted{Conn: nc, of: b}
		c.host, _ = origin.Of(nc.RemoteAddr())
		goes := b.add(c)
		if goes != nil {
			goes.Close()
		}
		if goes != c {
			return c, nil
		}
	}
}

// add says which connection has to go for c: none, another, or c itself.
func (b *bounded) add(c *counted) (goes *counted) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.open = append(b.open, c); len(b.open) <= b.most {
		return nil
	}
	strangers := map[string]int{}
	for _, x := range slices.Backward(b.open) {
		if x.known.Load() {
			continue
		}
		if strangers[x.host]++; goes == nil || strangers[x.host] >= strangers[goes.host] {
			goes = x
		}
	}
	return goes
}

// counted is a connection that makes room when it is closed.
type counted struct {
	net.Conn
	of    *bounded
	host  string
	known atomic.Bool
}

// Close implements net.Conn.
func (c *counted) Close() error {
	c.of.mu.Lock()
	c.of.open = slices.DeleteFunc(c.of.open, func(x *counted) bool { return x == c })
	c.of.mu.Unlock()
	return c.Conn.Close()
}

type connKey struct{}

// withConn is http.Server's ConnContext.
func withConn(ctx context.Context, c net.Conn) context.Context {
	if secure, ok := c.(*secureConn); ok {
		c = secure.tls.NetConn()
	}
	return context.WithValue(ctx, connKey{}, c)
}

// keepConn says that a request's connection is no stranger's.
func keepConn(ctx context.Context) {
	if c, ok := ctx.Value(connKey{}).(*counted); ok {
		c.known.Store(true)
	}
}
