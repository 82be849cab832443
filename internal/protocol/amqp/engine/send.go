package engine

import (
	"slices"

	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// Transfer describes a delivery for Link.Send.
type Transfer struct {
	// Tag is the delivery-tag, of at most 32 bytes. It is copied.
	Tag []byte
	// Format is the message-format.
	Format uint32
	// Settled sends the delivery already settled. It applies only to links in the settle mode mixed.
	Settled bool
	// State is sent with the transfer: a transactional-state, or an outcome when resuming. The engine keeps it,
	// so do not modify it.
	State amqp.DeliveryState
	// Payload is the encoded message, in any number of pieces. The outer slice is copied. The pieces are
	// borrowed until the delivery is Sent or withdrawn, or its link, session or connection ends.
	Payload [][]byte
	// Resume resumes a delivery that is in both ends' unsettled maps (2.6.13). The payload is then usually
	// empty.
	Resume bool
	// Batchable tells the receiver that it may delay its disposition.
	Batchable bool
}

// outgoing holds what a delivery needs only until it is sent. It is recycled.
type outgoing struct {
	inline    [4][]byte
	pieces    [][]byte // the payload that is still to be sent
	left      int      // total length of pieces
	batchable bool
	next      *outgoing
}

// maxStateSize limits the size of a transfer's state, so that a frame of 512 bytes still has space for payload.
const maxStateSize = 256

// Send queues a delivery on a sender link, and uses one credit. It returns ErrNoCredit if there is none. The
// session's deliveries are sent in order, with one exception: if the receiver withdraws the credit of a queued
// delivery, that delivery waits and those of other links overtake it.
func (l *Link) Send(t Transfer) (*Delivery, error) {
	if err := l.checkSend(&t); err != nil {
		return nil, err
	}
	s := l.session
	d := &Delivery{
		Link: l, Format: t.Format, LocalState: t.State, Resume: t.Resume, Second: l.settleSecond,
		stage: stageWaiting,
	}
	d.setTag(t.Tag)
	switch l.mode {
	case amqp.SenderSettleSettled:
		d.Settled = true
	case amqp.SenderSettleMixed:
		d.Settled = t.Settled
	case amqp.SenderSettleUnsettled:
	}
	if !d.Settled && l.unsettled+l.waiting >= s.conn.cfg.MaxUnsettled+s.conn.cfg.ExtraUnsettled {
		return nil, ErrUnsettledFull
	}
	o := s.conn.newOutgoing()
	o.pieces = append(o.inline[:0], t.Payload...)
	o.batchable = t.Batchable
	for _, p := range t.Payload {
		o.left += len(p)
	}
	if l.maxSend > 0 && uint64(o.left) > l.maxSend {
		s.conn.recycle(o)
		return nil, ErrTooLarge
	}
	d.out = o
	s.addPending(o.left)
	l.waiting++
	s.queue.push(d)
	s.wake()
	return d, nil
}

// addPending adds n, which may be negative, to the counts of queued payload bytes.
func (s *Session) addPending(n int) {
	s.pendingBytes += n
	s.conn.pendingBytes += n
}

func (l *Link) checkSend(t *Transfer) error {
	s := l.session
	switch {
	case l.role != amqp.RoleSender:
		return ErrRole
	case s.conn.closeStarted():
		return ErrClosed
	case s.endStarted():
		return ErrEnded
	case l.detachIn || l.detachOut:
		return ErrDetached
	case l.attachIn == nil || !l.attachOut:
		return ErrNotAttached
	case l.Credit() == 0:
		return ErrNoCredit
	case len(t.Tag) > maxTag:
		return ErrTag
	}
	if t.State != nil && s.conn.maxOut < 4096 && stateSize(t.State) > maxStateSize {
		return ErrFrameTooLarge
	}
	return nil
}

// stateSize returns the encoded size of a transfer frame that has only state.
func stateSize(state amqp.DeliveryState) int {
	return len(amqp.AppendTransfer(nil, 0, &amqp.Transfer{State: state}, nil))
}

func (c *Conn) newOutgoing() *outgoing {
	o := c.free
	if o == nil {
		return &outgoing{}
	}
	c.free = o.next
	o.next = nil
	return o
}

func (c *Conn) recycle(o *outgoing) {
	*o = outgoing{next: c.free}
	c.free = o
}

// sendNext encodes frames of the first delivery that has credit. It returns false if the session is blocked or
// has nothing to send.
func (s *Session) sendNext() bool {
	d := s.queue.front()
	for d != nil && d.stage == stageWaiting && d.Link.credit == 0 {
		d.Link.park()
		d = s.queue.front()
	}
	if d == nil {
		return false
	}
	c, l := s.conn, d.Link
	for s.peerWindow > 0 && !s.endStarted() {
		s.sendFrame(d)
		if d.stage == stageSent || d.stage == stageDropped {
			s.queue.pop()
			l.sending = nil
			l.finishDrain()
			return true
		}
		if c.out.Len() >= c.cfg.OutputLimit {
			return true
		}
	}
	return false
}

// sendFrame encodes the next frame of d.
func (s *Session) sendFrame(d *Delivery) {
	c := s.conn
	l := d.Link
	o := d.out
	c.flushDisposition()
	t := &c.frame.transfer
	*t = amqp.Transfer{Handle: l.handle}
	if d.stage == stageWaiting {
		l.begin(d)
		t.DeliveryID = message.Some(d.ID)
		t.DeliveryTag = d.Tag()
		t.MessageFormat = message.Some(d.Format)
		t.Settled = message.Some(d.Settled)
		t.Resume, t.Batchable = d.Resume, o.batchable
		t.State = d.LocalState
		if t.DeliveryTag == nil {
			t.DeliveryTag = []byte{}
		}
	} else {
		if _, tx := d.LocalState.(*amqp.TransactionalState); tx {
			t.State = d.LocalState // every frame must name the transaction (4.4.2)
		}
		if d.Settled {
			// it may have been settled since, by a disposition that the peer could not apply to an incomplete
			// delivery
			t.Settled = message.Some(true)
		}
	}
	t.Aborted = d.stage == stageAborting
	s.peerWindow--
	s.nextOutgoingID++
	s.addPending(-o.left)
	c.out.Bytes = o.appendTo(c.out.Bytes, s.channel, t, c.maxOut)
	s.addPending(o.left)
	d.end = c.position()
	if o.left > 0 {
		return
	}
	c.recycle(o)
	d.out = nil
	if d.stage == stageAborting {
		d.stage = stageDropped
		return
	}
	d.stage = stageSent
}

// begin starts a queued delivery: it assigns the delivery-id, uses one credit, and lists the delivery as
// unsettled.
func (l *Link) begin(d *Delivery) {
	s := l.session
	d.ID = s.nextDeliveryID
	s.nextDeliveryID++
	d.start = s.conn.position()
	d.stage = stageStarted
	l.waiting--
	l.credit--
	l.deliveryCount++
	l.sending = d
	if !d.Settled {
		l.list(d)
	}
}

// appendTo encodes a frame with as much of the payload as fits, and removes that part from o.
func (o *outgoing) appendTo(dst []byte, channel uint16, t *amqp.Transfer, maxFrame uint32) []byte {
	if len(o.pieces) == 1 {
		var rest []byte
		dst, rest = amqp.AppendTransferPart(dst, channel, t, o.pieces[0], maxFrame)
		o.pieces[0] = rest
		o.left = len(rest)
		return dst
	}
	start := len(dst)
	dst = amqp.AppendTransfer(dst, channel, t, nil)
	if len(dst)-start+o.left > int(maxFrame) {
		t.More = true
		dst = amqp.AppendTransfer(dst[:start], channel, t, nil)
	}
	space := int(maxFrame) - (len(dst) - start)
	for space > 0 && o.left > 0 {
		p := o.pieces[0]
		n := min(space, len(p))
		dst = append(dst, p[:n]...)
		space -= n
		o.left -= n
		if n == len(p) {
			o.pieces = o.pieces[1:]
		} else {
			o.pieces[0] = p[n:]
		}
	}
	size := len(dst) - start
	dst[start] = byte(size >> 24)
	dst[start+1] = byte(size >> 16)
	dst[start+2] = byte(size >> 8)
	dst[start+3] = byte(size)
	return dst
}

// park takes the link's deliveries out of the session's queue after their credit was withdrawn, so that other
// links can overtake them. A link's queued deliveries are always older than its parked ones.
func (l *Link) park() {
	q := &l.session.queue
	kept := q.items[:0]
	var moved []*Delivery
	for _, d := range q.items[q.head:] {
		switch {
		case d.stage == stageDropped:
		case d.Link == l:
			moved = append(moved, d)
		default:
			kept = append(kept, d)
		}
	}
	clear(q.items[len(kept):])
	q.items = kept
	q.head = 0
	q.dropped = 0
	l.parked = append(moved, l.parked...)
}

// unpark moves as many parked deliveries back into the queue as there is credit for.
func (l *Link) unpark() {
	if len(l.parked) == 0 {
		return
	}
	l.parked = slices.DeleteFunc(l.parked, func(d *Delivery) bool { return d.stage != stageWaiting })
	queued := l.waiting - len(l.parked)
	n := min(max(int64(l.credit)-int64(queued), 0), int64(len(l.parked)))
	for _, d := range l.parked[:n] {
		l.session.queue.push(d)
	}
	l.parked = slices.Delete(l.parked, 0, int(n))
	l.session.wake()
}

// dropWaiting drops the link's deliveries that have not been fully sent.
func (l *Link) dropWaiting() {
	for _, d := range l.session.queue.items[l.session.queue.head:] {
		if d.Link == l && d.out != nil {
			d.drop()
		}
	}
	for _, d := range l.parked {
		if d.out != nil {
			d.drop()
		}
	}
	l.parked = nil
	l.waiting = 0
	l.sending = nil
}

// dropWaiting drops the session's deliveries that have not been fully sent.
func (s *Session) dropWaiting() {
	for _, l := range s.links {
		l.dropWaiting()
	}
	s.queue = queue{}
}
