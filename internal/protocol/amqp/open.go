package amqp

import "github.com/oncemq/oncemq/internal/message"

// Open negotiates the connection (2.7.1). NewOpen returns one with the specification's defaults.
type Open struct {
	// ContainerID names the frame's sender; it is mandatory, but may be empty. Hostname is the name that the
	// client dialled, or empty.
	ContainerID, Hostname string
	// MaxFrameSize is the largest frame that the sender accepts, in bytes. The default is 4294967295.
	MaxFrameSize uint32
	// ChannelMax is the highest channel number; 65535 is the default.
	ChannelMax uint16
	// IdleTimeout is how long the sender tolerates silence before it closes the connection, in milliseconds.
	IdleTimeout message.Opt[uint32]
	// OutgoingLocales and IncomingLocales are in order of preference.
	OutgoingLocales, IncomingLocales []message.Symbol
	// OfferedCapabilities and DesiredCapabilities are extensions.
	OfferedCapabilities, DesiredCapabilities []message.Symbol
	// Properties describe the sender, for example with PropProduct.
	Properties message.Map
}

// Defaults of Open and Begin.
const (
	DefaultOpenMaxFrameSize uint32 = 4294967295
	DefaultChannelMax       uint16 = 65535
	DefaultHandleMax        uint32 = 4294967295
)

// NewOpen returns an Open with the specification's defaults.
func NewOpen(containerID string) *Open {
	return &Open{ContainerID: containerID, MaxFrameSize: DefaultOpenMaxFrameSize, ChannelMax: DefaultChannelMax}
}

func (*Open) frameType() uint8 { return FrameAMQP }

// AppendAMQP implements [message.Composite].
func (x *Open) AppendAMQP(dst []byte) []byte {
	w := openList(dst, codeOpen)
	w.NeedStr(x.ContainerID)
	w.Str(x.Hostname)
	w.UintOr(x.MaxFrameSize, DefaultOpenMaxFrameSize)
	w.UshortOr(x.ChannelMax, DefaultChannelMax)
	w.OptUint(x.IdleTimeout)
	w.Syms(x.OutgoingLocales)
	w.Syms(x.IncomingLocales)
	w.Syms(x.OfferedCapabilities)
	w.Syms(x.DesiredCapabilities)
	w.Map(x.Properties)
	return w.Close()
}

func (x *Open) decode(r *reader) {
	l := r.OpenList("open", 10)
	x.ContainerID = r.NeedStr(&l, "container-id")
	x.Hostname = r.Str(&l, "hostname")
	x.MaxFrameSize = r.UintOr(&l, "max-frame-size", DefaultOpenMaxFrameSize)
	x.ChannelMax = r.UshortOr(&l, "channel-max", DefaultChannelMax)
	x.IdleTimeout = r.OptUint(&l, "idle-time-out")
	x.OutgoingLocales = r.Syms(&l, "outgoing-locales")
	x.IncomingLocales = r.Syms(&l, "incoming-locales")
	x.OfferedCapabilities = r.Syms(&l, "offered-capabilities")
	x.DesiredCapabilities = r.Syms(&l, "desired-capabilities")
	x.Properties = r.Map(&l, "properties")
	r.CloseList(&l)
}
