//go:build !linux

package server

import (
	"net"
	"time"
)

// bindSocket listens at once on this system.
func bindSocket(address string, _ time.Duration) (net.Listener, error) {
	return net.Listen("tcp", address)
}

// setListening does nothing on this system. The server accepts the connections that it cannot serve, and closes
// them.
func setListening(*net.TCPListener, bool) error { return nil }

// closeFirst does nothing on this system.
func closeFirst(net.Listener) (release func()) { return func() {} }

// unacknowledged always returns 0 on this system, so only the idle timeout detects a dead peer.
func unacknowledged(net.Conn) int { return 0 }
