package oncesql

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/oncemq/oncemq/oncesql/internal/backend"
)

const (
	// confirmEvery is how long a relay trusts its lock after it has sent a statement that the database answered.
	confirmEvery = silenceLimit / 3
	// warnOfWaitAfter is how long a relay waits for a connection or its lock before it logs that.
	warnOfWaitAfter = 10 * time.Second
)

var (
	errReadOnly     = errors.New("the connection is read-only, and is closed")
	errNoConnection = errors.New("the pool has no free connection, or the database does not answer")
	errLockedOut    = errors.New("another relay has the lock and may be frozen, or the database does not answer")
)

// lease is the transaction in which a relay has the table's lock. The server ends it after silenceLimit without a
// statement, so that a frozen or cut-off relay cannot keep the others out.
//
// It is no sql.Tx, because go-sql-driver's Commit and Rollback take no context.
type lease struct {
	conn                   backend.Conn
	dialect                dialect
	hasStandby, isReadOnly bool

	mu sync.Mutex
	// confirmed is when the latest answered statement was sent. A process that thaws may find an old answer.
	confirmed time.Time
}

// The statements around a lease. MySQL and MariaDB have no setting that ends with the transaction.
var (
	beginLease = [...][]string{postgres: {"BEGIN ISOLATION LEVEL READ COMMITTED"}, mysql: {
		fmt.Sprintf("SET @oncesql_wait = @@session.wait_timeout, SESSION wait_timeout = %.0f", silenceLimit.Seconds()),
		"START TRANSACTION",
	}}
	afterLease = [...][]string{postgres: nil, mysql: {"SET SESSION wait_timeout = @oncesql_wait"}}
)

type leaseStep = func(context.Context, querier) error

// withLease calls read and then fn while no other relay can, and commits unless that fails.
func (r *relay) withLease(ctx context.Context, t *table, read leaseStep, fn func(*lease) error) error {
	l, err := askForRelay(ctx, r, func(ctx context.Context) (*lease, error) { return newLease(ctx, r.pool(), t.dialect) },
		func(l *lease) { _ = l.end(ctx, "ROLLBACK") })
	if err != nil {
		return fmt.Errorf("oncesql: beginning a database transaction: %w", err)
	}
	waiting := r.warnIfSlow(errLockedOut)
	if err = l.do(ctx, func(ctx context.Context, _ querier) error { return l.lock(ctx, t) }); err == nil {
		err = l.do(ctx, read)
	}
	waiting.Stop()
	if l.isReadOnly { // it could send rows but not delete them, and a standby's lock keeps nobody out
		err = t.wrap(errReadOnly)
	}
	if err == nil {
		err = fn(l)
	}
	if err == nil {
		return t.wrap(l.end(ctx, "COMMIT"))
	}
	if code, _ := codeOf(err); code.readOnly() || errors.Is(err, errReadOnly) {
		l.conn.Discard()
	}
	_ = l.end(ctx, "ROLLBACK") // if that fails, the connection is closed
	return err
}

func (r *relay) warnIfSlow(cause error) *time.Timer {
	return time.AfterFunc(warnOfWaitAfter, func() { r.warn("the outbox relay is waiting", cause) })
}

func newLease(ctx context.Context, db backend.Pool, d dialect) (*lease, error) {
	conn, err := db.Acquire(ctx)
	if err != nil {
		return nil, err
	}
	l := &lease{conn: conn, dialect: d}
	if err := l.exec(ctx, beginLease[d]...); err != nil {
		conn.Release(ctx, false)
		return nil, err
	}
	return l, nil
}

// end returns the connection to its pool as it was before, or closes it.
func (l *lease) end(ctx context.Context, how string) error {
	defer l.conn.Release(ctx, true)
	return l.do(ctx, func(ctx context.Context, _ querier) error {
		statements := append([]string{how}, afterLease[l.dialect]...)
		return l.dialect.confirmCommit(ctx, l.conn.TakeWarning, func() error { return l.execNow(ctx, statements...) })
	})
}

// exec closes the connection if a statement fails. A pipeline holds the statements back.
func (l *lease) exec(ctx context.Context, texts ...string) error {
	for _, text := range texts {
		if err := runSoon(ctx, l.conn, statement{Text: text}); err != nil {
			l.conn.Discard()
			return err
		}
	}
	return nil
}

// execNow is exec with a round trip.
func (l *lease) execNow(ctx context.Context, texts ...string) error {
	err := l.exec(ctx, texts...)
	if p, ok := l.conn.(backend.Pipeline); ok && err == nil {
		return p.Flush(ctx)
	}
	return err
}

// do calls step, which must run a statement, and gives it silenceLimit.
func (l *lease) do(ctx context.Context, step leaseStep) error {
	sent := time.Now()
	limited, cancel := context.WithTimeout(ctx, silenceLimit)
	defer cancel()
	err := step(limited, l.conn)
	if err == nil {
		l.confirmed = sent
	} else if limited.Err() != nil {
		l.conn.Discard()
		return fmt.Errorf("oncesql: the database has not answered within %v: %w", silenceLimit, err)
	}
	return err
}

// doInTurn is do for a step that runs beside confirm.
func (l *lease) doInTurn(ctx context.Context, step leaseStep) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.do(ctx, step)
}

// mustConfirm reports whether a batch has to wait for a standby.
func (l *lease) mustConfirm(ctx context.Context) (must bool, err error) {
	if l.dialect != mysql {
		return l.hasStandby, nil
	}
	err = l.do(ctx, func(ctx context.Context, q querier) (err error) {
		must, err = l.dialect.hasReplica(ctx, q)
		return err
	})
	return must, err
}

// confirm returns nil if the relay still has the lock. It asks the database unless that has answered lately. It is safe
// for concurrent use.
func (l *lease) confirm(ctx context.Context) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	ping := func(ctx context.Context, _ querier) error { return l.execNow(ctx, "SELECT 1") }
	// Only the wall clock counts the time in which the machine was suspended.
	for max(time.Since(l.confirmed), time.Since(l.confirmed.Round(0))) > confirmEvery {
		if err := l.do(ctx, ping); err != nil {
			return fmt.Errorf("oncesql: the relay may have lost its lock, and stops its batch: %w", err)
		}
	}
	return nil
}

// keepDuring keeps the lease while work waits for the broker. If the lease is lost, work's context ends.
func (l *lease) keepDuring(ctx context.Context, work func(context.Context) error) error {
	held, lose := context.WithCancelCause(ctx)
	var keeper sync.WaitGroup
	defer keeper.Wait()
	defer lose(nil)
	keeper.Go(func() {
		for pause(held, confirmEvery/2, nil) == nil {
			if err := l.confirm(ctx); err != nil {
				lose(err)
			}
		}
	})
	err := work(held)
	if held.Err() != nil {
		return context.Cause(held)
	}
	return err
}
