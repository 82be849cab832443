package frontend

import (
	"fmt"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/amqp"
	"github.com/oncemq/oncemq/internal/command"
	"github.com/oncemq/oncemq/internal/engine"
)

// The bounds of what an outcome may carry into the log ([3.9], command.Disposition).
const (
	maxReason      = 1024
	maxAnnotations = 4 << 10
)

const settledOutside = "one of its deliveries was settled outside the transaction"

// onDisposition takes a receiver's outcome for a run of deliveries.
func (c *Conn) onDisposition(k *consumer, ev *engine.Event) {
	if k.over && !k.closed {
		c.onStray(ev.State)
	}
	if k.over || k.presettled {
		return
	}
	if k.cursor != nil {
		c.passOver(k, ev)
		return
	}
	if ev.State != nil {
		state := ev.State
		if _, partly := state.(*amqp.Received); partly {
			if !ev.Settled {
				return
			}
			state = k.byDefault
		}
		c.settle(k, ev.Deliveries, state, ev.Settled)
		return
	}
	// Settled without a word: what the receiver said before holds, for each run of deliveries of which it said the same.
	for ds := ev.Deliveries; len(ds) > 0; {
		n := 1
		for n < len(ds) && sameWord(ds[n].State, ds[0].State) {
			n++
		}
		c.settle(k, ds[:n], c.meant(k, ds[0].State), ev.Settled)
		ds = ds[n:]
	}
}

// meant is the outcome that an earlier state stands for: the link's default where it is none (checklist 70), or where it was
// bound to a transaction that is over (T16).
func (c *Conn) meant(k *consumer, state amqp.DeliveryState) amqp.DeliveryState {
	switch x := state.(type) {
	case nil, *amqp.Received:
		return k.byDefault
	case *amqp.TransactionalState:
		if c.txOf(x.TxnID) == nil {
			return k.byDefault
		}
	}
	return state
}

func sameWord(a, b amqp.DeliveryState) bool {
	switch a.(type) {
	case nil:
		return b == nil
	case *amqp.Accepted:
		_, ok := b.(*amqp.Accepted)
		return ok
	}
	return a == b
}

func (c *Conn) settle(k *consumer, deliveries []*engine.Delivery, state amqp.DeliveryState, settled bool) {
	if tx, ok := state.(*amqp.TransactionalState); ok {
		c.settleInTx(k, deliveries, tx, settled)
		return
	}
	c.settlePlain(k, deliveries, state, settled)
}

// settlePlain puts one outcome for deliveries into the record: one command for all of them. Where the receiver hasn't settled
// yet, it is told once that is applied; on a resumable link the result stays until it settles [3.3].
func (c *Conn) settlePlain(k *consumer, deliveries []*engine.Delivery, state amqp.DeliveryState, settled bool) {
	disposition, err := dispositionOf(state)
	if err != nil {
		c.detach(k.link, *err)
		return
	}
	if disposition.Outcome == command.Released || disposition.Outcome == command.Modified {
		c.beforeReturn(k)
	}
	s := &c.scratch.settle
	*s = command.Settle{Conn: c.id, Link: k.num, Disposition: disposition, Refs: c.scratch.refs[:0]}
	var outs []*out
	var forget []command.DeliveryRef
	for _, d := range deliveries {
		o, ok := d.Data.(*out)
		switch {
		case !ok:
		case o.tx != nil && o.tx.phase != txDead:
			// A plain outcome for what a live transaction has: the transaction can't keep its word (T14).
			// One that is being decided has it as it was.
			if o.tx.phase != txDeciding {
				o.tx.conflict(settledOutside)
				o.tx.settles[o.place].Settled = o.tx.settles[o.place].Settled || settled
			}
		case o.settledOutside():
		case o.proposed:
			if settled && k.keeps {
				forget = append(forget, o.h.ref)
			}
		default:
			o.proposed = true
			s.Refs = append(s.Refs, o.h.ref)
			if !settled {
				outs = append(outs, o)
			}
		}
	}
	c.scratch.refs = s.Refs
	if len(s.Refs) > 0 {
		if len(outs) > 0 {
			s.Keep = k.keeps
			s.Request = c.expect(answer{kind: answerSettle, consumer: k, outs: outs})
		}
		c.gather(s)
		if disposition.Outcome != command.Accepted && len(outs) < len(s.Refs) {
			c.loosen()
		}
	}
	if len(forget) > 0 {
		c.gather(&command.Forget{Conn: c.id, Link: k.num, Refs: forget})
	}
	c.ready1(k) // it may have had too many unsettled
	c.touch(k)
}

