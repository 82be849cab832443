package oncepgx

import (
	"cmp"
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// adapter is a driver of database/sql with just what oncesql needs. It runs all statements on its target, and
// never ends that.
type adapter struct{ target target }

// target is a transaction or a connection.
type target interface {
	Exec(ctx context.Context, text string, args ...any) (pgconn.CommandTag, error)
	Query(ctx context.Context, text string, args ...any) (pgx.Rows, error)
}

func (a adapter) Connect(context.Context) (driver.Conn, error) { return a, nil }
func (a adapter) Driver() driver.Driver                        { return a }
func (a adapter) Open(string) (driver.Conn, error)             { return a, nil }
func (a adapter) Begin() (driver.Tx, error)                    { return a, nil }
func (adapter) Prepare(string) (driver.Stmt, error)            { return nil, errors.ErrUnsupported }
func (adapter) Commit() error                                  { return errors.ErrUnsupported }
func (adapter) Rollback() error                                { return nil }
func (adapter) Close() error                                   { return nil }

func (a adapter) ExecContext(ctx context.Context, text string, args []driver.NamedValue) (driver.Result, error) {
	tag, err := a.target.Exec(ctx, text, values(args)...)
	return driver.RowsAffected(tag.RowsAffected()), translate(err)
}

func (a adapter) QueryContext(ctx context.Context, text string, args []driver.NamedValue) (driver.Rows, error) {
	found, err := a.target.Query(ctx, text, values(args)...)
	return rows{found}, translate(err)
}

func values(args []driver.NamedValue) (all []any) {
	for _, arg := range args {
		all = append(all, arg.Value)
	}
	return all
}

// translate keeps a closed transaction from passing for a lost connection, which would count no failure.
func translate(err error) error {
	if errors.Is(err, pgx.ErrTxClosed) {
		return fmt.Errorf("%w: %w", err, sql.ErrTxDone)
	}
	return err
}

type rows struct{ inner pgx.Rows }

func (r rows) Columns() []string { return make([]string, len(r.inner.FieldDescriptions())) }

func (r rows) Close() error {
	r.inner.Close()
	return r.inner.Err()
}

func (r rows) Next(into []driver.Value) error {
	if !r.inner.Next() {
		return cmp.Or(r.inner.Err(), io.EOF)
	}
	row, err := r.inner.Values()
	for i, value := range row {
		into[i] = value
	}
	return err
}
