package peer

import (
	"context"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"testing"
)

// byName starts nodes 1 and 2. Node 2 announces a DNS name, and node 1 dials with dial.
func byName(t *testing.T, dial func(address, actual string) (net.Conn, error)) map[uint64]*node {
	t.Helper()
	return moving(t, 2, nil, func(id uint64, now map[uint64]net.Listener, c *Config) {
		actual := now[2].Addr().String()
		_, port, _ := net.SplitHostPort(actual)
		c.Members.Addresses[2] = "mq2.invalid:" + port
		if id == 2 {
			c.Address = c.Members.Addresses[2]
		} else {
			c.Dial = func(_ context.Context, address string) (net.Conn, error) { return dial(address, actual) }
		}
	})
}

func TestPeerWithAStaleNameIsDialledWhereItConnectedFrom(t *testing.T) {
	t.Parallel()
	var tries atomic.Int32
	waitAllConnected(t, byName(t, func(address, actual string) (net.Conn, error) {
		if address != actual || tries.Add(1) == 1 { // one timeout must not rule the address out
			return nil, os.ErrDeadlineExceeded
		}
		return net.Dial("tcp", actual)
	}))
}

func TestObservedAddressBehindNATIsTriedOnce(t *testing.T) {
	t.Parallel()
	var tries atomic.Int32
	waitAllConnected(t, byName(t, func(address, actual string) (net.Conn, error) {
		if !strings.HasPrefix(address, "mq2") {
			tries.Add(1)
		} else if tries.Load() > 0 {
			return net.Dial("tcp", actual)
		}
		return nil, os.ErrDeadlineExceeded
	}))
	if n := tries.Load(); n != 1 {
		t.Errorf("%d dials waited for an address that does not work", n)
	}
}
