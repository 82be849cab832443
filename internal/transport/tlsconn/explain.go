package tlsconn

import (
	"errors"
	"fmt"
	"net"
)

// Explain adds the likely cause to a client's handshake error if it is the alert with which an OncemQ port without TLS
// refuses TLS. It returns any other error, and nil, unchanged.
func Explain(err error) error {
	// Package tls does not export the type of a received alert.
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Error() == "remote error: tls: handshake failure" {
		return fmt.Errorf("%w (this port may not use TLS: check the port and the URL's scheme)", err)
	}
	return err
}
