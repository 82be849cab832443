//go:build !linux

package nowait

import "net"

// QuietReads returns nc on this system.
func QuietReads(nc net.Conn) net.Conn { return nc }

// SystemTimer returns a RuntimeTimer on this system.
func SystemTimer(fire func()) Timer { return RuntimeTimer(fire) }
