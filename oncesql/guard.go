package oncesql

import (
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
	"strings"

	"github.com/oncemq/oncemq"
)

var (
	// errOwnEnd is the error for a function that has rolled back by itself, and has gone on or reported success.
	errOwnEnd = fmt.Errorf(
		"oncesql: the function has rolled back its database transaction: use a savepoint instead: %w", ErrTxEnded)
	errOwnCommit = errors.New("oncesql: the function must not commit its database transaction; " +
		"an inbox allows that only to a user with SELECT and UPDATE on its table")
	// errStrayed means that work may be committed outside the transaction. Another attempt could repeat it.
	errStrayed = oncemq.Reject(errors.New(
		"oncesql: a stored routine may have committed work after a rollback"))
	errNotFlagged = oncemq.RetryLater(errors.New(
		"oncesql: the routine could commit after a rollback, so the inbox first records the attempt, and starts again"))
)

// guard sees each statement of the application's function before the driver does. It refuses those that could commit
// work without the row that records it, so that not even a crash can repeat such work.
//
// The function may commit only together with an inbox's marker, which keeps the message from being tried again. Once
// the transaction has ended in any other way, nothing more reaches the database.
//
// database/sql calls it with the connection's lock held, which guards all fields.
type guard struct {
	conn    driver.Conn
	dialect dialect
	marker  *entry        // nil if the function must not commit a part of its work
	scopes  *scopeHistory // nil outside an inbox

	flagged   bool // flagRoutine is set
	inBranch  bool // the server refuses to end the transaction
	mayFinish bool // without a marker, the function may call Commit, after which database/sql runs no statement

	over         bool  // the function has returned
	doubtful     bool  // the last statement may have ended the transaction
	sawEnd       bool  // so may any earlier one
	counted      bool  // the session has noted commitCount before a routine
	hasCommitted bool  // on MariaDB, the marker is committed
	called       bool  // a statement has called a routine
	inRoutine    bool  // the last statement has called a risky routine
	finished     bool  // the function has called Commit, as mayFinish allows
	rolledBack   bool  // the function has asked for a rollback
	outage       bool  // the last error of a statement was not the message's fault
	unsure       bool  // a statement has failed, or may fail while its rows are read
	committing   bool  // the last statement is a commit
	published    bool  // on SQLite, the marker is committed
	refusal      error // for all further statements
}

// saw notes the result of a statement, and returns it. opaque is set if that may not be all that it does.
func (g *guard) saw(err error, opaque bool) error {
	if g.over || errors.Is(err, driver.ErrSkip) {
		return err
	}
	g.unsure = g.unsure || opaque || err != nil
	if g.dialect == sqlite && g.committing && err == nil && !opaque {
		g.published = true
	}
	if code, _ := codeOf(err); err != nil && code.state != postgresAborted {
		g.outage = oncemq.IsRetryLater(Classify(err))
	}
	return err
}

// admit returns an error if a text must not run.
func (g *guard) admit(ctx context.Context, text string) error {
	if g.over {
		return nil
	}
	g.scopes.saw(text)
	e := g.dialect.effectOf(text)
	g.committing = e == commits
	switch {
	case e == rollsBack:
		g.checkRoutine(ctx)
		g.rolledBack = true
		g.doubtful = true
		return nil
	case g.refusal != nil:
	case e == goesOn:
		g.refusal = errOwnEnd
	case e == commits && g.marker == nil:
		g.refusal = errOwnCommit
	// Some errors end the transaction, and may show only in rows. Afterwards each statement commits by itself on
	// SQLite. On MariaDB, autocommit is off.
	case g.doubtful, g.dialect == sqlite && g.unsure, g.dialect == mariadb && e != staysInside:
		if err := g.check(ctx); err != nil {
			return err
		}
	}
	if g.refusal != nil {
		return g.refusal
	}
	g.doubtful = e != staysInside
	g.sawEnd = g.sawEnd || g.doubtful
	g.hasCommitted = g.hasCommitted || e == commits && !strings.Contains(strings.ToLower(text), "autocommit")
	if e == callsRoutine && !g.inBranch {
		g.called = true
		if err := g.admitRoutine(ctx, text); err != nil {
			return err
		}
	}
	return g.refusal
}

// admitCommit is admit for a call of Commit.
func (g *guard) admitCommit(ctx context.Context) error {
	if g.over || !g.mayFinish || g.refusal != nil || g.rolledBack {
		return g.admit(ctx, "COMMIT")
	}
	g.committing = true
	_, err := ask(ctx, g.conn, releaseSavepoint)
	g.refusal = g.dialect.checkError(ctx, err)
	return g.refusal
}

// check asks the database, and sets refusal unless it is safe to go on.
func (g *guard) check(ctx context.Context) error {
	safe, err := g.isSafe(ctx)
	switch code, _ := codeOf(err); {
	case code.state == postgresAborted: // so it is still open
	case err != nil:
		return err
	case safe:
	case g.inRoutine && g.routineHasCommitted(ctx):
		g.refusal = errStrayed
	default:
		g.refusal = g.ended()
	}
	g.inRoutine = false
	return nil
}

// checkRoutine finds out what the last statement has done, if that has called a routine.
func (g *guard) checkRoutine(ctx context.Context) {
	if g.inRoutine {
		_ = g.check(context.WithoutCancel(ctx)) // after an error, inRoutine stays set
	}
}

// isSafe reports whether the transaction is still the same, or has committed its marker.
func (g *guard) isSafe(ctx context.Context) (bool, error) {
	switch {
	case g.published: // after a query, SQLite would fail the function's next write if another connection has written
	case g.marker != nil:
		query, args := g.marker.markerQuery()
		return ask(ctx, g.conn, query+shared[g.dialect], args...) // or MariaDB would take the work's snapshot now
	case g.rolledBack:
		return false, nil
	case g.dialect == sqlite:
		if _, err := ask(ctx, g.conn, "BEGIN"); err == nil { // it fails inside a transaction
			_, _ = ask(ctx, g.conn, "ROLLBACK")
			return false, nil
		}
	}
	return true, nil
}

// ended returns the error for a transaction that has ended without a commit.
func (g *guard) ended() error {
	switch {
	case g.called && !g.rolledBack && !g.outage: // or a routine that always rolls back would be retried for ever
		return ErrTxEnded
	case g.rolledBack && g.outage:
		return oncemq.RetryLater(errOwnEnd)
	case g.rolledBack:
		return errOwnEnd
	}
	return g.dialect.ended()
}

// explain returns the outcome of a function that has returned cause, which may be nil.
func (g *guard) explain(cause error) error {
	if g.inRoutine && (cause != nil || g.refusal != nil || g.rolledBack) { // nothing will tell what it has done
		g.refusal = errStrayed
	}
	switch {
	case errors.Is(g.refusal, errNotFlagged): // whatever the function has made of it
		return g.refusal
	case g.refusal == nil, errors.Is(cause, g.refusal) && !oncemq.IsRetryLater(cause):
		return cause
	case cause == nil:
		return g.refusal
	case errors.Is(g.refusal, oncemq.ErrRejected): // without the marks of cause, or the message would come again
		return fmt.Errorf("%w; the function's error: %s", g.refusal, cause.Error())
	case g.called && !g.rolledBack && errors.Is(g.refusal, ErrTxEnded): // a routine has rolled back, and cause says why
		return cause
	case errors.Is(cause, oncemq.ErrRejected): // the first mark decides
		return errors.Join(cause, g.refusal)
	}
	return errors.Join(g.refusal, cause)
}

const postgresAborted = "25P02"
