package amqp

import "github.com/oncemq/oncemq/internal/message"

// Begin starts a session on a channel (2.7.2). NewBegin returns one with the specification's defaults.
type Begin struct {
	// RemoteChannel is set in an answer, to the channel of the Begin that it answers.
	RemoteChannel message.Opt[uint16]
	// NextOutgoingID is the transfer-id of the next transfer. The windows count transfers.
	NextOutgoingID, IncomingWindow, OutgoingWindow uint32
	// HandleMax is the highest handle; 4294967295 is the default.
	HandleMax uint32
	// OfferedCapabilities and DesiredCapabilities are extensions, such as CapOncemqSession.
	OfferedCapabilities, DesiredCapabilities []message.Symbol
	// Properties are the session's properties, such as PropSession.
	Properties message.Map
}

// NewBegin returns a Begin with the default HandleMax.
func NewBegin() *Begin { return &Begin{HandleMax: DefaultHandleMax} }

func (*Begin) frameType() uint8 { return FrameAMQP }

// AppendAMQP implements [message.Composite].
func (x *Begin) AppendAMQP(dst []byte) []byte {
	w := openList(dst, codeBegin)
	w.OptUshort(x.RemoteChannel)
	w.Uint(x.NextOutgoingID)
	w.Uint(x.IncomingWindow)
	w.Uint(x.OutgoingWindow)
	w.UintOr(x.HandleMax, DefaultHandleMax)
	w.Syms(x.OfferedCapabilities)
	w.Syms(x.DesiredCapabilities)
	w.Map(x.Properties)
	return w.Close()
}

func (x *Begin) decode(r *reader) {
	l := r.OpenList("begin", 8)
	x.RemoteChannel = r.OptUshort(&l, "remote-channel")
	x.NextOutgoingID = r.NeedUint(&l, "next-outgoing-id")
	x.IncomingWindow = r.NeedUint(&l, "incoming-window")
	x.OutgoingWindow = r.NeedUint(&l, "outgoing-window")
	x.HandleMax = r.UintOr(&l, "handle-max", DefaultHandleMax)
	x.OfferedCapabilities = r.Syms(&l, "offered-capabilities")
	x.DesiredCapabilities = r.Syms(&l, "desired-capabilities")
	x.Properties = r.Map(&l, "properties")
	r.CloseList(&l)
}
