package gateway

import (
	"cmp"
	"slices"
	"strings"
	"time"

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
	// unapplied counts its sends in the log. lastSize is the size in bytes of its latest message, 0 before the first.
	unapplied, lastSize int
	queued              bool // it is in inflow.paced
	announced           bool // what its HoldPort was last told
	// overfills has the full addresses to which routes have taken its messages. They hold it until pauseEnd.
	overfills []command.Overfill
	pauseEnd  time.Time
}

// The longest waits after a message that routes have taken to a full target. They must end, because the next message
// may go elsewhere, and its sender may be the worker that has to empty that target.
const (
	overfillPause = time.Second
	overfillHold  = 20 * time.Second // for Overfill.Holds; our clients' default time-out is longer
)

// anonymousWindow is an anonymous producer's first window if any policy holds producers: its addresses are not known.
var anonymousWindow = command.HoldWindow{Messages: 4}

func (x *pacing) active() bool { return x.window != command.HoldWindow{} }

// HeldByPolicy reports whether a full address holds the producer's next message.
func (p *Producer) HeldByPolicy() bool {
	if p.overfilling() && p.c.now.Before(p.pacing.pauseEnd) {
		return true
	}
	if p.credit.aimed {
		return p.c.log.HoldsAt(p.credit.aim)
	}
	return p.pacing.holder != 0 && p.c.log.Holds(p.pacing.holder)
}

// HoldPort is a ProducerPort that can tell a full address from other reasons to wait. A service needs that to
// recognize a caller that reads no replies.
type HoldPort interface {
	// SetHeld reports whether such an address holds the producer. New credit ends a hold without this call.
	SetHeld(held bool)
}

func (p *Producer) announceHold() {
	port, ok := p.port.(HoldPort)
	mayReply := command.IsTemporary(p.address) || (!p.anonymous() && len(p.s.consumers) > 0)
	if held := mayReply && p.HeldByPolicy(); ok && held != p.pacing.announced {
		p.pacing.announced = held
		port.SetHeld(held)
	}
}

// overfilling reports whether an earlier message to the same address has gone to a target that is still full. A
// session that consumes from that target is exempt, because slowing it would only keep the target full.
func (p *Producer) overfilling() bool {
	x := &p.pacing
	if len(x.overfills) == 0 {
		return false
	}
	x.overfills = slices.DeleteFunc(x.overfills, func(o command.Overfill) bool { return !p.c.log.HoldsAt(o.Full) })
	return slices.ContainsFunc(x.overfills, func(o command.Overfill) bool {
		sameAddress := !p.credit.aimed || o.Address == p.credit.aim || strings.HasSuffix(o.Address, "::"+p.credit.aim)
		return sameAddress && !p.s.consumesFrom(o.Full)
	})
}

func (s *Session) consumesFrom(address string) bool {
	for _, k := range s.consumers {
		if k.address == address && k.inState() {
			return true
		}
	}
	return false
}

// noteOverfills stops the producer if an answer says that one of its messages has gone to a full target.
func (p *Producer) noteOverfills(e *command.Effect) {
	all, _ := e.Detail.([]command.Overfill)
	pause := overfillPause
	for _, o := range all {
		if o.Target != p.inc {
			continue
		}
		if !slices.Contains(p.pacing.overfills, o) {
			p.pacing.overfills = append(p.pacing.overfills, o)
		}
		if o.Holds {
			pause = overfillHold
		}
		p.pacing.pauseEnd = p.c.now.Add(pause)
		if p.open && !p.over && p.HeldByPolicy() {
			p.stop()
		}
	}
}

// pacedSends has the producer of each paced send of a transaction. Those sends take their places in the windows while
// the decision is in the log, or a client that does not wait for its commits could fill an address without limit.
type pacedSends []*Producer

func (s pacedSends) onProposed() {
	for _, p := range s {
		p.pacing.unapplied++
	}
}

func (s pacedSends) onApplied(e *command.Effect) {
	for _, p := range s {
		p.pacing.unapplied--
		p.noteOverfills(e)
		p.Replenish()
	}
}

// onApplied counts a send as applied, which frees a place in a paced producer's window.
func (p *Producer) onApplied(e *command.Effect) {
	p.pacing.unapplied--
	p.noteOverfills(e)
	if held, ok := e.Detail.(*command.SenderOpened); ok {
		p.adaptWindow(held.Incarnation, held.Window)
	} else if !p.pacing.active() {
		return
	} else if p.anonymous() {
		p.adaptWindow(0, command.HoldWindow{})
	}
	p.Replenish()
}

// adaptWindow adapts an anonymous producer's window to the address of its latest message. It narrows at once, but
// widens only by one for each message, because the next may go to a smaller address again.
func (p *Producer) adaptWindow(inc command.Incarnation, window command.HoldWindow) {
	switch x := &p.pacing; {
	case !p.credit.aimed && p.HeldByPolicy(): // it stays held, whatever else was on its way
	case window != command.HoldWindow{}:
		x.holder, x.window = inc, atMost(window, uint32(p.windowSize()+1))
	case x.active():
		x.holder, x.window = 0, command.HoldWindow{Messages: uint32(p.windowSize() + 1)}
		if x.window.Messages >= producerCredit {
			x.window = command.HoldWindow{}
		}
	}
}

// atMost narrows a window to a number of messages.
func atMost(w command.HoldWindow, messages uint32) command.HoldWindow {
	w.Messages = min(cmp.Or(w.Messages, messages), messages)
	return w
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
		if p.overfilling() {
			size = 1
		}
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

// onPolicies applies a change of policies or routes to the producers that are already open.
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
		p.pacing.overfills = nil // its messages may go elsewhere now
		if window, changed := policies.Windows[p.pacing.holder]; changed || !policies.Holds {
			p.pacing.window = window
		}
		if p.anonymous() && policies.Holds {
			p.pacing.window = atMost(p.pacing.window, anonymousWindow.Messages)
		}
		p.Replenish()
	}
}
