package gateway

import (
	"maps"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// A transaction's sends reach the state only with its commit, but each send must be answered before that. An
// anonymous producer's first send to an address therefore waits for a lookup: a sender link that is opened and
// closed in one record and creates nothing. The lookup goes through the log, so its "not found" is never out of
// date. Its "found" may be, which is harmless: the commit checks every address again.

// maxLookups limits the addresses that a connection remembers.
const maxLookups = 1024

// lookup is such a query and, once it has succeeded, its remembered result.
type lookup struct {
	in      *inflow
	to      target
	pending bool
	waiting []pendingSend
	inc     command.Incarnation
	window  command.HoldWindow
	// autoDelete means that the address is deleted once it is empty and has no links.
	autoDelete bool
	// only is the one transaction for which the result is valid. It is set if the address can appear or vanish
	// without notice.
	only *Tx
}

// answerAfterLookup answers a send, at once if its address is known.
func (in *inflow) answerAfterLookup(s pendingSend, to target) {
	x := in.lookups[to]
	if x == nil || (x.only != nil && x.only != s.t) {
		x = in.lookUp(s.t, to)
	}
	if x.pending {
		x.waiting = append(x.waiting, s)
		return
	}
	x.accept(s)
}

// accept answers a send whose address was found.
func (x *lookup) accept(s pendingSend) {
	if x.autoDelete {
		s.t.pin(x.to.name)
	}
	s.p.adaptWindow(x.inc, x.window)
	s.accept()
}

func (in *inflow) lookUp(t *Tx, to target) *lookup {
	if in.lookups == nil || len(in.lookups) >= maxLookups {
		in.lookups = make(map[target]*lookup)
	}
	c, x := in.c, &lookup{in: in, to: to, pending: true, only: t}
	in.lookups[to] = x
	link := c.nextLink()
	c.records.add(&command.SenderOpen{
		Conn: c.id, Link: link, Name: "lookup", Address: to.proposed(), Routing: to.Routing,
		Request: c.expect(request{effect: command.EffectSenderOpened, answer: onLookup, receipt: x}),
	})
	c.records.add(&command.SenderEnd{Conn: c.id, Link: link, Closed: true})
	return x
}

// onLookup answers the sends that waited for a lookup.
func onLookup(r request, e *command.Effect) {
	x := r.receipt.(*lookup)
	no := explainMissing(e.Refusal, MissingService(x.to.name))
	switch detail := e.Detail.(type) {
	case *command.SenderOpened:
		x.inc = detail.Incarnation
		x.window = detail.Window
		x.autoDelete = detail.AutoDelete
		if !command.IsTemporary(x.to.name) {
			x.only = nil
		}
	case *command.AddressMissing:
		if x.to.create && command.IsTemporary(x.to.name) {
			no = nil // the commit drops the message
		} else if x.to.create {
			no = detail.Uncreatable
		}
	}
	waiting := x.waiting
	x.pending, x.waiting = false, nil
	if no != nil && x.in.lookups[x.to] == x {
		delete(x.in.lookups, x.to)
	}
	for _, s := range waiting {
		switch {
		case no == nil || no.Condition == command.CondLimit: // a limit concerns the lookup itself, so the commit decides
			x.accept(s)
			s.p.Replenish()
		case s.t.phase == txDeciding: // the address may be created before the commit is applied
			s.refusal = no
			s.t.unanswered = append(s.t.unanswered, s)
		default:
			s.fail(command.ReasonRefused, no)
		}
	}
}

// answerUnanswered answers the sends whose lookup failed after the decision was proposed.
func (t *Tx) answerUnanswered(committed bool) {
	for _, s := range t.unanswered {
		if committed {
			s.accept()
		} else {
			s.reject(s.refusal)
		}
	}
	t.unanswered = nil
}

// forgetLookups drops remembered results. A pending lookup still answers its sends.
func (in *inflow) forgetLookups(match func(*lookup) bool) {
	maps.DeleteFunc(in.lookups, func(_ target, x *lookup) bool { return match(x) })
}
