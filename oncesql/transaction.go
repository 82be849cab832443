package oncesql

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/oncesql/internal/backend"
)

// ErrTxEnded means that a database transaction ended before its commit, so it no longer holds all of its work. On
// MariaDB a deadlock does that. On PostgreSQL any failed statement does, even if the program ignores the error.
var ErrTxEnded = errors.New("oncesql: the database transaction ended before its commit: " +
	"after a statement fails, return its error instead of continuing")

// InTx calls fn once in a transaction of db, and commits if fn returns nil. Use it instead of db.BeginTx around
// [Outbox.Add], [Inbox.Record] and idempotent statements. It adds three things:
//   - If the transaction ends while fn continues, InTx commits nothing, and returns ErrTxEnded. That includes the
//     statements after a deadlock on MariaDB, which would otherwise commit one by one. fn may end with Tx.Commit, but
//     must not end the transaction in any other way. If work may then be committed, the error also matches
//     oncemq.ErrRejected.
//   - Its commit waits for PostgreSQL's disk, even if synchronous_commit is off. On SQLite, it leaves the connection
//     with PRAGMA synchronous = EXTRA for that.
//   - It marks errors as [Classify] does. Return the error from a handler, or pass it to Delivery.Fail.
//
// fn should close its sql.Rows, or InTx may return ErrRowsOpen.
//
// If the connection is lost or ctx ends during the commit, InTx can return an error although the commit has happened.
func InTx(ctx context.Context, db *sql.DB, fn func(context.Context, *sql.Tx) error) error {
	d, err := cachedDialect(ctx, db)
	if err != nil {
		return err
	}
	commit := func(tx *transaction) error { return tx.commit(ctx) }
	return d.inCheckedTx(ctx, poolOf(db), txOptions{}, commitAtEnd, ofProgram(backend.FuncOf(fn)), commit)
}

// inCheckedTx is InTx with options, another rule for fn, and the caller's way to commit.
func (d dialect) inCheckedTx(
	ctx context.Context, db backend.Pool, o txOptions, rule commitRule, fn txFunc, commit func(*transaction) error,
) error {
	if d == postgres {
		o.Opening = o.opening()
	}
	tx, err := begin(ctx, db, d, o)
	if err != nil {
		return err
	}
	defer tx.rollback(ctx)
	tx.hasFailed = new(atomic.Bool)
	if err := tx.run(ctx, fn, rule); err != nil {
		tx.hasFailed.Store(tx.undone && !errors.Is(err, errInDoubt))
		return err
	}
	err = commit(tx)
	if errors.Is(err, errMayBeCancelled) && lacksStandby(ctx, db) {
		return nil
	}
	return err
}

func cachedDialect(ctx context.Context, db *sql.DB) (dialect, error) {
	known := memoOf(db)
	if d, ok := known.Load().(dialect); ok {
		return d, nil
	}
	database, err := databaseOf(ctx, std{db})
	if err == nil {
		known.Store(dialectOf[database])
	}
	return dialectOf[database], err
}

// txOptions are those of a transaction. The zero value leaves its level and its limits to the database.
type txOptions struct {
	backend.Options
	limits          []string // PostgreSQL's settings for Idle, as NAME=VALUE
	acceptCrashLoss bool
}

// opening returns what precedes a function. It takes no snapshot, so the function can begin by setting its isolation
// level or by locking a table.
func (o txOptions) opening() (statements []string) {
	for _, limit := range o.limits {
		statements = append(statements, "SET LOCAL "+limit)
	}
	return append(statements, setSavepoint)
}

// transaction is a database transaction in which the application's code runs. It is for one goroutine.
type transaction struct {
	backend.Conn
	std     *stdConn // the same, or nil for another driver
	dialect dialect
	options txOptions
	cancel  context.CancelFunc // ends the context of Begin; nil after the release

	endsBefore endCounts // from before the function
	seen       ending
	undone     bool // it is certainly rolled back
	spoiled    bool // its connection must not return to the pool

	// Outboxes find these through lenderOf.
	hasFailed *atomic.Bool // only in inCheckedTx, which sets it after a certain rollback
	ids       []*workIDs   // only in an inbox: for each message, or nil if that is a repeat
	sends     *sends       // only in a service
}

// txFunc is a function that runs in tx.
type txFunc = func(ctx context.Context, tx *transaction) error

func ofProgram(fn backend.Func) txFunc {
	return func(ctx context.Context, tx *transaction) error {
		return tx.Call(func(native any) error { return fn(ctx, native) })
	}
}

// lent maps the Owner of each running function's transaction to its *transaction.
var lent sync.Map

// lenderOf returns the transaction in which a function runs that was given q, or nil.
func lenderOf(q querier) *transaction {
	if !reflect.ValueOf(q.Owner()).Comparable() { // a program can wrap a pgx.Tx in any type
		return nil
	}
	found, _ := lent.Load(q.Owner())
	tx, _ := found.(*transaction)
	return tx
}

