package config

import (
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
)

// AdvertiseFlags is the unparsed form of Advertised.
type AdvertiseFlags struct {
	Name, Advertise, AdvertiseTLS, AdvertisePeer string
}

// Advertised is the name and the addresses that a node publishes to clients and peers [8.12]. An empty address
// means the listener's own.
type Advertised struct {
	// Name is the node's display name, of at most 64 bytes.
	Name string
	// AMQP, AMQPS and Peer are the host:port at which clients and other nodes reach the node. The host may be a
	// DNS name.
	AMQP, AMQPS, Peer string
}

// maxName is the longest name of a node, in bytes.
const maxName = 64

func (a *Advertised) parse(f AdvertiseFlags) (faults []error) {
	*a = Advertised{Name: f.Name, AMQP: f.Advertise, AMQPS: f.AdvertiseTLS, Peer: f.AdvertisePeer}
	if err := NodeName("name", f.Name); err != nil {
		faults = append(faults, err)
	}
	for _, x := range []struct{ flag, value string }{{"advertise", a.AMQP}, {"advertise-tls", a.AMQPS}, {"advertise-peer", a.Peer}} {
		if x.value == "" {
			continue
		}
		if err := Reachable(x.flag, x.value); err != nil {
			faults = append(faults, err)
		}
	}
	return faults
}

// NodeName validates a node's name, which may be empty.
func NodeName(flag, name string) error {
	if len(name) > maxName || strings.ContainsFunc(name, func(r rune) bool { return r <= ' ' || r > '~' || strings.ContainsRune("/,=", r) }) {
		return Fault(flag, name, "not a valid node name", fmt.Sprintf(
			"at most %d printable ASCII characters, without spaces, '/', ',' or '='", maxName))
	}
	return nil
}

// Reachable checks that addr is a host:port to which other machines can connect. The host may be a DNS name.
func Reachable(flag, addr string) error {
	const allowed = "a host name or IP address and a port, such as mq1.example.org:5671"
	host, port, err := net.SplitHostPort(addr)
	n, err2 := strconv.ParseUint(port, 10, 16)
	ip := net.ParseIP(host)
	switch {
	case errors.Join(err, err2) != nil || n == 0 || host == "" || len(addr) > 255:
		return Fault(flag, addr, "not host:port", allowed)
	case ip != nil && ip.IsUnspecified():
		return Fault(flag, addr, "others can't connect to it", allowed)
	case strings.ContainsFunc(host, func(r rune) bool { return r <= ' ' || r > '~' || strings.ContainsRune(`/,=@"`, r) }):
		return Fault(flag, addr, fmt.Sprintf("%q isn't a host", host), allowed)
	}
	return nil
}

// ReachableAt returns the address at which others reach a listener. That is the advertised address if there is
// one. Otherwise it is the listen address, which must then name one interface.
func ReachableAt(listenFlag, listen, advertiseFlag, advertise string) (string, error) {
	if advertise != "" {
		return advertise, Reachable(advertiseFlag, advertise)
	}
	if err := Reachable(listenFlag, listen); err != nil {
		return "", fmt.Errorf("%w; or set --%s to the address at which other nodes reach this one", err, advertiseFlag)
	}
	return listen, nil
}

// PeerListen validates the address of a peer listener with TLS.
func PeerListen(flag, addr string) error { return address(flag, addr) }
