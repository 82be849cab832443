package amqp

import "github.com/oncemq/oncemq/internal/message"

// Disposition reports the state of a range of deliveries (2.7.6).
type Disposition struct {
	// Role is the role of the frame's sender. The range refers to the links on which it has that role.
	Role Role
	// First and Last are an inclusive range of delivery-ids. Last defaults to First. The range may wrap around,
	// and is not validated here.
	First uint32
	Last  message.Opt[uint32]
	// Settled means that the frame's sender has forgotten the deliveries.
	Settled bool
	// State may be nil.
	State DeliveryState
	// Batchable means that the peer may delay its answer.
	Batchable bool
}

func (*Disposition) frameType() uint8 { return FrameAMQP }

// AppendAMQP implements [message.Composite].
func (x *Disposition) AppendAMQP(dst []byte) []byte {
	w := openList(dst, codeDisposition)
	w.Bool(bool(x.Role))
	w.Uint(x.First)
	w.OptUint(x.Last)
	w.BoolOr(x.Settled, false)
	w.state(x.State)
	w.BoolOr(x.Batchable, false)
	return w.Close()
}

func (x *Disposition) decode(r *reader) {
	l := r.OpenList("disposition", 6)
	x.Role = Role(r.NeedBool(&l, "role"))
	x.First = r.NeedUint(&l, "first")
	x.Last = r.OptUint(&l, "last")
	x.Settled = r.BoolOr(&l, "settled", false)
	x.State = r.state(&l, "state")
	x.Batchable = r.BoolOr(&l, "batchable", false)
	r.CloseList(&l)
}
