package replica

import (
	"bytes"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/oncemq/oncemq/internal/cluster/peer"
)

// peerHandler takes what peers send; its methods run on their readers' goroutines. What may
// be large goes through bounded, which holds its stream back.
type peerHandler struct {
	events *inbox[event]
	// queue and bounded take the events of frames. They need not wake the raft step: peer.Config.Drained does.
	queue   func(e ...event)
	bounded func(e event, bytes int)
}

// Raft implements peer.Handler.
func (h peerHandler) Raft(from uint64, message []byte) {
	m := newMessage()
	if err := (proto.UnmarshalOptions{Merge: true}).Unmarshal(message, m); err != nil || m.GetFrom() != from {
		return // the frame's checksum was right: another version's message
	}
	if len(m.Entries) > 0 {
		h.bounded(event{kind: evMessage, from: from, message: m}, len(message))
		return
	}
	h.queue(event{kind: evMessage, from: from, message: m})
}

// newMessage is a message to decode into. Each of its numbers is a pointer, which the decoder would allocate; raft reads one that is
// absent as 0.
func newMessage() *pb.Message {
	x := new(struct {
		pb.Message
		kind                                   pb.MessageType
		to, from, term, logTerm, index, commit uint64
	})
	x.Type, x.To, x.From, x.Term, x.LogTerm, x.Index, x.Commit = &x.kind, &x.to, &x.from, &x.term, &x.logTerm, &x.index, &x.commit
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
func (h peerHandler) PeerUp(p uint64) { h.events.put(event{kind: evUp, from: p}) }

// PeerLost implements peer.Handler.
func (h peerHandler) PeerLost(p uint64) { h.events.put(event{kind: evLost, from: p}) }

// PeerGone implements peer.Handler.
func (h peerHandler) PeerGone(p uint64, refused bool) {
	h.events.put(event{kind: evGone, from: p, refused: refused})
}

// Removed implements peer.Handler.
func (h peerHandler) Removed(p uint64) { h.events.put(event{kind: evRemoved, from: p}) }

// payload is a raft message, encoded by the peer's writer: nothing changes it once raft
// has handed it out.
type payload struct{ m *pb.Message }

// AppendTo implements peer.Payload.
func (p payload) AppendTo(dst []byte) []byte {
	out, err := proto.MarshalOptions{}.MarshalAppend(dst, p.m)
	if err != nil {
		panic("replica: encoding a raft message: " + err.Error())
	}
	return out
}

// Size implements peer.Payload.
func (p payload) Size() int {
	n := 64
	for _, e := range p.m.Entries {
		n += len(e.Data) + 16
	}
	return n
}
