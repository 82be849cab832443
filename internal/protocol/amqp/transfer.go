package amqp

import "github.com/oncemq/oncemq/internal/message"

// Transfer carries a message or a part of one; the payload follows it in its frame (2.7.5).
type Transfer struct {
	// Handle identifies the link.
	Handle uint32
	// DeliveryID and DeliveryTag are mandatory in the first transfer of a delivery. A nil tag is absent, which
	// differs from an empty one. The tag aliases the decoded bytes. The engine checks that it has at most 32
	// bytes.
	DeliveryID  message.Opt[uint32]
	DeliveryTag []byte
	// MessageFormat is 0 for standard AMQP messages.
	MessageFormat message.Opt[uint32]
	// Settled keeps its earlier value if it is unset in a later transfer of the delivery.
	Settled message.Opt[bool]
	// More means that the delivery continues in another transfer.
	More bool
	// ReceiverSettleMode overrides the link's for this delivery.
	ReceiverSettleMode message.Opt[ReceiverSettleMode]
	// State is the sender's state of the delivery, in particular *TransactionalState.
	State DeliveryState
	// Resume marks a delivery that is resumed on a reattached link. Aborted discards the delivery. Batchable
	// means that the peer may delay its answer.
	Resume, Aborted, Batchable bool
}

func (*Transfer) frameType() uint8 { return FrameAMQP }

// AppendAMQP implements [message.Composite].
func (x *Transfer) AppendAMQP(dst []byte) []byte {
	w := openList(dst, codeTransfer)
	w.Uint(x.Handle)
	w.OptUint(x.DeliveryID)
	w.Bin(x.DeliveryTag)
	w.OptUint(x.MessageFormat)
	w.OptBool(x.Settled)
	w.BoolOr(x.More, false)
	w.OptUbyte(message.Opt[uint8]{V: uint8(x.ReceiverSettleMode.V), Set: x.ReceiverSettleMode.Set})
	w.state(x.State)
	w.BoolOr(x.Resume, false)
	w.BoolOr(x.Aborted, false)
	w.BoolOr(x.Batchable, false)
	return w.Close()
}

func (x *Transfer) decode(r *reader) {
	l := r.OpenList("transfer", 11)
	x.Handle = r.NeedUint(&l, "handle")
	x.DeliveryID = r.OptUint(&l, "delivery-id")
	x.DeliveryTag = r.Bin(&l, "delivery-tag")
	x.MessageFormat = r.OptUint(&l, "message-format")
	x.Settled = r.OptBool(&l, "settled")
	x.More = r.BoolOr(&l, "more", false)
	mode := r.OptUbyte(&l, "rcv-settle-mode", 1)
	x.ReceiverSettleMode = message.Opt[ReceiverSettleMode]{V: ReceiverSettleMode(mode.V), Set: mode.Set}
	x.State = r.state(&l, "state")
	x.Resume = r.BoolOr(&l, "resume", false)
	x.Aborted = r.BoolOr(&l, "aborted", false)
	x.Batchable = r.BoolOr(&l, "batchable", false)
	r.CloseList(&l)
}
