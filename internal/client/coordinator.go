package client

import (
	"errors"
	"strings"

	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
)

// coordinator is a session's link to the broker's transaction coordinator. In AMQP, a client starts a
// transaction by sending a declare on this link, and commits it or rolls it back with a discharge. The package
// comment describes how the client learns the outcome after a failover.
//
// After a failover the link is attached from scratch, not resumed. No transaction is lost by that, because
// OncemQ ties transactions to the session and not, as standard AMQP does, to this link (rule T7 in
// internal/rules.md). refusals counts the broker's detaches since the last successful attach.
type coordinator struct {
	session  *Session
	link     *engine.Link
	refusals int
	lastTag  uint64
}

// controlMessage records the purpose of a message to the coordinator, so that the reply can be routed. It is
// stored in the Data field of the delivery in package engine, which implements AMQP. The message is a declare
// unless discharge is set, and fail makes a discharge a rollback.
type controlMessage struct {
	tx        *Tx
	discharge bool
	fail      bool
	keepAlive bool // a declare that only restarts the idle timeout
}

func (k *coordinator) currentLink() *engine.Link { return k.link }
func (k *coordinator) owner() *Session           { return k.session }

// attach attaches the coordinator link on the current connection.
func (k *coordinator) attach() {
	a := *amqp.NewAttach(k.session.linkName("c", ""), amqp.RoleSender)
	a.SenderSettleMode = amqp.SenderSettleUnsettled
	a.Source = &amqp.Source{Address: message.Some(k.session.client.cfg.ContainerID), Outcomes: supportedOutcomes}
	a.Coordinator = &amqp.Coordinator{Capabilities: []message.Symbol{amqp.CapLocalTransactions, amqp.CapOncemqTx}}
	a.DesiredCapabilities = []message.Symbol{amqp.CapOncemqTx}
	l, err := k.session.amqpSession.Attach(a)
	if isEndedError(err) {
		return
	}
	if err != nil {
		k.failAll(err)
		return
	}
	l.Data = linkHandler(k)
	k.link = l
}

func (k *coordinator) onAttach(ev *engine.Event) {
	if !ev.Refused {
		k.refusals = 0
	}
}

// onDetach handles the broker's detach of the coordinator link, and attaches a new link unless the broker keeps
// refusing. Transactions whose commit has not been sent are rolled back (T10, T14). The others learn their
// outcome over the new link.
func (k *coordinator) onDetach(ev *engine.Event) {
	_ = ev.Link.Detach(true, nil)
	k.link = nil
	err := errors.New("oncemq: the node detached the coordinator")
	if ev.Err != nil {
		err = &ev.Err.AMQP
	}
	k.refusals++
	if k.refusals >= maxRefusals {
		k.failAll(err)
		return
	}
	for _, tx := range append([]*Tx(nil), k.session.txs...) {
		if tx.discharge != nil && tx.discharge.Written() && tx.state == txCommitting {
			tx.commitSent = true
		}
		tx.declare = nil
		tx.discharge = nil
		tx.declared = false
		tx.interrupted = true
		if tx.state == txOpen || (tx.state == txCommitting && !tx.commitSent) {
			tx.startRollback(err)
		}
		tx.skipReplay()
	}
	k.attach()
}

// skipReplay makes a committing transaction that has lost its coordinator link repeat only its declare and
// discharge on the next link, and not its sends and settlements.
func (tx *Tx) skipReplay() {
	if tx.state != txCommitting {
		return
	}
	// The operations cannot be replayed, because the deliveries are already settled on this connection.
	// Omitting them is safe. The discharge states the number of operations, and the broker rolls back if it no
	// longer has that many. Either way its reply is the true outcome.
	tx.settlesSent = len(tx.enlisted)
	tx.dropSends()
}

// failAll ends all of the session's transactions, because no coordinator link can be attached. A transaction
// whose commit may have been sent ends as unknown, and any other as rolled back.
func (k *coordinator) failAll(err error) {
	for _, tx := range append([]*Tx(nil), k.session.txs...) {
		if tx.commitSent {
			tx.decide(TxUnknown, err)
		} else {
			tx.decide(TxRolledBack, err)
		}
	}
	k.session.coordinator = nil
}

func (k *coordinator) onDisconnect() { k.link = nil }

