package engine

import (
	"cmp"
	"time"

	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// Config holds the role and the limits of one end of a connection. A zero field selects its default.
type Config struct {
	// Server makes this end wait for the peer's protocol header, and pause input after the peer's Open until it
	// has sent its own.
	Server bool

	// ContainerID is used in an Open that has none, in particular the one that precedes a refusal.
	ContainerID string

	// MaxFrameSize is the largest frame that we accept or send, in bytes (default 1 MiB, at least 512).
	// MaxOpenSize is the limit for incoming frames up to the peer's Open (default 4 KiB for a server, 64 KiB
	// for a client).
	MaxFrameSize uint32
	MaxOpenSize  uint32

	// ChannelMax and HandleMax are the highest channel and handle that the peer may use (default 255 each).
	ChannelMax uint16
	HandleMax  uint32
	// MaxLinks limits the links that the peer has attached, in all sessions together. One more closes the
	// connection. Zero means no limit besides those two.
	MaxLinks int

	// IdleTimeout is how long the peer may be silent before the connection is closed. Half of it is announced
	// to the peer (2.4.5). Zero means no limit.
	IdleTimeout time.Duration

	// MaxMessageSize limits the payload of an incoming delivery, in bytes, on links that set no
	// max-message-size of their own (default 64 MiB). MaxPartialBytes limits the total size of the connection's
	// incomplete incoming deliveries (default twice MaxMessageSize). A link that takes larger messages raises it to
	// their size.
	MaxMessageSize  uint64
	MaxPartialBytes uint64

	// MaxUnsettled limits the unsettled deliveries of one link (default 10,000). At the limit, Link.Send fails,
	// and an incoming delivery detaches the link with amqp:resource-limit-exceeded.
	MaxUnsettled int
	// ExtraUnsettled is how many more a link may have if this end sends on it.
	ExtraUnsettled int

	// IncomingWindow is a session's incoming window, in transfer frames (default 2,048). It is reopened when
	// half of it is used.
	IncomingWindow uint32

	// OutputLimit is the size of the output buffer, in bytes, at which the engine stops encoding transfers
	// (default 256 KiB). Other frames never wait.
	OutputLimit int

	// MaxBacklog is the size of the output buffer, in bytes, at which a server stops consuming input (default 1
	// MiB). It limits the cost of a peer that sends requests but does not read. See Conn.InputPaused.
	MaxBacklog int

	// NextOutgoingID is a session's first transfer-id and delivery-id. InitialDeliveryCount is a sender link's
	// first delivery-count. Only tests of the wrap-around set them.
	NextOutgoingID       uint32
	InitialDeliveryCount uint32
}

// minIdleTimeout is the shortest idle-time-out that we accept from a peer (2.4.5).
const minIdleTimeout = 20 * time.Millisecond

// withDefaults returns c with the defaults filled in.
func (c Config) withDefaults() Config {
	c.MaxFrameSize = cmp.Or(c.MaxFrameSize, amqp.DefaultMaxFrameSize)
	c.MaxFrameSize = max(c.MaxFrameSize, amqp.MinMaxFrameSize)
	if c.Server {
		c.MaxOpenSize = cmp.Or(c.MaxOpenSize, 4<<10)
	} else {
		c.MaxOpenSize = cmp.Or(c.MaxOpenSize, 64<<10)
	}
	c.HandleMax = cmp.Or(c.HandleMax, 255)
	c.IncomingWindow = cmp.Or(c.IncomingWindow, 2048)
	c.ChannelMax = cmp.Or(c.ChannelMax, 255)
	c.MaxMessageSize = cmp.Or(c.MaxMessageSize, 64<<20)
	c.MaxPartialBytes = cmp.Or(c.MaxPartialBytes, 2*c.MaxMessageSize)
	c.MaxUnsettled = cmp.Or(c.MaxUnsettled, 10_000)
	c.MaxBacklog = cmp.Or(c.MaxBacklog, 1<<20)
	c.OutputLimit = cmp.Or(c.OutputLimit, 256<<10)
	return c
}
