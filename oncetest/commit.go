package oncetest

import (
	"sync"

	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/transport/faultproxy"
)

// trap drops one commit, or the reply to it.
type trap struct {
	dropReply bool
	done      chan struct{} // closed when the commit's connection has ended
}

// commitTraps holds the traps that wait for the next commits, oldest first.
type commitTraps struct {
	mu      sync.Mutex // also guards the fields of all filters
	waiting []*trap
}

func (t *commitTraps) add(dropReply bool) <-chan struct{} {
	t.mu.Lock()
	defer t.mu.Unlock()
	done := make(chan struct{})
	t.waiting = append(t.waiting, &trap{dropReply, done})
	return done
}

func (t *commitTraps) newFilter() faultproxy.Filter {
	return &commitFilter{traps: t, clientChannels: map[uint16]uint16{}}
}

// commitFilter follows the frames of one client connection, to find a commit and the reply to it.
type commitFilter struct {
	traps          *commitTraps
	first          byte              // the connection's first byte, which is "A" only for AMQP
	partial        [2][]byte         // the start of an incomplete frame, by direction
	clientChannels map[uint16]uint16 // the client's channel for each of the node's

	// trap is nil until a trap has caught a commit, which channel and delivery then identify.
	trap     *trap
	channel  uint16
	delivery uint32
}

// Pass forwards whole frames, up to one that a trap drops. Another protocol, such as STOMP, passes unread.
func (x *commitFilter) Pass(d faultproxy.Direction, b []byte) (forward []byte, cut bool) {
	x.traps.mu.Lock()
	defer x.traps.mu.Unlock()
	if x.first == 0 && len(b) > 0 {
		x.first = b[0]
	}
	if x.first != 'A' {
		return b, false
	}
	pending, end := append(x.partial[d], b...), 0
	for len(pending)-end >= amqp.EmptyFrameSize {
		size, _ := amqp.FrameSize(pending[end:], amqp.FrameLimits{})
		size = max(size, amqp.EmptyFrameSize) // eight bytes that start no frame are a protocol header
		if len(pending)-end < size {
			break
		}
		if x.drops(pending[end:end+size], d == faultproxy.ToServer) {
			return pending[:end], true
		}
		end += size
	}
	x.partial[d] = pending[end:]
	return pending[:end], false
}

// Closed reports the fault to the test that asked for it.
func (x *commitFilter) Closed() {
	if x.trap != nil {
		close(x.trap.done)
	}
}

// drops reports whether to cut the connection instead of forwarding the frame.
func (x *commitFilter) drops(frame []byte, toNode bool) bool {
	f, _, _ := amqp.DecodeFrame(frame, amqp.FrameLimits{}) // a malformed frame is for its receiver to refuse
	switch p := f.Body.(type) {
	case *amqp.Begin:
		if !toNode {
			x.clientChannels[f.Channel] = p.RemoteChannel.V
		}
	case *amqp.Transfer:
		if t := x.traps; toNode && x.trap == nil && len(t.waiting) > 0 && isCommit(f.Payload) {
			x.trap = t.waiting[0]
			x.channel = f.Channel
			x.delivery = p.DeliveryID.V
			t.waiting = t.waiting[1:]
			return !x.trap.dropReply
		}
	case *amqp.Disposition:
		return !toNode && x.trap != nil && p.Role == amqp.RoleReceiver && x.clientChannels[f.Channel] == x.channel &&
			p.First <= x.delivery && x.delivery <= max(p.First, p.Last.V)
	}
	return false
}

// isCommit reports whether a message is a Prepare, or a Discharge that commits.
func isCommit(message []byte) bool {
	s, err := msgcodec.ParseSections(message, msgcodec.Limits{})
	if err != nil || s.BodyKind != msgcodec.BodyValue {
		return false
	}
	switch v, _ := amqp.DecodeBody(&s, msgcodec.Limits{}); v := v.(type) {
	case *amqp.Discharge:
		return !v.Fail
	case *amqp.Prepare:
		return true
	}
	return false
}
