package engine

import "github.com/oncemq/oncemq/internal/protocol/amqp"

// maxTag is the maximum length of a delivery-tag (2.8.7).
const maxTag = 32

// Delivery is an incoming or outgoing delivery on a link. All fields except Data are read-only.
type Delivery struct {
	// Data is for the caller's use.
	Data any

	// Link is the link that it was sent or received on.
	Link *Link
	// State is the last state that the peer sent, in a transfer or a disposition. LocalState is the last one
	// that we sent. Either may be nil. The values are never modified, so the caller may keep them.
	State, LocalState amqp.DeliveryState
	// Payload is the encoded message of an incoming delivery. Unless Owned is set, it aliases Input's buffer
	// and is valid only until the next Input.
	Payload []byte
	// ID is the delivery-id. An outgoing delivery has one once it is Started.
	ID uint32
	// Format is the message-format.
	Format uint32
	// Owned means that the caller may keep Payload. It is set for deliveries that arrived in several frames.
	Owned bool
	// Settled is set once either end has settled the delivery.
	Settled bool
	// Resume is set if the transfer resumes a delivery from an earlier attachment of the link (2.6.13).
	Resume bool
	// Second is set if the receiver settles only after the sender has (2.6.12). The link's mode or the
	// transfer's decides that.
	Second bool

	stage      stage
	listed     bool // it is in its session's table of unsettled deliveries
	tag        tagKey
	prev, next *Delivery // neighbours among the link's unsettled deliveries
	out        *outgoing // set until the last frame is encoded
	start, end uint64    // positions of its frames in the output stream (see Conn.Taken)
}

// stage is the progress of an outgoing delivery.
type stage uint8

const (
	stageIncoming stage = iota
	stageWaiting
	stageStarted
	stageAborting // aborted after its first frame; the aborting transfer is still to be sent
	stageSent
	stageDropped // abandoned; it may still be in the session's queue
)

// Tag returns the delivery-tag. The slice never changes, and the caller must not modify it.
func (d *Delivery) Tag() []byte { return d.tag.b[:d.tag.n] }

// setTag copies tag into d. It returns false if the tag is too long.
func (d *Delivery) setTag(tag []byte) bool {
	if len(tag) > maxTag {
		return false
	}
	d.tag.n = uint8(copy(d.tag.b[:], tag))
	return true
}

// Started reports whether the first frame has been encoded. From then on, the peer will learn of the delivery
// even if it is aborted.
func (d *Delivery) Started() bool { return d.end > 0 }

// Written reports whether TakeOutput has returned the first frame, so that the peer may have seen it.
func (d *Delivery) Written() bool { return d.end > 0 && d.start < d.Link.session.conn.taken }

// Sent reports whether the last frame has been encoded.
func (d *Delivery) Sent() bool { return d.stage == stageSent }

// End returns the position in the output stream at which the delivery's latest frame ends, or 0 until it is
// Started. A writer can compare it with the bytes that it has written; see Conn.Taken.
func (d *Delivery) End() uint64 { return d.end }

// Abort cancels an outgoing delivery. If the delivery is not yet Started, Abort withdraws it without the peer
// noticing, returns its credit, and returns true. If it is Started, Abort settles it, sends an aborting
// transfer, and returns false. If it is already Sent, Abort does nothing and returns false.
func (d *Delivery) Abort() (withdrawn bool) {
	switch d.stage {
	case stageWaiting:
		d.drop()
		d.Link.waiting--
		d.Link.session.queue.sweep()
		d.Link.unpark() // a parked delivery can use the credit
		d.Link.finishDrain()
		return true
	case stageStarted:
		d.stage = stageAborting
		d.Settled = true
		if d.listed {
			d.Link.unlist(d)
		}
		d.Link.session.addPending(-d.out.left)
		d.out.left, d.out.pieces = 0, nil
		d.Link.session.wake()
	case stageIncoming, stageAborting, stageSent, stageDropped:
	}
	return false
}

// drop abandons an outgoing delivery that has not been fully sent.
func (d *Delivery) drop() {
	d.Link.session.addPending(-d.out.left)
	d.Link.session.conn.recycle(d.out)
	d.out = nil
	d.stage = stageDropped
}
