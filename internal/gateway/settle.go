package gateway

import (
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// The limits on what an outcome carries into the log, in bytes [3.9].
const (
	MaxReason      = 1024
	maxAnnotations = 4 << 10
)

const settledOutside = "one of its deliveries was settled outside the transaction"

var (
	released = command.Disposition{Outcome: command.Released}
	failed   = command.Disposition{Outcome: command.Modified, Failed: true}
)

// CutReason shortens text to at most MaxReason bytes of valid UTF-8.
func CutReason(text string) string {
	if len(text) <= MaxReason {
		return text
	}
	return strings.ToValidUTF8(text[:MaxReason], "") // the cut may split a character
}

// CheckDisposition shortens an outcome's reason, and refuses annotations that are too large. Settling does the same.
func CheckDisposition(d *command.Disposition) *Refusal {
	d.Reason = CutReason(d.Reason)
	if len(d.Annotations) > maxAnnotations {
		return refuse(command.CondLimit, "the annotations of a modified outcome may have at most 4 KiB")
	}
	return nil
}

// Settle proposes one outcome for some of the consumer's deliveries, outside a transaction. If settled is set, the
// client has let go of them and gets no answer. Otherwise the port's Resolved is called for each. With
// ConsumerOptions.Confirm, the client's final settlement is a second call.
//
// Outcomes for a browser's copies have no effect, except that they free places for more.
func (k *Consumer) Settle(deliveries []*Delivery, outcome command.Disposition, settled bool) *Refusal {
	if r := CheckDisposition(&outcome); r != nil || k.Done() || k.presettled {
		return r
	}
	if k.browser == nil {
		k.proposeOutcome(deliveries, outcome, settled)
	}
	k.wake() // it may have had too many unsettled
	return nil
}

func (k *Consumer) proposeOutcome(deliveries []*Delivery, outcome command.Disposition, settled bool) {
	c := k.c
	if outcome.Outcome == command.Released || outcome.Outcome == command.Modified {
		k.WithdrawUnwanted()
	}
	s := k.settleCommand(outcome)
	s.Refs = c.records.scratch.refs[:0]
	var waiting []*Delivery
	var forget, excused []command.DeliveryRef
	for _, d := range deliveries {
		switch {
		case d.k != k, d.conflictsWithTx(outcome.Outcome, settled):
		case d.proposed:
			if settled && k.keeps {
				forget = append(forget, d.m.Ref)
			}
		case settled && outcome.Failed && c.txs.excused(d):
			d.proposed = true
			excused = append(excused, d.m.Ref)
		default:
			d.proposed = true
			s.Refs = append(s.Refs, d.m.Ref)
			if !settled {
				waiting = append(waiting, d)
			}
		}
	}
	c.records.scratch.refs = s.Refs
	if len(waiting) > 0 {
		s.Keep = k.keeps
		s.Request = c.expect(request{effect: command.EffectSettled, answer: onSettled, consumer: k, deliveries: waiting})
	}
	if len(s.Refs) > 0 {
		c.records.add(s)
		if outcome.Outcome == command.Accepted && !command.IsTemporary(k.address) {
			c.mobility.workedOutsideTx(!settled)
		}
		if outcome.Outcome != command.Accepted && settled {
			c.records.markUnanswered()
		}
	}
	if len(excused) > 0 {
		outcome.Failed = false
		k.settleRefs(excused, outcome)
		c.records.markUnanswered()
	}
	if len(forget) > 0 {
		c.records.add(&command.Forget{Conn: c.id, Link: k.link, Refs: forget})
	}
}

// conflictsWithTx reports whether a transaction has the delivery, so that it cannot be settled outside. An open
// transaction then becomes rollback-only (T14).
//
// A transaction that is being decided is no obstacle. The settlement follows the decision in the log, and so applies
// only if the decision leaves the delivery with the client. Waiting for the decision would let later requests overtake.
func (d *Delivery) conflictsWithTx(outcome command.DeliveryOutcome, settled bool) bool {
	switch t := d.tx; {
	case t != nil && t.phase == txDeciding:
		if t.settles[d.place].Settled {
			return true
		}
		if t.decision.Rollback || outcome != command.Accepted {
			return false
		}
		// If the commit fails, the message must not be consumed without the transaction's sends.
		if settled {
			d.releaseAfterDecision()
		}
	case t != nil && t.phase != txDead:
		t.conflict(settledOutside)
		t.settles[d.place].Settled = t.settles[d.place].Settled || settled
	case t == nil && d.acquired != nil && d.acquired.phase != txDeciding:
		d.acquired.conflict(settledOutside)
	default:
		return false
	}
	return true
}

// awaitsDecision reports whether a transaction that is being decided has the delivery, and would leave it with the
// client after a rollback (T16).
func (d *Delivery) awaitsDecision() bool {
	return d.tx != nil && d.tx.phase == txDeciding && !d.tx.settles[d.place].Settled
}

// releaseAfterDecision returns a delivery that the client has let go of, unless the decision consumes it. A rollback
// counts the failure itself.
func (d *Delivery) releaseAfterDecision() {
	if d.awaitsDecision() {
		d.returnAs(released)
	}
}

func onSettled(r request, e *command.Effect) {
	for _, d := range r.deliveries {
		if slices.Contains(e.Refs, d.m.Ref) {
			r.consumer.port.Resolved(d, Lost)
		} else {
			r.consumer.port.Resolved(d, Applied)
		}
	}
	r.consumer.markDirty()
}

// Return gives back, as failed, a delivery that the client settled in a transaction that does not exist or has rolled
// back (T15). It does nothing if the delivery has an outcome already.
func (d *Delivery) Return() { d.returnAs(failed) }

func (d *Delivery) returnAs(outcome command.Disposition) {
	if !d.proposed {
		d.proposed = true
		d.k.settleOne(d.m.Ref, outcome)
		d.k.c.records.markUnanswered()
	}
}

func (k *Consumer) settleOne(ref command.DeliveryRef, outcome command.Disposition) {
	scratch := &k.c.records.scratch
	scratch.refs = append(scratch.refs[:0], ref)
	k.settleRefs(scratch.refs, outcome)
}

func (k *Consumer) settleRefs(refs []command.DeliveryRef, outcome command.Disposition) {
	if len(refs) > 0 {
		s := k.settleCommand(outcome)
		s.Refs = refs
		k.c.records.add(s)
	}
}

// settleCommand returns the connection's scratch Settle, without deliveries.
func (k *Consumer) settleCommand(outcome command.Disposition) *command.Settle {
	s := &k.c.records.scratch.settle
	*s = command.Settle{Conn: k.c.id, Link: k.link, Disposition: outcome}
	return s
}
