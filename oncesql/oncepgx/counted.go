package oncepgx

import (
	"context"
	"sync/atomic"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// countedTx implements otherdb.Counter.
type countedTx struct {
	pgx.Tx
	count *atomic.Int64
}

func (tx countedTx) Statements() int64 { return tx.count.Load() }
func (tx countedTx) WasCutOff() bool   { return tx.Conn().IsClosed() }

func (tx countedTx) Exec(ctx context.Context, text string, args ...any) (pgconn.CommandTag, error) {
	tx.count.Add(1)
	return tx.Tx.Exec(ctx, text, args...)
}

func (tx countedTx) Query(ctx context.Context, text string, args ...any) (pgx.Rows, error) {
	tx.count.Add(1)
	return tx.Tx.Query(ctx, text, args...)
}

func (tx countedTx) QueryRow(ctx context.Context, text string, args ...any) pgx.Row {
	tx.count.Add(1)
	return tx.Tx.QueryRow(ctx, text, args...)
}

func (tx countedTx) SendBatch(ctx context.Context, batch *pgx.Batch) pgx.BatchResults {
	tx.count.Add(1)
	return tx.Tx.SendBatch(ctx, batch)
}

func (tx countedTx) CopyFrom(
	ctx context.Context, table pgx.Identifier, columns []string, source pgx.CopyFromSource,
) (int64, error) {
	tx.count.Add(1)
	return tx.Tx.CopyFrom(ctx, table, columns, source)
}
