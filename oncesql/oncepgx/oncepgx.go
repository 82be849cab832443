// Package oncepgx lets package oncesql work in a pgx.Tx. Begin with [NewService].
//
// The functions for a separate inbox or outbox behave like the methods of the same names. Only [Handle] begins and ends
// a transaction.
//
// They do not use the field DB. CreateTable, Clean and Relay do, so set it to stdlib.OpenDBFromPool of your pool.
package oncepgx

import (
	"context"
	"database/sql"
	"errors"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/client/sqltx"
	"github.com/oncemq/oncemq/oncesql"
	"github.com/oncemq/oncemq/oncesql/internal/otherdb"
)

// Open is sql.Open for pgx's driver, with [OnNotice] set. It also works behind a pooler such as PgBouncer. It does not
// connect, and fails only if it cannot parse url. The caller closes the result.
func Open(url string) (*sql.DB, error) {
	config, err := pgx.ParseConfig(url)
	if err != nil {
		return nil, err
	}
	config.OnNotice = OnNotice
	return stdlib.OpenDB(*config, stdlib.OptionBeforeConnect(allowForPooler(url))), nil
}

// OnNotice lets package oncesql see that a COMMIT was cancelled while it waited for a synchronous standby, as by
// pg_cancel_backend. PostgreSQL reports success then, although a failover may undo the commit. Assign it to the field
// OnNotice of pgx's configuration, or call it from your own handler. It also works for pgx's driver of database/sql.
//
// A cancelled commit of a transaction that oncesql has begun then returns an error that matches oncemq.ErrRetryLater.
func OnNotice(conn *pgconn.PgConn, notice *pgconn.Notice) {
	if notice.Routine == "SyncRepWaitForLSN" { // the warning has no SQLSTATE of its own, and its text is translated
		conn.CustomData()[otherdb.CancelledCommit] = true
	}
}

// RecordDelivery is [oncesql.Inbox.RecordDelivery] in tx. It closes a read-only connection, so that its pool makes a
// new one, which may reach the new primary after a failover.
func RecordDelivery(ctx context.Context, inbox *oncesql.Inbox, tx pgx.Tx, d *oncemq.Delivery) (fresh bool, err error) {
	err = asSQL(ctx, tx, func(ctx context.Context, view *sql.Tx) error {
		fresh, err = inbox.RecordDelivery(ctx, view, d)
		return closeIfReadOnly(ctx, tx, err)
	})
	return fresh, err
}

// Record is [oncesql.Inbox.Record] in tx. It closes a read-only connection too.
func Record(ctx context.Context, inbox *oncesql.Inbox, tx pgx.Tx, id string) (fresh bool, err error) {
	err = asSQL(ctx, tx, func(ctx context.Context, view *sql.Tx) error {
		fresh, err = inbox.Record(ctx, view, id)
		return closeIfReadOnly(ctx, tx, err)
	})
	return fresh, err
}

// closeIfReadOnly returns err.
func closeIfReadOnly(ctx context.Context, tx pgx.Tx, err error) error {
	const readOnly = "25006"
	if refusal, ok := errors.AsType[*pgconn.PgError](err); ok && refusal.Code == readOnly {
		_ = tx.Conn().Close(ctx) // it is closed in any case
	}
	return err
}

// Add is [oncesql.Outbox.Add] in tx. Outside [Handle], it derives an ID only from a delivery that was recorded with the
// same value of tx, and not with an enclosing or nested transaction.
func Add(ctx context.Context, outbox *oncesql.Outbox, tx pgx.Tx, m *oncemq.Message) error {
	return asSQL(ctx, tx, func(ctx context.Context, view *sql.Tx) error { return outbox.Add(ctx, view, m) })
}

// asSQL calls fn with a sql.Tx that runs its statements in tx.
func asSQL(ctx context.Context, tx pgx.Tx, fn func(context.Context, *sql.Tx) error) error {
	if handled, ok := tx.(handledTx); ok {
		return fn(ctx, handled.view)
	}
	db := sql.OpenDB(adapter{tx})
	defer func() { _ = db.Close() }()
	view, err := db.BeginTx(context.WithoutCancel(ctx), nil) // or another goroutine could still use tx afterwards
	if err != nil {
		return err
	}
	defer func() { _ = view.Rollback() }()
	return fn(sqltx.WithOwner(ctx, tx), view)
}
