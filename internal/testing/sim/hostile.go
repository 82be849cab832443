package sim

import (
	"bytes"

	msgcodec "github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
)

// hostile is a client that sends corrupt frames or pure noise. Its node may do no more than close its
// connection (K14). It uses a queue of its own, because some of its frames are valid.
type hostile struct {
	*amqpClient
	queue   string
	snd     *engine.Link
	rcv     *engine.Link
	left    int  // connections still to make
	noise   bool // this connection sends only noise, so the node must close it
	written bool
	quit    bool
}

func (w *workload) newHostile(name, queue string, connections int) *hostile {
	h := &hostile{amqpClient: w.newAMQPClient(name), queue: queue, left: connections}
	h.event = h.moved
	h.reset = h.forget
	h.ended = h.gone
	h.spoil = h.spoiled
	h.forget()
	return h
}

func (h *hostile) forget() {
	h.snd = nil
	h.rcv = nil
	h.written = false
	h.noise = h.w.chance(25)
	h.patient = h.noise
	if h.left--; h.left <= 0 || h.w.windingDown {
		h.quit = true
	}
}

// spoiled returns the bytes to send in place of the engine's output.
func (h *hostile) spoiled(out []byte) []byte {
	rng := h.w.rng
	switch {
	case h.noise && h.written:
		return nil
	case h.noise:
		h.w.count("noise from a client")
		h.written = true
		out = make([]byte, 8+rng.IntN(200))
		for i := range out {
			out[i] = byte(rng.Uint32())
		}
		out[0] = 'B' // no protocol header starts with this byte
		return out
	case !h.w.chance(20):
		return out
	}
	h.w.count("frames of a client spoiled")
	out = bytes.Clone(out)
	at := rng.IntN(len(out))
	switch rng.IntN(4) {
	case 0:
		out[at] ^= 1 << rng.IntN(8)
	case 1:
		out[at] = byte(rng.Uint32())
	case 2:
		return append(out[:at:at], out[min(len(out), at+1+rng.IntN(8)):]...)
	default:
		return append(out, out[at:]...)
	}
	return out
}

func (h *hostile) moved(ev *engine.Event) {
	switch ev.Kind {
	case engine.SessionBegun:
		var err error
		if h.snd, err = h.sender("out", h.queue); err == nil {
			h.rcv, _ = h.receiver("in", h.queue)
		}
		h.think()
	case engine.Received:
		switch h.w.rng.IntN(3) {
		case 0:
			ev.Delivery.Dispose(&amqp.Accepted{}, h.w.chance(50))
		case 1:
			ev.Delivery.Dispose(&amqp.Released{}, h.w.chance(50))
		default: // keep the delivery unsettled
		}
	default:
	}
}

func (h *hostile) think() {
	h.soon(h.w.knobs.think, func() {
		switch {
		case h.w.windingDown || h.w.chance(5):
			h.hangUp()
			return
		case h.snd != nil && h.snd.Credit() > 0 && h.w.chance(60):
			h.w.ops++
			_, _ = h.snd.Send(engine.Transfer{
				Tag: []byte{byte(h.w.ops)}, Payload: [][]byte{msgcodec.AppendData(nil, []byte("x"))},
			})
		case h.rcv != nil:
			_ = h.rcv.SetCredit(uint32(h.w.rng.IntN(8)), h.w.chance(20))
		}
		h.think()
	})
}

// leave stops the client from reconnecting.
func (h *hostile) leave() { h.quit = true }

func (h *hostile) gone() bool { return h.a.dead || h.quit && h.conn == nil }

// over reports whether the last connection has ended. The client closes its connections itself, except one that
// sent noise. The node must close that one, unless the socket has failed or the node is frozen.
func (h *hostile) over() bool {
	s := h.a.sock
	return h.gone() || h.w.windingDown &&
		(h.conn == nil || s != nil && (s.up.lost || s.down.lost || s.node.lasting.frozen))
}

func (h *hostile) about() string { return h.a.name + " (hostile) has a connection" }
