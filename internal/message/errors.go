package message

import "fmt"

// CondDecodeError is the condition of every DecodeError that this package returns.
const CondDecodeError Symbol = "amqp:decode-error"

// DecodeError reports malformed input. The caller should close the connection that sent it, with Condition as
// the reason.
type DecodeError struct {
	// Condition is CondDecodeError, or the protocol's framing error if a frame's header is wrong.
	Condition Symbol
	// Offset is the position in the input at which the error was detected.
	Offset int
	// What describes the problem and names the field. It never quotes the peer's bytes, so it is safe to log.
	What string
}

// Error returns the condition, the offset and the reason.
func (e *DecodeError) Error() string {
	return fmt.Sprintf("oncemq: %s at byte %d: %s", e.Condition, e.Offset, e.What)
}
