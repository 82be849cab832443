package oncemq

import (
	"context"
	"fmt"
	"time"

	"github.com/oncemq/oncemq/internal/client"
	"github.com/oncemq/oncemq/internal/client/received"
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// Delivery is a message delivered to a Receiver. Settle it once, with one of its methods or in a transaction. In a
// [Handler], these calls only choose the outcome.
//
// If a message of a sticky group or an exclusive queue goes back, by any call or by a rollback, its Receiver releases
// the buffered messages of such groups and queues, so that none overtakes it.
type Delivery struct {
	// Message is the received message. The caller owns it.
	Message *Message
	replyTo string // as it was received

	r             *Receiver
	inner         *client.Delivery
	count         uint32
	firstAcquirer bool
	lastError     string
	hadTrouble    bool // an earlier attempt has failed, was interrupted, or has left a reason
	job           *job // set in a handler of Consume

	uses        *received.Uses // nil for a message without any ID
	duplicateID string         // as it was received
}

// Modification describes how Modify returns a message to its queue.
type Modification struct {
	// Failed counts this attempt as a failure, which increases DeliveryCount and counts towards the redelivery limit.
	Failed bool
	// UndeliverableHere prevents redelivery to this receiver for as long as the receiver exists. If all of the queue's
	// receivers have set it for a message, it waits for a new receiver; docs/messaging/redelivery.md has the limits.
	UndeliverableHere bool
	// Annotations are merged into the message's annotations, replacing those with the same keys. The limit is 4 KiB.
	Annotations map[string]any
}

// state converts m to an AMQP outcome.
func (m *Modification) state() (*amqp.Modified, error) {
	annotations, err := toMap(m.Annotations, true)
	if err != nil {
		return nil, fmt.Errorf("modification annotations: %w", err)
	}
	if n := len(message.AppendMessageAnnotations(nil, annotations)); n > maxModification {
		return nil, fmt.Errorf("oncemq: Modification.Annotations is %d bytes: the limit is %d", n, maxModification)
	}
	return &amqp.Modified{DeliveryFailed: m.Failed, UndeliverableHere: m.UndeliverableHere, MessageAnnotations: annotations}, nil
}

// newDelivery decodes the payload of x or a copy of it, and reports whether it has expired since it arrived.
func newDelivery(r *Receiver, x *client.Delivery, payload []byte) (d *Delivery, expired bool, err error) {
	m := new(Message)
	e, err := m.decode(payload)
	if err != nil {
		return nil, false, err
	}
	d = &Delivery{r: r, inner: x, Message: m, count: e.DeliveryCount, firstAcquirer: e.FirstAcquirer}
	d.replyTo = m.ReplyTo
	if text, ok := m.Annotations[string(amqp.AnnotationLastError)].(string); ok {
		d.lastError = text
		m.dropAnnotation(string(amqp.AnnotationLastError))
	}
	hasReason := d.lastError != "" || m.Annotations[string(amqp.AnnotationRetryReason)] != nil
	d.hadTrouble = d.count > 0 || (hasReason && d.Redelivered())
	m.dropAnnotation(string(amqp.AnnotationRetryReason))
	d.identify()
	return d, e.expiresIn.Set && time.Since(x.Arrived) >= e.expiresIn.V, nil
}

// settle settles x with an outcome, and waits until that is applied.
func settle(ctx context.Context, d *driver, x *client.Delivery, state amqp.DeliveryState) error {
	return d.await(ctx, func() *client.Op { return &x.Settle(state).Op })
}

func (d *Delivery) settle(ctx context.Context, state amqp.DeliveryState) (err error) {
	if d.job != nil {
		d.r.s.d.do(func() { err = d.job.choose(state) })
		return err
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	ctx, cancel := withCallTimeout(ctx)
	defer cancel()
	return settle(ctx, d.r.s.d, d.inner, state)
}

// Accept consumes the message. It returns nil once a majority of the nodes have that on disk. Otherwise it returns:
//   - ErrDeliveryLost if the receiver no longer holds the message.
//   - ErrSettled if the delivery was already settled differently or in a transaction.
//   - ctx's error if ctx ends first. The client keeps trying; call Accept again to wait for the result.
//   - ErrOutcomeUnknown if the receiver, session or client closed before the reply arrived, or if the connection was
//     lost and the session's OnFailover is Rollback. The message is redelivered unless the accept took effect.
func (d *Delivery) Accept(ctx context.Context) error { return d.settle(ctx, &amqp.Accepted{}) }

// Release returns the message to its original position in the queue, without counting a failure. It returns the same
// errors as Accept.
func (d *Delivery) Release(ctx context.Context) error { return d.settle(ctx, &amqp.Released{}) }

// Reject dead-letters the message with the given reason. It returns the same errors as Accept.
func (d *Delivery) Reject(ctx context.Context, reason string) error {
	return d.settle(ctx, rejected(reason))
}

func rejected(reason string) *amqp.Rejected {
	return &amqp.Rejected{Error: &amqp.Error{Condition: amqp.CondRejected, Description: reason}}
}

// maxModification limits the size of the annotations that Modify may add to a message.
const maxModification = 4 << 10

// Modify returns the message to its queue with the changes in m. It returns the same errors as Accept.
func (d *Delivery) Modify(ctx context.Context, m Modification) error {
	state, err := m.state()
	if err != nil {
		return err
	}
	return d.settle(ctx, state)
}

// Redelivered reports whether a consumer may have seen the message before: FirstAcquirer is false or DeliveryCount is
// above 0. It is accurate across failovers.
func (d *Delivery) Redelivered() bool { return !d.firstAcquirer || d.count > 0 }

// DeliveryCount returns the number of earlier delivery attempts that failed. A rollback, a Modify with Failed, a
// rejection, and a lost connection while the message may have been in flight each count; Release does not.
func (d *Delivery) DeliveryCount() uint32 { return d.count }

// LastError returns the error of the latest failed attempt that gave one, through Consume, InTx or Fail. It is
// shortened to 232 bytes, and empty if there is none.
func (d *Delivery) LastError() string { return d.lastError }

// FirstAcquirer reports whether this is certainly the first time that the message was sent to any consumer.
func (d *Delivery) FirstAcquirer() bool { return d.firstAcquirer }

// Attempt returns the number of this delivery of the message, starting at 1. Use it as a fencing token: an external
// system can reject work on the message that carries a lower number than one it has already seen.
func (d *Delivery) Attempt() uint32 { return d.inner.Attempt() }
