package oncesql

import (
	"context"
	"errors"
	"fmt"

	"github.com/oncemq/oncemq"
)

// Outcome is what would become of a message after a call of its handler.
type Outcome string

// The outcomes.
const (
	Committed Outcome = "committed" // it is consumed
	Failed    Outcome = "failed"    // it comes again, and counts a failure
	Retry     Outcome = "retry"     // it comes again, and counts none
	Rejected  Outcome = "rejected"  // it becomes a dead letter
)

// Result is the result of [Service.Deliver].
type Result struct {
	Outcome Outcome
	// Err is nil only if the outcome is Committed.
	Err error
	// Sent has the messages that have committed, in their order, each with its address in To.
	Sent []*oncemq.Message
}

// Deliver calls the handler of an address once, for a unit test. It needs neither the broker nor Start. value is as for
// [Service.Send]. The handler's rows commit or roll back in the service's database as usual. What it sends is returned,
// and never reaches a broker. The inbox records nothing, so each call is a new message. A batch handler gets a batch
// of one.
//
// Deliver fails if the address has no handler, if value has no JSON form, or if the tables cannot be prepared.
func (s *Service[Tx]) Deliver(ctx context.Context, address string, value any) (Result, error) {
	core := s.core
	h := core.life.find(core.withSubscription(address))
	if h == nil {
		return Result{}, fmt.Errorf("oncesql: the service has no handler for %q", address)
	}
	m, err := asReceived(value)
	if err != nil {
		return Result{}, err
	}
	t, err := core.prepare(ctx)
	if err != nil {
		return Result{}, err
	}
	var sent []*oncemq.Message
	err = h.run(ctx, []Attempt{{m, 1}}, func(error) {}, func(ctx context.Context, call txFunc, onBegin func()) error {
		noting := func(ctx context.Context, tx *transaction) error {
			onBegin()
			tx.sends = &sends{service: core, isTest: true}
			return call(ctx, tx)
		}
		options := t.optionsFor(h.opts.Isolation, h.opts.Timeout)
		commit := func(tx *transaction) (err error) {
			if sent, err = t.outboxTable.takeBack(ctx, tx, tx.sends.tested); err != nil {
				return err
			}
			return tx.commit(ctx)
		}
		return t.inbox.inCheckedTx(ctx, core.pool.Pool(), options, commitRule{}, noting, commit)
	})
	switch {
	case err == nil:
		return Result{Outcome: Committed, Sent: sent}, nil
	case errors.Is(err, oncemq.ErrRejected):
		return Result{Outcome: Rejected, Err: err}, nil
	case oncemq.IsRetryLater(err):
		return Result{Outcome: Retry, Err: err}, nil
	}
	return Result{Outcome: Failed, Err: err}, nil
}

// asReceived returns the message for a value, with the types that its fields have after a transfer.
func asReceived(value any) (*oncemq.Message, error) {
	m, err := compose(value, nil)
	if err != nil {
		return nil, err
	}
	encoded, err := m.MarshalBinary()
	if err != nil {
		return nil, err
	}
	return oncemq.ParseMessage(encoded)
}

// takeBack deletes rows that q has added, and returns the messages of those that no rollback has removed.
func (t *table) takeBack(ctx context.Context, q querier, added []newRow) (sent []*oncemq.Message, err error) {
	const find = "SELECT seq FROM {table} WHERE order_key = ? AND message = ? ORDER BY seq DESC LIMIT 1"
	for _, x := range added {
		seqs, err := queryAll(ctx, q, oneNumber, t.sql(find), x.order, x.encoded)
		if err != nil {
			return nil, t.wrap(err)
		}
		if len(seqs) == 0 {
			continue
		}
		if _, err := t.exec(ctx, q, "DELETE FROM {table} WHERE seq = ?", seqs[0]); err != nil {
			return nil, err
		}
		m, err := oncemq.ParseMessage(x.encoded)
		if err != nil {
			return nil, err
		}
		sent = append(sent, m)
	}
	return sent, nil
}
