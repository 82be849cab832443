package oncesql

import (
	"cmp"
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/oncemq/oncemq"
)

// XA commits a broker transaction and one transaction in each of several databases atomically. The databases prepare
// first. The broker's commit, whose outcome can always be determined, is the decision; it also writes a record to the
// queue oncesql.xa.NAME, which is the coordinator's log. Then the databases commit. Nothing else may remove messages
// from that queue: no consumer, purge, expiry or limit.
//
// PostgreSQL needs max_prepared_transactions above 0, and MariaDB must be version 10.5 or later. SQLite cannot prepare
// transactions, and MySQL is not supported.
type XA struct {
	// Client must be logged in as the same user as the sessions passed to InTx.
	Client *oncemq.Client
	// Name distinguishes this coordinator's branches from those of other coordinators and clusters in the same
	// databases: up to 20 lower-case letters, digits, - and _. All processes with the same Name must have the same
	// Databases.
	Name string
	// Databases maps names, in the same format as Name, to databases. The names must not change between runs.
	Databases map[string]*sql.DB
	// Grace is how long Recover leaves an undecided transaction to its owner before rolling it back. The default is 10
	// s. A short value can waste work, but never breaks atomicity.
	Grace time.Duration
	// SingleWriter promises that all processes always reach each database through the same server, even during a
	// failover. Without it, InTx and Recover refuse a database whose locks may not be global; see ErrLocalLocks.
	SingleWriter bool
	// AcceptCrashLoss is as for an [Inbox].
	AcceptCrashLoss bool

	dialects sync.Map // by name
	backoff  backoff
}

// step is one step of a branch's two-phase commit.
type step uint8

const (
	stepBegin step = iota
	stepPrepare
	stepCommit
	stepRollback
)

// steps are the statements of each step. After a statement has failed, PostgreSQL answers PREPARE with success
// and rolls back; releasing the savepoint detects that. MariaDB refuses all statements in a branch that a
// deadlock has ended.
var steps = [...][4][]string{
	postgres: {
		{forbidCommit, setSavepoint},
		{releaseSavepoint, allowCommit, "PREPARE TRANSACTION {xid}"},
		{"COMMIT PREPARED {xid}"},
		{"ROLLBACK PREPARED {xid}"},
	},
	mysql: {{"XA START {xid}"}, {"XA END {xid}", "XA PREPARE {xid}"}, {"XA COMMIT {xid}"}, {"XA ROLLBACK {xid}"}},
}

// Branch is one database's part of a transaction.
type Branch struct {
	// Coordinator and Database are XA.Name and the key in XA.Databases, as set in the process that began the branch.
	Coordinator, Database string
	// ID is the ID of the broker's transaction.
	ID oncemq.TxID
	// Began is when the branch began, by that process's clock, with millisecond precision.
	Began time.Time

	dialect dialect
}

// XID returns the branch's quoted SQL name, for running COMMIT PREPARED or XA COMMIT manually.
func (b Branch) XID() string {
	between := ""
	if b.dialect == mysql { // gtrid and bqual, of 64 bytes each
		between = "','"
	}
	return fmt.Sprintf("'oncemq:%s%s:%s:%s:%d'", b.ID, between, b.Coordinator, b.Database, b.Began.UnixMilli())
}

func (b Branch) runStep(ctx context.Context, q querier, s step) error {
	for _, statement := range steps[b.dialect][s] {
		statement = strings.ReplaceAll(statement, "{xid}", b.XID())
		switch _, err := q.Exec(ctx, statement); {
		case err == nil:
		case statement == releaseSavepoint:
			return fmt.Errorf("oncesql: database %s: %w", b.Database, b.dialect.checkError(ctx, err))
		default:
			return classifyOwn(ctx, fmt.Errorf("oncesql: database %s: %s: %w", b.Database, statement, err))
		}
	}
	return nil
}

func (x *XA) log() string { return "oncesql.xa." + x.Name }

// names returns the databases' names in sorted order. Taking connections in a fixed order prevents deadlocks
// between pools.
func (x *XA) names() []string { return slices.Sorted(maps.Keys(x.Databases)) }

