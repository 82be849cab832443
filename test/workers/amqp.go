package workers

import (
	"strings"

	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// URLs returns the address list for an AMQP client.
func URLs(addrs []string) string { return "amqp://" + strings.Join(addrs, ",") }

// NewAMQP returns a Recognizer for AMQP 1.0 over TCP.
func NewAMQP() Recognizer { return &amqpRecognizer{workerChannels: map[uint16]uint16{}} }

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
