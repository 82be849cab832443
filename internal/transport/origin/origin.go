// Package origin identifies the host that a connection comes from, for the listeners' limits on unauthenticated
// peers.
package origin

import "net"

// Of returns the key under which a peer counts for limits and lock-outs, and whether the peer is on this
// machine. The key is the IP address. For IPv6 it is the /64 network, because one machine can use all of its
// addresses.
func Of(peer net.Addr) (host string, loopback bool) {
	a, ok := peer.(*net.TCPAddr)
	if !ok {
		return peer.String(), false
	}
	if a.IP.IsLoopback() || a.IP.To4() != nil {
		return a.IP.String(), a.IP.IsLoopback()
	}
	return (&net.IPNet{IP: a.IP.Mask(net.CIDRMask(64, 128)), Mask: net.CIDRMask(64, 128)}).String(), false
}
