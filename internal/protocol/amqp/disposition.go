package amqp

import "github.com/oncemq/oncemq/internal/message"

// Disposition tells the state of a range of deliveries (2.7.6).
type Disposition struct {
	// Role is the role of the peer that sends this frame: its deliveries are those of the links where it has that role.
	Role Role
	// First and Last are delivery-ids, both inclusive; an unset Last is First. The range may wrap or be absurd: the
	// engine checks it against what is unsettled.
	First uint32
	Last  message.Opt[uint32]
	// Settled says that the sender of this frame forgets the deliveries.
	Settled bool
	// State is nil where none is told.
	State DeliveryState
	// Batchable says that the answer may wait.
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