// awaitsReply reports whether the link is waiting for the broker's Attach or Detach. k may be nil.
func (k *coordinator) awaitsReply() bool {
	return k != nil && k.link != nil && !k.link.Attached() && !k.link.Detached()
}

// send passes a control message to the engine. It returns nil if the link is not attached or has no credit.
func (k *coordinator) send(payload []byte, c *controlMessage) *engine.Delivery {
	if k.link == nil || !k.link.Attached() || k.link.Credit() == 0 {
		return nil
	}
	k.lastTag++
	d, err := k.link.Send(engine.Transfer{Tag: numberTag(k.lastTag), Payload: [][]byte{payload}})
	if err != nil {
		return nil
	}
	d.Data = c
	return d
}

// sendDeclare sends the declare of tx, and reports whether it could. k may be nil. The client computes the
// transaction's ID itself, so operations can follow without waiting for the reply
// (docs/reference/amqp-extensions.md).
func (k *coordinator) sendDeclare(tx *Tx) bool {
	if k == nil || k.link == nil || k.link.Credit() == 0 {
		return false
	}
	s := k.session
	m := s.acks.annotate(message.Map{{Key: amqp.AnnotationNumber, Value: tx.number}}, s.txs, s.lastNumber)
	payload := message.AppendMessageAnnotations(make([]byte, 0, 128), m)
	payload = message.AppendAMQPValue(payload, &amqp.Declare{})
	tx.declare = k.send(payload, &controlMessage{tx: tx})
	if tx.declare == nil {
		return false
	}
	tx.everDeclared = true
	// The engine encodes a settlement at once, but only queues a message such as the declare. Without this
	// flush, the transaction's settlements would overtake the declare.
	s.client.conn.Flush()
	return true
}

// sendDischarge sends the commit or prepare of tx, or its rollback if fail is set. The message states the
// number of operations, so that the broker never commits only some of them (C2). If the link cannot send yet,
// tx.discharge stays nil, and the next Session.pump tries again.
func (k *coordinator) sendDischarge(tx *Tx, fail bool) {
	if k == nil || k.link == nil || k.link.Credit() == 0 {
		return
	}
	s := k.session
	m := s.acks.annotate(message.Map{{Key: amqp.AnnotationOperations, Value: tx.operations}}, s.txs, s.lastNumber)
	m = tx.annotateRollback(m, fail)
	payload := message.AppendMessageAnnotations(make([]byte, 0, 128), m)
	if tx.xid != "" && !fail {
		payload = message.AppendAMQPValue(payload, &amqp.Prepare{TxnID: tx.id[:], XID: []byte(tx.xid)})
	} else {
		payload = message.AppendAMQPValue(payload, &amqp.Discharge{TxnID: tx.id[:], Fail: fail})
	}
	tx.discharge = k.send(payload, &controlMessage{tx: tx, discharge: true, fail: fail})
}

// onEvent passes the broker's replies to the transactions that are waiting for them. It ignores a reply if the
// transaction no longer waits for that declare or discharge.
func (k *coordinator) onEvent(ev *engine.Event) {
	if ev.Kind != engine.Disposed {
		if ev.Kind == engine.Credit && ev.Drain {
			ev.Link.Drained()
		}
		return
	}
	for _, d := range ev.Deliveries {
		c, ok := d.Data.(*controlMessage)
		if !ok || !amqp.IsOutcome(d.State) {
			continue
		}
		if !d.Settled {
			d.Dispose(nil, true)
		}
		k.session.client.gotReply = true
		switch {
		case c.keepAlive:
			c.tx.onKeepAliveReply(d.State)
		case c.discharge && c.tx.discharge == d:
			c.tx.onDischargeReply(d.State, c.fail)
		case !c.discharge && c.tx.declare == d:
			c.tx.onDeclareReply(d.State)
		}
	}
}

// onDeclareReply handles the broker's reply to the declare. After a failover the declare doubles as an outcome
// query: the broker accepts it if the transaction is undecided, and otherwise rejects it with the recorded
// outcome. Any other rejection means a rollback, unless a commit may have been sent. In that case the client
// has to query the outcome.
func (tx *Tx) onDeclareReply(state amqp.DeliveryState) {
	if _, ok := state.(*amqp.Declared); ok {
		tx.declare, tx.declared = nil, true
		if tx.commitSent && tx.state == txCommitting {
			tx.onCommitNotApplied()
		}
		return
	}
	var e *amqp.Error
	if r, ok := state.(*amqp.Rejected); ok {
		e = r.Error
	}
	if outcome, reason, ok := parseDecided(e); ok {
		tx.decide(outcome, reason)
		return
	}
	if tx.commitSent {
		tx.resolve()
		return
	}
	tx.decide(TxRolledBack, refusalError(e))
}

