package amqp

import "github.com/oncemq/oncemq/internal/message"

// MinMaxFrameSize is the smallest max-frame-size that a peer may announce. It also limits the frames before Open
// (2.4.1, 5.3).
const MinMaxFrameSize = 512

// DefaultMaxFrameSize applies if FrameLimits.MaxFrameSize is zero.
const DefaultMaxFrameSize = 1 << 20

// FrameLimits is the budget for decoding one frame. A zero field selects its default.
type FrameLimits struct {
	// MaxFrameSize is the size of the largest acceptable frame in bytes, including its header.
	MaxFrameSize uint32
	// Values limits the values in the performative.
	Values message.Limits
}

func (l FrameLimits) maxFrameSize() uint32 {
	if l.MaxFrameSize == 0 {
		return DefaultMaxFrameSize
	}
	return l.MaxFrameSize
}

// MaxClosedLinks limits the list [PropClosedLinks].
const MaxClosedLinks = 1024
