package oncemq

import (
	"errors"
	"fmt"

	"github.com/oncemq/oncemq/internal/client"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
)

// Sentinel errors; test for them with errors.Is. Calls can also return a context's error or an [*Error].
var (
	// ErrRolledBack means that the transaction had no effect and never will. It is safe to repeat the work in a new
	// transaction.
	ErrRolledBack = errors.New("oncemq: rolled back")
	// ErrForeign means that a sender, delivery or receipt was used with a session that it does not belong to.
	ErrForeign = client.ErrForeign
	// ErrOutcomeUnknown means that a commit or send was written to a connection, but no reply arrived before the
	// context ended. It may or may not have taken effect. Resolve a commit with Client.Outcome and a send with
	// Session.Resend.
	ErrOutcomeUnknown = client.ErrUnknown
	// ErrExpired means that the broker no longer has a record of the session, so it cannot report the outcome. It does
	// not imply a rollback: the broker never guesses.
	ErrExpired = client.ErrExpired
	// ErrDeliveryLost means that this receiver no longer holds the delivery, for example because it was disconnected
	// for too long. The message went to another receiver or will be redelivered.
	ErrDeliveryLost = client.ErrDeliveryLost
	// ErrTxDone means that the transaction has already ended.
	ErrTxDone = client.ErrTxDone
	// ErrClosed means that the client, session, sender or receiver is closed.
	ErrClosed = client.ErrClosed
	// ErrSettled means that the delivery has already been settled.
	ErrSettled = client.ErrSettled
	// ErrNoMessage is returned by Receiver.ReceiveNoWait if no message is available. For a browser, it marks the end of
	// the queue.
	ErrNoMessage = client.ErrNoMessage
	// ErrBrowsed is returned when settling a delivery from a receiver with ReceiverOptions.Browse, which is read-only.
	ErrBrowsed = client.ErrBrowsed
	// ErrHeld means that the receiver holds 10,000 unsettled deliveries. It gets no more until some are settled.
	ErrHeld = client.ErrHeld
	// ErrCredentials means that authentication failed: the user is unknown, or the password or certificate is wrong.
	ErrCredentials = errors.New("oncemq: the credentials were refused")
	// ErrTooManyUnknown means that the session has 1,000 transactions with an unknown outcome. Resolve some with
	// Client.Outcome before beginning another.
	ErrTooManyUnknown = client.ErrTooManyUnknown
)

// Error reports that the broker refused an operation, such as connecting, attaching a link or sending a message.
type Error struct {
	// Condition is the AMQP error condition, such as amqp:not-found.
	Condition string
	// Description explains what went wrong and what to do about it.
	Description string

	cause  error  // the error that contained the refusal, or nil
	target string // the address of the sender that was refused, or empty
}

// Error returns the condition and the description.
func (e *Error) Error() string {
	if e.Description == "" {
		return "oncemq: refused: " + e.Condition
	}
	return fmt.Sprintf("oncemq: refused: %s: %s", e.Condition, e.Description)
}

// Unwrap returns the consequence of the refusal, if any. For example, operations in flight match ErrClosed when the
// broker refuses the client's connection.
func (e *Error) Unwrap() error { return e.cause }

// TxError reports a transaction that did not end as requested. With errors.Is it matches ErrRolledBack or
// ErrOutcomeUnknown, depending on Outcome, and also Err.
type TxError struct {
	// ID identifies the transaction. Pass it to Client.Outcome, in this process or another.
	ID TxID
	// XID is set by CommitPrepared and RollbackPrepared. These set ID only if the broker replied.
	XID XID
	// Outcome is RolledBack or Unknown. It is Committed if a rollback found the transaction already committed.
	Outcome Outcome
	// Err is the cause, such as a context's error, an *Error, ErrExpired or ErrDeliveryLost. It may be nil.
	Err error
}

// Error returns the transaction's ID or XID, its outcome and the cause.
func (e *TxError) Error() string {
	name := e.ID.String()
	if e.XID != "" {
		name = fmt.Sprintf("%q", e.XID)
	}
	if e.Err == nil {
		return fmt.Sprintf("oncemq: transaction %s: %s", name, e.Outcome)
	}
	return fmt.Sprintf("oncemq: transaction %s: %s: %v", name, e.Outcome, e.Err)
}

// Unwrap returns Err.
func (e *TxError) Unwrap() error { return e.Err }

// Is reports whether target is the sentinel error for e.Outcome: ErrRolledBack or ErrOutcomeUnknown.
func (e *TxError) Is(target error) bool {
	return (target == ErrRolledBack && e.Outcome == RolledBack) || (target == ErrOutcomeUnknown && e.Outcome == Unknown)
}

// SendError reports a non-transactional send whose outcome is unknown. With errors.Is it matches ErrOutcomeUnknown and
// Err.
type SendError struct {
	// Receipt identifies the send. Pass it to Session.Resend, or call its Wait method, to learn the outcome.
	Receipt *Receipt
	// Err is the reason why no reply arrived, such as a context's error or ErrExpired.
	Err error
}

// Error states that the outcome is unknown, and why.
func (e *SendError) Error() string {
	return fmt.Sprintf("oncemq: send: outcome unknown: %v", e.Err)
}

// Unwrap returns Err.
func (e *SendError) Unwrap() error { return e.Err }

// Is reports whether target is ErrOutcomeUnknown.
func (e *SendError) Is(target error) bool { return target == ErrOutcomeUnknown }

// publicError converts an error of package client to the types that this package documents.
func publicError(err error) error {
	if err == nil {
		return nil // a fast path, because errors.As allocates
	}
	var refused *engine.SASLError
	if errors.As(err, &refused) && refused.Code == amqp.SASLCodeAuth && !errors.Is(err, ErrCredentials) {
		return fmt.Errorf("%w: %w", ErrCredentials, err)
	}
	var known *Error
	var refusal *amqp.Error
	if errors.As(err, &refusal) && !errors.As(err, &known) {
		return &Error{Condition: string(refusal.Condition), Description: refusal.Description, cause: err}
	}
	return err
}
