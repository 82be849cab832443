package client

import (
	"cmp"
	"errors"
	"strings"
	"time"

	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// This file holds what the root package's Consume needs to run a handler for each message in a transaction: the
// causes of rollbacks, keep-alives for slow handlers, and control over the prefetch.

// RollbackError is the broker's reason for a rollback.
type RollbackError struct {
	// Reason is the reason as the broker records it.
	Reason string
	// Cause is the condition with which an operation was refused, if one was.
	Cause message.Symbol

	err error
}

// Error returns the reason with its details.
func (e *RollbackError) Error() string { return e.err.Error() }

// Unwrap returns the broker's refusal if there is one, and otherwise an error with the description.
func (e *RollbackError) Unwrap() error { return e.err }

// FullError marks Err as caused by a full address, rather than by a full cluster or a quota.
type FullError struct {
	// Address is where the message was sent to.
	Address string
	Err     error
}

// Error returns the text of Err.
func (e *FullError) Error() string { return e.Err.Error() }

// Unwrap returns Err.
func (e *FullError) Unwrap() error { return e.Err }

// withFull wraps err in a FullError if the broker's refusal names a full address.
func withFull(err error, refusal *amqp.Error) error {
	v, _ := refusal.Info.Lookup(string(amqp.InfoFull))
	if address, ok := v.(string); ok {
		return &FullError{Address: address, Err: err}
	}
	return err
}

// The broker's rollback reasons that need special handling.
const (
	reasonTooLarge = "too large"
	reasonRefused  = "an operation was refused"
)

// Blameless reports whether the transaction's messages cannot have caused the rollback, as with a failover or a
// full disk. Such a rollback should not count as a failed attempt to process them.
func (e *RollbackError) Blameless() bool {
	switch e.Reason {
	case "timeout", reasonTooLarge, "duplicate id", "xid in use", "rolled back by the client":
		return false
	case reasonRefused:
		return amqp.Environmental(e.Cause)
	}
	return true
}

// refusedInTx returns the error for a refused send in a transaction. It looks at the description too, because
// the broker uses the same condition for a transaction that is too large and for a node that is short of
// memory.
func refusedInTx(e *amqp.Error) error {
	switch {
	case e == nil:
	case e.Condition == amqp.ErrCondTransactionRollback:
		return &RollbackError{Reason: e.Description, err: refusalError(e)}
	case e.Condition == amqp.ErrCondResourceLimitExceeded && strings.HasSuffix(e.Description, ": "+reasonTooLarge):
		return &RollbackError{Reason: reasonTooLarge, err: refusalError(e)}
	}
	return refusalError(e)
}

// TxLimits are a node's transaction timeouts: the longest time between two operations, and the longest total
// time. They are zero if the node does not state them.
type TxLimits struct{ Idle, Total time.Duration }

// TxLimits returns the limits of the node that the client is, or was last, connected to.
func (c *Client) TxLimits() TxLimits { return c.txLimits }

// Cluster returns the amqp.PropCluster of the latest node, or 0 if that has none.
func (c *Client) Cluster() int64 { return c.cluster }

// durationProperty reads a property that is a number of milliseconds.
func durationProperty(properties message.Map, key message.Symbol) (d time.Duration, ok bool) {
	v, _ := properties.Lookup(string(key))
	ms, ok := v.(uint64)
	return time.Duration(min(ms, 1<<42)) * time.Millisecond, ok
}

// KeepAlive restarts the broker's idle timeout for an open transaction. If the broker has already rolled the
// transaction back, Doomed reports that once the answer has arrived. KeepAlive does nothing if the current node
// does not know the transaction yet, or has no idle timeout.
func (tx *Tx) KeepAlive() {
	k := tx.session.coordinator
	if k == nil || tx.state != txOpen || !tx.declared || tx.session.client.txLimits.Idle == 0 {
		return
	}
	notes := message.Map{{Key: amqp.AnnotationNumber, Value: tx.number}, {Key: amqp.AnnotationKeepAlive, Value: true}}
	payload := message.AppendAMQPValue(message.AppendMessageAnnotations(nil, notes), &amqp.Declare{})
	k.send(payload, &controlMessage{tx: tx, keepAlive: true})
}

// onKeepAliveReply handles the broker's reply to a keep-alive.
func (tx *Tx) onKeepAliveReply(state amqp.DeliveryState) {
	r, ok := state.(*amqp.Rejected)
	if !ok || r.Error == nil || tx.state != txOpen || tx.opErr != nil {
		return
	}
	if v, ok := r.Error.Info.Lookup(string(amqp.InfoReason)); ok {
		reason, _ := v.(string)
		tx.opErr = rollbackReason(reason, r.Error)
	}
}

// Open reports whether operations can still be added.
func (tx *Tx) Open() bool { return tx.state == txOpen }

// EndRequested reports whether Commit or Rollback has been called.
func (tx *Tx) EndRequested() bool { return tx.commitRequested || tx.rollbackRequested }

// Doomed returns why the transaction can no longer commit. It returns nil if it still can, or if Commit or
// Rollback has been called.
func (tx *Tx) Doomed() error {
	switch {
	case tx.EndRequested():
		return nil
	case tx.state == txOpen:
		return tx.opErr
	}
	return cmp.Or(tx.reason, ErrTxDone)
}

// Abort rolls back an open transaction. The next Commit reports reason.
func (tx *Tx) Abort(reason error) {
	if tx.state == txOpen {
		tx.abort(reason)
	}
}

// failure returns what a rollback does with the deliveries that were settled in the transaction. With the zero
// value, the broker adds a failed attempt to the count of each message.
func (tx *Tx) failure() amqp.Failure {
	if tx.OnRollback == nil {
		return amqp.Failure{}
	}
	return tx.OnRollback(tx.reason, tx.enlisted)
}

// annotateRollback adds annotations to a commit, or to a rollback if fail is set. They tell the broker what to
// do with the transaction's deliveries if it rolls back. If a commit fails, the broker decides that by the
// cause of the failure.
func (tx *Tx) annotateRollback(notes message.Map, fail bool) message.Map {
	if tx.OnRollback == nil || len(tx.enlisted) == 0 {
		return notes
	}
	f := amqp.Failure{Action: amqp.FailureByCause}
	if fail {
		f = tx.failure()
	}
	if f.Action != "" {
		notes = append(notes, message.Pair{Key: amqp.AnnotationOnRollback, Value: message.Symbol(f.Action)})
	}
	return append(notes, f.Annotations()...)
}

// requestNext grants credit for the next message of tx.Next directly after the commit, so that the broker can
// put both into one log entry. The flush keeps the credit from overtaking the commit. If the commit fails, the
// message that the rollback puts back in the queue is therefore delivered next, and order is preserved.
func (tx *Tx) requestNext() {
	r := tx.Next
	tx.Next = nil
	if r == nil || r.prefetch != 1 || r.head < len(r.buffer) {
		return
	}
	tx.session.client.conn.Flush()
	r.callerWaiting = true
	r.topUp()
}

// AskAhead grants credit for the next Take of a receiver with a prefetch of 1. Shed takes that back.
func (r *Receiver) AskAhead() {
	r.callerWaiting, r.isAhead = true, true
	r.topUp()
}

// Starved returns the address of a sender whose next message waits for credit. ok is false if there is no such
// sender.
func (s *Session) Starved() (address string, ok bool) {
	for _, snd := range s.senders {
		if snd.nextToSend != nil && snd.link != nil && snd.link.Attached() && snd.link.Credit() == 0 {
			return snd.address, true
		}
	}
	return "", false
}

// IsHeld reports whether address is so full that it holds one of the session's senders.
func (s *Session) IsHeld(address string) bool {
	for _, snd := range s.senders {
		if snd.address == address && snd.link != nil && snd.link == snd.heldOn {
			return true
		}
	}
	return false
}

// Shed lowers the prefetch to 1, so that other consumers can have the messages that wait for a slow handler. It
// releases the deliveries that Take has not returned, and those that are still on their way.
func (r *Receiver) Shed() {
	if r.prefetch == 1 && !r.isAhead || r.closing || r.err != nil {
		return
	}
	for _, d := range r.buffer[r.head:] {
		if d.state == deliveryBuffered {
			d.Settle(&amqp.Released{})
		}
	}
	r.buffer = nil
	r.head = 0
	r.prefetch = 1
	r.callerWaiting, r.isAhead = false, false
	if r.drain.granted == 0 {
		r.mustShed = true
		r.withdrawCredit()
	}
}

// withdrawCredit takes back the link's credit for Shed or a rewind. In a failover it waits until the held deliveries
// are resumed, because their transfers need that credit. A rewind also waits for the end of a drain.
func (r *Receiver) withdrawCredit() {
	if !r.mustShed || r.closing || r.link == nil || !r.link.Attached() || r.resuming != nil {
		return
	}
	if r.rewind.active && r.drain.granted > 0 {
		return
	}
	r.mustShed = false
	if !r.shedding {
		r.shedding = true // the broker answers this drain only after all deliveries in flight
		_ = r.link.SetCredit(0, true)
	}
}

// SetPrefetch raises the prefetch to n again after Shed. It never lowers it.
func (r *Receiver) SetPrefetch(n int) { r.prefetch = max(r.prefetch, min(n, maxHeld)) }

// SettleTimeout returns how long the queue lets a delivery stay unsettled, as of the last attach, or 0 if there
// is no limit. known is false if the broker does not state it.
func (r *Receiver) SettleTimeout() (d time.Duration, known bool) {
	return r.settleTimeout, r.knowsTimeout
}

// Lost returns an error that matches ErrDeliveryLost if the delivery went back to its queue without being
// settled, for example after a timeout or a rollback. Otherwise it returns nil.
func (d *Delivery) Lost() error {
	switch {
	case d.state != deliveryLost:
		return nil
	case d.receiver.err != nil:
		return lostError{d.receiver.err}
	}
	return ErrDeliveryLost
}

// lostError is ErrDeliveryLost, with the receiver's error as the cause.
type lostError struct{ cause error }

func (e lostError) Error() string        { return ErrDeliveryLost.Error() + ": " + e.cause.Error() }
func (e lostError) Is(target error) bool { return errors.Is(ErrDeliveryLost, target) }

// MessageKey returns a key that identifies the message in its queue, and is the same for every delivery of it.
// It is the delivery-tag without the attempt number at its end.
func (d *Delivery) MessageKey() (key [16]byte) {
	copy(key[:], d.tag)
	return key
}

// tagLen is the length of a delivery-tag without its flags.
const tagLen = 20

// splitTag removes the flags from a delivery-tag, because a resume names the delivery without them.
func (r *Receiver) splitTag(tag []byte) ([]byte, amqp.TagFlags) {
	if len(tag) != tagLen+1 || r.session.client.cfg.Bridge {
		return tag, 0
	}
	return tag[:tagLen], amqp.TagFlags(tag[tagLen])
}

// Has reports whether the delivery came with a flag. Any goroutine may call it.
func (d *Delivery) Has(flag amqp.TagFlags) bool { return d.flags&flag != 0 }

// MayWait reports whether the message can spend a pause in the broker without changing an order that its consumer
// keeps. Any goroutine may call it.
func (d *Delivery) MayWait() bool {
	return d.Has(amqp.TagMayWait|amqp.TagSerial) || d.Has(amqp.TagUnordered) && d.receiver.handlers > 1
}