func (x *XA) dialect(ctx context.Context, name string) (dialect, error) {
	if d, ok := x.dialects.Load(name); ok {
		return d.(dialect), nil
	}
	if err := errors.Join(checkName(x.Name), checkName(name)); err != nil {
		return 0, err
	}
	db := std{x.Databases[name]}
	database, err := databaseOf(ctx, db)
	d := dialectOf[database]
	if database == SQLite {
		err = mistake(fmt.Errorf("oncesql: database %s is SQLite, which can't prepare: use LastResource", name))
	}
	if database == MySQL {
		err = mistake(fmt.Errorf("oncesql: database %s is MySQL, which XA does not support: use LastResource", name))
	}
	if err == nil {
		err = d.checkDurable(ctx, db, x.AcceptCrashLoss)
	}
	if err == nil {
		err = x.checkServer(ctx, name, db, d)
	}
	if err == nil {
		x.dialects.Store(name, d)
	}
	return d, err
}

func (x *XA) checkServer(ctx context.Context, name string, q querier, d dialect) error {
	if x.SingleWriter {
		return nil
	}
	database := PostgreSQL
	if d == mysql {
		database = MariaDB
	}
	if err := checkServer(ctx, q, database); err != nil {
		return fmt.Errorf("database %s: %w", name, err)
	}
	return nil
}

// globalTx is one transaction of InTx.
type globalTx struct {
	*XA
	tx       *oncemq.Tx
	branches []Branch
	conns    map[string]*sql.Conn
	unusable map[*sql.Conn]error // the result of checkIdle after the function
	prepared int                 // how many of branches, from the first, are prepared
}

// InTx begins a transaction on s and in each database, calls fn once, and commits them all. If fn fails or panics, it
// commits none. fn must close its sql.Rows, must not end any of the transactions, and must not modify or retain db. A
// delivery that fn did not settle remains the caller's responsibility.
//
// A nil result means committed, although a database that failed at the last step shows the changes only after the next
// Recover. Otherwise InTx returns an *oncemq.TxError with Outcome RolledBack, or Unknown if no broker replied. After
// Unknown, the databases stay prepared until Recover.
//
// Database errors are marked as [Classify] does. One that is not the fault of the messages that the transaction
// consumed does not count towards their redelivery limit, and InTx then pauses as [Inbox.Handle] does.
func (x *XA) InTx(ctx context.Context, s *oncemq.Session, fn func(tx *oncemq.Tx, db map[string]*sql.Conn) error) error {
	tx, err := s.Begin(ctx)
	if err != nil {
		return rolledBack(oncemq.TxID{}, err)
	}
	g := &globalTx{XA: x, tx: tx, conns: map[string]*sql.Conn{}, unusable: map[*sql.Conn]error{}}
	return x.backoff.after(ctx, tx, g.run(ctx, fn))
}

func (g *globalTx) run(ctx context.Context, fn func(tx *oncemq.Tx, db map[string]*sql.Conn) error) (err error) {
	outcome := oncemq.RolledBack
	defer func() {
		g.end(ctx, outcome)
		if outcome == oncemq.RolledBack {
			err = abort(ctx, g.tx, cmp.Or(err, errPanic))
		}
	}()
	if err := g.begin(ctx); err != nil {
		return markEnvironmental(ctx, err)
	}
	if err := g.call(ctx, fn); ctx.Err() != nil && err != nil {
		return err
	} else if err != nil {
		return classifyDatabaseError(g.explainEnd(ctx, err), g.disconnected(ctx))
	}
	if err := g.prepare(ctx); errors.Is(err, ErrTxEnded) {
		return g.explainEnd(ctx, err)
	} else if err != nil {
		return err
	}
	err = g.tx.Commit(ctx)
	outcome = oncemq.OutcomeOf(err)
	return err
}

func (g *globalTx) call(ctx context.Context, fn func(tx *oncemq.Tx, db map[string]*sql.Conn) error) error {
	defer func() {
		ctx, cancel := cleanupContext(ctx)
		defer cancel()
		for _, b := range g.branches {
			conn := g.conns[b.Database]
			g.unusable[conn] = b.dialect.checkIdle(ctx, conn)
		}
	}()
	return fn(g.tx, g.conns)
}

// errPanic is the broker's reason for the rollback if the function does not return.
var errPanic = errors.New("oncesql: the transaction's function panicked")

