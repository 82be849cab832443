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
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/oncesql"
	"github.com/oncemq/oncemq/oncesql/internal/backend"
)

// Open is sql.Open for pgx's driver, with [OnNotice] set. It also works behind a pooler such as PgBouncer. It does not
// connect, and fails only if it cannot parse url. The caller closes the result.
//
// url begins with postgres:// or postgresql://, or is a list such as "host=db dbname=shop". Percent-encode an @ or a /
// in a URL's user, password or database.
func Open(url string) (*sql.DB, error) {
	config, err := parseURL(url, pgx.ParseConfig)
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
		conn.CustomData()[backend.CancelledCommit] = true
	}
}

// Handle is [oncesql.Inbox.Handle] in a transaction of pool, with the same rules for repeats, errors and failovers. To
// send from fn, pass its transaction to [Add]. If fn leaves pgx.Rows open, nothing is committed, and the error is
// oncesql.ErrRowsOpen.
func Handle(
	ctx context.Context, inbox *oncesql.Inbox, pool *pgxpool.Pool, d *oncemq.Delivery,
	fn func(context.Context, pgx.Tx) error,
) error {
	return backend.Handle(ctx, inbox, lender{querier: querier{pool}, pool: pool}, d, backend.FuncOf(fn))
}

// RecordDelivery is [oncesql.Inbox.RecordDelivery] in tx. It closes a read-only connection, so that its pool makes a
// new one, which may reach the new primary after a failover.
func RecordDelivery(ctx context.Context, inbox *oncesql.Inbox, tx pgx.Tx, d *oncemq.Delivery) (fresh bool, err error) {
	fresh, err = backend.RecordDelivery(ctx, inbox, querierOf(tx), d)
	return fresh, closeIfReadOnly(ctx, tx, err)
}

// Record is [oncesql.Inbox.Record] in tx. It closes a read-only connection too.
func Record(ctx context.Context, inbox *oncesql.Inbox, tx pgx.Tx, id string) (fresh bool, err error) {
	fresh, err = backend.Record(ctx, inbox, querierOf(tx), id)
	return fresh, closeIfReadOnly(ctx, tx, err)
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
	return AddAll(ctx, outbox, tx, []*oncemq.Message{m})
}

// AddAll is [oncesql.Outbox.AddAll] in tx.
func AddAll(ctx context.Context, outbox *oncesql.Outbox, tx pgx.Tx, all []*oncemq.Message) error {
	return backend.AddAll(ctx, outbox, querierOf(tx), all)
}
