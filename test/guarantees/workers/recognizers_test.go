package workers

import (
	"bytes"
	"encoding/binary"
	"math"

	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/core"
	"github.com/oncemq/oncemq/internal/protocol/openmq"
	"github.com/oncemq/oncemq/test/harness/clients"
)

// recognizer finds the commits in the bytes of one connection. It gets all bytes of both directions, in pieces of any
// size, and must not modify them. Calls do not overlap.
type recognizer interface {
	// Commit reads bytes from the worker, and reports whether they complete a request to commit.
	Commit(b []byte) bool
	// Reply reads bytes from the node, and reports whether they complete the reply to the latest commit.
	Reply(b []byte) bool
}

func newAMQP() recognizer   { return &amqpRecognizer{workerChannels: map[uint16]uint16{}} }
func newCore() recognizer   { return &packetRecognizer{next: nextCorePacket} }
func newOpenMQ() recognizer { return &packetRecognizer{next: nextOpenMQPacket} }

func newOpenWire() recognizer {
	var commit clients.OpenWireFrame
	return &packetRecognizer{next: func(b []byte) (size int, matches bool) {
		f := clients.NextOpenWireFrame(b)
		if f == nil {
			return 0, false
		}
		if f.IsCommit() {
			commit = bytes.Clone(f)
			return len(f), true
		}
		return len(f), commit != nil && f.Answers(commit)
	}}
}

type amqpRecognizer struct {
	fromWorker, fromNode frameReader
	workerChannels       map[uint16]uint16 // the worker's channel for each of the node's

	// While committing is set, channel and delivery identify the commit.
	committing bool
	channel    uint16
	delivery   uint32
}

// Commit looks for a discharge that does not roll back.
func (r *amqpRecognizer) Commit(b []byte) (found bool) {
	for _, f := range r.fromWorker.read(b) {
		if transfer, ok := f.Body.(*amqp.Transfer); ok && isCommit(f.Payload) {
			r.committing, r.channel, r.delivery, found = true, f.Channel, transfer.DeliveryID.V, true
		}
	}
	return found
}

// Reply looks for the disposition of that discharge.
func (r *amqpRecognizer) Reply(b []byte) (found bool) {
	for _, f := range r.fromNode.read(b) {
		switch p := f.Body.(type) {
		case *amqp.Begin:
			r.workerChannels[f.Channel] = p.RemoteChannel.V
		case *amqp.Disposition:
			if r.committing && p.Role == amqp.RoleReceiver && r.workerChannels[f.Channel] == r.channel &&
				p.First <= r.delivery && r.delivery <= max(p.First, p.Last.V) {
				r.committing, found = false, true
			}
		}
	}
	return found
}

func isCommit(payload []byte) bool {
	s, err := message.ParseSections(payload, message.Limits{})
	if err != nil || s.BodyKind != message.BodyValue {
		return false
	}
	body, _ := amqp.DecodeBody(&s, message.Limits{}) // any other body is no commit
	discharge, ok := body.(*amqp.Discharge)
	return ok && !discharge.Fail
}

// frameReader splits one direction of a connection into frames.
type frameReader struct{ pending []byte }

// read returns the frames that b completes. It skips protocol headers.
func (r *frameReader) read(b []byte) (frames []amqp.Frame) {
	r.pending = append(r.pending, b...)
	for len(r.pending) >= amqp.EmptyFrameSize {
		size, _ := amqp.FrameSize(r.pending, amqp.FrameLimits{})
		if size = max(size, amqp.EmptyFrameSize); len(r.pending) < size {
			break
		}
		if f, _, err := amqp.DecodeFrame(r.pending[:size], amqp.FrameLimits{}); err == nil {
			frames = append(frames, f)
		}
		r.pending = r.pending[size:]
	}
	return frames
}

// stompRecognizer finds COMMIT frames. Their reply is the next frame with a receipt.
type stompRecognizer struct {
	webSocket, upgraded bool
	// up has the worker's WebSocket bytes, and frames its STOMP bytes since its last commit.
	up, frames, down []byte
}

func (s *stompRecognizer) Commit(b []byte) (found bool) {
	if s.webSocket {
		b = s.unwrap(b)
	}
	s.frames = append(s.frames, b...)
	if found = bytes.Contains(s.frames, []byte("\x00COMMIT\n")); found {
		s.frames, s.down = nil, nil
	}
	return found
}

// unwrap returns the content of the WebSocket messages that b completes.
func (s *stompRecognizer) unwrap(b []byte) (content []byte) {
	s.up = append(s.up, b...)
	if _, rest, ok := bytes.Cut(s.up, []byte("\r\n\r\n")); ok && !s.upgraded {
		s.up, s.upgraded = rest, true
	}
	for s.upgraded {
		message, ok := s.nextMessage()
		if !ok {
			break
		}
		content = append(content, message...)
	}
	return content
}

// nextMessage unmasks the worker's next message, which has less than 64 KiB.
func (s *stompRecognizer) nextMessage() (message []byte, ok bool) {
	if len(s.up) < 6 {
		return nil, false
	}
	size, mask := int(s.up[1]&0x7f), 2
	if size == 126 {
		size, mask = int(binary.BigEndian.Uint16(s.up[2:])), 4
	}
	if len(s.up) < mask+4+size {
		return nil, false
	}
	for i, c := range s.up[mask+4:][:size] {
		message = append(message, c^s.up[mask+i%4])
	}
	s.up = s.up[mask+4+size:]
	return message, true
}

func (s *stompRecognizer) Reply(b []byte) bool {
	s.down = append(s.down, b...)
	return bytes.Contains(s.down, []byte("receipt-id:"))
}

// packetRecognizer serves the protocols in which a commit and its reply are one packet each.
type packetRecognizer struct {
	// next returns the size of the first packet, or 0 if it is incomplete, and whether it is one of those two.
	next     func(b []byte) (size int, matches bool)
	up, down []byte
}

func (p *packetRecognizer) Commit(b []byte) bool { return p.read(&p.up, b) }
func (p *packetRecognizer) Reply(b []byte) bool  { return p.read(&p.down, b) }

func (p *packetRecognizer) read(pending *[]byte, b []byte) (found bool) {
	*pending = append(*pending, b...)
	for {
		size, matches := p.next(*pending)
		if size == 0 {
			return found
		}
		found = found || matches
		*pending = (*pending)[size:]
	}
}

func nextCorePacket(b []byte) (size int, matches bool) {
	for _, greeting := range []string{"ARTEMIS", "HORNETQ"} {
		if bytes.HasPrefix(b, []byte(greeting)) {
			return len(greeting), false
		}
	}
	f, size, _ := core.ParseFrame(b, math.MaxInt32) // the size is 0 after an error
	return size, f.Type == core.TypeCommit || f.Type == core.TypeOK
}

func nextOpenMQPacket(b []byte) (size int, matches bool) {
	var p openmq.Packet
	size, err := openmq.PacketSize(b, math.MaxInt32)
	if err != nil || size == 0 || size > len(b) || p.ParseHeader(b[:size]) != nil {
		return 0, false // also on a connection to the port mapper
	}
	return size, p.Type == openmq.CommitTransaction || p.Type == openmq.CommitTransaction+1
}
