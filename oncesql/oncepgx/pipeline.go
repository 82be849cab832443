package oncepgx

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/oncemq/oncemq/oncesql/internal/backend"
)

// pipeline is the part of a session that holds statements back.
type pipeline struct {
	begin    string     // it precedes held, unless it is ""
	holding  sync.Mutex // guards held against a statement that the program runs during a send
	held     []func() []backend.Statement
	hasAsked bool  // the session has made a round trip
	isDirect bool  // the program may have a savepoint, or statements that the session does not see
	failure  error // of a held statement
}

// Keys in a connection's custom data.
const (
	answeredKey = "oncesql.answered" // when it has last answered a session
	modeKey     = "oncesql.mode"     // its pgx.QueryExecMode
)

// justNow is how long an answer lets BEGIN be held back. Otherwise BEGIN must show that the connection is not silent,
// because the program's first statement may wait for a lock.
const justNow = 250 * time.Millisecond

// maxReplacements is how many dead connections a session's first round trip gets past.
const maxReplacements = 100

// The values of TxStatus.
const inTransaction, aborted = 'T', 'E'

func (s *session) CanHold() bool {
	if !s.from.pipelines || s.isDirect || s.conn.IsClosed() || s.conn.PgConn().IsBusy() {
		return false
	}
	if mode := s.mode(); mode != pgx.QueryExecModeCacheStatement && mode != pgx.QueryExecModeCacheDescribe {
		return false
	}
	if s.hasAsked {
		return s.conn.PgConn().TxStatus() == inTransaction
	}
	answered, _ := s.conn.PgConn().CustomData()[answeredKey].(time.Time)
	return len(s.held) > 0 || time.Since(answered) < justNow
}

// mode avoids Conn.Config, which makes a deep copy.
func (s *session) mode() any {
	data := s.conn.PgConn().CustomData()
	if data[modeKey] == nil {
		data[modeKey] = s.conn.Config().DefaultQueryExecMode
	}
	return data[modeKey]
}

func (s *session) Hold(render func() []backend.Statement) {
	s.statements.Add(1)
	s.holding.Lock()
	defer s.holding.Unlock()
	s.held = append(s.held, render)
}

func (s *session) takeHeld() (held []func() []backend.Statement) {
	s.holding.Lock()
	defer s.holding.Unlock()
	held, s.held = s.held, nil
	return held
}

func (s *session) Flush(ctx context.Context) error {
	_, err := s.carry(ctx, "", nil, false)
	return err
}

func (s *session) Prepare(ctx context.Context, text string) (bool, error) {
	if !s.CanHold() || s.mode() != pgx.QueryExecModeCacheStatement { // a pooler keeps no statement
		return false, nil
	}
	_, err := s.conn.Prepare(ctx, text, text) // only the first call asks the server
	return err == nil, err
}

// carry must precede each statement. It sends the held ones, and with them that one if it may ride. The caller then
// reads its result, and closes the batch. If both results are nil, the caller runs the statement.
func (s *session) carry(ctx context.Context, text string, args []any, mayRide bool) (pgx.BatchResults, error) {
	s.statements.Add(1)
	s.isDirect = s.isDirect || strings.Contains(strings.ToLower(text), "savepoint")
	defer func() { s.hasAsked, s.begin = true, "" }()
	renders := s.takeHeld()
	if len(renders) == 0 && s.begin == "" {
		return nil, nil
	}
	if ctx.Err() != nil { // only the statement fails, and the program may go on
		ctx, mayRide = cmp.Or(s.ctx, ctx), false
	}
	var held []backend.Statement
	for _, render := range renders {
		held = append(held, render()...)
	}
	var last *backend.Statement
	if mayRide && !slices.ContainsFunc(args, isOption) {
		last = &backend.Statement{Text: text, Args: args}
	}
	results, err := s.send(ctx, held, last)
	if s.failure = err; err != nil && s.conn.PgConn().TxStatus() != aborted {
		_ = s.conn.Close(ctx) // or the transaction could commit without the held statements
	}
	return results, err
}

// isOption reports whether pgx reads an argument as an option, most of which a batch does not take.
func isOption(arg any) bool {
	switch arg.(type) {
	case pgx.QueryExecMode, pgx.QueryResultFormats, pgx.QueryResultFormatsByOID, pgx.QueryRewriter:
		return true
	}
	return false
}

// send reads the results of held. It returns the batch only if there is a last statement. A session's first round trip
// commits nothing, so it is repeated if the pool has lent a dead connection, or without a last statement that pgx
// cannot prepare or encode. That then fails in its usual way.
func (s *session) send(
	ctx context.Context, held []backend.Statement, last *backend.Statement,
) (pgx.BatchResults, error) {
	for tries := 0; ; tries++ {
		batch, unread := new(pgx.Batch), held
		if s.begin != "" {
			batch.BeginTx(pgx.TxOptions{BeginQuery: s.begin})
			unread = append([]backend.Statement{{}}, held...)
		}
		for _, statement := range held {
			batch.Queue(statement.Text, statement.Args...)
		}
		if last != nil {
			batch.Queue(last.Text, last.Args...)
		}
		results := s.conn.SendBatch(ctx, batch)
		if s.begin != "" {
			s.root.Tx = results.Tx()
		}
		answered, err := read(results, unread)
		if err == nil && last != nil {
			return results, nil
		}
		err = cmp.Or(err, results.Close())
		_, isUnsent := errors.AsType[pgx.ErrPreprocessingBatch](err)
		mayHelp := s.conn.IsClosed() || (isUnsent && last != nil)
		if s.hasAsked || answered > 0 || !mayHelp || tries == maxReplacements || (s.conn.IsClosed() && !s.replace(ctx)) {
			return nil, err
		}
		if isUnsent {
			last = nil
		}
	}
}

// read returns how many of the statements have succeeded.
func read(results pgx.BatchResults, statements []backend.Statement) (n int, err error) {
	for i, statement := range statements {
		if statement.Into != nil {
			err = results.QueryRow().Scan(statement.Into...)
		} else {
			_, err = results.Exec()
		}
		if err != nil {
			return i, statement.Fail(err)
		}
	}
	return len(statements), nil
}

// replace reports whether it has exchanged a closed connection for another.
func (s *session) replace(ctx context.Context) bool {
	if ctx.Err() != nil {
		return false
	}
	s.Discard()
	ctx = cmp.Or(s.ctx, ctx) // the caller of Discard ends it first
	lent, err := s.from.pool.Acquire(ctx)
	if err != nil {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if ctx.Err() != nil {
		lent.Release()
		return false
	}
	s.conn, s.lent = lent.Conn(), lent
	s.TakeWarning() // of an earlier transaction
	return true
}

// lastTag finishes a batch from carry, unless that has failed.
func lastTag(results pgx.BatchResults, err error) (pgconn.CommandTag, error) {
	if err != nil {
		return pgconn.CommandTag{}, err
	}
	tag, err := results.Exec()
	return tag, cmp.Or(err, results.Close())
}
