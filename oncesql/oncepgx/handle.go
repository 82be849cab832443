package oncepgx

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/oncesql"
	"github.com/oncemq/oncemq/oncesql/internal/otherdb"
)

// Handle is [oncesql.Inbox.Handle] in a transaction of pool, with the same rules for repeats, errors and failovers. To
// send from fn, pass its transaction to [Add]. If fn leaves pgx.Rows open, nothing is committed, and the error is
// oncesql.ErrRowsOpen.
func Handle(
	ctx context.Context, inbox *oncesql.Inbox, pool *pgxpool.Pool, d *oncemq.Delivery,
	fn func(context.Context, pgx.Tx) error,
) error {
	db := lend(func() *pgxpool.Pool { return pool })
	defer func() { _ = db.Close() }()
	return inbox.Handle(otherdb.With(ctx, db), d, func(ctx context.Context, view *sql.Tx) error {
		return inSession(ctx, view, func(_ *session, tx pgx.Tx) error { return fn(otherdb.With(ctx, nil), tx) })
	})
}

// lend returns a sql.DB that borrows a connection of pool for each transaction.
func lend(pool func() *pgxpool.Pool) *sql.DB {
	db := sql.OpenDB(lender{pool: pool})
	db.SetMaxIdleConns(0)
	return db
}

// inSession calls fn with the transaction behind view, which must belong to a result of lend.
func inSession(ctx context.Context, view *sql.Tx, fn func(*session, pgx.Tx) error) error {
	var s *session
	if _, err := view.ExecContext(context.WithValue(ctx, sessionKey{}, &s), ""); err != nil {
		return err
	}
	s.working.Lock()
	defer s.working.Unlock()
	if err := ctx.Err(); err != nil { // the session may be back in the pool
		return err
	}
	err := fn(s, handledTx{countedTx{s.tx, &s.statements}, view})
	if s.Conn().PgConn().IsBusy() {
		return errors.Join(err, oncesql.ErrRowsOpen)
	}
	return err
}

// handledTx is the transaction of Handle's function, or one that is nested in it.
type handledTx struct {
	countedTx
	view *sql.Tx // by which the outbox knows the inbox's work
}

func (tx handledTx) Begin(ctx context.Context) (pgx.Tx, error) {
	nested, err := tx.Tx.Begin(ctx)
	if err != nil {
		return nil, err
	}
	return handledTx{countedTx{nested, tx.count}, tx.view}, nil
}

// lender gives a pool's connections to database/sql.
type lender struct {
	adapter
	pool func() *pgxpool.Pool
}

func (l lender) Connect(ctx context.Context) (driver.Conn, error) {
	conn, err := l.pool().Acquire(ctx)
	if err != nil {
		return nil, err
	}
	return &session{adapter: adapter{conn}, lent: conn, conn: conn.Conn()}, nil
}

// session is a lent connection, and its only transaction.
type session struct {
	adapter
	lent *pgxpool.Conn
	conn *pgx.Conn
	tx   pgx.Tx
	ctx  context.Context // of the transaction

	statements atomic.Int64

	// working is held while Handle's function runs. When a context ends, database/sql rolls back in another goroutine.
	working sync.Mutex
}

// sessionKey marks a statement that only asks for the session behind a sql.Tx. Its value is a **session.
type sessionKey struct{}

func (s *session) ExecContext(ctx context.Context, text string, args []driver.NamedValue) (driver.Result, error) {
	if found, asks := ctx.Value(sessionKey{}).(**session); asks {
		*found = s
		return driver.ResultNoRows, nil
	}
	return s.adapter.ExecContext(ctx, text, args)
}

var levels = map[sql.IsolationLevel]pgx.TxIsoLevel{
	sql.LevelReadCommitted: pgx.ReadCommitted, sql.LevelRepeatableRead: pgx.RepeatableRead,
	sql.LevelSerializable: pgx.Serializable,
}

func (s *session) BeginTx(ctx context.Context, options driver.TxOptions) (_ driver.Tx, err error) {
	s.tx, err = s.conn.BeginTx(ctx, pgx.TxOptions{IsoLevel: levels[sql.IsolationLevel(options.Isolation)]})
	s.target = countedTx{s.tx, &s.statements}
	s.ctx = ctx
	return s, err
}

func (s *session) Commit() error { return translate(s.tx.Commit(s.ctx)) }

func (s *session) Rollback() error {
	s.working.Lock()
	defer s.working.Unlock()
	return translate(s.tx.Rollback(s.ctx))
}

// Conn lets oncesql close a connection that must not return to the pool.
func (s *session) Conn() *pgx.Conn { return s.conn }

func (s *session) Close() error {
	s.lent.Release()
	return nil
}
