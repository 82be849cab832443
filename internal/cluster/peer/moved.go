package peer

import (
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"syscall"
)

// Two nodes that move at the same time know only each other's old address, and the state cannot tell them the
// new one before both can reach the leader. So every node passes on the addresses that it knows. The receiver
// keeps them as hints, and tries them only when the known address fails.

// addressNote returns a note that reports a node's address. It has the form of a commit note without an index.
// Older versions ignore such a note, whereas an unknown kind would make them close the stream.
func addressNote(node uint64, address string) Note {
	return Note{Kind: NoteCommit, Node: node, Data: []byte(address)}
}

// addressFilter is a Handler that diverts address notes to the Network.
type addressFilter struct {
	Handler
	net *Network
}

// Note implements Handler.
func (f addressFilter) Note(from uint64, note Note) {
	if note.Kind != NoteCommit || note.Index != 0 {
		f.Handler.Note(from, note)
	} else if len(note.Data) > 0 && len(note.Data) <= maxAddress {
		f.net.addHint(from, note.Node, string(note.Data))
	}
}

// addHint records the address that the node from reports for a peer. It replaces only that node's earlier hint,
// because the hint that arrives last may be the outdated one.
func (n *Network) addHint(from, peer uint64, address string) {
	b := &n.book
	b.mu.Lock()
	defer b.mu.Unlock()
	l := b.links[peer]
	if l == nil {
		return
	}
	if b.hints[peer] == nil {
		b.hints[peer] = map[uint64]string{}
	}
	b.hints[peer][from] = address
	l.wake()
}

// confirmAddress records a peer's address, from its own hello or from a successful dial. If the address is new,
// it tells the other nodes.
func (n *Network) confirmAddress(peer uint64, address string) {
	b := &n.book
	b.mu.Lock()
	changed := address != "" && b.links[peer] != nil && b.announced[peer] != address
	if changed {
		b.announced[peer] = address
		delete(b.hints, peer)
	}
	others := slices.Collect(maps.Keys(b.links))
	b.mu.Unlock()
	for _, to := range others {
		if changed && to != peer {
			n.SendNote(to, addressNote(peer, address))
		}
	}
}

// shareAddresses tells a peer whose streams have just opened where the other nodes are.
func (n *Network) shareAddresses(to uint64) {
	n.book.mu.RLock()
	known := map[uint64]string{}
	maps.Copy(known, n.book.members.Addresses)
	maps.Copy(known, n.book.announced)
	n.book.mu.RUnlock()
	for id, address := range known {
		if id != to && id != n.config.Identity.Node && address != "" {
			n.SendNote(to, addressNote(id, address))
		}
	}
}

// alternatives returns the hinted addresses of a peer, except the one that has just failed. It returns none if
// the operator has fixed the peer's address.
func (n *Network) alternatives(peer uint64, failed string) []string {
	if n.config.Addresses[peer] != "" {
		return nil
	}
	n.book.mu.RLock()
	defer n.book.mu.RUnlock()
	all := slices.Compact(slices.Sorted(maps.Values(n.book.hints[peer])))
	return slices.DeleteFunc(all, func(a string) bool { return a == "" || a == failed })
}

// reachedPeer reports whether a dial that ended with err has reached the intended node.
func reachedPeer(err error) bool {
	return err == nil || errors.Is(err, errNotBootstrapped) || errors.Is(err, errRecovering) || errors.Is(err, ErrRemoved)
}

// dialAndGreet connects to a peer at its observed address, its known one, or else a hinted one. It returns
// ECONNREFUSED only if the known address and every hinted one refused the connection, because callers take that error
// to mean that the peer's process is gone.
func (n *Network) dialAndGreet(ctx context.Context, peer uint64, what purpose) (conn net.Conn, identity Identity,
	err error,
) {
	if conn, identity, err = n.dialObserved(ctx, peer, what, false); reachedPeer(err) {
		return conn, identity, err
	}
	known, err := n.address(peer)
	if err == nil {
		if conn, identity, err = n.dialAt(ctx, known, peer, what); reachedPeer(err) {
			return conn, identity, err
		}
	}
	if !errors.Is(err, syscall.ECONNREFUSED) {
		if conn, identity, err := n.dialObserved(ctx, peer, what, true); reachedPeer(err) {
			return conn, identity, err
		}
	}
	for _, hint := range n.alternatives(peer, known) {
		conn, identity, hintErr := n.dialAt(ctx, hint, peer, what)
		if reachedPeer(hintErr) {
			n.config.Logger.Info("found a node at a new address", "event", "cluster.changed",
				"peer", peer, "address", hint, "before", known)
			n.confirmAddress(peer, hint)
			return conn, identity, hintErr
		}
		if errors.Is(err, syscall.ECONNREFUSED) {
			err = hintErr
		}
	}
	return nil, Identity{}, err
}
