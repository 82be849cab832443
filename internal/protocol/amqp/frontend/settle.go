package frontend

import (
	"fmt"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/forward"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
)

// onDisposition handles the client's disposition of some deliveries.
func (k *receiver) onDisposition(ev *engine.Event) {
	if k.gw.Aborted() {
		k.c.onStray(ev.State)
	}
	_, partly := ev.State.(*amqp.Received)
	switch {
	case k.gw.Done() || k.presettled:
	case k.browses:
		k.settleBrowsed(ev)
	case partly && !ev.Settled:
	case partly:
		k.settle(ev.Deliveries, k.byDefault, true)
	case ev.State != nil:
		k.settle(ev.Deliveries, ev.State, ev.Settled)
	default: // the disposition has no state, so each delivery keeps the one that the client gave it before
		for ds := ev.Deliveries; len(ds) > 0; {
			n := 1
			for n < len(ds) && sameState(ds[n].State, ds[0].State) {
				n++
			}
			k.settle(ds[:n], k.effectiveOutcome(ds[0].State), ev.Settled)
			ds = ds[n:]
		}
	}
}

// settleBrowsed settles a browser's deliveries, and ignores their outcomes.
func (k *receiver) settleBrowsed(ev *engine.Event) {
	if !ev.Settled {
		for _, d := range ev.Deliveries {
			d.Dispose(ev.State, true)
		}
	}
	_ = k.gw.Settle(nil, command.Disposition{}, true)
}

// effectiveOutcome returns the outcome for a delivery that is settled in its earlier state. That is the link's
// default if the state is not an outcome (conformance.md row 70), or belongs to a transaction that has ended
// (T16).
func (k *receiver) effectiveOutcome(state amqp.DeliveryState) amqp.DeliveryState {
	switch x := state.(type) {
	case nil, *amqp.Received:
		return k.byDefault
	case *amqp.TransactionalState:
		if k.c.txOf(x.TxnID) == nil {
			return k.byDefault
		}
	}
	return state
}

func sameState(a, b amqp.DeliveryState) bool {
	switch a.(type) {
	case nil:
		return b == nil
	case *amqp.Accepted:
		_, ok := b.(*amqp.Accepted)
		return ok
	}
	return a == b
}

func (k *receiver) settle(transfers []*engine.Delivery, state amqp.DeliveryState, settled bool) {
	deliveries := k.c.deliveries[:0]
	for _, t := range transfers {
		if d, ok := t.Data.(*gateway.Delivery); ok {
			deliveries = append(deliveries, d)
		}
	}
	var err *amqp.Error
	if inTx, ok := state.(*amqp.TransactionalState); ok {
		err = k.settleInTx(deliveries, inTx, settled)
	} else {
		var outcome command.Disposition
		if outcome, err = dispositionOf(state); err == nil {
			err = amqpError(k.gw.Settle(deliveries, outcome, settled))
		}
	}
	clear(deliveries)
	k.c.deliveries = deliveries
	if err != nil {
		k.fail(err)
	}
}

func (k *receiver) settleInTx(deliveries []*gateway.Delivery, x *amqp.TransactionalState, settled bool) *amqp.Error {
	t := k.c.txOf(x.TxnID)
	if t == nil && k.s.gw.Resumable() {
		// The client pipelined this after a declare that is being refused. That refusal tells it what happened.
		for i := 0; settled && i < len(deliveries); i++ {
			deliveries[i].Return()
		}
		return nil
	}
	if t == nil || (t.Deciding() && !settled) {
		return amqpError(gateway.UnknownTx())
	}
	chosen := x.Outcome
	if chosen == nil {
		if !settled {
			return nil // the delivery is tied to the transaction, but has no outcome yet
		}
		chosen = k.byDefault
	}
	outcome, err := dispositionOf(chosen)
	if err != nil {
		return err
	}
	k.stale.enlisted = true
	return amqpError(t.Settle(k.gw, deliveries, outcome, settled))
}

func (k *receiver) IsSettled(d *gateway.Delivery) bool {
	return d.Transfer().(*engine.Delivery).Settled
}

func (k *receiver) Resolved(d *gateway.Delivery, how gateway.Resolution) {
	t := d.Transfer().(*engine.Delivery)
	switch how {
	case gateway.Applied:
		t.Dispose(t.State, !k.gw.Keeps())
	case gateway.Lost:
		t.Dispose(&amqp.Rejected{Error: refuse(amqp.ErrCondDeliveryLost,
			"the delivery was no longer held by this link, and its message has gone back to the queue")}, true)
	case gateway.Committed:
		state := t.State
		if inTx, ok := state.(*amqp.TransactionalState); ok {
			state = inTx.Outcome
		}
		t.Dispose(state, true)
	case gateway.TakenBack:
		t.Dispose(&amqp.Released{}, true)
	}
}

// dispositionOf converts an outcome to the form that commands use.
func dispositionOf(state amqp.DeliveryState) (d command.Disposition, err *amqp.Error) {
	switch x := state.(type) {
	case *amqp.Accepted:
		d.Outcome = command.Accepted
	case *amqp.Released:
		d.Outcome = command.Released
	case *amqp.Rejected:
		d.Outcome = command.Rejected
		if x.Error != nil {
			d.Reason = string(x.Error.Condition)
			if x.Error.Description != "" {
				d.Reason = fmt.Sprintf("%s: %s", x.Error.Condition, x.Error.Description)
			}
		}
	case *amqp.Modified:
		d = command.Disposition{Outcome: command.Modified, Failed: x.DeliveryFailed, UndeliverableHere: x.UndeliverableHere}
		if own := slices.DeleteFunc(slices.Clone(x.MessageAnnotations), isBrokerOnly); len(own) > 0 {
			d.Annotations = message.AppendValue(nil, own)
		}
	default:
		return d, refuse(amqp.ErrCondNotAllowed, "this delivery state is not a valid outcome for a received message")
	}
	err = amqpError(gateway.CheckDisposition(&d))
	return d, err
}

// isBrokerOnly reports whether a consumer may not set an annotation. "oncemq dlq retry" sends a message to the address
// in its death, with an operator's permissions. A replay leaves out a message if another has the mark of its copy.
func isBrokerOnly(p message.Pair) bool {
	switch p.Key {
	case forward.DeathAnnotation, message.Symbol(forward.DeathAnnotation),
		forward.ReplayAnnotation, message.Symbol(forward.ReplayAnnotation):
		return true
	}
	return false
}
