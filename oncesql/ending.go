package oncesql

import (
	"context"
	"errors"
	"fmt"

	"github.com/oncemq/oncemq"
)

// This file decides what it means that a transaction has ended while the program's function ran.

var (
	// errOwnEnd is the error for a function that has rolled back by itself, and has gone on or reported success.
	errOwnEnd = fmt.Errorf(
		"oncesql: the function has rolled back its database transaction: use a savepoint instead: %w", ErrTxEnded)
	errOwnCommit = errors.New("oncesql: the function must not commit its database transaction; " +
		"an inbox allows that only to a user with SELECT and UPDATE on its table")
	// errInDoubt means that work may be committed outside the transaction, so that another attempt could repeat it.
	errInDoubt = oncemq.Reject(fmt.Errorf(
		"oncesql: the function has ended its transaction, and its work may be committed in part: %w", ErrTxEnded))
)

// commitRule says how a function may commit by itself. The zero value forbids that.
type commitRule struct {
	atEnd   bool   // with Tx.Commit, after which database/sql runs no statement
	anyTime bool   // with the statement COMMIT
	proof   string // a statement that fails, or a query that finds no row, if some of the work is lost
}

// ending is what a function is known to have done to its transaction.
type ending struct {
	committed, rolledBack bool
	outage                bool  // the last error of a statement was not the message's fault
	err                   error // why a statement was refused, or Tx.Commit has failed
}

func (e ending) rollbackError() error {
	if e.outage {
		return oncemq.RetryLater(errOwnEnd)
	}
	return errOwnEnd
}

// explain returns the outcome of a function that has returned cause, which may be nil.
func (e ending) explain(cause error) error {
	switch {
	case e.err == nil, errors.Is(cause, e.err):
		return cause
	case errors.Is(cause, oncemq.ErrRejected): // the first mark decides
		return errors.Join(cause, e.err)
	}
	return errors.Join(e.err, cause)
}

// inDoubt returns errInDoubt with the text of cause, which may be nil. Its marks would make the message come again.
func inDoubt(cause error) error {
	if cause == nil {
		return errInDoubt
	}
	return fmt.Errorf("%w; the cause: %s", errInDoubt, cause.Error())
}

// inDoubtAt explains the error of a held statement that has that SQLSTATE if the function has ended its transaction.
func inDoubtAt(state string) func(error) error {
	return func(err error) error {
		if code, _ := codeOf(err); code.state == state {
			return errInDoubt
		}
		return err
	}
}

// lost returns the outcome of a function after which its transaction is gone. cause is its error, or nil. The result
// matches errInDoubt unless the database shows that nothing was committed.
func (tx *transaction) lost(ctx context.Context, cause error) error {
	interrupted := errors.Is(cause, context.Canceled) || errors.Is(cause, context.DeadlineExceeded)
	if code, _ := codeOf(cause); code.rollsBack() || (interrupted && tx.dialect == sqlite) {
		return cause
	}
	if tx.dialect != mysql { // each further statement has committed by itself
		return inDoubt(cause)
	}
	switch now, err := tx.dialect.countEnds(ctx, std{tx.std.conn}); {
	case err != nil, now.commits != tx.endsBefore.commits:
		return inDoubt(cause)
	case cause != nil:
		return cause
	case now.rollbacks != tx.endsBefore.rollbacks: // or a routine that always does so would be retried for ever
		return errOwnEnd
	}
	return tx.dialect.ended()
}

// lostBeforeCommit is lost for a function whose own commit was refused for that reason.
func (tx *transaction) lostBeforeCommit(ctx context.Context, cause error) error {
	_ = tx.Rollback(ctx) // unless the refusal has done so
	tx.endsBefore.rollbacks++
	if errors.Is(cause, ErrTxEnded) {
		cause = nil
	}
	return tx.lost(ctx, cause)
}

// hasCommitted reports whether the function is known to have committed, and may have gone on.
func (tx *transaction) hasCommitted(ctx context.Context) bool {
	now, err := tx.dialect.countEnds(ctx, tx)
	return tx.seen.committed || (err == nil && now.commits != tx.endsBefore.commits)
}

// endCounts is how many statements of a session could commit or roll back, including those of stored routines.
type endCounts struct{ commits, rollbacks int64 }

// countEnds returns zeros for PostgreSQL and SQLite, whose routines cannot end a transaction.
func (d dialect) countEnds(ctx context.Context, q querier) (counts endCounts, err error) {
	if d != mysql {
		return counts, nil
	}
	type counter struct {
		name  string
		value int64
	}
	counters, err := queryAll(ctx, q, func(c *counter) []any { return []any{&c.name, &c.value} },
		"SHOW SESSION STATUS WHERE Variable_name IN ('Com_rollback', 'Com_commit', 'Com_begin', 'Com_lock_tables', "+
			"'Com_truncate', 'Com_create_table', 'Com_alter_table', 'Com_rename_table', 'Com_drop_table', "+
			"'Com_create_index', 'Com_drop_index', 'Com_create_view', 'Com_drop_view', 'Com_create_db', 'Com_drop_db', "+
			"'Com_create_user', 'Com_grant', 'Com_analyze', 'Com_optimize', 'Com_flush')")
	for _, c := range counters {
		if c.name == "Com_rollback" {
			counts.rollbacks = c.value
		} else {
			counts.commits += c.value
		}
	}
	return counts, err
}
