package forming

import (
	"maps"
	"slices"
	"strings"
)

const (
	// maxCallers limits the statuses that Heard keeps for one round, and the outsiders that it remembers.
	maxCallers = 32
	// listenRounds is how many rounds a node that lists only itself waits before it creates a cluster. If it has had
	// one that has grown, the other members ask within that time.
	listenRounds = 25
)

// Heard records the status that came with an authentic request, for the next Step. That is how a node learns of
// members that it cannot dial, or that only a longer list has.
func (m *Machine) Heard(caller Status) {
	list := m.listOf(caller)
	x := list.named(caller.Name)
	if x == m.self || !list.has(m.self) {
		return
	}
	if len(m.callers) < maxCallers {
		m.callers[x.Peer] = caller
	}
	delete(m.outsiders, x.Name)
	if m.own.State == Empty && caller.State == Member && !m.list.has(x) && len(m.outsiders) < maxCallers {
		m.outsiders[x.Name] = true
	}
}

// Dialled records that a member of some cluster has taken this empty node for one of its peers. A member that has
// joined with a token needs neither a list nor the secret, so this is its only sign.
func (m *Machine) Dialled() { m.dialled = listenRounds }

// awaitOutsiders returns why an empty node must not create a cluster although all that it lists are empty, or "".
func (m *Machine) awaitOutsiders() string {
	switch {
	case len(m.outsiders) > 0:
		return "this node is listed by a cluster with members that its own list lacks (" +
			strings.Join(slices.Sorted(maps.Keys(m.outsiders)), ", ") +
			"); restart it with their list, or stop them and restart it to create a new cluster"
	case len(m.list) == 1 && m.dialled > 0:
		return "a member of an existing cluster keeps connecting to this empty node's address; " +
			"replace this node in that cluster, or stop its members to create a new one"
	case len(m.list) == 1 && m.rounds < listenRounds:
		return "this node is about to create a cluster, unless a member of an existing one asks for it"
	}
	return ""
}
