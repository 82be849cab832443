package oncepgx

import (
	"context"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// programTx is the transaction that a function of the program gets, or one that is nested in it.
type programTx struct {
	pgx.Tx
	session *session
}

func (tx *programTx) Begin(ctx context.Context) (pgx.Tx, error) {
	nested, err := tx.Tx.Begin(ctx)
	if err != nil {
		return nil, err
	}
	return &programTx{nested, tx.session}, nil
}

func (tx *programTx) Exec(ctx context.Context, text string, args ...any) (pgconn.CommandTag, error) {
	tx.session.statements.Add(1)
	return tx.Tx.Exec(ctx, text, args...)
}

func (tx *programTx) Query(ctx context.Context, text string, args ...any) (pgx.Rows, error) {
	tx.session.statements.Add(1)
	return tx.Tx.Query(ctx, text, args...)
}

func (tx *programTx) QueryRow(ctx context.Context, text string, args ...any) pgx.Row {
	tx.session.statements.Add(1)
	return tx.Tx.QueryRow(ctx, text, args...)
}

func (tx *programTx) SendBatch(ctx context.Context, batch *pgx.Batch) pgx.BatchResults {
	tx.session.statements.Add(1)
	return tx.Tx.SendBatch(ctx, batch)
}

func (tx *programTx) CopyFrom(
	ctx context.Context, table pgx.Identifier, columns []string, source pgx.CopyFromSource,
) (int64, error) {
	tx.session.statements.Add(1)
	return tx.Tx.CopyFrom(ctx, table, columns, source)
}
