package frontend

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/message/jms"
	"github.com/oncemq/oncemq/internal/protocol/openmq"
)

// The states in the answer to VERIFY.
const (
	statePrepared   = 6
	stateCommitted  = 7
	stateRolledBack = 8
)

const lostInFailover = "the transaction was rolled back, because its connection was lost"

// onPrepare promises nothing and writes nothing. If the connection is lost after it, VERIFY reports a rollback.
func (t *txTable) onPrepare(r *request, id int64) {
	if t.open(id) == nil {
		r.fail(openmq.StatusTimeout, lostInFailover)
		return
	}
	r.ok()
}

// onCommit commits a local transaction. The client takes any error for a rollback, so it gets one only if that is true.
func (t *txTable) onCommit(r *request, id int64) {
	x := t.open(id)
	if x == nil {
		t.commitByOutcome(r, id)
		return
	}
	x.slot.current = nil
	switch {
	case x.broken != nil:
		x.reportRollback(r, gateway.Cause{Reason: command.ReasonLimit, Refusal: x.broken})
	case x.gw == nil:
		r.ok()
	default:
		_ = x.gw.Finish(gateway.Decision{Receipt: r}) // it is open, so this is not refused
	}
}

// commitByOutcome answers a COMMIT that has waited out a reconnect, or is a repeat.
func (t *txTable) commitByOutcome(r *request, id int64) {
	t.askOutcome(id, func(a gateway.Answer) {
		switch a.Outcome {
		case command.TxCommitted:
			r.ok()
		case command.TxRolledBack:
			r.fail(openmq.StatusTimeout, lostInFailover)
		default:
			t.c.gw.Force("the outcome of a commit is not known")
		}
	})
}

// askOutcome asks for the final outcome of a transaction of this client, from this or an earlier connection.
func (t *txTable) askOutcome(id int64, done func(gateway.Answer)) {
	if id <= 0 || numberOf(id) == 0 { // the client's mark for a transaction that it could not start
		done(gateway.Answer{Outcome: command.TxRolledBack})
		return
	}
	t.open(id).rollback()
	t.c.gw.AskOutcomeOf(t.c.nonceOf(id), numberOf(id), done)
}

// Finished answers COMMIT. A rollback has no receipt, because it cannot fail.
func (x *transaction) Finished(receipt any, result gateway.Result) {
	r, ok := receipt.(*request)
	switch {
	case !ok:
	case result.Status == gateway.Done:
		r.ok()
	case result.Status != gateway.AlreadyDecided:
		x.reportRollback(r, result.Cause)
	default:
		x.slot.c.txs.commitByOutcome(r, x.id)
	}
}

// reportRollback fails a COMMIT. With StatusGone the client closes and reopens the session's consumers, which drops
// their prefetched messages and so keeps the order. A subscription that is not durable would lose messages by that.
func (x *transaction) reportRollback(r *request, cause gateway.Cause) {
	x.slot.c.gw.LogRefusal(describe(cause)) // the client replaces the reason with a text of its own
	var open []*consumer
	if x.consumer != nil {
		open = slices.DeleteFunc(slices.Clone(x.consumer.s.consumers), func(k *consumer) bool { return k.closed })
	}
	if len(open) == 0 || slices.ContainsFunc(open, func(k *consumer) bool { return k.volatile }) {
		r.fail(openmq.StatusTimeout, describe(cause))
		return
	}
	// The client would fail to drop a message that arrives now, and then acknowledge it for a closed consumer.
	x.consumer.s.awaitRollback(x.id)
	r.begin(openmq.StatusGone).Properties.AddString("JMQReason", describe(cause)).AddBool("JMQRemote", true).
		AddString("JMQRemoteConsumerIDs", strconv.FormatInt(open[0].id, 10))
	r.send()
}

// describe explains a rollback to the application.
func describe(cause gateway.Cause) string {
	text := "the transaction was rolled back"
	if cause.Reason != "" {
		text += " (" + cause.Reason + ")"
	}
	if cause.Address != "" {
		text += fmt.Sprintf(" at a message to %q", cause.Address)
	}
	if cause.Refusal != nil {
		text += ": " + cause.Refusal.Description
	}
	return text
}

// onVerify reports the outcome of a commit whose answer was lost. It never answers "not found", which the client takes
// for success, nor "prepared", after which the client can report a committed transaction as rolled back.
func (t *txTable) onVerify(r *request, id int64) {
	t.askOutcome(id, func(a gateway.Answer) {
		switch {
		case a.Outcome == command.TxCommitted:
			r.state(stateCommitted)
		case a.Outcome == command.TxRolledBack:
			r.state(stateRolledBack)
		case a.Refusal != nil:
			r.fail(openmq.StatusError, "the outcome of the transaction is unknown: "+a.Refusal.Description)
		default:
			r.fail(openmq.StatusError, "the outcome of the transaction is unknown, because its record has expired")
		}
	})
}

// state answers VERIFY.
func (r *request) state(state int32) {
	table := jms.Fields{{Name: []byte("State"), Value: jms.Int(state)}}
	r.begin(openmq.StatusOK).Body = openmq.AppendHashtable(nil, table)
	r.send()
}
