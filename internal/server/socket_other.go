//go:build !linux

package server

import (
	"net"
	"time"
)

// bindSocket listens at once here.
func bindSocket(address string, _ time.Duration) (net.Listener, error) {
	return net.Listen("tcp", address)
}

// setListening does nothing here: the server accepts the connections that it cannot serve, and closes them.
func setListening(*net.TCPListener, bool) error { return nil }

// closeFirst does nothing here.
func closeFirst(net.Listener) (release func()) { return func() {} }

// unacknowledged can't be told here: the idle time-out decides.
func unacknowledged(net.Conn) int { return 0 }