// explainEnd adds to cause if the function has ended a branch by a statement, which MariaDB would have refused.
func (g *globalTx) explainEnd(ctx context.Context, cause error) error {
	for _, b := range g.branches[g.prepared:] {
		if conn := g.conns[b.Database]; b.dialect == postgres && g.unusable[conn] == nil {
			_, err := conn.ExecContext(ctx, backToSavepoint)
			if code, _ := codeOf(err); code.noTransaction() {
				return inDoubt(cause) // the branch may have had no fence, or a statement may have lifted it
			}
		}
	}
	return cause
}

// disconnected reports whether the connection to one of the databases is lost.
func (g *globalTx) disconnected(ctx context.Context) bool {
	for _, conn := range g.conns {
		if err := g.unusable[conn]; oncemq.IsRetryLater(err) || (err == nil && conn.PingContext(ctx) != nil) {
			return true
		}
	}
	return false
}

func (g *globalTx) begin(ctx context.Context) error {
	for _, name := range g.names() {
		d, err := g.dialect(ctx, name)
		if err != nil {
			return err
		}
		conn, err := g.Databases[name].Conn(ctx)
		if err != nil {
			return fmt.Errorf("oncesql: database %s: %w", name, err)
		}
		b := Branch{Coordinator: g.Name, Database: name, ID: g.tx.ID(), Began: time.Now(), dialect: d}
		g.branches, g.conns[name] = append(g.branches, b), conn
		if err := b.begin(ctx, conn); err != nil {
			return err
		}
	}
	return nil
}

// begin starts the branch. Its prepare lifts any fence, and without that its connection is closed.
func (b Branch) begin(ctx context.Context, conn *sql.Conn) error {
	if b.dialect == mysql {
		return b.runStep(ctx, std{conn}, stepBegin)
	}
	statement := "BEGIN"
	fenced, err := raiseFence(ctx, conn)
	if fenced {
		statement += "; " + passFence
	}
	if err == nil {
		_, err = conn.ExecContext(ctx, statement)
	}
	if err != nil {
		return fmt.Errorf("oncesql: database %s: %w", b.Database, err)
	}
	return b.runStep(ctx, std{conn}, stepBegin)
}

// prepare adds the coordinator's log record to the broker's transaction, and prepares the database branches.
func (g *globalTx) prepare(ctx context.Context) error {
	log, err := g.tx.Session().Sender(ctx, g.log())
	if err != nil {
		return err
	}
	record := &oncemq.Message{Properties: map[string]any{"tx": g.tx.ID().String(), "databases": strings.Join(g.names(), " ")}}
	if err := g.tx.Send(ctx, log, record); err != nil {
		return err
	}
	for _, b := range g.branches {
		conn := g.conns[b.Database]
		if err := g.unusable[conn]; err != nil {
			return fmt.Errorf("database %s: %w", b.Database, err)
		}
		prepare := func() error {
			err := b.runStep(ctx, std{conn}, stepPrepare)
			if err == nil {
				g.prepared++ // even without the standby, so that end rolls it back
			}
			return err
		}
		if err := b.dialect.confirmCommit(ctx, (&stdConn{conn: conn}).TakeWarning, prepare); err != nil {
			return err
		}
	}
	return nil
}

// end is the second phase. If it cannot finish a branch, it closes the connection. That rolls back an
// unprepared branch, and leaves a prepared one to Recover.
func (g *globalTx) end(ctx context.Context, outcome oncemq.Outcome) {
	ctx, cancel := cleanupContext(ctx)
	defer cancel()
	for i, b := range g.branches {
		conn := g.conns[b.Database]
		finished := i < g.prepared && outcome != oncemq.Unknown && b.runStep(ctx, std{conn}, stepFor(outcome)) == nil
		switch {
		case g.unusable[conn] != nil:
			// database/sql waits for open rows before it gives up a connection. The branch's locks must not wait too.
			_ = conn.Raw(func(c any) error { return c.(driver.Conn).Close() })
			go discard(conn)
		case finished:
			_ = conn.Close()
		default:
			discard(conn)
		}
	}
}

func stepFor(outcome oncemq.Outcome) step {
	if outcome == oncemq.Committed {
		return stepCommit
	}
	return stepRollback
}
