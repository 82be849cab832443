package oncemq

import (
	"context"
	"errors"
	"fmt"
	"iter"

	"github.com/oncemq/oncemq/internal/client"
)

// XID names a prepared transaction among those of its user: any 1 to 256 bytes, chosen by the application, and never used for another one.
type XID string

// maxXID is the broker's bound, in bytes.
const maxXID = 256

func (x XID) check() error {
	if x == "" || len(x) > maxXID {
		return fmt.Errorf("oncemq: an XID of %d bytes: want 1 to %d", len(x), maxXID)
	}
	return nil
}

// ErrHeuristic says that an operator has decided a prepared transaction, and otherwise than its owner (C7). The *TxError that wraps it has the outcome.
var ErrHeuristic = errors.New("oncemq: heuristic outcome: an operator has decided it; what belongs to it elsewhere has to be put right by hand")

// reasonHeuristic is the broker's word for that.
const reasonHeuristic = "heuristic"

// PreparedError is why a transaction has no outcome yet: it is prepared, and only CommitPrepared or RollbackPrepared decide it (C15).
type PreparedError struct {
	// XID is what it was prepared under.
	XID XID
}

// Error names the XID.
func (e *PreparedError) Error() string {
	return fmt.Sprintf("oncemq: prepared as %q: decide it by CommitPrepared or RollbackPrepared", e.XID)
}

// Prepare ends the transaction without deciding it (C15). After nil the broker can commit it whatever happens, and keeps it, and the deliveries settled in it, until any
// process of the same user calls CommitPrepared or RollbackPrepared; it has no timeout. Errors are those of Commit. After Unknown, Prepare may be called again with the
// same xid; Rollback is right either way.
func (tx *Tx) Prepare(ctx context.Context, xid XID) error {
	if err := xid.check(); err != nil {
		return err
	}
	return tx.commit(ctx, xid)
}

// CommitPrepared commits the transaction that was prepared under xid. nil: it is committed, now or before. Else a *TxError: RolledBack where it had been, with
// ErrHeuristic if by an operator; Unknown where no answer came: call again. Unknown with ErrExpired is final: the broker doesn't know xid, which was never prepared, or
// decided more than 24 h, or 20,000 decisions of this user, ago.
func (c *Client) CommitPrepared(ctx context.Context, xid XID) error {
	return c.d.decide(ctx, xid, "commit", Committed)
}

// RollbackPrepared rolls back the transaction that was prepared under xid; deliveries settled in it come again. Errors as CommitPrepared's, with the Outcome Committed
// where it had been.
func (c *Client) RollbackPrepared(ctx context.Context, xid XID) error {
	return c.d.decide(ctx, xid, "rollback", RolledBack)
}

func (d *driver) decide(ctx context.Context, xid XID, action string, want Outcome) error {
	if err := xid.check(); err != nil {
		return err
	}
	q := &client.Query{Action: action, XID: string(xid)}
	st, err := d.ask(ctx, q)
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

// ListPrepared yields, ascending, the user's transactions that are prepared and undecided at one moment, at most 10,000; or one error. They may be decided in the loop.
func (c *Client) ListPrepared(ctx context.Context) iter.Seq2[XID, error] {
	return func(yield func(XID, error) bool) {
		q := &client.Query{Action: "list"}
		if _, err := c.d.ask(ctx, q); err != nil {
			yield("", err)
			return
		}
		for _, xid := range q.Prepared {
			if !yield(XID(xid), nil) {
				return
			}
		}
	}
}
