package amqp

import "github.com/oncemq/oncemq/internal/message"

// Flow updates the windows of a session and, with Handle set, the credit of a link (2.7.4).
type Flow struct {
	// NextIncomingID is unset until the peer's Begin has arrived.
	NextIncomingID message.Opt[uint32]
	// IncomingWindow and OutgoingWindow count transfers; NextOutgoingID is the id of the next transfer.
	IncomingWindow, NextOutgoingID, OutgoingWindow uint32
	// Handle identifies the link, and is unset if the Flow is only about the session. DeliveryCount, LinkCredit
	// and Available belong to the link, and count deliveries.
	Handle, DeliveryCount, LinkCredit, Available message.Opt[uint32]
	// Drain asks the sender to use up or return its credit. Echo asks for a Flow in reply.
	Drain, Echo bool
	// Properties are further link state, such as txn-id.
	Properties message.Map
}

func (*Flow) frameType() uint8 { return FrameAMQP }

// AppendAMQP implements [message.Composite].
func (x *Flow) AppendAMQP(dst []byte) []byte {
	w := openList(dst, codeFlow)
	w.OptUint(x.NextIncomingID)
	w.Uint(x.IncomingWindow)
	w.Uint(x.NextOutgoingID)
	w.Uint(x.OutgoingWindow)
	w.OptUint(x.Handle)
	w.OptUint(x.DeliveryCount)
	w.OptUint(x.LinkCredit)
	w.OptUint(x.Available)
	w.BoolOr(x.Drain, false)
	w.BoolOr(x.Echo, false)
	w.Map(x.Properties)
	return w.Close()
}

func (x *Flow) decode(r *reader) {
	l := r.OpenList("flow", 11)
	x.NextIncomingID = r.OptUint(&l, "next-incoming-id")
	x.IncomingWindow = r.NeedUint(&l, "incoming-window")
	x.NextOutgoingID = r.NeedUint(&l, "next-outgoing-id")
	x.OutgoingWindow = r.NeedUint(&l, "outgoing-window")
	x.Handle = r.OptUint(&l, "handle")
	x.DeliveryCount = r.OptUint(&l, "delivery-count")
	x.LinkCredit = r.OptUint(&l, "link-credit")
	x.Available = r.OptUint(&l, "available")
	x.Drain = r.BoolOr(&l, "drain", false)
	x.Echo = r.BoolOr(&l, "echo", false)
	x.Properties = r.Map(&l, "properties")
	r.CloseList(&l)
}
