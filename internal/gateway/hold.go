package gateway

import (
	"maps"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// With when-full=hold, a producer is stopped by denying it credit. Credit that is in use cannot be taken back, so such
// a producer is paced: its credit and its unapplied sends together stay within a small window.

// pacing is the part of a producer that serves when-full=hold.
type pacing struct {
	// holder is the address that can hold the producer: its own, or for an anonymous producer the last such address that
	// it sent to. window is zero if the producer is not paced.
	holder command.Incarnation
	window command.HoldWindow
	// holders has all such addresses by name. It is nil unless the adapter names each message's address with Aim.
	holders map[string]command.Incarnation
	// unapplied counts its sends in the log. lastSize is the size in bytes of its latest message, 0 before the first.
	unapplied, lastSize int
	queued              bool // it is in inflow.paced
}

// anonymousWindow is an anonymous producer's first window if any policy holds producers: its addresses are not known.
var anonymousWindow = command.HoldWindow{Messages: 4}

func (x *pacing) active() bool { return x.window != command.HoldWindow{} }

// heldByPolicy reports whether a full address holds the producer's next message.
func (p *Producer) heldByPolicy() bool {
	holder := p.pacing.holder
	if p.pacing.holders != nil {
		holder = p.pacing.holders[p.credit.aim]
	}
	return holder != 0 && p.c.log.Holds(holder)
}

// noteHolder remembers an address that can hold the producer.
func (p *Producer) noteHolder(address string, inc command.Incarnation) {
	holders := p.pacing.holders
	if holders == nil || holders[address] == inc {
		return
	}
	if len(holders) >= maxLookups {
		maps.DeleteFunc(holders, func(_ string, old command.Incarnation) bool { return !p.c.log.Holds(old) })
	}
	holders[address] = inc
}

// onApplied counts a send as applied, which frees a place in a paced producer's window.
func (p *Producer) onApplied(address string, e *command.Effect) {
	p.pacing.unapplied--
	if held, ok := e.Detail.(*command.SenderOpened); ok {
		p.adaptWindow(address, held.Incarnation, held.Window)
	} else if !p.pacing.active() {
		return
	} else if p.anonymous() {
		p.adaptWindow(address, 0, command.HoldWindow{})
	}
	p.Replenish()
}

// adaptWindow adapts an anonymous producer's window to the address of its latest message. Each message to an
// address that does not hold producers widens the window by one.
func (p *Producer) adaptWindow(address string, inc command.Incarnation, window command.HoldWindow) {
	switch x := &p.pacing; {
	case x.holders == nil && p.heldByPolicy(): // it stays held, whatever else was on its way
	case window != command.HoldWindow{}:
		x.holder, x.window = inc, window
		p.noteHolder(address, inc)
	case x.active():
		x.holder, x.window = 0, command.HoldWindow{Messages: uint32(p.windowSize() + 1)}
		if x.window.Messages >= producerCredit {
			x.window = command.HoldWindow{}
		}
	}
}

// windowSize is a paced producer's window in messages.
func (p *Producer) windowSize() int {
	n, x := producerCredit, &p.pacing
	if w := x.window.Messages; w != 0 {
		n = min(n, int(w))
	}
	switch w := x.window.Bytes; {
	case w == 0:
	case x.lastSize == 0:
		n = 1
	default:
		n = min(n, max(1, int(w)/max(p.credit.size, x.lastSize)))
	}
	return n
}

// pace schedules a paced producer's credit to be set in the next Flush, when all messages of a read are
// counted.
func (p *Producer) pace() {
	if !p.pacing.queued {
		p.pacing.queued = true
		p.c.in.paced = append(p.c.in.paced, p)
	}
}

// reviewPaced sets the credit of the producers that pace has noted.
func (in *inflow) reviewPaced() {
	for _, p := range in.paced {
		p.pacing.queued = false
		if !p.open || p.over || p.credit.starved || in.c.phase != phaseOpen {
			continue
		}
		size := p.windowSize()
		free := uint32(max(0, size-p.pacing.unapplied))
		switch {
		case p.lacksCapacity():
			p.stop()
		case p.port.Credit() > uint32(size):
			p.credit.given = free
			p.port.SetCredit(free)
		case free > 0:
			p.topUp(free)
		}
	}
	clear(in.paced)
	in.paced = in.paced[:0]
}

// onPolicies applies a change of policies to the producers that are already open.
func (in *inflow) onPolicies(e *command.Effect) {
	policies, ok := e.Detail.(*command.Policies)
	if !ok {
		return
	}
	in.forgetLookups(func(*lookup) bool { return true })
	for _, p := range inOrder(in.producers) {
		if !p.open || p.reserved() {
			continue
		}
		p.pacing.window = policies.Windows[p.pacing.holder]
		if p.anonymous() && !p.pacing.active() && policies.Holds {
			p.pacing.window = anonymousWindow
		}
		p.Replenish()
	}
}
