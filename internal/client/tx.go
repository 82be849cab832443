package client

import (
	"encoding/binary"
	"encoding/hex"
	"strconv"

	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
)

// TxID identifies a transaction, and is its AMQP txn-id. It consists of the session's 16-byte ID, and the
// transaction's number in that session in 8 bytes, big-endian. It is never reused (rule C1 in
// internal/rules.md).
type TxID [24]byte

// String returns the session's ID in hex, a slash, and the transaction's number.
func (id TxID) String() string {
	return hex.EncodeToString(id[:16]) + "/" + strconv.FormatUint(binary.BigEndian.Uint64(id[16:]), 10)
}

// TxOutcome tells whether a transaction took effect.
type TxOutcome uint8

// The outcomes of a transaction.
const (
	TxUnknown TxOutcome = iota
	TxCommitted
	TxRolledBack
	// TxPrepared is the outcome of a successful Prepare. The session is done with the transaction, although the
	// broker has yet to commit it or roll it back.
	TxPrepared
)

type txState uint8

const (
	txOpen        txState = iota
	txCommitting          // Commit or Prepare was called
	txRollingBack         // certain to roll back; the broker has not confirmed it yet
	txResolving           // the commit is in doubt, and the client is querying its outcome
	txDecided
)

// Tx is a transaction. Its operations are sends, and settlements of deliveries. In AMQP it starts with a
// message called declare, and ends with a discharge, which is either a commit or a rollback.
//
// A Tx keeps its operations until it has an outcome, so that it can replay them after a failover. The package
// comment describes the steps of a commit.
type Tx struct {
	// Op ends when the outcome is known or cannot be learned. Result then returns it.
	Op
	// OnRollback, if not nil, decides what a rollback does with the deliveries that were settled in the
	// transaction. reason is nil if the caller asked for the rollback.
	//
	// It is not consulted when the broker itself rolls back a commit. If it is set, the broker then counts a
	// failed attempt only if a message may have caused the rollback.
	OnRollback func(reason error, deliveries []*Delivery) amqp.Failure
	// Next, if not nil, is a receiver with a prefetch of 1. Its next message is requested together with the
	// commit, which saves a round trip.
	Next *Receiver

	session       *Session
	id            TxID
	number        uint64
	state         txState
	xid           string                  // set by Prepare
	transferState amqp.TransactionalState // the delivery state that marks a transfer as part of this transaction

	// declare and discharge are the messages that await a reply on the current connection. declared is set once
	// the broker has accepted the declare on this connection. interrupted is set once the transaction has lost
	// a connection, or the link on which it was declared. From then on, operations wait for the reply to the
	// next declare, because that may report that the transaction is already decided.
	declare, discharge    *engine.Delivery
	declared, interrupted bool
	everDeclared          bool // a declare was sent on some connection

	// commitSent is set when a commit may have reached the broker and its reply is lost or inconclusive. While
	// it is false and no discharge is in flight, the transaction cannot have been committed, so the client may
	// report a rollback without asking the broker.
	commitSent bool

	enlisted    []*Delivery // the deliveries settled in the transaction, in order
	settlesSent int         // how many of enlisted have been sent on the current connection
	unsent      int         // the number of sends not yet passed to the current connection
	operations  uint32

	outcome           TxOutcome
	reason            error // why the transaction was not committed
	opErr             error // the first failure of an operation, which rules out a commit
	reported          bool  // a caller has received the definite outcome
	waiters           int   // callers that are waiting in Commit or Rollback
	commitRequested   bool  // Commit was called
	rollbackRequested bool  // Rollback was called last, so do not repeat a lost commit
}

// Begin starts a transaction, without sending its declare yet. It returns ErrExpired while the session has no
// ID; the caller can then wait for Reopened. It returns ErrTooManyUnknown if too many outcomes are unknown, and
// the session's error if that has ended.
func (s *Session) Begin() (*Tx, error) {
	switch {
	case s.err != nil:
		return nil, s.err
	case s.id == SessionID{}:
		return nil, ErrExpired // the session is being opened or reopened
	case s.countUnknown() >= maxUnknown:
		return nil, ErrTooManyUnknown
	}
	s.lastNumber++
	tx := &Tx{session: s, number: s.lastNumber}
	copy(tx.id[:], s.id[:])
	binary.BigEndian.PutUint64(tx.id[16:], tx.number)
	tx.transferState.TxnID = tx.id[:]
	s.txs = append(s.txs, tx)
	if s.coordinator == nil {
		s.coordinator = &coordinator{session: s}
		if s.up {
			s.coordinator.attach()
		}
	}
	return tx, nil
}

