package peer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"strings"
	"sync"
)

// Members lists the nodes of the cluster, as far as this node knows them.
type Members struct {
	// Addresses holds each member's peer address by ID. An address that is not known is empty.
	Addresses map[uint64]string
	// Last is the highest ID ever assigned, or 0 if that is not known. A node with an ID up to Last that is not
	// in Addresses has been removed.
	Last uint64
}

// ErrRemoved means that a peer reports that this node was removed from the cluster. It wraps ErrRefused.
var ErrRemoved = fmt.Errorf("%w: this node was removed from the cluster", ErrRefused)

// errNoAddress means that a member's address is not known yet.
var errNoAddress = errors.New("its address isn't known yet")

// removedText is the prefix of the refusal that a removed node gets.
const removedText = "removed: "

// addressBook holds the known peers, their addresses and their links.
type addressBook struct {
	mu        sync.RWMutex
	links     map[uint64]*link  // guarded by mu
	members   Members           // guarded by mu
	announced map[uint64]string // addresses from hellos, or from hints that worked; guarded by mu
	run       func(l *link)     // starts a link; nil before Run; guarded by mu

	// hints holds addresses that have not been confirmed. hints[n][from] is the address that the node from has
	// reported for node n, and from is 0 for the operator. Guarded by mu.
	hints map[uint64]map[uint64]string
	// observed holds the addresses from which peers have connected. Guarded by mu.
	observed map[uint64]observation
}

// link returns the link to a peer, or nil.
func (n *Network) link(peer uint64) *link {
	n.book.mu.RLock()
	defer n.book.mu.RUnlock()
	return n.book.links[peer]
}

// address returns the address at which to dial a peer. The operator's setting takes precedence over what the
// peer has announced, and that over the replicated member list.
func (n *Network) address(peer uint64) (string, error) {
	n.book.mu.RLock()
	defer n.book.mu.RUnlock()
	for _, from := range []map[uint64]string{n.config.Addresses, n.book.announced, n.book.members.Addresses} {
		if a := from[peer]; a != "" {
			return a, nil
		}
	}
	return "", fmt.Errorf("node %d: %w", peer, errNoAddress)
}

// Addresses returns the members' peer addresses by ID, to be saved for the next start. Each comes from the
// latest SetMembers, or else from Config.Addresses, or is empty. The caller owns the map.
func (n *Network) Addresses() map[uint64]string {
	n.book.mu.RLock()
	defer n.book.mu.RUnlock()
	all := map[uint64]string{}
	for id, address := range n.book.members.Addresses {
		all[id] = cmp.Or(address, n.config.Addresses[id])
	}
	return all
}

// SetMembers updates the member list, and takes ownership of m. It dials new members, and closes all
// connections to and from removed ones. A member without an address keeps its previous one.
func (n *Network) SetMembers(m Members) {
	b := &n.book
	b.mu.Lock()
	if m.Last < b.members.Last {
		b.mu.Unlock()
		return // m comes from replayed entries, and is older than the current list
	}
	for id, address := range m.Addresses {
		if known := b.members.Addresses[id]; address == "" {
			m.Addresses[id] = known
		} else if address != known {
			delete(b.announced, id) // the new address is more recent than the announced one
		}
	}
	b.members = m
	for id := range m.Addresses {
		n.addLink(id)
	}
	var gone []*link
	for id, l := range b.links {
		if n.removed(id) {
			gone = append(gone, l)
			delete(b.links, id)
			delete(b.announced, id)
			delete(b.hints, id)
			delete(b.observed, id)
		}
	}
	b.mu.Unlock()
	for _, l := range gone {
		l.cancel()
		n.dropAccepted(l.peer)
	}
}

// removed reports whether a node was a member and no longer is. The caller holds n.book.mu.
func (n *Network) removed(id uint64) bool {
	_, member := n.book.members.Addresses[id]
	return !member && id <= n.book.members.Last
}