// onSettled tells the receiver that its outcome is applied, or that the delivery had gone elsewhere.
func (c *Conn) onSettled(e *command.Effect) {
	a, ok := c.take(e.Request, answerSettle, answerFence, answerUnsubscribe)
	if !ok {
		return
	}
	k := a.consumer
	if a.kind == answerUnsubscribe {
		_ = k.link.Detach(true, nil)
		return
	}
	if a.kind == answerFence {
		c.confirmed = max(c.confirmed, k.drain.fence)
	}
	if a.kind == answerFence && k.cursor != nil {
		c.assured(k, true, a.drain)
		return
	}
	if a.kind == answerFence {
		k.drain.asked = false
		k.drain.owed = k.drain.on && e.Owed
		k.drain.sure = k.drain.on && !e.Owed && a.size == k.allows && a.drain == k.drain.turn
		k.confirmed = max(k.confirmed, a.size)
		c.touch(k)
		return
	}
	for _, o := range a.outs {
		if lost(e.Refs, o.h.ref) {
			o.d.Dispose(&amqp.Rejected{Error: refuse(amqp.ErrCondDeliveryLost,
				"the delivery was no longer held by this link, and its message has gone back to the queue")}, true)
			continue
		}
		o.d.Dispose(o.d.State, !k.keeps)
	}
	c.touch(k)
}

func lost(refs []command.DeliveryRef, ref command.DeliveryRef) bool {
	for _, r := range refs {
		if r == ref {
			return true
		}
	}
	return false
}

// dispositionOf is an outcome as it travels in commands.
func dispositionOf(state amqp.DeliveryState) (command.Disposition, *amqp.Error) {
	switch x := state.(type) {
	case *amqp.Accepted:
		return command.Disposition{Outcome: command.Accepted}, nil
	case *amqp.Released:
		return command.Disposition{Outcome: command.Released}, nil
	case *amqp.Rejected:
		d := command.Disposition{Outcome: command.Rejected}
		if x.Error != nil {
			d.Reason = string(x.Error.Condition)
			if x.Error.Description != "" {
				d.Reason = fmt.Sprintf("%s: %s", x.Error.Condition, x.Error.Description)
			}
			if len(d.Reason) > maxReason {
				d.Reason = strings.ToValidUTF8(d.Reason[:maxReason], "") // the cut may split a character
			}
		}
		return d, nil
	case *amqp.Modified:
		d := command.Disposition{Outcome: command.Modified, Failed: x.DeliveryFailed, UndeliverableHere: x.UndeliverableHere}
		// The story is the broker's alone: "oncemq dlq retry" sends a message where it says, with an operator's rights.
		story := func(p amqp.Pair) bool {
			return p.Key == amqp.Symbol(command.DeathAnnotation) || p.Key == command.DeathAnnotation
		}
		if own := slices.DeleteFunc(slices.Clone(x.MessageAnnotations), story); len(own) > 0 {
			d.Annotations = amqp.AppendValue(nil, own)
			if len(d.Annotations) > maxAnnotations {
				return d, refuse(amqp.ErrCondResourceLimitExceeded,
					"the annotations of a modified outcome may have at most 4 KiB")
			}
		}
		return d, nil
	}
	return command.Disposition{}, refuse(amqp.ErrCondNotAllowed,
		"this delivery state is not a valid outcome for a received message")
}
