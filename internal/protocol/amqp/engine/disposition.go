package engine

import (
	"bytes"

	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// pendingDisposition is a disposition that is held back so that the next one can be merged into it. Any other
// frame flushes it first, which keeps the frames in the order of the calls. s is nil if none is pending.
type pendingDisposition struct {
	s           *Session
	role        amqp.Role
	first, last uint32
	settled     bool
	lazy        bool
	state       amqp.DeliveryState
}

// Dispose sends a disposition for an incoming or outgoing delivery. state may be nil; the engine keeps it, so
// the caller must not modify it. Dispositions of adjacent deliveries with equal states are merged into one
// frame. Dispose sends nothing and returns false if the delivery is already settled or not yet Started, its
// link is closed, or its session has ended.
func (d *Delivery) Dispose(state amqp.DeliveryState, settled bool) bool {
	return d.dispose(state, settled, false)
}

// DisposeLazily is Dispose for a disposition that the peer is not waiting for. See Conn.OnlyLazyOutput.
func (d *Delivery) DisposeLazily(state amqp.DeliveryState, settled bool) bool {
	return d.dispose(state, settled, true)
}

func (d *Delivery) dispose(state amqp.DeliveryState, settled, lazy bool) bool {
	l := d.Link
	s := l.session
	if !d.listed || !s.ready() {
		return false
	}
	if state != nil {
		d.LocalState = state
	}
	if settled {
		l.settle(d)
	}
	s.conn.dispose(s, l.role, d.ID, state, settled, lazy)
	return true
}

// dispose merges a disposition into the pending one, or else flushes that and takes its place.
func (c *Conn) dispose(s *Session, role amqp.Role, id uint32, state amqp.DeliveryState, settled, lazy bool) {
	p := &c.pending
	if p.s == s && p.role == role && p.settled == settled && id == p.last+1 && sameState(p.state, state) {
		p.last, p.lazy = id, p.lazy && lazy
		return
	}
	c.flushDisposition()
	*p = pendingDisposition{s: s, role: role, first: id, last: id, settled: settled, lazy: lazy, state: state}
}

// flushDisposition encodes the pending disposition.
func (c *Conn) flushDisposition() {
	p := &c.pending
	if p.s == nil {
		return
	}
	f := &c.frame.disposition
	*f = amqp.Disposition{Role: p.role, First: p.first, Settled: p.settled, State: p.state}
	if p.last != p.first {
		f.Last = message.Some(p.last)
	}
	start := c.out.Len()
	c.out.Bytes = amqp.AppendDisposition(c.out.Bytes, p.s.channel, f)
	if c.out.Len()-start > int(c.maxOut) {
		f.State = truncateState(p.state)
		c.out.Bytes = amqp.AppendDisposition(c.out.Bytes[:start], p.s.channel, f)
	}
	if p.lazy && start == c.lazyBytes {
		c.lazyBytes = c.out.Len()
	}
	*p = pendingDisposition{}
}

// truncateState returns state without the parts that may not fit into the smallest frame.
func truncateState(state amqp.DeliveryState) amqp.DeliveryState {
	switch x := state.(type) {
	case *amqp.Rejected:
		return &amqp.Rejected{Error: truncateError(x.Error)}
	case *amqp.Modified:
		return &amqp.Modified{DeliveryFailed: x.DeliveryFailed, UndeliverableHere: x.UndeliverableHere}
	case *amqp.TransactionalState:
		return &amqp.TransactionalState{TxnID: x.TxnID, Outcome: truncateState(x.Outcome)}
	}
	return state
}

// sameState reports whether a and b are equal. It returns false for states that are expensive to compare.
func sameState(a, b amqp.DeliveryState) bool {
	switch x := a.(type) {
	case nil:
		return b == nil
	case *amqp.Accepted:
		_, ok := b.(*amqp.Accepted)
		return ok
	case *amqp.Released:
		_, ok := b.(*amqp.Released)
		return ok
	case *amqp.TransactionalState:
		y, ok := b.(*amqp.TransactionalState)
		return ok && bytes.Equal(x.TxnID, y.TxnID) && sameState(x.Outcome, y.Outcome)
	}
	return false
}

// peerDisposition handles the peer's Disposition. It looks up a narrow range ID by ID. For a wide range it
// scans the unsettled deliveries instead, so that the peer cannot make it loop over billions of IDs. IDs that
// are not unsettled are ignored (checklist 65, 69).
func (s *Session) peerDisposition(p *amqp.Disposition) {
	last := p.Last.Or(p.First)
	if int32(last-p.First) < 0 {
		s.fail(amqp.ErrCondInvalidField, "a disposition whose last is below its first")
		return
	}
	s.checkLateDisposition(p)
	table, role := s.sent, amqp.RoleSender
	if p.Role == amqp.RoleSender {
		table, role = s.received, amqp.RoleReceiver
	}
	r := disposedRun{s: s, from: len(s.conn.runs), state: p.State, settled: p.Settled}
	if uint64(last-p.First) < uint64(len(table)) {
		for i, n := uint32(0), last-p.First; i <= n; i++ {
			if d := table[p.First+i]; d != nil {
				r.add(d)
			}
		}
		r.end()
		return
	}
	for i := 0; i < len(s.links); i++ {
		l := s.links[i]
		if l.role != role {
			continue
		}
		for d := l.first; d != nil; {
			next := d.next
			if d.ID-p.First <= last-p.First {
				r.add(d)
			}
			d = next
		}
		r.end()
		if i < len(s.links) && s.links[i] != l { // settling its last delivery has removed the detached link
			i--
		}
	}
}

// disposedRun collects consecutive deliveries of one link that a disposition changes, so that they share one
// event.
type disposedRun struct {
	s       *Session
	from    int // where the run starts in Conn.runs
	state   amqp.DeliveryState
	cloned  bool
	settled bool
}

func (r *disposedRun) add(d *Delivery) {
	if !r.settled && (r.state == nil || sameState(d.State, r.state)) {
		return // the disposition changes nothing
	}
	c := r.s.conn
	if n := len(c.runs); n > r.from && c.runs[n-1].Link != d.Link {
		r.end()
	}
	if !r.cloned {
		r.state, r.cloned = amqp.CloneState(r.state), true
	}
	if r.state != nil {
		d.State = r.state
	}
	if r.settled {
		d.Link.settle(d)
	}
	c.runs = append(c.runs, d)
}

// end emits the event for the deliveries collected so far.
func (r *disposedRun) end() {
	c := r.s.conn
	n := len(c.runs)
	if n == r.from {
		return
	}
	ds := c.runs[r.from:n:n]
	r.from = n
	ev := c.emit(Disposed)
	ev.Session = r.s
	ev.Link = ds[0].Link
	ev.Deliveries = ds
	ev.State = r.state
	ev.Settled = r.settled
}
