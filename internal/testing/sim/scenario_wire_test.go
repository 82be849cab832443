package sim

import (
	"bytes"
	"slices"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/cluster/peer"
)

// held is a frame between nodes that a scenario has intercepted.
type held struct {
	l      *link
	stream int
	frame  []byte
}

// carry delivers the frame, even if its connection has broken since. That can happen to a frame that the
// operating system has already buffered.
func (h *held) carry() {
	n := h.l.to
	h.l.w.after(h.l.w.knobs.nodeDelay[0], func() {
		n.run(n.incarnation, func() {
			_ = n.step.Receive(uint64(h.l.from.id), h.frame)
			n.kick()
		})
	})
}

// frame is the decoded content of a frame between nodes.
type frame struct {
	records []command.Record // commands that a gateway node forwards
	note    *peer.Note
	raft    bool // it is a raft message
}

// has reports whether the frame contains a command of that kind.
func (f *frame) has(kind command.Kind) bool {
	return slices.ContainsFunc(f.records, func(r command.Record) bool {
		var d command.Decoder
		d.Reset(r.Body)
		for c := d.Next(); c != nil; c = d.Next() {
			if c.Header().Kind == kind {
				return true
			}
		}
		return false
	})
}

// reader decodes a frame as its receiver would.
type reader struct{ f frame }

func (r *reader) Raft(uint64, []byte) { r.f.raft = true }
func (r *reader) Records(_ uint64, x peer.Records) {
	for data := bytes.Clone(x.Data); len(data) > 0; {
		rec, rest, err := command.DecodeRecord(data)
		if err != nil {
			panic(err)
		}
		r.f.records, data = append(r.f.records, rec), rest
	}
}
func (r *reader) Note(_ uint64, n peer.Note) { r.f.note = &n }
func (r *reader) PeerUp(uint64)              {}
func (r *reader) PeerLost(uint64)            {}
func (r *reader) PeerGone(uint64, bool)      {}
func (r *reader) Removed(uint64)             {}

// onFrame calls f for every frame between nodes. If f returns true, the frame is held back.
func (s *stage) onFrame(f func(h *held, x *frame) bool) {
	s.cluster.sent = func(l *link, stream int, b []byte) bool {
		var r reader
		if err := peer.Deliver(&r, uint64(l.from.id), b); err != nil {
			s.stop("a frame from n%d to n%d: %v", l.from.id, l.to.id, err)
		}
		return f(&held{l, stream, b}, &r.f)
	}
}

// once calls f for the first frame from a node that contains a command of that kind. If f returns true, the
// frame is held back.
func (s *stage) once(from *node, kind command.Kind, f func(h *held) bool) {
	did := false
	s.onFrame(func(h *held, x *frame) bool {
		if did || h.l.from != from || !x.has(kind) {
			return false
		}
		did = true
		return f(h)
	})
}

// onEffect calls f once, when n has produced an effect of that kind and before its client learns of it.
func (s *stage) onEffect(n *node, kind command.EffectKind, f func()) {
	did := false
	s.cluster.handed = func(at *node, effects []command.Effect) {
		for i := range effects {
			if !did && at == n && effects[i].Kind == kind {
				did = true
				f()
			}
		}
	}
}

// soon calls f as soon as the current event has ended.
func (s *stage) soon(f func()) { s.after(0, f) }

const (
	ms     = time.Millisecond
	second = time.Second
)