// countUnknown counts the transactions whose outcome no caller has received or is waiting for.
func (s *Session) countUnknown() int {
	n := s.acks.count()
	for _, tx := range s.txs {
		if (tx.state == txCommitting || tx.state == txResolving) && tx.waiters == 0 {
			n++
		}
	}
	return n
}

// ID returns the transaction's ID.
func (tx *Tx) ID() TxID { return tx.id }

// Outcome returns the outcome and the reason for it, without marking it as reported. It returns TxUnknown while
// the transaction is undecided.
func (tx *Tx) Outcome() (TxOutcome, error) { return tx.outcome, tx.reason }

// CheckOpen returns nil while operations can be added. It returns ErrTxDone after Commit or Rollback, and if
// the transaction was rolled back for another reason (see Outcome).
func (tx *Tx) CheckOpen() error {
	if tx.state != txOpen {
		return ErrTxDone
	}
	return nil
}

// Send queues a message in the transaction. The client keeps payload until the transaction ends.
func (tx *Tx) Send(snd *Sender, payload []byte) (*Send, error) {
	if err := tx.CheckOpen(); err != nil {
		return nil, err
	}
	if snd.session != tx.session {
		return nil, ErrForeign
	}
	if err := snd.checkUsable(); err != nil {
		return nil, err
	}
	x := &Send{sender: snd, tx: tx}
	x.payload[0] = payload
	tx.unsent++
	tx.operations++
	snd.enqueue(x)
	return x, nil
}

// WithdrawSend removes a send from the transaction and ends it with cause. It returns false, and does nothing,
// if the send was ever passed to a connection or the transaction is no longer open.
func (tx *Tx) WithdrawSend(x *Send, cause error) bool {
	if x.transmitted || !x.listed || tx.state != txOpen {
		return false
	}
	tx.operations--
	x.sender.finish(x, cause)
	return true
}

// canSendOperations reports whether the transaction's sends and settlements may be passed to the connection.
// Normally they may follow as soon as the declare is encoded. After a failover they must wait for the reply to
// it.
func (tx *Tx) canSendOperations() bool {
	if tx.state != txOpen && tx.state != txCommitting {
		return false
	}
	return tx.declared || (tx.declare != nil && !tx.interrupted && tx.declare.Sent())
}

// pumpDeclare sends the declare if it is due, and then the transaction's settlements.
func (tx *Tx) pumpDeclare() {
	switch tx.state {
	case txOpen:
		if tx.operations == 0 {
			return // the declare waits for the first operation or the discharge
		}
	case txCommitting, txRollingBack:
	default:
		return
	}
	if tx.declare == nil && !tx.declared && !tx.session.coordinator.sendDeclare(tx) {
		return
	}
	if tx.canSendOperations() {
		tx.sendSettlements()
	}
}

// pumpDischarge sends the discharge if it is due. A commit waits until all operations have been passed to the
// connection. A rollback waits only for the declare.
func (tx *Tx) pumpDischarge() {
	if tx.discharge != nil {
		return
	}
	switch tx.state {
	case txCommitting:
		if !tx.canSendOperations() || tx.settlesSent < len(tx.enlisted) || tx.unsent > 0 {
			return
		}
	case txRollingBack:
		if !tx.declared && (tx.declare == nil || tx.interrupted || !tx.declare.Sent()) {
			return
		}
	default:
		return
	}
	tx.session.coordinator.sendDischarge(tx, tx.state == txRollingBack)
	if tx.discharge != nil && tx.state == txCommitting {
		tx.requestNext()
	}
}

// onSendReply handles the broker's reply to one of the transaction's sends. It only remembers a refusal, for
// Commit to report. The broker would refuse to commit the transaction anyway.
func (tx *Tx) onSendReply(state amqp.DeliveryState) {
	if ts, ok := state.(*amqp.TransactionalState); ok {
		state = ts.Outcome
	}
	if r, ok := state.(*amqp.Rejected); ok && tx.opErr == nil {
		tx.opErr = refusedInTx(r.Error)
	}
}

// hasLostDelivery reports whether a delivery settled in the transaction was lost. That explains a rollback,
// because the broker then finds an operation missing.
func (tx *Tx) hasLostDelivery() bool {
	for _, d := range tx.enlisted {
		if d.state == deliveryLost {
			return true
		}
	}
	return false
}
