package peer

import (
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"syscall"
)

// Two nodes that move at the same time know only each other's old address, and the state cannot tell them the new one
// before both can reach the leader. So every node passes on the addresses that it knows. The receiver
// keeps them as hints, and tries them only when the known address fails.

// addressNote says that a node was found at an address. Older versions close a stream on an unknown kind of note, but
// ignore a commit note without an index, so that is its form.
func addressNote(node uint64, address string) Note {
	return Note{Kind: NoteCommit, Node: node, Data: []byte(address)}
}

// addressFilter is a Handler that keeps address notes for the Network.
type addressFilter struct {
	Handler
	net *Network
}

// Note implements Handler.
func (f addressFilter) Note(from uint64, note Note) {
	if note.Kind != NoteCommit || note.Index != 0 {
		f.Handler.Note(from, note)
	} else if len(note.Data) > 0 && len(note.Data) <= maxAddress {
		f.net.hinted(from, note.Node, string(note.Data))
	}
}

// hinted takes another node's word for where a peer is. It replaces only that node's earlier hint, because the one
// that comes last may be the one that is out of date.
func (n *Network) hinted(from, peer uint64, address string) {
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

// located notes where a peer is, by its own hello or by a dial that reached it, and tells the others if that is news.
func (n *Network) located(peer uint64, address string) {
	b := &n.book
	b.mu.Lock()
	news := address != "" && b.links[peer] != nil && b.heard[peer] != address
	if news {
		b.heard[peer] = address
		delete(b.hints, peer)
	}
	others := slices.Collect(maps.Keys(b.links))
	b.mu.Unlock()
	for _, to := range others {
		if news && to != peer {
			n.SendNote(to, addressNote(peer, address))
		}
	}
}

// shareAddresses tells a peer whose streams have just opened where the other nodes are.
func (n *Network) shareAddresses(to uint64) {
	n.book.mu.RLock()
	known := map[uint64]string{}
	maps.Copy(known, n.book.members.Addresses)
	maps.Copy(known, n.book.heard)
	n.book.mu.RUnlock()
	for id, address := range known {
		if id != to && id != n.config.Stamp.Node && address != "" {
			n.SendNote(to, addressNote(id, address))
		}
	}
}

// alternatives are the hinted addresses of a peer other than the one that has failed. A peer whose address the operator
// has fixed has none.
func (n *Network) alternatives(peer uint64, failed string) []string {
	if n.config.Addresses[peer] != "" {
		return nil
	}
	n.book.mu.RLock()
	defer n.book.mu.RUnlock()
	all := slices.Compact(slices.Sorted(maps.Values(n.book.hints[peer])))
	return slices.DeleteFunc(all, func(a string) bool { return a == "" || a == failed })
}

// answered reports whether a dial that ended with err has reached the right node.
func answered(err error) bool {
	return err == nil || errors.Is(err, errNotFounded) || errors.Is(err, errRecovering) || errors.Is(err, ErrRemoved)
}

// dialAndGreet connects to a peer at its known address, or else at a hinted one. The error is ECONNREFUSED, which
// others take for the end of the peer's process, only if every address was refused.
func (n *Network) dialAndGreet(ctx context.Context, peer uint64, what purpose) (conn net.Conn, stamp Stamp, err error) {
	known, err := n.address(peer)
	if err == nil {
		if conn, stamp, err = n.dialAt(ctx, known, peer, what); answered(err) {
			return conn, stamp, err
		}
	}
	for _, hint := range n.alternatives(peer, known) {
		conn, stamp, hintErr := n.dialAt(ctx, hint, peer, what)
		if answered(hintErr) {
			n.config.Logger.Info("found a node at a new address", "event", "cluster.changed",
				"peer", peer, "address", hint, "before", known)
			n.located(peer, hint)
			return conn, stamp, hintErr
		}
		if errors.Is(err, syscall.ECONNREFUSED) {
			err = hintErr
		}
	}
	return nil, Stamp{}, err
}