// addLink creates the link to a peer unless it exists. The caller holds n.book.mu.
func (n *Network) addLink(id uint64) {
	if id == n.config.Identity.Node || n.book.links[id] != nil {
		return
	}
	l := &link{net: n, peer: id, kick: make(chan struct{}, 1)}
	l.ctx, l.cancel = context.WithCancel(context.Background())
	n.book.links[id] = l
	if n.book.run != nil {
		n.book.run(l)
	}
}

// runLinks starts all links, including those that are added later, and runs them until ctx ends. Calling stop
// prevents further links from starting.
func (n *Network) runLinks(ctx context.Context, wg *sync.WaitGroup) (stop func()) {
	b := &n.book
	b.mu.Lock()
	defer b.mu.Unlock()
	b.run = func(l *link) {
		wg.Go(func() {
			defer context.AfterFunc(ctx, l.cancel)()
			select {
			case <-n.bootstrapped:
				l.run(l.ctx)
			case <-l.ctx.Done():
			}
		})
	}
	for _, l := range b.links {
		b.run(l)
	}
	return func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.run = func(*link) {}
	}
}

// checkMember decides whether a node of the same cluster may talk to this one. A node that is not known here
// yet is admitted, because it may be the leader from which this node has to learn about it.
func (n *Network) checkMember(h *hello) error {
	b := &n.book
	b.mu.Lock()
	defer b.mu.Unlock()
	id := h.identity.Node
	switch {
	case n.removed(id) && n.removed(n.config.Identity.Node):
		// Both nodes were removed, but the remaining members may not know that yet, and may need their votes to
		// find out. So only a member tells a removed node to exit.
		return fmt.Errorf("node %d was removed from the cluster, and so was node %d", id, n.config.Identity.Node)
	case n.removed(id):
		return fmt.Errorf("%snode %d was removed from the cluster; empty its directory and join again", removedText, id)
	case b.links[id] == nil && b.members.Last == 0:
		return fmt.Errorf("node %d isn't among the nodes %v; check --peers", id, h.identity.Voters)
	}
	n.addLink(id)
	return nil
}

// refusal converts the text of a refused handshake to an error.
func refusal(text string) error {
	switch {
	case text == errNotBootstrapped.Error():
		return errNotBootstrapped
	case text == errRecovering.Error():
		return errRecovering
	case strings.HasPrefix(text, removedText):
		return fmt.Errorf("%w: %s", ErrRemoved, strings.TrimPrefix(text, removedText))
	}
	return fmt.Errorf("%w: %s", ErrRefused, text)
}

// dropAccepted closes all connections that the given node has dialled.
func (n *Network) dropAccepted(node uint64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for conn, from := range n.accepted {
		if from == node {
			conn.Close()
		}
	}
}

// assignConn records which node an accepted connection belongs to. It closes the connection if that node has
// been removed since its hello was checked.
func (n *Network) assignConn(conn net.Conn, node uint64) {
	n.mu.Lock()
	if _, open := n.accepted[conn]; open {
		n.accepted[conn] = node
	}
	n.mu.Unlock()
	n.book.mu.RLock()
	defer n.book.mu.RUnlock()
	if n.removed(node) {
		conn.Close()
	}
}

// initBook fills the address book from the configuration, and creates a link to each node that it names.
func initBook(n *Network, config *Config) {
	n.book.links, n.book.announced = map[uint64]*link{}, map[uint64]string{}
	n.book.hints, n.book.observed = map[uint64]map[uint64]string{}, map[uint64]observation{}
	for id, address := range config.Hints {
		n.book.hints[id] = map[uint64]string{0: address}
	}
	n.book.members = Members{Addresses: maps.Clone(config.Members.Addresses), Last: config.Members.Last}
	for _, from := range []map[uint64]string{config.Addresses, config.Members.Addresses} {
		for id := range from {
			n.addLink(id)
		}
	}
}
