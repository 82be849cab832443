package oncetest

import (
	"bufio"
	"io"

	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// trap is set for one commit.
type trap struct {
	reply  bool // it is the answer that is lost
	sprung chan struct{}
}

// watch is what has to be known of a client's connection to find the answer to a commit.
type watch struct {
	channels map[uint16]uint16 // the client's, by the node's
	trap     *trap             // that has caught the delivery on channel; nil: none
	channel  uint16
	delivery uint32
}

func (w *network) arm(reply bool) <-chan struct{} {
	w.mu.Lock()
	defer w.mu.Unlock()
	t := &trap{reply: reply, sprung: make(chan struct{})}
	w.traps = append(w.traps, t)
	return t.sprung
}

// readFrame reads one frame; or eight bytes that begin none, as a protocol header.
func readFrame(r *bufio.Reader) ([]byte, error) {
	head, err := r.Peek(amqp.EmptyFrameSize)
	if err != nil {
		return nil, err
	}
	size, _ := amqp.FrameSize(head, amqp.FrameLimits{})
	b := make([]byte, max(size, len(head)))
	_, err = io.ReadFull(r, b)
	return b, err
}

// drops says that the connection is to be cut in place of this frame. Called with mu held.
func (w *network) drops(x *watch, frame []byte, toNode bool) bool {
	f, _, _ := amqp.DecodeFrame(frame, amqp.FrameLimits{}) // what is no frame is its reader's affair
	switch p := f.Body.(type) {
	case *amqp.Begin:
		if x.channels == nil {
			x.channels = map[uint16]uint16{}
		}
		if !toNode {
			x.channels[f.Channel] = p.RemoteChannel.V
		}
	case *amqp.Transfer:
		if toNode && x.trap == nil && len(w.traps) > 0 && commits(f.Payload) {
			x.trap, x.channel, x.delivery, w.traps = w.traps[0], f.Channel, p.DeliveryID.V, w.traps[1:]
			return !x.trap.reply
		}
	case *amqp.Disposition:
		return !toNode && x.trap != nil && p.Role == amqp.RoleReceiver && x.channels[f.Channel] == x.channel &&
			p.First <= x.delivery && x.delivery <= max(p.First, p.Last.V)
	}
	return false
}

// commits says that a message is a discharge that doesn't fail, or a prepare.
func commits(message []byte) bool {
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
