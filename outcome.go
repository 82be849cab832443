package oncemq

import (
	"context"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/oncemq/oncemq/internal/client"
)

// Outcome says whether a transaction took effect.
type Outcome uint8

// The three outcomes. Unknown is never reported as Committed or RolledBack.
const (
	Unknown Outcome = iota
	Committed
	RolledBack
)

// String returns "unknown", "committed" or "rolled back".
func (o Outcome) String() string {
	switch o {
	case Committed:
		return "committed"
	case RolledBack:
		return "rolled back"
	default:
		return "unknown"
	}
}

// OutcomeOf returns the outcome for an error from Commit, InTx or Send: Committed for nil, the Outcome of a *TxError,
// and Unknown for any other error.
func OutcomeOf(err error) Outcome {
	var tx *TxError
	switch {
	case err == nil:
		return Committed
	case errors.As(err, &tx):
		return tx.Outcome
	}
	return Unknown
}

// TxID identifies a transaction and is never reused. It consists of the session's ID (16 bytes) and a number (8 bytes,
// big-endian). The client assigns it before sending any part of the transaction, so an application can store it and ask
// for the outcome later, from any process.
type TxID [24]byte

// Number returns the transaction's number within its session, starting at 1.
func (id TxID) Number() uint64 { return binary.BigEndian.Uint64(id[16:]) }

// History returns the cluster's timeline number when the transaction began. A restore from backup or a forced recovery
// starts a new timeline. The broker cannot report the outcome of a transaction from another timeline.
func (id TxID) History() uint16 { return binary.BigEndian.Uint16(id[:]) }

// IsZero reports whether id is the zero value, which identifies no transaction.
func (id TxID) IsZero() bool { return id == TxID{} }

// String returns the session's ID as 32 hex digits, a slash, and the number in decimal.
func (id TxID) String() string {
	return hex.EncodeToString(id[:16]) + "/" + strconv.FormatUint(id.Number(), 10)
}

// ParseTxID parses the output of TxID.String.
func ParseTxID(s string) (TxID, error) {
	var id TxID
	session, number, ok := strings.Cut(s, "/")
	n, err := strconv.ParseUint(number, 10, 64)
	if !ok || len(session) != 32 || err != nil || n == 0 {
		return TxID{}, fmt.Errorf("oncemq: invalid transaction id %.80q: want 32 hex digits, a slash and a number", s)
	}
	if _, err := hex.Decode(id[:16], []byte(session)); err != nil {
		return TxID{}, fmt.Errorf("oncemq: invalid transaction id %.80q: %w", s, err)
	}
	binary.BigEndian.PutUint64(id[16:], n)
	return id, nil
}

// TxState is the state of a transaction, as reported by Client.Peek.
type TxState uint8

// The transaction states.
const (
	// TxOpen means that the transaction is undecided.
	TxOpen TxState = iota + 1
	// TxPrepared means that the transaction is prepared and waits for an explicit commit or rollback.
	TxPrepared
	// TxCommitted and TxRolledBack are final.
	TxCommitted
	TxRolledBack
	// TxExpired means that the broker no longer has a record of the transaction, so it cannot report the outcome.
	TxExpired
)

// String returns the broker's name for the state.
func (s TxState) String() string {
	switch s {
	case TxOpen:
		return "open"
	case TxPrepared:
		return "prepared"
	case TxCommitted:
		return "committed"
	case TxRolledBack:
		return "rolled-back"
	case TxExpired:
		return "expired"
	}
	return "unknown"
}

// TxStatus is the result of Client.Peek.
type TxStatus struct {
	// State is the transaction's state.
	State TxState
	// Reason says why the transaction was rolled back. It may be empty.
	Reason string
	// DecidedAt is when the transaction was decided, by the broker's clock. It is zero if undecided.
	DecidedAt time.Time
	// XID is the name under which the transaction was prepared, for as long as the broker remembers it. Heuristic is
	// true if an operator, rather than the application, decided the prepared transaction.
	XID       XID
	Heuristic bool
}

// Outcome returns the outcome of transaction id. It works on any node, and for transactions of other sessions and
// processes, provided that the client is the same user or has the manage permission.
//
// If the transaction is still open, Outcome first rolls it back, so that a delayed commit cannot change the answer. Use
// Peek to look without deciding. A prepared transaction is left undecided, and the error wraps a *PreparedError.
//
// Outcome returns ErrExpired if the broker no longer has a record of the transaction. After any other error the outcome
// is still unknown and the call can be repeated.
func (c *Client) Outcome(ctx context.Context, id TxID) (Outcome, error) {
	st, err := c.d.query(ctx, &client.Query{ID: client.TxID(id), Decide: true})
	if err != nil {
		return Unknown, err
	}
	outcome, err := st.outcome()
	if err != nil {
		return Unknown, &TxError{ID: id, Err: err}
	}
	return outcome, nil
}

// outcome converts the status to an Outcome, or returns why the transaction has none.
func (st *TxStatus) outcome() (Outcome, error) {
	switch st.State {
	case TxCommitted:
		return Committed, nil
	case TxRolledBack:
		return RolledBack, nil
	case TxExpired:
		return Unknown, ErrExpired
	case TxPrepared:
		return Unknown, &PreparedError{XID: st.XID}
	default:
		return Unknown, fmt.Errorf("the transaction is %s", st.State)
	}
}

// Peek returns the current status of transaction id without deciding it.
func (c *Client) Peek(ctx context.Context, id TxID) (TxStatus, error) {
	return c.d.query(ctx, &client.Query{ID: client.TxID(id)})
}

// query sends q and waits for the answer. The state machine no longer uses q when query returns.
func (d *driver) query(ctx context.Context, q *client.Query) (TxStatus, error) {
	if err := ctx.Err(); err != nil {
		return TxStatus{}, err
	}
	ctx, cancel := withCallTimeout(ctx)
	defer cancel()
	if err := d.await(ctx, func() *client.Op { d.machine.StartQuery(q); return &q.Op }); err != nil {
		d.do(func() { d.machine.CancelQuery(q) })
		return TxStatus{}, err
	}
	st := TxStatus{Reason: q.Reason, DecidedAt: q.DecidedAt, XID: XID(q.XID), Heuristic: q.Reason == reasonHeuristic}
	for s := TxOpen; s <= TxExpired; s++ {
		if s.String() == q.State {
			st.State = s
		}
	}
	return st, nil
}
