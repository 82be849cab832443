package oncesql

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"reflect"
	"strings"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/oncesql/internal/backend"
)

// hook wraps the driver's connection while the program's function runs. It is the only use of a private field of
// database/sql, which has no other place for it: a second sql.DB would make Tx.Stmt refuse the program's statements.
//
// A function that follows the manual does not need it. It keeps three kinds of released programs working:
//   - One that goes on after ROLLBACK, as in the scenarios rollback-retry and raw-rollback-kill.
//   - One that leaves sql.Rows open, as in open-rows.
//   - One that ends with Tx.Commit where no inbox's marker can show that, as in InTx.
//
// If Go moves the field, nothing is wrapped. Their messages then become dead letters, but work that follows a ROLLBACK
// is repeated after a crash or in an aborted transaction, which hide it from the check after the function.
//
// database/sql calls it with the connection's lock held, which guards seen and returned.
type hook struct {
	driverConn
	slot    *driver.Conn // nil unless it is installed
	tx      driver.Tx
	ctx     context.Context // of tx
	dialect dialect
	rule    commitRule

	seen         ending
	followsGuard bool // no statement has run since the guard was set on PostgreSQL
	returned     bool // the function has returned
}

type driverConn interface {
	driver.Conn
	driver.ConnBeginTx
	driver.ConnPrepareContext
	driver.ExecerContext
	driver.QueryerContext
}

// install must precede the transaction.
func (h *hook) install(conn *sql.Conn) error {
	return conn.Raw(func(inner any) error {
		owner := reflect.Indirect(reflect.ValueOf(conn).Elem().FieldByName("dc"))
		if h.driverConn, _ = inner.(driverConn); h.driverConn == nil || owner.Kind() != reflect.Struct {
			return nil
		}
		if field := owner.FieldByName("ci"); field.CanAddr() && field.Type() == reflect.TypeFor[driver.Conn]() {
			h.slot = (*driver.Conn)(field.Addr().UnsafePointer())
			*h.slot = h
		}
		return nil
	})
}

// closeRows returns a new sql.Tx for the same transaction, because database/sql closes rows only at the end of one.
func (h *hook) closeRows(ctx context.Context, conn *sql.Conn, tx *sql.Tx) *sql.Tx {
	mute := func(any) error {
		h.returned = true
		return nil
	}
	if h.slot == nil || conn.Raw(mute) != nil || tx.Commit() != nil {
		return tx
	}
	if renewed, err := conn.BeginTx(ctx, nil); err == nil {
		return renewed
	}
	return tx
}

// remove returns what the hook has seen. It may be called again.
func (h *hook) remove(conn *sql.Conn) (seen ending) {
	if h.slot == nil {
		return ending{}
	}
	_ = conn.Raw(func(any) error { // it fails only if the connection is closed
		if *h.slot != nil {
			*h.slot = h.driverConn
		}
		seen = h.seen
		return nil
	})
	h.slot = nil
	return seen
}

func (h *hook) BeginTx(ctx context.Context, options driver.TxOptions) (_ driver.Tx, err error) {
	if h.returned {
		return h.tx, nil
	}
	h.ctx = ctx
	if h.tx, err = h.driverConn.BeginTx(ctx, options); h.dialect == mysql {
		h.tx = limitedTx{ctx, h.driverConn}
	}
	return h, err
}

// limit makes a statement of Tx.Exec or Tx.Query, which take no context, end with the transaction.
func (h *hook) limit(ctx context.Context) context.Context {
	if (ctx == context.Background() || ctx == context.TODO()) && h.ctx != nil {
		return h.ctx
	}
	return ctx
}

// limitedTx replaces go-sql-driver's transaction, whose end takes no context, and so outlasts a vanished host.
type limitedTx struct {
	ctx  context.Context
	conn driver.ExecerContext
}

func (tx limitedTx) Commit() error {
	_, err := tx.conn.ExecContext(tx.ctx, "COMMIT", nil)
	return err
}

func (tx limitedTx) Rollback() error {
	ctx, cancel := cleanupContext(tx.ctx)
	defer cancel()
	_, err := tx.conn.ExecContext(ctx, "ROLLBACK", nil)
	return err
}

