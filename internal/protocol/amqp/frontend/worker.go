package frontend

import (
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
)

// failureOf reads from a discharge's annotations what a rollback is to do with the transaction's deliveries.
// It ignores a delay that is no whole number from 0, or that the cluster would only store.
func (c *conn) failureOf(annotations message.Map) amqp.Failure {
	v, _ := annotations.Lookup(string(amqp.AnnotationOnRollback))
	action, _ := stringOf(v)
	v, _ = annotations.Lookup(string(amqp.AnnotationLastError))
	text, _ := stringOf(v)
	f := amqp.Failure{Action: amqp.FailureAction(action), Text: text}
	v, _ = annotations.Lookup(string(amqp.AnnotationDelay))
	if ms, ok := unsigned(v); ok && c.gw.HasRetryTimes() {
		f.Delay = time.Duration(min(ms, uint64(amqp.MaxRetryDelay.Milliseconds()))) * time.Millisecond
	}
	return f
}

// OnRollback returns the outcome that the discharge requested for the transaction's deliveries. If the broker
// rolls a numbered transaction back by itself, the outcome carries the explanation, in case the message becomes
// a dead letter.
func (x *transaction) OnRollback(cause gateway.Cause, stage gateway.RollbackStage) (command.Disposition, bool) {
	if stage == gateway.BeforeFinish && x.numbered &&
		(cause.Reason == command.ReasonTimeout || cause.Reason == command.ReasonTooLarge) {
		x.onRollback = amqp.Failure{Action: amqp.FailureCount, Text: explain(cause)}
	}
	f := x.onRollback
	switch {
	case stage == gateway.Afterwards && x.numbered:
		f = amqp.Failure{Text: explain(cause)}
	case stage == gateway.Afterwards, f.Action == "":
		return command.Disposition{}, false
	case f.Action == amqp.FailureByCause:
		f.Action, f.Text = amqp.FailureCount, explain(cause)
		if blameless(cause) {
			f.Action, f.Text = amqp.FailureRelease, ""
		}
	}
	f.Text = gateway.CutReason(f.Text)
	d, err := dispositionOf(f.Outcome())
	return d, err == nil
}

func explain(cause gateway.Cause) string {
	text := "the transaction was rolled back: " + cause.Reason
	if cause.Refusal != nil {
		text += ": " + cause.Refusal.Description
	}
	return text
}

// blameless reports whether the transaction's messages cannot have caused its rollback.
func blameless(cause gateway.Cause) bool {
	if cause.Reason == command.ReasonRefused {
		return cause.Refusal != nil && amqp.Environmental(message.Symbol(cause.Refusal.Condition))
	}
	return cause.Reason != command.ReasonTimeout && cause.Reason != command.ReasonTooLarge
}

// keepAlive restarts the idle time-out of an open transaction. If the transaction has been rolled back, it
// answers with the reason.
func (k *coordinator) keepAlive(d *engine.Delivery, t *gateway.Tx) {
	if t == nil {
		k.reject(d, amqpError(gateway.UnknownTx()))
		return
	}
	if cause, dead := t.RolledBack(); dead {
		k.reject(d, k.c.rolledBack(cause))
		return
	}
	t.KeepAlive()
	transactionOf(t).Begun(d)
}

// txLimits returns the properties that tell a resumable client the transaction time-outs.
func (c *conn) txLimits() message.Map {
	idle, total := c.gw.TxTimeouts()
	return message.Map{
		{Key: amqp.PropTxIdleTimeout, Value: uint64(idle.Milliseconds())},
		{Key: amqp.PropTxTimeout, Value: uint64(total.Milliseconds())},
	}
}
