//go:build !unix

package nowait

import "net"

// Writer takes no bytes on this system, so a writer goroutine sends everything.
type Writer struct{}

// NewWriter returns a Writer for a connection.
func NewWriter(net.Conn) Writer { return Writer{} }

// Write returns how many bytes the socket took at once.
func (*Writer) Write([]byte) int { return 0 }