func (h *hook) Commit() error {
	if h.returned {
		return nil
	}
	if err := h.admitCommit(context.Background(), h.rule.atEnd); err != nil {
		_ = h.tx.Rollback() // database/sql takes the transaction for ended
		return err
	}
	h.seen.err = h.tx.Commit()
	h.seen.committed = h.seen.err == nil
	return h.seen.err
}

func (h *hook) Rollback() error {
	h.seen.rolledBack = true
	return h.tx.Rollback()
}

func (h *hook) ExecContext(ctx context.Context, text string, args []driver.NamedValue) (driver.Result, error) {
	if h.followsGuard {
		text = backend.AllowLevel(text)
	}
	word := strings.Trim(text, "; \t\r\n")
	commits, rollsBack := strings.EqualFold(word, "COMMIT"), strings.EqualFold(word, "ROLLBACK")
	switch {
	case h.seen.committed: // with a marker, which keeps the work from being repeated
		return h.driverConn.ExecContext(ctx, text, args)
	case commits && h.admitCommit(ctx, h.rule.anyTime) != nil, !rollsBack && h.admit() != nil:
		return nil, h.seen.err
	}
	result, err := h.driverConn.ExecContext(h.limit(ctx), text, args)
	h.seen.committed = commits && err == nil
	h.saw(ctx, err, rollsBack || (commits && err != nil))
	return result, err
}

func (h *hook) QueryContext(ctx context.Context, text string, args []driver.NamedValue) (driver.Rows, error) {
	if err := h.admit(); err != nil {
		return nil, err
	}
	rows, err := h.driverConn.QueryContext(h.limit(ctx), text, args)
	h.saw(ctx, err, false)
	return rows, err
}

// saw notes the result of a statement. After a rollback it begins a transaction that is never committed, for prepared
// statements, which bypass the hook. On SQLite, BEGIN fails if an error was no rollback after all.
func (h *hook) saw(ctx context.Context, err error, rollsBack bool) {
	h.followsGuard = false
	if errors.Is(err, driver.ErrSkip) || h.seen.committed {
		return
	}
	code, _ := codeOf(err)
	if err != nil && code.state != postgresAborted {
		h.seen.outage = oncemq.IsRetryLater(Classify(err))
	}
	if rollsBack || (h.dialect == sqlite && code.rollsBack()) {
		_, err = h.driverConn.ExecContext(context.WithoutCancel(ctx), "BEGIN", nil)
		h.seen.rolledBack = h.seen.rolledBack || err == nil
	}
}

func (h *hook) admit() error {
	if h.seen.rolledBack && h.seen.err == nil {
		h.seen.err = h.seen.rollbackError()
	}
	return h.seen.err
}

func (h *hook) admitCommit(ctx context.Context, allowed bool) error {
	switch {
	case h.admit() != nil, h.seen.committed:
	case !allowed:
		h.seen.err = errOwnCommit
	default:
		h.seen.err = h.prove(ctx)
	}
	return h.seen.err
}

func (h *hook) prove(ctx context.Context) error {
	rows, err := h.driverConn.QueryContext(ctx, h.rule.proof, nil)
	if err != nil {
		return h.dialect.checkError(ctx, err)
	}
	defer func() { _ = rows.Close() }()
	if row := make([]driver.Value, len(rows.Columns())); len(row) > 0 && rows.Next(row) != nil {
		return h.dialect.ended()
	}
	return nil
}

func (h *hook) CheckNamedValue(value *driver.NamedValue) error {
	if checker, ok := h.driverConn.(driver.NamedValueChecker); ok {
		return checker.CheckNamedValue(value)
	}
	return driver.ErrSkip
}

func (h *hook) IsValid() bool {
	validator, ok := h.driverConn.(driver.Validator)
	return !ok || validator.IsValid()
}

// ResetSession is never called. Without it, database/sql would close the connection when a context ends, and so delete
// an in-memory database.
func (*hook) ResetSession(context.Context) error { return nil }
