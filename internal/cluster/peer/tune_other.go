//go:build !linux

package peer

import "syscall"

// tune sets nothing on this system, where the write deadline ends a dead connection.
func tune(_, _ string, _ syscall.RawConn) error { return nil }
