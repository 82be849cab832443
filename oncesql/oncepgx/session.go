package oncepgx

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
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
	pool      *pgxpool.Pool
	pipelines bool // its sessions may hold statements back
}

func (l lender) Acquire(ctx context.Context) (backend.Conn, error) {
	lent, err := l.pool.Acquire(ctx)
	if err != nil {
		return nil, err
	}
	s := &session{from: l, conn: lent.Conn(), lent: lent}
	s.root.session = s
	return s, nil
}

// session is a backend.Conn and a backend.Pipeline.
type session struct {
	from       lender
	conn       *pgx.Conn
	root       programTx       // its Tx is nil until BEGIN is sent
	ctx        context.Context // of Begin, or nil
	hasGuard   bool
	statements atomic.Int64 // how many have begun
	pipeline

	mu   sync.Mutex
	lent *pgxpool.Conn // nil after Discard
}

func (s *session) Owner() any { return s }

// direct returns the querier for a statement with a round trip of its own.
func (s *session) direct() querier {
	if s.root.Tx == nil {
		return querier{s.conn}
	}
	return querier{s.root.Tx}
}

func (s *session) Exec(ctx context.Context, text string, args ...any) (int64, error) {
	results, err := s.carry(ctx, text, args, len(args) > 0)
	if results == nil && err == nil {
		return s.direct().Exec(ctx, text, args...)
	}
	tag, err := lastTag(results, err)
	return tag.RowsAffected(), err
}

func (s *session) Query(ctx context.Context, text string, args ...any) (backend.Rows, error) {
	results, err := s.carry(ctx, text, args, true)
	if err != nil {
		return nil, err
	}
	if results == nil {
		return s.direct().Query(ctx, text, args...)
	}
	found, err := results.Query()
	if err != nil {
		_ = results.Close() // it has the same error
	}
	return rows{found, results}, err
}

func (s *session) Begin(ctx context.Context, o backend.Options) (err error) {
	s.ctx, s.hasGuard = ctx, len(o.Opening) > 0
	begin := "BEGIN"
	if o.Level != sql.LevelDefault {
		begin += " ISOLATION LEVEL " + o.Level.String()
	}
	if s.CanHold() {
		s.begin = begin
		s.held = append(s.held, func() (opening []backend.Statement) {
			for _, text := range o.Opening {
				opening = append(opening, backend.Statement{Text: text})
			}
			return opening
		})
		return nil
	}
	s.hasAsked = true
	begin = strings.Join(append([]string{begin}, o.Opening...), "; ")
	s.root.Tx, err = s.conn.BeginTx(ctx, pgx.TxOptions{BeginQuery: begin})
	return err
}

func (s *session) Call(fn func(native any) error) error {
	err := fn(&s.root)
	s.isDirect = false
	if s.failure != nil && !errors.Is(err, s.failure) {
		err = errors.Join(s.failure, err)
	}
	if s.conn.PgConn().IsBusy() {
		return errors.Join(err, oncesql.ErrRowsOpen)
	}
	return err
}

func (s *session) Watch(_ context.Context, from time.Duration) (isStalled func(isRunning bool) bool) {
	var before atomic.Int64
	timer := time.AfterFunc(from, func() { before.Store(s.statements.Load()) })
	return func(isRunning bool) bool {
		return !timer.Stop() && s.statements.Load() == before.Load() && s.isInterrupted(isRunning)
	}
}

// isInterrupted reports whether pgx has closed the connection, as it does when it interrupts a statement. While the
// function runs, only the end of that closing can be read without a race.
func (s *session) isInterrupted(isRunning bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	select {
	case <-s.conn.PgConn().CleanupDone():
		return true
	default:
		return !isRunning && s.conn.IsClosed()
	}
}

func (s *session) Commit(ctx context.Context) error {
	mayRide := s.hasAsked // the first round trip may be repeated
	results, err := s.carry(ctx, "COMMIT", nil, mayRide)
	switch {
	case err != nil:
		if !mayRide || !s.conn.IsClosed() { // the server itself has said that the transaction is aborted
			err = fmt.Errorf("%w: %w", backend.ErrNotCommitted, err)
		}
		_ = s.Rollback(ctx) // if it fails, the connection is closed
		return err
	case results == nil:
		return translate(s.root.Tx.Commit(ctx))
	}
	_, err = lastTag(results, nil)
	ended, end := context.WithCancel(ctx)
	end()
	_ = s.root.Tx.Commit(ended) // it sends nothing, and makes pgx refuse further statements
	return err
}

func (s *session) Rollback(ctx context.Context) error {
	s.held = nil
	return translate(s.root.Rollback(ctx))
}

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
	s.from.pipelines = false
	if s.lent == nil {
		_ = s.conn.Close(ctx) // its socket is closed already
		return false
	}
	if s.hasAsked {
		s.conn.PgConn().CustomData()[answeredKey] = time.Now()
	}
	s.lent.Release() // the pool closes it unless it is idle
	return false
}