// begin starts a transaction. The caller must call rollback, also after commit.
func begin(ctx context.Context, db backend.Pool, d dialect, o txOptions) (*transaction, error) {
	if d == sqlite { // BEGIN may wait for a lock
		return beginWithin(ctx, ctx, db, d, o)
	}
	try := func(limited context.Context) (tx *transaction, err error) {
		for range maxDeadConnections {
			tx, err = beginWithin(ctx, limited, db, d, o)
			code, answered := codeOf(err)
			if !errors.Is(err, errBegin) || limited.Err() != nil || (answered && !code.transient()) {
				break
			}
		}
		return tx, err
	}
	return firstAnswer(ctx, 0, try, func(tx *transaction) { tx.rollback(ctx) })
}

// maxDeadConnections is how many connections begin tries. A pool does not test those that it has just used, so it lends
// them even if the server has closed them all.
const maxDeadConnections = 100

var errBegin = errors.New("oncesql: beginning a database transaction")

// beginWithin gives up when limited ends. Once begun, the transaction lasts as long as ctx.
func beginWithin(ctx, limited context.Context, db backend.Pool, d dialect, o txOptions) (*transaction, error) {
	conn, err := db.Acquire(limited)
	if err != nil {
		return nil, markEnvironmental(ctx, fmt.Errorf("oncesql: connecting to the database: %w", err))
	}
	lasting, cancel := context.WithCancel(ctx)
	tx := &transaction{Conn: conn, dialect: d, options: o, cancel: cancel}
	if tx.std, _ = conn.(*stdConn); tx.std != nil {
		tx.std.hook.dialect = d
	}
	stop := context.AfterFunc(limited, cancel)
	if d == sqlite && !o.acceptCrashLoss {
		_, err = conn.Exec(lasting, syncSQLite)
	}
	if err == nil {
		err = conn.Begin(lasting, o.Options)
	}
	if !stop() && err == nil {
		tx.rollback(ctx)
		err = limited.Err()
	}
	if err != nil {
		tx.release(ctx, false)
		return nil, markEnvironmental(ctx, fmt.Errorf("%w: %w", errBegin, err))
	}
	return tx, nil
}

// markEnvironmental marks an error that no message can have caused, unless ctx has ended.
func markEnvironmental(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return err
	}
	return environmental(err)
}

// call calls fn. Pass its error to fail.
func (tx *transaction) call(ctx context.Context, fn txFunc, rule commitRule) (err error) {
	if tx.endsBefore, err = tx.dialect.countEnds(ctx, tx); err != nil {
		return markEnvironmental(ctx, fmt.Errorf("oncesql: reading the session's status: %w", err))
	}
	owner := tx.Owner()
	lent.Store(owner, tx)
	defer lent.Delete(owner)
	if tx.std == nil {
		return fn(ctx, tx)
	}
	tx.std.hook.rule = rule
	err = fn(ctx, tx)
	switch tx.seen = tx.std.unhook(ctx); {
	case tx.seen.rolledBack:
		tx.rollback(ctx)
	case tx.dialect == mysql && errors.Is(tx.seen.err, ErrTxEnded):
		return tx.lostBeforeCommit(ctx, err)
	}
	return tx.seen.explain(err)
}

// fail rolls back, and classifies the error of the function.
func (tx *transaction) fail(ctx context.Context, cause error) error {
	code, _ := codeOf(cause)
	tx.spoiled = tx.spoiled || code.readOnly()                         // a new connection may reach the new primary
	disconnected := tx.rollback(ctx) && !errors.Is(cause, ErrRowsOpen) // open rows can fail the rollback too
	switch {
	case ctx.Err() != nil:
		return cause
	case !tx.seen.outage && tx.seen.err == nil: // a network error is then that of a call to another server
		return classifyDatabaseError(cause, disconnected)
	}
	return classify(cause, disconnected)
}

// commitAtEnd lets the function of run end with Tx.Commit.
var commitAtEnd = commitRule{atEnd: true, proof: releaseSavepoint}

// run calls fn, and verifies that the transaction lasted until fn returned.
func (tx *transaction) run(ctx context.Context, fn txFunc, rule commitRule) error {
	if len(tx.options.Opening) == 0 {
		if _, err := tx.Exec(ctx, strings.Join(tx.options.opening(), "; ")); err != nil {
			return markEnvironmental(ctx, fmt.Errorf("oncesql: setting a savepoint: %w", err))
		}
	}
	cause := tx.call(ctx, fn, rule)
	if cause == nil && ctx.Err() == nil && rule == (commitRule{}) && pipelineOf(tx) != nil {
		release := statement{Text: releaseSavepoint, Explain: inDoubtAt(postgresNoSavepoint)}
		return runSoon(ctx, tx, release, statement{Text: "SELECT " + waitForDisk})
	}
	check := releaseSavepoint
	if cause != nil {
		check = backToSavepoint
	} else if tx.dialect == postgres {
		check += "; SELECT " + waitForDisk
	}
	_, err := tx.Exec(ctx, check)
	switch code, _ := codeOf(err); {
	case code.noTransaction() && code.state != postgresAborted:
		cause = tx.lost(ctx, cause)
	case cause != nil:
	case err == nil, tx.seen.committed:
		return nil
	case ctx.Err() != nil: // database/sql rolls back
		cause = ctx.Err()
	case tx.seen.rolledBack:
		cause = tx.seen.rollbackError()
	case errors.Is(err, sql.ErrTxDone):
		cause = errInDoubt
	default:
		cause = explainOpenRows(ctx, tx, tx.dialect.checkError(ctx, err))
	}
	return tx.fail(ctx, cause)
}

