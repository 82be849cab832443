package oncepgx

import (
	"context"
	"database/sql"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oncemq/oncemq/oncesql"
	"github.com/oncemq/oncemq/oncesql/internal/backend"
)

// lender is a backend.Pool.
type lender struct {
	querier
	pool *pgxpool.Pool
}

func (l lender) Acquire(ctx context.Context) (backend.Conn, error) {
	lent, err := l.pool.Acquire(ctx)
	if err != nil {
		return nil, err
	}
	return &session{querier: querier{lent.Conn()}, conn: lent.Conn(), lent: lent}, nil
}

// session is a backend.Conn.
type session struct {
	querier
	conn       *pgx.Conn
	tx         pgx.Tx
	statements atomic.Int64 // how many have begun

	mu   sync.Mutex
	lent *pgxpool.Conn // nil after Discard
}

func (s *session) Begin(ctx context.Context, o backend.Options) (err error) {
	var options pgx.TxOptions
	if o.Level != sql.LevelDefault {
		options.BeginQuery = "BEGIN ISOLATION LEVEL " + o.Level.String()
	}
	s.tx, err = s.conn.BeginTx(ctx, options)
	s.target = &programTx{s.tx, s}
	return err
}

func (s *session) Call(fn func(native any) error) error {
	err := fn(s.target)
	if s.conn.PgConn().IsBusy() {
		return errors.Join(err, oncesql.ErrRowsOpen)
	}
	return err
}

func (s *session) Watch(_ context.Context, from time.Duration) (isStalled func() bool) {
	var before atomic.Int64
	timer := time.AfterFunc(from, func() { before.Store(s.statements.Load()) })
	return func() bool { return !timer.Stop() && s.statements.Load() == before.Load() && s.conn.IsClosed() }
}

func (s *session) Commit(ctx context.Context) error   { return translate(s.tx.Commit(ctx)) }
func (s *session) Rollback(ctx context.Context) error { return translate(s.tx.Rollback(ctx)) }

func (s *session) TakeWarning() bool {
	data := s.conn.PgConn().CustomData()
	_, warned := data[backend.CancelledCommit]
	delete(data, backend.CancelledCommit)
	return warned
}

// Discard closes only the socket, because another goroutine may be using the connection.
func (s *session) Discard() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.lent != nil {
		_ = s.lent.Hijack().PgConn().Conn().Close() // it is closed in any case
		s.lent = nil
	}
}

func (s *session) Release(ctx context.Context, _ bool) bool {
	if s.lent == nil {
		_ = s.conn.Close(ctx) // its socket is closed already
	} else {
		s.lent.Release() // the pool closes it unless it is idle
	}
	return false
}
