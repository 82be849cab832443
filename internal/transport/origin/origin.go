// Package origin says who a connection comes from, for all listeners' bounds on strangers.
package origin

import "net"

// Of is what counts as one peer for limits and lock-outs, and whether it is this machine: the address without its port; of IPv6
// the network of 64 bits, all of whose addresses one machine can have.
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
