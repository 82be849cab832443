package oncepgx

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/oncemq/oncemq/oncesql/internal/backend"
)

// querier is a backend.Querier for a pool, a connection or a transaction.
type querier struct {
	target interface {
		Exec(ctx context.Context, text string, args ...any) (pgconn.CommandTag, error)
		Query(ctx context.Context, text string, args ...any) (pgx.Rows, error)
	}
}

func querierOf(tx pgx.Tx) backend.Querier {
	if own, ok := tx.(*programTx); ok {
		return own.session
	}
	return querier{tx}
}

func (q querier) Owner() any { return q.target }

func (q querier) Exec(ctx context.Context, text string, args ...any) (int64, error) {
	tag, err := q.target.Exec(ctx, text, args...)
	return tag.RowsAffected(), translate(err)
}

func (q querier) Query(ctx context.Context, text string, args ...any) (backend.Rows, error) {
	found, err := q.target.Query(ctx, text, args...)
	return rows{Rows: found}, translate(err)
}

// translate keeps a closed transaction from passing for a lost connection, which would count no failure.
func translate(err error) error {
	if errors.Is(err, pgx.ErrTxClosed) {
		return fmt.Errorf("%w: %w", err, sql.ErrTxDone)
	}
	return err
}

type rows struct {
	pgx.Rows
	batch pgx.BatchResults // whose last result they are, or nil
}

func (r rows) Close() error {
	r.Rows.Close()
	if r.batch != nil {
		return cmp.Or(r.Err(), r.batch.Close())
	}
	return r.Err()
}
