package peer

import (
	"net"
	"testing"
)

// moving starts nodes that know each other's old addresses. Those in moved listen at a new address instead.
func moving(t *testing.T, size uint64, moved []uint64, change func(id uint64, now map[uint64]net.Listener, c *Config),
) map[uint64]*node {
	t.Helper()
	old, now := listeners(t, size), map[uint64]net.Listener{}
	var ids []uint64
	for id, l := range old {
		now[id], ids = l, append(ids, id)
	}
	for _, id := range moved {
		now[id] = listen(t, "")
	}
	for _, id := range moved {
		_ = old[id].Close()
	}
	nodes := map[uint64]*node{}
	for _, id := range ids {
		nodes[id] = start(t, identityOf(id), nil, func(c *Config) {
			c.Members, c.Listener, c.Address = members(size, old, ids...), now[id], now[id].Addr().String()
			if change != nil {
				change(id, now, c)
			}
		})
	}
	return nodes
}

func waitAllConnected(t *testing.T, nodes map[uint64]*node) {
	t.Helper()
	for id, n := range nodes {
		for other := range nodes {
			waitFor(t, func() bool { return other == id || n.Connected(other) })
		}
	}
}

func TestMovedNodesFindEachOtherThroughOneThatStayed(t *testing.T) {
	t.Parallel()
	nodes := moving(t, 5, []uint64{1, 2, 3, 4}, nil)
	waitAllConnected(t, nodes)
	for _, n := range nodes {
		n.stop()
		for len(n.events) > 0 {
			if e := <-n.events; e.what == "note" {
				t.Errorf("an address reached the handler: %v", e)
			}
		}
	}
}

func TestHintsOnOneNodeReuniteAClusterThatHasMoved(t *testing.T) {
	t.Parallel()
	waitAllConnected(t, moving(t, 3, []uint64{1, 2, 3}, func(id uint64, now map[uint64]net.Listener, c *Config) {
		if id == 1 {
			c.Hints = members(3, now, 2, 3).Addresses
		}
	}))
}

// A recovering node opens no streams, so it gets no address notes. The others have to dial it.
func TestRecoveringNodeThatMovedFindsAnotherThatMoved(t *testing.T) {
	t.Parallel()
	nodes := moving(t, 3, []uint64{1, 2}, func(id uint64, _ map[uint64]net.Listener, c *Config) {
		c.FetchOnly = id == 2
	})
	if _, err := nodes[2].Ask(t.Context(), 3); err != nil {
		t.Fatal(err)
	}
	waitFor(t, func() bool {
		_, err := nodes[2].Ask(t.Context(), 1)
		return err == nil
	})
}

func TestWrongHintsDoNoHarm(t *testing.T) {
	t.Parallel()
	waitAllConnected(t, moving(t, 3, []uint64{1, 2}, func(_ uint64, now map[uint64]net.Listener, c *Config) {
		third := now[3].Addr().String()
		c.Hints = map[uint64]string{1: third, 2: third, 9: third}
	}))
}

func TestHintsNeverOverrideAFixedAddress(t *testing.T) {
	t.Parallel()
	ls := listeners(t, 3)
	memberOf(t, 2, ls, members(2, ls, 1, 2))
	_ = ls[3].Close()
	a := start(t, identityOf(1), map[uint64]net.Listener{1: ls[1], 2: ls[3]}, func(c *Config) {
		c.Hints = members(2, ls, 2).Addresses
	})
	if _, err := a.Ask(t.Context(), 2); err == nil {
		t.Error("node 2 was reached at another address than the operator's")
	}
}
