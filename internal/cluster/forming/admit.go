package forming

import (
	"errors"
	"fmt"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
)

// ErrNoMajority refuses a join that the cluster cannot commit now.
var ErrNoMajority = errors.New("a majority of the cluster is not up")

// Admit decides whether an empty node, which advertises the address peer, gets a join token. It returns the member that
// the node replaces, or 0: the one with its name or, failing that, its address. The error is the refusal to send.
func (m *Machine) Admit(v View, joiner Status, peer string) (replace command.NodeID, err error) {
	switch {
	case !v.live:
		return 0, ErrNoMajority
	case m.own.State == Member && !m.Serves():
		return 0, errors.New("it serves no clients itself")
	case !m.list.mayGrow():
		return 0, errors.New("it lists only itself; give it the longer list")
	}
	var old state.MemberInfo
	for _, x := range v.Members {
		if !x.Leaving && (x.Name == joiner.Name || (old.ID == 0 && x.Addresses.Peer == peer)) {
			old = x
		}
	}
	// v0.4.0 sends no list.
	listed := m.list.has(Item{Name: joiner.Name, Peer: peer}) || m.list.has(parseList(joiner.List).named(joiner.Name))
	switch {
	case old.Up || v.connected(old.ID):
		return 0, fmt.Errorf("the member %s is still running, as node %d at %s", old.Name, old.ID, old.Addresses.Peer)
	case old.ID != 0 && old.Addresses.Peer != peer && !listed:
		return 0, fmt.Errorf("its member %s is at %s, and its list does not have the address %s",
			old.Name, old.Addresses.Peer, peer)
	}
	return old.ID, nil
}

// Site returns the site that this node asks to join. It is empty if the list names only one.
func (m *Machine) Site() string {
	if m.self.Site != "" {
		return m.self.Site
	}
	for _, x := range m.list {
		if x.Site != "" {
			return command.MainSite
		}
	}
	return ""
}
