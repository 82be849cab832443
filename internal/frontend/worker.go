package frontend

import (
	"strings"

	"github.com/oncemq/oncemq/internal/amqp"
	"github.com/oncemq/oncemq/internal/command"
	"github.com/oncemq/oncemq/internal/engine"
)

// failureOf reads from a discharge's annotations what a rollback is to do with the transaction's deliveries.
func failureOf(notes amqp.Map) amqp.Failure {
	v, _ := notes.Lookup(string(amqp.AnnotationOnRollback))
	action, _ := stringOf(v)
	v, _ = notes.Lookup(string(amqp.AnnotationLastError))
	text, _ := stringOf(v)
	return amqp.Failure{Action: amqp.FailureAction(action), Text: text}
}

// failure is what this node's rollback of t does with its deliveries. Its Action is empty if the client did not say.
func (t *tx) failure() amqp.Failure {
	f := t.onRollback
	if f.Action == amqp.FailureByCause {
		f.Action, f.Text = amqp.FailureCount, t.explanation()
		if t.blameless() {
			f.Action = amqp.FailureRelease
		}
	}
	if len(f.Text) > maxReason {
		f.Text = strings.ToValidUTF8(f.Text[:maxReason], "") // the cut may split a character
	}
	return f
}

// explanation says why t was rolled back, for a dead letter.
func (t *tx) explanation() string {
	text := "the transaction was rolled back: " + t.reason
	if why := t.cause.err; why != nil {
		text += ": " + why.Description
	}
	return text
}

// returnLate returns a delivery that was settled in t after this node had rolled t back.
func returnLate(c *Conn, t *tx, o *out, settled bool) {
	if !settled {
		return // it stays with its receiver
	}
	var f amqp.Failure
	if t.reason == command.ReasonLimit {
		f.Action = amqp.FailureRelease
	} else if t.tagged {
		f.Text = t.explanation()
	}
	if disposition, err := dispositionOf(f.Outcome()); err == nil {
		c.giveBackAs(o.k, o, disposition)
	}
}

// blameless reports whether t cannot commit for a reason that its messages did not cause.
func (t *tx) blameless() bool {
	if t.reason == command.ReasonRefused {
		return t.cause.err != nil && amqp.Environmental(t.cause.err.Condition)
	}
	return t.reason != command.ReasonTimeout && t.reason != command.ReasonTooLarge
}

// markByCause asks the state to judge a failed commit of t by its cause, if the client wants that and the level allows.
func (t *tx) markByCause(level uint32) {
	if t.onRollback.Action == amqp.FailureByCause && level >= command.Level3 {
		for i := range t.settles {
			t.settles[i].ByCause = true
		}
	}
}

// returnAsAsked returns t's settled deliveries in the way that its discharge asked for. It returns the settlements that
// are left for the rollback.
func returnAsAsked(c *Conn, t *tx) (rest []command.TxSettle) {
	if t.onRollback.Action == "" {
		return t.settles
	}
	disposition, err := dispositionOf(t.failure().Outcome())
	if err != nil {
		return t.settles
	}
	for _, s := range t.settles {
		if !s.Settled {
			rest = append(rest, s)
			continue
		}
		c.gather(&command.Settle{Conn: c.id, Link: s.Link, Refs: []command.DeliveryRef{s.Ref}, Disposition: disposition})
	}
	return rest
}

// keepAlive restarts the idle time-out of an open transaction. For one that was rolled back, it answers with the reason.
func keepAlive(c *Conn, k *coordinator, d *engine.Delivery, t *tx) {
	switch {
	case t == nil:
		c.reject(k, d, unknownTx())
	case t.phase == txDead:
		c.reject(k, d, c.rolledBack(t.reason, t.cause))
	default:
		if t.phase != txDeciding {
			t.use(c.now)
		}
		c.declared(t, d)
	}
}

// txLimits are the properties that tell a resumable client the transaction time-outs.
func txLimits(cfg *Config) amqp.Map {
	return amqp.Map{
		{Key: amqp.PropTxIdleTimeout, Value: uint64(cfg.TxIdle.Milliseconds())},
		{Key: amqp.PropTxTimeout, Value: uint64(cfg.TxTotal.Milliseconds())},
	}
}
