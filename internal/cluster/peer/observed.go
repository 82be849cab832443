package peer

import (
	"context"
	"errors"
	"net"
	"syscall"
)

// A restarted container keeps its DNS name but gets a new IP address, and caches serve the old one for a while. The
// container dials its peers at once, though. So a peer that announces a name is dialled first at the IP address from
// which it last connected. The handshake checks who answers there, as at any other address.

// observation is the address from which a peer has connected, with the port that it announces.
type observation struct {
	address string
	silent  bool // the last dial there got no answer, as happens if the peer is behind NAT
}

// observe records where an admitted connection came from.
func (n *Network) observe(peer uint64, announced string, remote net.Addr) {
	host, port, err := net.SplitHostPort(announced)
	from, ok := remote.(*net.TCPAddr)
	b := &n.book
	b.mu.Lock()
	defer b.mu.Unlock()
	if err != nil || !ok || net.ParseIP(host) != nil || n.config.Addresses[peer] != "" {
		delete(b.observed, peer)
	} else if address := net.JoinHostPort(from.IP.String(), port); b.observed[peer].address != address {
		b.observed[peer] = observation{address: address}
	}
}

// dialObserved dials a peer at its observed address. It returns errNoAddress if there is none to try. A silent
// address would delay every dial, so it is tried only as a last resort.
func (n *Network) dialObserved(ctx context.Context, peer uint64, what purpose, lastResort bool) (
	net.Conn, Identity, error,
) {
	b := &n.book
	b.mu.RLock()
	seen := b.observed[peer]
	b.mu.RUnlock()
	if seen.address == "" || (seen.silent && !lastResort) {
		return nil, Identity{}, errNoAddress
	}
	conn, identity, err := n.dialAt(ctx, seen.address, peer, what)
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.observed[peer] == seen {
		b.observed[peer] = observation{seen.address, isTimeout(err) || errors.Is(err, syscall.EHOSTUNREACH)}
	}
	return conn, identity, err
}