// onCommitNotApplied handles the news that a commit sent earlier has not been applied. It never will be,
// because the broker ignores the old connection once the client has opened a new one [1.4]. The client is
// therefore free to choose. If a caller is still waiting for the commit, this function does nothing, and the
// transaction is replayed and committed again. Otherwise it is rolled back.
func (tx *Tx) onCommitNotApplied() {
	switch {
	case tx.session.RollbackOnFailover: // such a session never replays a transaction (S1)
		tx.commitSent = false
		tx.startRollback(errFailover)
	case tx.rollbackRequested || tx.waiters == 0:
		tx.commitSent = false
		tx.startRollback(nil)
	}
}

// onDischargeReply handles the broker's reply to the discharge. fail is set if the discharge was a rollback.
func (tx *Tx) onDischargeReply(state amqp.DeliveryState, fail bool) {
	switch st := state.(type) {
	case *amqp.Accepted:
		switch {
		case fail:
			tx.decide(TxRolledBack, tx.reason)
		case tx.xid != "":
			tx.decide(TxPrepared, nil)
		default:
			tx.decide(TxCommitted, nil)
		}
	case *amqp.Rejected:
		tx.onDischargeRejected(st.Error, fail)
	default:
		tx.commitSent = true
		tx.resolve()
	}
}

// onDischargeRejected handles a rejected discharge. The error either carries an earlier outcome, or reports
// that the broker has rolled the transaction back. Any other error leaves a commit in doubt, so the client
// queries the outcome.
func (tx *Tx) onDischargeRejected(e *amqp.Error, fail bool) {
	if outcome, reason, ok := parseDecided(e); ok {
		tx.decide(outcome, reason)
		return
	}
	if fail {
		tx.decide(TxRolledBack, tx.reason)
		return
	}
	if e != nil {
		switch e.Condition {
		case amqp.ErrCondTransactionRollback, amqp.ErrCondTransactionTimeout:
			reason := tx.opErr
			if text, _ := e.Info.Lookup(string(amqp.InfoReason)); reason == nil {
				s, _ := text.(string)
				if s == "" {
					s = e.Description
				}
				reason = rollbackReason(s, e)
				if tx.hasLostDelivery() {
					reason = ErrDeliveryLost
				}
			}
			tx.decide(TxRolledBack, reason)
			return
		}
	}
	tx.commitSent = true
	tx.resolve()
}

// rollbackReason converts the broker's reason for a rollback to an error. If e also names the condition with
// which an operation was refused, the error includes that cause and e's description.
func rollbackReason(reason string, e *amqp.Error) error {
	v, ok := e.Info.Lookup(string(amqp.InfoCause))
	if !ok {
		return reasonError(reason)
	}
	cause, _ := v.(message.Symbol)
	text := strings.TrimPrefix(e.Description, "the transaction is rolled back: ")
	return &RollbackError{Reason: reason, Cause: cause, err: withFull(errors.New("oncemq: "+text), e)}
}

// parseDecided extracts the outcome and the rollback reason from an oncemq:transaction:decided error, with
// which the broker reports that a transaction already has an outcome. It returns false for any other error.
func parseDecided(e *amqp.Error) (TxOutcome, error, bool) {
	if e == nil || e.Condition != amqp.ErrCondTransactionDecided {
		return 0, nil, false
	}
	v, _ := e.Info.Lookup(string(amqp.InfoOutcome))
	name, ok := v.(message.Symbol)
	if !ok {
		s, _ := v.(string)
		name = message.Symbol(s)
	}
	why, _ := e.Info.Lookup(string(amqp.InfoReason))
	reason, _ := why.(string)
	switch name {
	case "committed":
		return TxCommitted, nil, true
	case "prepared":
		return TxPrepared, nil, true
	case "rolled-back":
		return TxRolledBack, reasonError(reason), true
	}
	return 0, nil, false
}
