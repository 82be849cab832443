package demo

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/oncemq/oncemq"
)

// auditBatch is the most messages that an auditor consumes in one transaction.
const auditBatch = 64

// audit consumes a queue in transactions until auditUntil ends. It calls report for each message whose
// consumption was committed, in the order received.
func (d *Demo) audit(ctx context.Context, auditUntil context.Context, index int, queue string,
	report func(record),
) error {
	client, err := d.dial(ctx, "auditor", index, nil)
	if err != nil {
		return err
	}
	defer d.closeClient(client)
	for {
		again, err := d.auditSession(ctx, auditUntil, client, queue, report)
		if err != nil || !again {
			return err
		}
	}
}

// auditSession audits on one session, until auditUntil ends or a transaction fails to commit. The messages of a
// failed transaction return to the queue ahead of those that this session has prefetched. To keep the order,
// auditSession then closes the session and returns true, so that the caller opens a new one.
func (d *Demo) auditSession(ctx, auditUntil context.Context, client *oncemq.Client, queue string,
	report func(record),
) (again bool, err error) {
	session, err := client.OpenSession(ctx, nil)
	if err != nil {
		return false, fmt.Errorf("opening a session: %w", err)
	}
	receiver, err := session.NewReceiver(ctx, queue, &oncemq.ReceiverOptions{Prefetch: 4 * auditBatch})
	if err != nil {
		return false, fmt.Errorf("attaching to %s: %w", queue, err)
	}
	for {
		batch, err := d.collect(ctx, auditUntil, receiver)
		if err != nil {
			return false, err
		}
		if len(batch) == 0 {
			return false, d.closeSession(ctx, session)
		}
		outcome, err := d.consume(ctx, client, session, batch)
		if err != nil {
			return false, err
		}
		if outcome != Done {
			return true, d.closeSession(ctx, session)
		}
		for _, delivery := range batch {
			r, err := readRecord(delivery.Message)
			if err != nil {
				return false, err
			}
			report(r)
		}
	}
}

// collect waits for a message, and returns it with those that follow within 20 ms of each other. An empty batch
// means that auditUntil has ended.
func (d *Demo) collect(ctx, auditUntil context.Context, receiver *oncemq.Receiver) (batch []*oncemq.Delivery,
	err error,
) {
	delivery, err := receiver.Receive(auditUntil)
	for err == nil {
		if batch = append(batch, delivery); len(batch) == auditBatch {
			return batch, nil
		}
		moment, cancel := context.WithTimeout(ctx, 20*time.Millisecond)
		delivery, err = receiver.Receive(moment)
		cancel()
	}
	if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled) {
		return batch, ctx.Err()
	}
	return nil, fmt.Errorf("receiving from %s: %w", receiver.Address(), err)
}

// consume accepts a batch in one transaction.
func (d *Demo) consume(ctx context.Context, client *oncemq.Client, session *oncemq.Session,
	batch []*oncemq.Delivery,
) (Outcome, error) {
	call, cancel := context.WithTimeout(ctx, d.callTimeout)
	defer cancel()
	tx, err := session.Begin(call)
	if err != nil {
		return Unknown, fmt.Errorf("beginning a transaction: %w", err)
	}
	for _, delivery := range batch {
		if err := tx.Accept(delivery); err != nil {
			d.note("an auditor abandons its transaction: %v", err)
			if err := tx.Rollback(call); err != nil && !errors.Is(err, oncemq.ErrTxDone) {
				d.note("an auditor: rolling back: %v", err)
			}
			return NotDone, ctx.Err()
		}
	}
	return d.txOutcome(ctx, client, tx.ID(), tx.Commit(call)), ctx.Err()
}

// closeSession closes a session, which returns its prefetched messages at once.
func (d *Demo) closeSession(ctx context.Context, session *oncemq.Session) error {
	call, cancel := context.WithTimeout(ctx, d.callTimeout)
	defer cancel()
	if err := session.Close(call); err != nil {
		return fmt.Errorf("closing a session: %w", err)
	}
	return nil
}
