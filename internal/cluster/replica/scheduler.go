package replica

import (
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/buffer"
	"github.com/oncemq/oncemq/internal/cluster/fairqueue"
)

const (
	// quietBytes is how much a connection may have in the log without waiting for its turn.
	quietBytes = 16 << 10
	// partBytes leaves room for the Part command's own fields, so that a record stays below command.MaxPartBytes.
	partBytes = command.MaxPartBytes - 64
)

// scheduler decides when the bodies that connections propose become records. Those of a quiet connection do so at
// once. Busy connections take turns, and share a window (see [8.6] in internal/rules.md). Each connection's
// order stays. The zero value is ready.
type scheduler struct {
	flows  map[command.ConnID]*flow
	turns  fairqueue.Queue[*flow]
	window fairqueue.Window
	busy   fairqueue.Load // the records that have had a turn, and are not applied

	// The state joins one large body of a node at a time [5.2]. large holds the flows whose next body is large. Only
	// the first has turns, and offset is how much of its body has become parts.
	large      []*flow
	offset     int
	largeBytes int    // what is left of all large bodies
	commands   uint64 // counts the bodies that were split; each part carries its body's count as an ID

	// A body of no connection may open a client's next connection, which ends the previous one. So it must follow the
	// large bodies of the connections that closed before it, and no number of turns is sure to cover those. closing
	// holds such connections, and the bodies that wait for them, in the order of their arrival.
	closing []closingItem
}

// closingItem is either a closed connection that has bodies waiting, or a body of no connection.
type closingItem struct {
	closed *flow
	body   pendingRecord
}

// flow is the unapplied work of one connection.
type flow struct {
	conn         command.ConnID
	waiting      []pendingRecord
	waitingBytes int  // without large bodies
	inLog        int  // bytes
	busy         bool // it has needed a turn
}

// add takes a body. It returns true if that may enter the log at once. Otherwise next will return it, or its parts.
func (s *scheduler) add(r *pendingRecord) bool {
	conn := command.BodyConn(r.body)
	if conn == 0 && !r.large() {
		if s.turns.Len() == 0 {
			return true
		}
		s.closing = append(s.closing, closingItem{body: *r})
		s.releaseClosing()
		return false
	}
	f := s.flowOf(conn)
	r.flow = f
	if len(f.waiting) == 0 && f.inLog+r.cost <= quietBytes {
		f.inLog += r.cost
		return true
	}
	f.busy = true
	s.window.Busy(uint64(conn))
	f.waiting = append(f.waiting, *r)
	if r.large() {
		s.largeBytes += r.cost
	} else {
		f.waitingBytes += r.cost
		s.turns.Expect(f.waitingBytes)
	}
	if s.largeBytes > 0 && command.BodyHas(r.body, command.KindConnEnd) {
		s.closing = append(s.closing, closingItem{closed: f})
	}
	if len(f.waiting) == 1 {
		s.awaitTurn(f)
	}
	return false
}

// releaseClosing gives turns to the bodies of no connection that no longer wait for a closed one. They follow all work
// that waits, except the large bodies of open connections and what is behind those.
func (s *scheduler) releaseClosing() {
	for len(s.closing) > 0 {
		first := &s.closing[0]
		if first.closed == nil {
			s.turns.PushLast(&flow{waiting: []pendingRecord{first.body}})
		} else if len(first.closed.waiting) > 0 {
			return
		}
		*first = closingItem{}
		s.closing = s.closing[1:]
	}
}

func (s *scheduler) flowOf(conn command.ConnID) *flow {
	if s.flows == nil {
		s.flows = map[command.ConnID]*flow{}
	}
	f := s.flows[conn]
	if f == nil {
		f = &flow{conn: conn}
		s.flows[conn] = f
	}
	return f
}

// awaitTurn queues a flow for its first waiting body.
func (s *scheduler) awaitTurn(f *flow) {
	if first := &f.waiting[0]; !first.large() {
		s.turns.Push(f, first.cost)
		return
	}
	s.large = append(s.large, f)
	if len(s.large) == 1 {
		s.turns.Push(f, partBytes)
	}
}

// next returns the record whose turn it is. ok is false if none waits, or the window is full.
func (s *scheduler) next() (r pendingRecord, ok bool) {
	s.busy.Waiting = s.turns.Len() > 0
	if !s.busy.Waiting || s.busy.Bytes >= s.window.Size() {
		return r, false
	}
	f := s.turns.Pop()
	r = f.waiting[0]
	if r.large() {
		r = s.nextPart(f)
	} else {
		f.waitingBytes -= r.cost
		s.advance(f)
	}
	s.releaseClosing()
	f.inLog += r.cost
	r.hadTurn = true
	s.busy.Bytes += r.cost
	return r, true
}

// advance drops a flow's first waiting body.
func (s *scheduler) advance(f *flow) {
	f.waiting[0] = pendingRecord{}
	f.waiting = f.waiting[1:]
	if len(f.waiting) > 0 {
		s.awaitTurn(f)
	}
}

// nextPart cuts a part from the first waiting body of f.
func (s *scheduler) nextPart(f *flow) pendingRecord {
	whole := f.waiting[0]
	if s.offset == 0 {
		s.commands++
	}
	data := whole.body[s.offset:min(s.offset+partBytes, len(whole.body))]
	part := command.Part{Command: s.commands, Offset: uint64(s.offset), Data: data}
	s.offset += len(data)
	s.largeBytes -= len(data)
	part.Last = s.offset == len(whole.body)
	r := pendingRecord{body: command.Append(buffer.Get(len(data)+64), &part), cost: len(data), flow: f}
	if part.Last {
		buffer.Put(whole.body)
		r.done = whole.done
		s.offset = 0
		s.large = s.large[1:]
	}
	if len(s.large) > 0 {
		s.turns.Push(s.large[0], partBytes)
	}
	if part.Last {
		s.advance(f)
	}
	return r
}

// applied notes that a record has left the log.
func (s *scheduler) applied(r *pendingRecord) {
	if r.hadTurn {
		s.busy.Bytes -= r.cost
	}
	if f := r.flow; f != nil {
		if !f.busy && awaited(r.body) {
			s.window.Share(uint64(f.conn))
		}
		f.inLog -= r.cost
		if f.inLog == 0 && len(f.waiting) == 0 {
			delete(s.flows, f.conn)
		}
	}
}

// awaited reports whether a body has a command that a client waits for. A flood's consumers add only credit and
// acknowledgements.
func awaited(body []byte) bool {
	return command.BodyHas(body, command.KindSend, command.KindCommit, command.KindPrepare)
}

// reset forgets everything, and returns the bodies that were waiting.
func (s *scheduler) reset() (waiting []pendingRecord) {
	flows := s.large
	for s.turns.Len() > 0 {
		flows = append(flows, s.turns.Pop())
	}
	for _, f := range flows {
		waiting = append(waiting, f.waiting...)
		f.waiting = nil // one flow can be in both places
	}
	for _, item := range s.closing {
		if item.closed == nil {
			waiting = append(waiting, item.body)
		}
	}
	*s = scheduler{}
	return waiting
}