// A savepoint disappears with its transaction, so releasing it proves that the transaction is still the same.
const (
	setSavepoint     = "SAVEPOINT " + backend.Guard
	releaseSavepoint = "RELEASE SAVEPOINT " + backend.Guard
	backToSavepoint  = "ROLLBACK TO SAVEPOINT " + backend.Guard // works also after a statement has failed
)

// checkError explains the failure of a statement whose only purpose is to test the transaction.
func (d dialect) checkError(ctx context.Context, err error) error {
	if err == nil {
		return nil
	}
	if code, _ := codeOf(err); code.noTransaction() {
		return d.ended()
	}
	return classifyOwn(ctx, fmt.Errorf("oncesql: checking the database transaction: %w", err))
}

// ended is ErrTxEnded for this database. The error that ended the transaction is lost. On MariaDB it was almost
// certainly a deadlock. Elsewhere it can be any error, which must count or the message would return for ever.
func (d dialect) ended() error {
	if d == mysql {
		return oncemq.RetryLater(ErrTxEnded)
	}
	return ErrTxEnded
}

// checkOpen verifies that a transaction which the application began is still open. Otherwise the next statement would
// commit by itself.
func (t *table) checkOpen(ctx context.Context, tx querier) error {
	switch t.database {
	case PostgreSQL:
		// This takes the same lock as an insert, but is an error outside a transaction.
		_, err := tx.Exec(ctx, t.sql("LOCK TABLE {table} IN ROW EXCLUSIVE MODE"))
		return explainOpenRows(ctx, tx, t.checkError(ctx, err))
	case MySQL: // a savepoint outside a transaction is gone at once
		_, err := tx.Exec(ctx, "SAVEPOINT oncesql_open")
		if err == nil {
			_, err = tx.Exec(ctx, "RELEASE SAVEPOINT oncesql_open")
		}
		return explainOpenRows(ctx, tx, t.checkError(ctx, err))
	case MariaDB:
		var open bool
		if err := queryRow(ctx, tx, "SELECT @@in_transaction")(&open); err != nil || open {
			return explainOpenRows(ctx, tx, t.checkError(ctx, err))
		}
	case SQLite:
		if _, err := tx.Exec(ctx, "BEGIN"); err != nil {
			return nil //nolint:nilerr // BEGIN fails inside a transaction; any other cause fails the next statement too
		}
		_, _ = tx.Exec(ctx, "ROLLBACK") // ends the empty transaction that BEGIN started
	}
	return t.ended()
}

func (tx *transaction) commit(ctx context.Context) (err error) {
	tx.sends.askForProof(tx)
	err = tx.dialect.confirmCommit(ctx, tx.TakeWarning, func() error { return tx.Commit(ctx) })
	if tx.seen.committed && !tx.std.hook.rule.anyTime { // the function has called Commit
		err = nil
	}
	if err == nil {
		tx.sends.noteCommit()
	}
	tx.undone = errors.Is(err, backend.ErrNotCommitted)
	if lost := tx.release(ctx, err == nil); lost && ctx.Err() == nil {
		err = errClosedAfterCommit
	}
	if err != nil {
		return classifyOwn(ctx, fmt.Errorf("oncesql: committing the database transaction: %w", err))
	}
	return nil
}

// rollback rolls back, unless the transaction has already ended. It reports whether the connection turned out
// to be lost.
func (tx *transaction) rollback(ctx context.Context) (disconnected bool) {
	if tx.cancel == nil {
		return false
	}
	err := tx.Rollback(ctx)
	tx.undone = tx.undone || tx.seen.rolledBack || !errors.Is(err, sql.ErrTxDone)
	tx.release(ctx, err == nil)
	return err != nil && !errors.Is(err, sql.ErrTxDone) && tx.dialect != sqlite
}

// release returns the connection to its pool as it was before begin; see backend.Conn. It may be called again.
func (tx *transaction) release(ctx context.Context, clean bool) (lost bool) {
	if tx.cancel == nil {
		return false
	}
	defer tx.cancel()
	tx.cancel = nil
	if !tx.undone {
		defer tx.sends.announce()
	}
	if tx.spoiled {
		tx.Discard()
	}
	return tx.Release(ctx, clean && !tx.spoiled)
}
