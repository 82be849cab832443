package oncesql

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncemq/oncemq/oncesql/internal/backend"
)

// This file implements package backend for database/sql.

// std is a querier for a sql.DB, sql.Conn or sql.Tx.
type std struct {
	inner interface {
		ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
		QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
	}
}

func (q std) Owner() any { return q.inner }

func (q std) Exec(ctx context.Context, text string, args ...any) (int64, error) {
	result, err := q.inner.ExecContext(ctx, text, args...)
	if err != nil {
		return 0, err
	}
	n, _ := result.RowsAffected() // a driver may have no count for DDL
	return n, nil
}

func (q std) Query(ctx context.Context, text string, args ...any) (backend.Rows, error) {
	return q.inner.QueryContext(ctx, text, args...)
}

// stdPool is a backend.Pool and a backend.Database.
type stdPool struct{ std }

func poolOf(db *sql.DB) stdPool { return stdPool{std{db}} }

func (p stdPool) DB() *sql.DB                { return p.inner.(*sql.DB) }
func (p stdPool) Pool() backend.Pool         { return p }
func (p stdPool) Size() int                  { return p.DB().Stats().MaxOpenConnections }
func (stdPool) QuerierOf(native any) querier { return std{native.(*sql.Tx)} }
func (stdPool) Grow(int) error               { return nil }
func (stdPool) ShowsWarnings() bool          { return false }
func (stdPool) Close()                       {}

func (p stdPool) Acquire(ctx context.Context) (backend.Conn, error) {
	conn, err := p.DB().Conn(ctx)
	return &stdConn{std: std{conn}, conn: conn}, err
}

// stdConn is a backend.Conn. Set its hook's dialect before Begin.
type stdConn struct {
	std             // tx once that has begun
	conn  *sql.Conn // nil if the application began the transaction
	tx    *sql.Tx
	hook  hook
	reset string // undoes the settings that Begin has made in MySQL

	closing sync.RWMutex // sql.Conn.Raw can panic if another goroutine closes conn
}

func (c *stdConn) Begin(ctx context.Context, o backend.Options) error {
	err := c.hook.install(c.conn)
	if err == nil && c.hook.dialect == mysql {
		// A deadlock ends the transaction. With autocommit on, each later statement would commit by itself.
		set := "SET @oncesql_autocommit = @@autocommit, autocommit = 0"
		c.reset = "SET autocommit = @oncesql_autocommit"
		if o.Idle > 0 {
			set += fmt.Sprintf(", @oncesql_wait = @@session.wait_timeout, SESSION wait_timeout = %.0f", o.Idle.Seconds())
			c.reset += ", SESSION wait_timeout = @oncesql_wait"
		}
		_, err = c.Exec(ctx, set)
	}
	if err == nil {
		c.tx, err = c.conn.BeginTx(ctx, &sql.TxOptions{Isolation: o.Level})
		c.inner = c.tx
	}
	if err == nil && len(o.Opening) > 0 {
		if _, err = c.Exec(ctx, strings.Join(o.Opening, "; ")); err != nil {
			c.Discard()
		}
		c.hook.followsGuard = true
	}
	return err
}

func (c *stdConn) Call(fn func(native any) error) error { return fn(c.tx) }

// unhook returns what the function has done to the transaction, and closes its rows.
func (c *stdConn) unhook(ctx context.Context) ending {
	c.tx = c.hook.closeRows(ctx, c.conn, c.tx)
	c.inner = c.tx
	return c.hook.remove(c.conn)
}

func (c *stdConn) Watch(ctx context.Context, from time.Duration) (isStalled func(isRunning bool) bool) {
	var wasIdle atomic.Bool
	timer := time.AfterFunc(from, func() {
		c.closing.RLock()
		defer c.closing.RUnlock()
		_ = c.conn.Raw(func(any) error { // it waits for a running statement, and fails only if conn is closed
			wasIdle.Store(ctx.Err() == nil)
			return nil
		})
	})
	return func(bool) bool { return !timer.Stop() && !wasIdle.Load() }
}

// hasUnreadRows is safe for concurrent use. It is false for a nil c.
func (c *stdConn) hasUnreadRows() bool {
	if c == nil || c.hook.dialect != mysql {
		return false
	}
	c.closing.RLock()
	defer c.closing.RUnlock()
	return hasUnreadRows(c.conn)
}

func (c *stdConn) Commit(context.Context) error   { return c.tx.Commit() }
func (c *stdConn) Rollback(context.Context) error { return c.tx.Rollback() }

func (c *stdConn) Discard() {
	if c.tx != nil {
		_ = c.tx.Rollback() // it may have ended, or database/sql may be doing that
	}
	c.closing.Lock()
	defer c.closing.Unlock()
	c.hook.remove(c.conn)
	if c.hook.dialect != sqlite { // which would delete an in-memory database
		discard(c.conn)
	}
	_ = c.conn.Close() // fails only if it is closed already
}

func (c *stdConn) Release(ctx context.Context, clean bool) (lost bool) {
	if c.conn == nil {
		return false
	}
	c.hook.remove(c.conn)
	switch {
	case c.reset != "":
		if clean { // turning autocommit on would commit a transaction that is still open
			_, err := c.conn.ExecContext(ctx, c.reset)
			lost = err != nil
		}
		if lost || !clean {
			c.Discard()
		}
	case c.hook.dialect == sqlite && !clean: // a failed COMMIT leaves the transaction open
		_, _ = c.conn.ExecContext(ctx, "ROLLBACK")
	}
	_ = c.conn.Close() // fails only if it is closed already
	return lost
}
