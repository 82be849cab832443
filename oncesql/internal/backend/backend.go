// Package backend is what oncesql needs from a database driver. Package oncesql implements it for database/sql, and
// package oncepgx for pgx. A native transaction is of the type that the program's functions get.
package backend

import (
	"context"
	"database/sql"
	"time"

	"github.com/oncemq/oncemq"
)

// Querier runs statements in a pool, a connection or a transaction.
type Querier interface {
	// Exec returns the number of rows that the last statement has changed or returned. Without arguments, text may have
	// several statements on PostgreSQL.
	Exec(ctx context.Context, text string, args ...any) (int64, error)
	Query(ctx context.Context, text string, args ...any) (Rows, error)
	// Owner returns a value that is the same for all queriers of one transaction.
	Owner() any
}

// Rows is as sql.Rows.
type Rows interface {
	Next() bool
	Scan(into ...any) error
	Err() error
	Close() error
}

// Pool lends connections.
type Pool interface {
	Querier
	Acquire(ctx context.Context) (Conn, error)
}

// Conn is a lent connection, with at most one transaction. Only Discard is safe for concurrent use. Once the
// transaction has ended, errors match sql.ErrTxDone.
type Conn interface {
	Querier
	// Begin starts the transaction, which cannot commit after ctx has ended.
	Begin(ctx context.Context, o Options) error
	// Call calls fn with the native transaction.
	Call(fn func(native any) error) error
	// Watch returns a function that reports whether one statement has lasted from the given time until ctx ended. Call
	// it when fn has returned, or with isRunning set from any goroutine.
	Watch(ctx context.Context, from time.Duration) (isStalled func(isRunning bool) bool)
	Commit(ctx context.Context) error
	Rollback(ctx context.Context) error
	// TakeWarning reports whether PostgreSQL has warned of a cancelled wait for its standby since the last call.
	TakeWarning() bool
	// Discard ends the transaction, and frees the connection's place in the pool without lending it again.
	Discard()
	// Release must be the last call. clean is set if the transaction has certainly ended. lost is set if the server has
	// then failed to answer.
	Release(ctx context.Context, clean bool) (lost bool)
}

// Func is a function of the program.
type Func = func(ctx context.Context, native any) error

// FuncOf adapts a function to any driver.
func FuncOf[Tx any](fn func(context.Context, Tx) error) Func {
	return func(ctx context.Context, native any) error { return fn(ctx, native.(Tx)) }
}

// Options are those of a service's transaction. The zero value leaves everything to the database.
type Options struct {
	Level sql.IsolationLevel
	// Idle is how long the server waits for a statement. It may never learn that the service has given a connection up,
	// and would then keep that session's locks.
	Idle time.Duration
	// Opening has statements for PostgreSQL that follow BEGIN. If there are any, the last sets the savepoint Guard.
	Opening []string
}

// Database is that of a service.
type Database interface {
	// DB returns the pool for single statements.
	DB() *sql.DB
	// Pool returns the same connections for transactions.
	Pool() Pool
	// QuerierOf returns a querier for a native transaction.
	QuerierOf(native any) Querier
	// Size returns the most connections that the pool can have, or 0 if there is no limit.
	Size() int
	// Grow raises Size to n if the service has opened the pool, and the program has not chosen its size.
	Grow(n int) error
	// ShowsWarnings reports whether the pool certainly hides no warning from TakeWarning.
	ShowsWarnings() bool
	// Close closes what the service has opened. It may wait for connections that are in use, and be called again.
	Close()
}

// CancelledCommit is the key in a pgx connection's custom data by which oncepgx reports the warning of such a commit.
const CancelledCommit = "oncesql.cancelled-commit"

// Package oncesql assigns these. They are its calls of the same names for any driver, and take its types as any.
var (
	InitService    func(service any, name, urls string, database Database, opts any) error
	Handle         func(ctx context.Context, inbox any, pool Pool, d *oncemq.Delivery, fn Func) error
	RecordDelivery func(ctx context.Context, inbox any, tx Querier, d *oncemq.Delivery) (bool, error)
	Record         func(ctx context.Context, inbox any, tx Querier, id string) (bool, error)
	AddAll         func(ctx context.Context, outbox any, tx Querier, all []*oncemq.Message) error
)
