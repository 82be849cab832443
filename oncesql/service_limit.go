package oncesql

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/client/received"
)

// This file keeps a service's time limits, and decides whose fault it is when a handler exceeds its own.

const (
	// timeoutGrace is how long a transaction outlasts its handler's time limit, so that a handler which heeds its context
	// ends with a plain rollback. The message stays for as long again, so that an interrupted statement can return.
	timeoutGrace = time.Second
	// connectionWait limits the wait for a transaction to begin. The inbox tries other connections meanwhile, and needs
	// minutes to get through a busy pooler.
	connectionWait = 10 * time.Minute
)

// lifetime limits a transaction that has begun. The inbox's own statements get as much time as the function.
func (h *handler) lifetime() time.Duration {
	return h.opts.Timeout + timeoutGrace + max(h.opts.Timeout, defaultTimeout)
}

// serverLimit is a setting by which PostgreSQL ends a transaction that the service has given up. With 0 it is off.
type serverLimit struct {
	name   string
	millis int64
}

// checkSocket ends a statement whose client has left. A pooler drops that client's cancellation.
const checkSocket = "client_connection_check_interval"

// readServerLimits leaves out checkSocket unless the server is sure to support that.
func readServerLimits(ctx context.Context, q querier) ([]serverLimit, error) {
	const query = `SELECT name, CAST(setting AS BIGINT) FROM pg_settings
		WHERE name IN ('idle_in_transaction_session_timeout', 'statement_timeout')
		OR name = '` + checkSocket + `' AND version() LIKE '%linux%'`
	return queryAll(ctx, q, func(l *serverLimit) []any { return []any{&l.name, &l.millis} }, query)
}

// optionsFor returns the options of a transaction whose function has that time limit. The server's own limits stay if
// they are shorter.
func (t *preparedTables) optionsFor(level sql.IsolationLevel, limit time.Duration) (o txOptions) {
	const margin = 5 * time.Second                // so that the service ends it first if it can
	const most = math.MaxInt32 * time.Millisecond // that servers accept
	const checkSocketMillis = 250
	o.Level, o.Idle, o.acceptCrashLoss = level, min(limit, most-margin)+margin, t.outbox.AcceptCrashLoss
	for _, own := range t.limits {
		millis := o.Idle.Milliseconds()
		if own.name == checkSocket {
			millis = checkSocketMillis
		}
		if own.millis == 0 || own.millis > millis {
			o.limits = append(o.limits, fmt.Sprint(own.name, "=", millis))
		}
	}
	return o
}

// run makes an attempt within the limits. transact must begin a transaction, call onBegin and call, and commit.
// takeAway gets the outcome of a function that goes on after its transaction has ended at the limit.
func (h *handler) run(
	ctx context.Context, all []Attempt, takeAway func(error),
	transact func(ctx context.Context, call txFunc, onBegin func()) error,
) (result error) {
	fn, err := h.bind(all)
	if err != nil {
		return err
	}
	var spans []func(error)
	result = errAborted
	defer func() {
		for _, end := range spans {
			end(result)
		}
	}()
	lasting, end := context.WithCancel(ctx) // that of the transaction
	defer end()
	limit := time.AfterFunc(connectionWait, end)
	defer limit.Stop()
	var overrun error
	call := func(ctx context.Context, tx *transaction) error {
		return h.service.call(ctx, tx, func(native any) (err error) {
			limited, cancel := context.WithTimeoutCause(ctx, h.opts.Timeout, slowError{h.opts.Timeout})
			defer cancel()
			isStalled := tx.Watch(limited, h.opts.Timeout/2)
			defer h.enforceLimit(end, func() { takeAway(h.explainOverrun(len(all), isStalled(true), nil)) })()
			w := &work{members: membersOf(all, tx), isBatch: h.batch.Size > 0}
			if w.isBatch {
				spans = h.startSpans(w.members)
			}
			err = w.run(limited, tx, func(ctx context.Context, tx any) error { return fn(ctx, tx, w.members) }, native)
			if hasWaited := isStalled(false); errors.Is(limited.Err(), context.DeadlineExceeded) {
				overrun = h.explainOverrun(len(all), hasWaited, err)
				return errors.Join(overrun, err)
			}
			return err
		})
	}
	err = transact(lasting, call, func() { limit.Reset(h.lifetime()) })
	switch {
	case err == nil, errors.Is(err, oncemq.ErrRejected):
		return err
	case overrun != nil:
		return overrun
	case !limit.Stop():
		err = fmt.Errorf("oncesql: the database did not answer in time: %w", err)
		return oncemq.RetryLater(received.WithScope(received.NoMessage, err))
	}
	return err
}

