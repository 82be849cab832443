package oncepgx

import (
	"cmp"
	"context"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/oncemq/oncemq/oncesql/internal/backend"
)

// programTx is the transaction that a function of the program gets, or one that is nested in it. Each method first
// sends what the session holds back.
type programTx struct {
	pgx.Tx
	session *session
}

// flushed returns pgx's transaction. If a held statement fails, that refuses all work, and Call reports the cause.
func (tx *programTx) flushed(ctx context.Context, text string) pgx.Tx {
	_, _ = tx.session.carry(ctx, text, nil, false)
	return tx.Tx
}

// carry lets a statement share only the first round trip, which can be repeated. If pgx cannot encode an argument in a
// batch, it closes the connection.
func (tx *programTx) carry(ctx context.Context, text string, args []any, mayRide bool) (pgx.BatchResults, error) {
	return tx.session.carry(ctx, text, args, mayRide && !tx.session.hasAsked)
}

// bare is flushed for a call after which the session holds no statement back.
func (tx *programTx) bare(ctx context.Context) pgx.Tx {
	tx.session.isDirect = true
	return tx.flushed(ctx, "")
}

func (tx *programTx) Begin(ctx context.Context) (pgx.Tx, error) {
	nested, err := tx.bare(ctx).Begin(ctx)
	if err != nil {
		return nil, err
	}
	return &programTx{nested, tx.session}, nil
}

func (tx *programTx) Exec(ctx context.Context, text string, args ...any) (pgconn.CommandTag, error) {
	if tx.session.hasGuard && tx.session.statements.Load() == 0 {
		text = backend.AllowLevel(text)
	}
	results, err := tx.carry(ctx, text, args, len(args) > 0) // otherwise text may have several statements
	if results == nil && err == nil {
		return tx.Tx.Exec(ctx, text, args...)
	}
	return lastTag(results, err)
}

// Query shares no round trip, because pgx closes rows at their end or after an error, and would leave a batch open.
func (tx *programTx) Query(ctx context.Context, text string, args ...any) (pgx.Rows, error) {
	return tx.flushed(ctx, text).Query(ctx, text, args...)
}

func (tx *programTx) QueryRow(ctx context.Context, text string, args ...any) pgx.Row {
	results, err := tx.carry(ctx, text, args, text != "")
	switch {
	case err != nil:
		return scanner(func(...any) error { return err })
	case results == nil:
		return tx.Tx.QueryRow(ctx, text, args...)
	}
	return scanner(func(into ...any) error { return cmp.Or(results.QueryRow().Scan(into...), results.Close()) })
}

// scanner is a pgx.Row.
type scanner func(into ...any) error

func (scan scanner) Scan(into ...any) error { return scan(into...) }

func (tx *programTx) SendBatch(ctx context.Context, batch *pgx.Batch) pgx.BatchResults {
	return tx.bare(ctx).SendBatch(ctx, batch)
}

func (tx *programTx) CopyFrom(
	ctx context.Context, table pgx.Identifier, columns []string, source pgx.CopyFromSource,
) (int64, error) {
	return tx.flushed(ctx, "").CopyFrom(ctx, table, columns, source)
}

func (tx *programTx) Prepare(ctx context.Context, name, text string) (*pgconn.StatementDescription, error) {
	return tx.flushed(ctx, text).Prepare(ctx, name, text)
}

func (tx *programTx) Commit(ctx context.Context) error   { return tx.flushed(ctx, "").Commit(ctx) }
func (tx *programTx) Rollback(ctx context.Context) error { return tx.flushed(ctx, "").Rollback(ctx) }
func (tx *programTx) LargeObjects() pgx.LargeObjects     { return tx.bare(tx.session.ctx).LargeObjects() }
func (tx *programTx) Conn() *pgx.Conn                    { return tx.bare(tx.session.ctx).Conn() }
