package message

import "fmt"

// CondDecodeError is the condition of every DecodeError that this package returns.
const CondDecodeError Symbol = "amqp:decode-error"

// DecodeError refuses bytes. The connection that they came from is to be closed with Condition.
type DecodeError struct {
	// Condition is CondDecodeError, or the protocol's framing error if a frame's header is wrong.
	Condition Symbol
	// Offset is the place in the decoded bytes where it was noticed.
	Offset int
	// What says what is wrong, with which field; it holds nothing of the peer's bytes, so that it can be logged.
	What string
}

// Error names the condition, the place and the reason.
func (e *DecodeError) Error() string {
	return fmt.Sprintf("oncemq: %s at byte %d: %s", e.Condition, e.Offset, e.What)
}
