package sim

import (
	"context"
	"errors"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/protocol"
	"github.com/oncemq/oncemq/internal/protocol/openwire/frontend"
)

// A real node waits this long for a fenced connection, and polls meanwhile.
const (
	fenceWait = time.Second
	fencePoll = 50 * time.Millisecond
)

var errFencing = errors.New("the fence has not finished")

// openwireHost is the protocol and the handshake of one OpenWire connection. A real node blocks the handshake while it
// fences the client's old connection. Here the step fails instead, and is repeated when the ledger is known.
type openwireHost struct {
	protocol.Protocol
	inner protocol.Handshake
	n     *node
	local uint64

	token   command.LedgerToken
	fencing bool
	ledger  *command.Ledger // nil until the fence has finished
}

// newOpenWireHost serves the connection that a node is accepting.
func newOpenWireHost(n *node) protocol.Protocol {
	h := &openwireHost{n: n, local: n.lastLocal}
	self := protocol.Member{ID: uint64(n.id), Self: true, Up: true}
	h.Protocol = frontend.New(frontend.Config{
		Cluster: protocol.Topology{Members: []protocol.Member{self}, Complete: true}, Fence: h.fence,
		Random: func(b []byte) {
			for i := range b {
				b[i] = byte(n.w.rng.Uint32())
			}
		},
	})
	return h
}

func (h *openwireHost) Handshake(ctx context.Context, login protocol.Login) protocol.Handshake {
	h.inner = h.Protocol.Handshake(ctx, login)
	return h
}

func (h *openwireHost) Codec(c *gateway.Conn) gateway.Codec { return h.inner.Codec(c) }

func (h *openwireHost) Step(ctx context.Context, input []byte) protocol.Step {
	if step := h.inner.Step(ctx, input); !h.fencing {
		return step
	}
	return protocol.Step{Status: protocol.NeedInput}
}

func (h *openwireHost) fence(_ context.Context, token command.LedgerToken) (command.Ledger, error) {
	if h.ledger != nil {
		return *h.ledger, nil
	}
	if !h.fencing {
		h.token, h.fencing = token, true
		h.after(0, h.begin)
	}
	return command.Ledger{}, errFencing
}

// after calls f later, unless the socket has closed by then.
func (h *openwireHost) after(d time.Duration, f func()) {
	h.n.after(d, func() {
		if h.n.conns[h.local] != nil {
			f()
			h.n.kick()
		}
	})
}

// proceed continues after a step that has succeeded, and otherwise starts again.
func (h *openwireHost) proceed(ok bool, next func()) {
	if ok {
		h.after(0, next)
	} else {
		h.after(fencePoll, h.begin)
	}
}

func (h *openwireHost) read() command.Ledger { return h.n.step.Machine().Ledger(h.token) }

func (h *openwireHost) begin() {
	h.n.step.Barrier(func(ok bool) { h.proceed(ok, h.ask) })
}

func (h *openwireHost) ask() {
	if h.read().Session.IsZero() {
		h.finish()
		return
	}
	h.request(command.FenceAsk, func() { h.watch(h.n.w.now + fenceWait) })
}

func (h *openwireHost) watch(until time.Duration) {
	switch {
	case !h.read().Pending:
		h.finish()
	case h.n.w.now < until:
		h.after(fencePoll, func() { h.watch(until) })
	default:
		h.n.w.count("OpenWire: a token ends a silent connection")
		h.request(command.FenceClose, h.finish)
	}
}

func (h *openwireHost) request(step command.FenceStep, next func()) {
	answered := func(_ command.Effect, err error) { h.proceed(err == nil, next) }
	if err := h.n.step.Request(&command.Fence{Session: h.read().Session, Step: step}, answered); err != nil {
		h.proceed(false, next)
	}
}

func (h *openwireHost) finish() {
	h.ledger, h.fencing = new(h.read()), false
	h.n.conns[h.local].take(nil)
}
