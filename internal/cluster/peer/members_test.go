package peer

import (
	"context"
	"errors"
	"maps"
	"net"
	"strings"
	"testing"
)

// memberOf starts a node that knows its peers from the member list, not from the operator.
func memberOf(t *testing.T, node uint64, ls map[uint64]net.Listener, m Members) *memberNode {
	t.Helper()
	s := identityOf(node)
	return &memberNode{start(t, s, nil, func(c *Config) {
		c.Members, c.Listener, c.Address = m, ls[node], ls[node].Addr().String()
	})}
}

type memberNode struct{ *node }

func (n *memberNode) wait(t *testing.T, what string, from uint64) {
	t.Helper()
	n.want(t, event{what, from, ""})
}

func members(last uint64, ls map[uint64]net.Listener, ids ...uint64) Members {
	m := Members{Addresses: map[uint64]string{}, Last: last}
	for _, id := range ids {
		m.Addresses[id] = ls[id].Addr().String()
	}
	return m
}

func listeners(t *testing.T, n uint64) map[uint64]net.Listener {
	ls := map[uint64]net.Listener{}
	for id := uint64(1); id <= n; id++ {
		ls[id] = listen(t, "")
	}
	return ls
}

// An unknown node with a new ID is admitted, because it may be the leader. The others then dial it at the
// address that it announces.
func TestUnknownNewMemberIsAdmitted(t *testing.T) {
	ls := listeners(t, 3)
	a := memberOf(t, 1, ls, members(2, ls, 1))
	c := memberOf(t, 3, ls, members(3, ls, 1, 3))
	c.wait(t, "up", 1)
	a.wait(t, "up", 3)
	if !a.SendNote(3, Note{Kind: NoteSynced, Index: 7}) {
		t.Fatal("it takes nothing")
	}
	c.want(t, event{"note", 1, "5 7"})
	a.SetMembers(members(3, ls, 1, 3))
	if !a.Connected(3) {
		t.Error("the stream was lost when the node became known")
	}
}

// A node that does not know the highest assigned ID yet admits only the nodes that it knows.
func TestUnknownNodeIsRefusedWithoutAMemberList(t *testing.T) {
	ls := listeners(t, 3)
	memberOf(t, 1, ls, Members{Addresses: map[uint64]string{2: ls[2].Addr().String()}})
	c := memberOf(t, 3, ls, members(3, ls, 1, 3))
	if _, err := c.Ask(t.Context(), 1); !errors.Is(err, ErrRefused) || !strings.Contains(err.Error(), "isn't among the nodes") {
		t.Errorf("%v", err)
	}
}

// A removed node's streams are closed, it is told of its removal when it dials, and it is no longer dialled
// [8.2].
func TestRemovedMember(t *testing.T) {
	ls := listeners(t, 2)
	a, b := memberOf(t, 1, ls, members(2, ls, 1, 2)), memberOf(t, 2, ls, members(2, ls, 1, 2))
	a.wait(t, "up", 2)
	b.wait(t, "up", 1)
	a.SetMembers(members(2, ls, 1))
	b.wait(t, "lost", 1)
	b.wait(t, "removed", 1)
	if _, err := b.Ask(t.Context(), 1); !errors.Is(err, ErrRemoved) || !errors.Is(err, ErrRefused) || !strings.Contains(err.Error(), "node 2 was removed") {
		t.Errorf("%v", err)
	}
	if a.Connected(2) || a.SendNote(2, Note{Kind: NoteSynced}) {
		t.Error("the removed node is still a peer")
	}
	a.SetMembers(members(1, ls, 1, 2)) // older than the current list, so it is ignored
	if _, err := b.Ask(t.Context(), 1); !errors.Is(err, ErrRemoved) {
		t.Errorf("%v", err)
	}
}

// A removed node does not tell another removed node to exit. A member that does not know of the change yet may
// need both of their votes [8.2].
func TestRemovedTogether(t *testing.T) {
	ls := listeners(t, 3)
	memberOf(t, 1, ls, members(3, ls, 3))
	b := memberOf(t, 2, ls, members(3, ls, 1, 2, 3))
	if _, err := b.Ask(t.Context(), 1); !errors.Is(err, ErrRefused) || errors.Is(err, ErrRemoved) {
		t.Errorf("%v, want a refusal that doesn't end the node", err)
	}
}

// A member's new address is learned from its hello or from the member list. The operator's setting overrides
// both.
func TestAddressChanges(t *testing.T) {
	ls := listeners(t, 3)
	a := memberOf(t, 1, ls, Members{Addresses: map[uint64]string{2: "", 1: ls[1].Addr().String()}, Last: 2})
	if _, err := a.Ask(t.Context(), 2); !errors.Is(err, errNoAddress) {
		t.Fatalf("%v", err)
	}
	b := memberOf(t, 2, ls, members(2, ls, 1, 2))
	a.wait(t, "up", 2)
	b.wait(t, "up", 1) // a hello that is still in flight would bring the old address back
	b.stop()
	a.wait(t, "lost", 2)
	moved := map[uint64]net.Listener{1: ls[1], 2: ls[3]}
	a.SetMembers(members(2, moved, 1, 2))
	memberOf(t, 2, moved, Members{Addresses: map[uint64]string{1: ""}, Last: 2})
	a.wait(t, "up", 2)

	fixed := start(t, identityOf(1), map[uint64]net.Listener{2: ls[1]}, nil)
	fixed.SetMembers(members(2, ls, 1, 2))
	if got, err := fixed.address(2); err != nil || got != ls[1].Addr().String() {
		t.Errorf("%s, %v; the operator said %s", got, err, ls[1].Addr())
	}
}

// Members that are set before Run or after it has returned start no goroutine that outlives it.
func TestMembersAroundRun(t *testing.T) {
	ls := listeners(t, 2)
	r := &recorder{events: make(chan event, 100)}
	n := New(Config{Identity: identityOf(1), Listener: ls[1], Handler: r})
	n.SetMembers(members(2, ls, 1, 2))
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() { defer close(done); n.Run(ctx) }()
	memberOf(t, 2, ls, members(2, ls, 1, 2)).wait(t, "up", 1)
	r.want(t, event{"up", 2, ""})
	cancel()
	<-done
	n.SetMembers(members(9, ls, 1, 2))
}

// After a restart, replayed entries give member lists that lack addresses or members. They must not erase known
// addresses. Otherwise a removed node, which no peer dials, could never learn of its removal.
func TestReplayedMemberListsKeepKnownAddresses(t *testing.T) {
	ls := listeners(t, 3)
	memberOf(t, 1, ls, members(3, ls, 1))
	c := memberOf(t, 3, ls, members(3, ls, 1, 3))
	c.SetMembers(Members{Addresses: map[uint64]string{1: ""}, Last: 1})
	c.SetMembers(Members{Addresses: map[uint64]string{1: "", 3: ""}, Last: 3})
	if _, err := c.Ask(t.Context(), 1); !errors.Is(err, ErrRemoved) {
		t.Errorf("asking node 1: %v", err)
	}
	if got, want := c.Addresses(), members(3, ls, 1, 3).Addresses; !maps.Equal(got, want) {
		t.Errorf("addresses %v, want %v", got, want)
	}
}