var errAborted = errors.New("oncesql: the handler panicked")

// enforceLimit first ends the transaction of a function that outlasts its limit, and then takes its message away.
// Call stop when the function has returned, so that the limit never ends a commit.
func (h *handler) enforceLimit(endTx, takeAway func()) (stop func()) {
	ending := time.AfterFunc(h.opts.Timeout+timeoutGrace, endTx)
	taking := time.AfterFunc(h.opts.Timeout+2*timeoutGrace, func() {
		h.hanging.Add(1)
		takeAway()
	})
	return func() {
		ending.Stop()
		if !taking.Stop() {
			h.hanging.Add(-1)
		}
	}
}

// explainOverrun returns the outcome of a handler that has outlasted its time limit. It keeps only the text of the
// handler's err, whose marks may be those of an interrupted statement. count is the number of its messages.
func (h *handler) explainOverrun(count int, isStalled bool, err error) error {
	var overrun error = slowError{h.opts.Timeout}
	if count > 1 {
		overrun = fmt.Errorf("%w, so the %d messages of its batch come again alone", overrun, count)
		return oncemq.RetryLater(received.WithScope(received.EachMessage, overrun))
	}
	if isStalled {
		return oncemq.RetryLater(fmt.Errorf("%w, because a statement waited for the database", overrun))
	}
	if err != nil && !errors.Is(err, overrun) {
		return fmt.Errorf("%w: %s", overrun, err.Error())
	}
	return overrun
}

// slowError says that a handler has exceeded its time limit.
type slowError struct{ limit time.Duration }

func (e slowError) Error() string {
	return fmt.Sprint("oncesql: the handler did not finish within ", e.limit)
}
func (slowError) Unwrap() error { return context.DeadlineExceeded }

// call calls fn with the native form of tx. When ctx ends, the transaction ends and its pool gets the connection's
// place back, even if fn goes on.
func (s *service) call(ctx context.Context, tx *transaction, fn func(native any) error) (err error) {
	tx.sends = cmp.Or(tx.sends, &sends{service: s})
	kill := func() {}
	if tx.dialect == mysql {
		session, err := sessionOf(ctx, tx)
		if err != nil {
			return classifyOwn(ctx, err)
		}
		kill = func() { go session.kill(s.pool.DB()) }
	}
	abandoned := make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		defer close(abandoned)
		kill()
		tx.Discard()
	})
	defer func() {
		if err != nil {
			tx.sends.take() // to drop them
		}
		if !stop() {
			<-abandoned
		} else if errors.Is(err, context.DeadlineExceeded) && tx.std.hasUnreadRows() {
			tx.spoiled = true // the driver closes the connection of an interrupted statement, which looks like unread rows
			kill()
		}
	}()
	return tx.Call(fn)
}

// mysqlSession is a session of MySQL or MariaDB. When its client leaves, it goes on with its statement, and keeps its
// locks until that ends.
type mysqlSession struct {
	server string
	id     uint64
}

const selectSession = "SELECT CONCAT_WS(' ', @@hostname, @@port, @@server_id), CONNECTION_ID()"

// sessionOf asks the server only once for each connection.
func sessionOf(ctx context.Context, tx *transaction) (session mysqlSession, err error) {
	known := memoOf(tx.std.hook.driverConn)
	if session, ok := known.Load().(mysqlSession); ok {
		return session, nil
	}
	if err = queryRow(ctx, tx, selectSession)(&session.server, &session.id); err == nil {
		known.Store(session)
	}
	return session, err
}

// kill ends the session if it can. Otherwise the session has ended already, or its server is gone.
func (x mysqlSession) kill(db *sql.DB) {
	ctx, cancel := context.WithTimeout(context.Background(), silenceLimit)
	defer cancel()
	_ = inTx(ctx, db, func(tx querier) error {
		var own mysqlSession
		err := queryRow(ctx, tx, selectSession)(&own.server, &own.id)
		if err == nil && own.server == x.server { // after a failover, the number is that of another session
			_, err = tx.Exec(ctx, fmt.Sprint("KILL ", x.id))
		}
		return err
	})
}
