package replica

import (
	"bytes"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/oncemq/oncemq/internal/cluster/peer"
)

// peerHandler turns frames from peers into events for the Raft step (consensus.go). Its methods run on the
// goroutines that read from the peers. Frames that may be large are added with the function bounded, which
// blocks the reader while too much is queued.
type peerHandler struct {
	events *inbox[event]
	// queue and bounded add an event. They need not wake the Raft step, because the reader runs that step
	// through peer.Config.Drained when it has no more frames.
	queue   func(e ...event)
	bounded func(e event, bytes int)
}

// Raft implements peer.Handler.
func (h peerHandler) Raft(from uint64, message []byte) {
	m := newMessage()
	if err := (proto.UnmarshalOptions{Merge: true}).Unmarshal(message, m); err != nil || m.GetFrom() != from {
		return // drop it; the frame's checksum was valid, so this is not corruption but probably another version
	}
	if len(m.Entries) > 0 {
		h.bounded(event{kind: evMessage, from: from, message: m}, len(message))
		return
	}
	h.queue(event{kind: evMessage, from: from, message: m})
}

// newMessage returns a message to decode into. Its numeric fields are pointers, and allocating them together
// with the message saves the decoder one allocation for each. Raft treats an absent field as 0, so presetting
// them is safe.
func newMessage() *pb.Message {
	x := new(struct {
		pb.Message
		kind                                   pb.MessageType
		to, from, term, logTerm, index, commit uint64
	})
	x.Type = &x.kind
	x.To = &x.to
	x.From = &x.from
	x.Term = &x.term
	x.LogTerm = &x.logTerm
	x.Index = &x.index
	x.Commit = &x.commit
	return &x.Message
}

// Records implements peer.Handler.
func (h peerHandler) Records(from uint64, r peer.Records) {
	data := append([]byte(nil), r.Data...)
	h.bounded(event{kind: evRecords, from: from, term: r.Term, stream: r.Stream, data: data}, len(data))
}

// Note implements peer.Handler.
func (h peerHandler) Note(from uint64, n peer.Note) {
	n.Data = bytes.Clone(n.Data)
	h.queue(event{kind: evNote, from: from, note: n})
}

// PeerUp implements peer.Handler.
func (h peerHandler) PeerUp(p uint64) { h.events.put(event{kind: evPeerUp, from: p}) }

// PeerLost implements peer.Handler.
func (h peerHandler) PeerLost(p uint64) { h.events.put(event{kind: evPeerLost, from: p}) }

// PeerGone implements peer.Handler.
func (h peerHandler) PeerGone(p uint64, refused bool) {
	h.events.put(event{kind: evPeerGone, from: p, refused: refused})
}

// Removed implements peer.Handler.
func (h peerHandler) Removed(p uint64) { h.events.put(event{kind: evRemoved, from: p}) }

// payload wraps a Raft message so that it can be encoded later, on the goroutine that writes it. That is safe
// because Raft never modifies a message that it has released.
type payload struct{ m *pb.Message }

// AppendTo implements peer.Payload.
func (p payload) AppendTo(dst []byte) []byte {
	out, err := proto.MarshalOptions{}.MarshalAppend(dst, p.m)
	if err != nil {
		panic("replica: encoding a raft message: " + err.Error())
	}
	return out
}

// Size implements peer.Payload. It is an estimate: 64 bytes for the message and 16 for each entry, plus the
// data.
func (p payload) Size() int {
	n := 64
	for _, e := range p.m.Entries {
		n += len(e.Data) + 16
	}
	return n
}
