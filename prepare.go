package oncemq

import (
	"context"
	"errors"
	"fmt"
	"iter"

	"github.com/oncemq/oncemq/internal/client"
)

// XID names a prepared transaction among those of one user. The application chooses it: any 1 to 256 bytes, never
// reused for another transaction.
type XID string

// maxXID is the broker's limit on the length of an XID, in bytes.
const maxXID = 256

func (x XID) check() error {
	if x == "" || len(x) > maxXID {
		return fmt.Errorf("oncemq: the XID is %d bytes: want 1 to %d", len(x), maxXID)
	}
	return nil
}

// ErrHeuristic means that an operator decided a prepared transaction, and the application then asked for the opposite.
// The *TxError that wraps it has the actual outcome.
var ErrHeuristic = errors.New("oncemq: heuristic outcome: an operator decided the transaction the other way; " +
	"reconcile the other systems in it manually")

// reasonHeuristic is the reason that the broker reports for an operator's decision.
const reasonHeuristic = "heuristic"

// PreparedError reports that a transaction has no outcome yet because it is prepared. Decide it with CommitPrepared or
// RollbackPrepared.
type PreparedError struct {
	// XID is the name under which the transaction was prepared.
	XID XID
}

// Error returns a message that includes the XID.
func (e *PreparedError) Error() string {
	return fmt.Sprintf("oncemq: prepared as %q: decide it with CommitPrepared or RollbackPrepared", e.XID)
}

// Prepare is the first phase of a two-phase commit. Once it returns nil, the broker can commit the transaction after
// any failure. The broker keeps the transaction, and the deliveries settled in it, until any process of the same user
// calls CommitPrepared or RollbackPrepared. The transaction timeouts do not apply to it.
//
// Prepare returns the same errors as Commit. If the outcome is Unknown, call Prepare again with the same xid, or call
// Rollback, which works whether or not the transaction was prepared.
func (tx *Tx) Prepare(ctx context.Context, xid XID) error {
	if err := xid.check(); err != nil {
		return err
	}
	return tx.commit(ctx, xid)
}

// CommitPrepared commits the transaction prepared under xid. It returns nil if the transaction is committed, by this
// call or an earlier one. Otherwise it returns a *TxError whose Outcome is:
//   - RolledBack if the transaction was already rolled back. The error wraps ErrHeuristic if an operator did that.
//   - Unknown if no reply arrived. Call CommitPrepared again.
//   - Unknown, wrapping ErrExpired, if the broker does not know xid. This is final: xid was never prepared, or was
//     decided more than 24 h or 20,000 of this user's decisions ago.
func (c *Client) CommitPrepared(ctx context.Context, xid XID) error {
	return c.d.decide(ctx, xid, "commit", Committed)
}

// RollbackPrepared rolls back the transaction prepared under xid; deliveries settled in it are redelivered. Its errors
// mirror those of CommitPrepared: the Outcome is Committed if the transaction was already committed.
func (c *Client) RollbackPrepared(ctx context.Context, xid XID) error {
	return c.d.decide(ctx, xid, "rollback", RolledBack)
}

// ReleasePrepared is RollbackPrepared for a cause that is not the fault of the messages, such as a database outage: the
// rollback does not count towards their redelivery limit. Below feature level 3 it does count.
func (c *Client) ReleasePrepared(ctx context.Context, xid XID) error {
	return c.d.runDecision(ctx, &client.Query{Action: "rollback", XID: string(xid), Release: true}, RolledBack)
}

func (d *driver) decide(ctx context.Context, xid XID, action string, want Outcome) error {
	return d.runDecision(ctx, &client.Query{Action: action, XID: string(xid)}, want)
}

func (d *driver) runDecision(ctx context.Context, q *client.Query, want Outcome) error {
	xid := XID(q.XID)
	if err := xid.check(); err != nil {
		return err
	}
	st, err := d.query(ctx, q)
	outcome := Unknown
	if err == nil {
		outcome, err = st.outcome()
	}
	if outcome == want {
		return nil
	}
	if st.Heuristic {
		err = ErrHeuristic
	}
	return &TxError{ID: TxID(q.ID), XID: xid, Outcome: outcome, Err: err}
}

// ListPrepared yields the XIDs of the user's prepared, undecided transactions in ascending order, and stops after an
// error. The list is a snapshot of at most 10,000, so it is safe to decide them inside the loop.
func (c *Client) ListPrepared(ctx context.Context) iter.Seq2[XID, error] {
	return func(yield func(XID, error) bool) {
		q := &client.Query{Action: "list"}
		if _, err := c.d.query(ctx, q); err != nil {
			yield("", err)
			return
		}
		for _, xid := range q.Prepared {
			if err := ctx.Err(); err != nil {
				yield("", err)
				return
			}
			if !yield(XID(xid), nil) {
				return
			}
		}
	}
}
