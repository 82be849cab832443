package amqp

import "github.com/oncemq/oncemq/internal/message"

// Frame types (2.3.1, 5.3.1).
const (
	FrameAMQP uint8 = 0
	FrameSASL uint8 = 1
)

// Performative is the body of a frame: *Open, *Begin, *Attach, *Flow, *Transfer, *Disposition, *Detach, *End or
// *Close, or in the SASL layer *SASLMechanisms, *SASLInit, *SASLChallenge, *SASLResponse or *SASLOutcome.
type Performative interface {
	message.Composite
	frameType() uint8
}

// Frame is a decoded frame.
type Frame struct {
	// Type is FrameAMQP or FrameSASL.
	Type uint8
	// Channel is the session's channel. SASL frames ignore it.
	Channel uint16
	// Body is nil in an empty frame, which is a heartbeat.
	Body Performative
	// Payload is the data that follows a transfer, and nil for other frames. It aliases the decoded bytes.
	Payload []byte
}

// NameOf returns a performative's name in the specification, such as "transfer", or "empty" for nil.
func NameOf(p Performative) string {
	switch p.(type) {
	case nil:
		return "empty"
	case *Open:
		return "open"
	case *Begin:
		return "begin"
	case *Attach:
		return "attach"
	case *Flow:
		return "flow"
	case *Transfer:
		return "transfer"
	case *Disposition:
		return "disposition"
	case *Detach:
		return "detach"
	case *End:
		return "end"
	case *Close:
		return "close"
	case *SASLMechanisms:
		return "sasl-mechanisms"
	case *SASLInit:
		return "sasl-init"
	case *SASLChallenge:
		return "sasl-challenge"
	case *SASLResponse:
		return "sasl-response"
	case *SASLOutcome:
		return "sasl-outcome"
	}
	return "unknown"
}
