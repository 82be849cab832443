package frontend

import (
	"github.com/oncemq/oncemq/internal/amqp"
	"github.com/oncemq/oncemq/internal/command"
	"github.com/oncemq/oncemq/internal/engine"
)

// rollback puts a discharged transaction's rollback into the log.
func (c *Conn) rollback(t *tx, d *engine.Delivery) {
	rest := returnAsAsked(c, t)
	for _, o := range t.outs {
		c.beforeReturn(o.k)
	}
	r := c.rollbackOf(t, t.reason)
	r.Settles = rest
	if t.reason == "" {
		r.Reason = command.ReasonClient
	}
	r.Request = c.expect(answer{kind: answerRollback, tx: t, delivery: d})
	c.gather(r)
	*r = command.Rollback{}
}

func (c *Conn) rollbackOf(t *tx, reason string) *command.Rollback {
	r := &c.scratch.rollback
	*r = command.Rollback{Conn: c.id, Tx: t.record(), Named: t.named, Reason: reason, Known: t.known, Settles: t.settles}
	return r
}

// kill rolls a transaction back that was not discharged (time-out, too large): its deliveries go back at once, and its
// discharge will hear why.
func (c *Conn) kill(t *tx, reason string, why *amqp.Error) {
	if t.phase == txDead || t.phase == txDeciding {
		return
	}
	t.reason, t.cause = reason, cause{err: why}
	if t.tagged && (reason == command.ReasonTimeout || reason == command.ReasonTooLarge) {
		t.onRollback = amqp.Failure{Action: amqp.FailureCount, Text: t.explanation()} // for the dead letter
	}
	rest := returnAsAsked(c, t)
	r := c.rollbackOf(t, reason)
	if r.Settles = rest; t.named {
		// By themselves: what was settled must go back also where the name is no good, and no answer tells of that.
		r.Settles = nil
		c.gather(r)
		*r = command.Rollback{Conn: c.id, Reason: reason, Settles: rest}
	}
	if len(r.Settles) > 0 || !r.Tx.IsZero() {
		c.gather(r)
	}
	*r = command.Rollback{}
	c.closeOut(t, false)
	t.phase = txDead
}

// abandon rolls back and forgets the undecided transactions for which match holds: their control link or session is gone
// (T7).
func (c *Conn) abandon(match func(*tx) bool) {
	for _, t := range c.txsInOrder() {
		if !match(t) || t.phase == txDeciding {
			continue
		}
		reason := command.ReasonClient
		if t.tagged {
			reason = command.ReasonSessionEnded
		}
		c.kill(t, reason, nil)
		delete(c.txs, t.id)
	}
}
