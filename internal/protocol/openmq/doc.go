// Package openmq reads and writes the wire protocol of Open Message Queue: the port mapper's text, packets, and the
// Java streams in them. It converts message packets to and from [jms.Message]. Everything works in both directions, so
// it serves the adapter in package frontend and the clients of its tests.
//
// The package does no I/O and keeps no state. Input never causes a panic, or an allocation of a size that it merely
// declares. Java streams are parsed as data, and only for a fixed list of classes. Parsed values alias their input.
package openmq

import (
	"errors"
	"fmt"

	"github.com/oncemq/oncemq/internal/message/jms"
)

// ErrMalformed is wrapped by every error about bytes that break the protocol. The texts of these errors quote nothing
// that the peer wrote except numbers, so they are safe to log.
var ErrMalformed = errors.New("malformed Open MQ data")

// ErrTooLarge is wrapped by every error about a packet or message that exceeds a limit.
var ErrTooLarge = jms.ErrTooLarge

func malformed(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrMalformed, fmt.Sprintf(format, args...))
}
