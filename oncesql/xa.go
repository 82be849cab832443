package oncesql

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/oncemq/oncemq"
)

// XA commits a transaction of the broker and one each of several databases as one. The databases prepare; the broker's commit, which is never left in doubt, is the
// decision, and puts a record of it into the queue oncesql.xa.NAME, the coordinator's log; the databases commit. That queue is nobody else's: no purge, expiry
// or limit may take from it.
//
// PostgreSQL needs max_prepared_transactions above 0, MariaDB version 10.5. SQLite can't prepare.
type XA struct {
	// Client is of the same user as the sessions are.
	Client *oncemq.Client
	// Name tells its branches from those of other coordinators in the databases, and other clusters: up to 20 small letters, digits, - and _. All processes that use
	// the same have the same Databases.
	Name string
	// Databases by names of the same form, which stay.
	Databases map[string]*sql.DB
	// Grace is for how long Recover leaves an undecided transaction to its owner before it rolls it back; 0: 10 s. Only work hangs on it, no promise.
	Grace time.Duration

	dialects sync.Map // by name
}

// step is one of a branch's life.
type step uint8

const (
	stepBegin step = iota
	stepPrepare
	stepCommit
	stepRollback
)

// steps are their statements. PostgreSQL answers PREPARE with success, and rolls back, after a statement has failed; SAVEPOINT says so.
var steps = [...][4][]string{
	postgres: {{"BEGIN"}, {"SAVEPOINT oncesql", "PREPARE TRANSACTION {xid}"}, {"COMMIT PREPARED {xid}"}, {"ROLLBACK PREPARED {xid}"}},
	mariadb:  {{"XA START {xid}"}, {"XA END {xid}", "XA PREPARE {xid}"}, {"XA COMMIT {xid}"}, {"XA ROLLBACK {xid}"}},
}

// Branch is the part of a transaction that one database has.
type Branch struct {
	// Coordinator is XA.Name, Database one of XA.Databases, as the process had them that began it.
	Coordinator, Database string
	// ID is the broker's transaction's.
	ID oncemq.TxID
	// Began is by that process's clock, in ms.
	Began time.Time

	dialect dialect
}

// XID is its name in SQL, quoted: for COMMIT PREPARED or XA COMMIT by hand.
func (b Branch) XID() string {
	between := ""
	if b.dialect == mariadb { // gtrid and bqual, of 64 bytes each
		between = "','"
	}
	return fmt.Sprintf("'oncemq:%s%s:%s:%s:%d'", b.ID, between, b.Coordinator, b.Database, b.Began.UnixMilli())
}

func (b Branch) take(ctx context.Context, q querier, s step) error {
	for _, statement := range steps[b.dialect][s] {
		statement = strings.ReplaceAll(statement, "{xid}", b.XID())
		if _, err := q.ExecContext(ctx, statement); err != nil {
			return fmt.Errorf("oncesql: database %s: %s: %w", b.Database, statement, err)
		}
	}
	return nil
}

func (x *XA) log() string { return "oncesql.xa." + x.Name }

// names are those of the databases, in one order: so that nobody waits for connections in a circle.
func (x *XA) names() []string { return slices.Sorted(maps.Keys(x.Databases)) }

func (x *XA) dialect(ctx context.Context, name string) (dialect, error) {
	if d, ok := x.dialects.Load(name); ok {
		return d.(dialect), nil
	}
	if err := errors.Join(checkName(x.Name), checkName(name)); err != nil {
		return 0, err
	}
	d, err := dialectOf(ctx, x.Databases[name])
	if err == nil && d == sqlite {
		err = fmt.Errorf("oncesql: database %s is SQLite, which can't prepare: use LastResource", name)
	}
	if err == nil {
		x.dialects.Store(name, d)
	}
	return d, err
}

// global is one transaction of InTx.
type global struct {
	*XA
	tx       *oncemq.Tx
	branches []Branch
	conns    map[string]*sql.Conn
	prepared int // the first so many of branches
}

// InTx begins a transaction on s and in each database, calls fn once, and commits all of them, or none where fn fails or panics. fn neither ends any of them nor
// changes or keeps db. nil: committed, though a database that failed at the end shows it only after the next Recover. Else an *oncemq.TxError: RolledBack; or Unknown,
// where no broker answered, and the databases stay prepared until Recover. A delivery that fn didn't come to settle is still the caller's.
func (x *XA) InTx(ctx context.Context, s *oncemq.Session, fn func(tx *oncemq.Tx, db map[string]*sql.Conn) error) error {
	tx, err := s.Begin(ctx)
	if err != nil {
		return rolledBack(oncemq.TxID{}, err)
	}
	g := &global{XA: x, tx: tx, conns: map[string]*sql.Conn{}}
	outcome := oncemq.RolledBack
	defer func() { g.end(ctx, outcome) }()
	if err = g.begin(ctx); err == nil {
		err = fn(tx, g.conns)
	}
	if err == nil {
		err = g.prepare(ctx)
	}
	if err != nil {
		return rolledBack(tx.ID(), err)
	}
	err = tx.Commit(ctx)
	outcome = oncemq.OutcomeOf(err)
	return err
}

func (g *global) begin(ctx context.Context) error {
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
		if err := b.take(ctx, conn, stepBegin); err != nil {
			return err
		}
	}
	return nil
}

// prepare puts the log's record into the broker's transaction, and prepares the others.
func (g *global) prepare(ctx context.Context) error {
	log, err := g.tx.Session().Sender(ctx, g.log())
	if err != nil {
		return err
	}
	record := &oncemq.Message{Properties: map[string]any{"tx": g.tx.ID().String(), "databases": strings.Join(g.names(), " ")}}
	if err := g.tx.Send(ctx, log, record); err != nil {
		return err
	}
	for _, b := range g.branches {
		if err := b.take(ctx, g.conns[b.Database], stepPrepare); err != nil {
			return err
		}
		g.prepared++
	}
	return nil
}

// end is the second phase. A connection that it doesn't finish is closed: that rolls back what isn't prepared, and leaves to Recover what is.
func (g *global) end(ctx context.Context, outcome oncemq.Outcome) {
	ctx, cancel := finishing(ctx)
	defer cancel()
	for i, b := range g.branches {
		if conn := g.conns[b.Database]; i < g.prepared && outcome != oncemq.Unknown && b.take(ctx, conn, stepFor(outcome)) == nil {
			_ = conn.Close()
		} else {
			discard(conn)
		}
	}
	if outcome == oncemq.RolledBack {
		_ = g.tx.Rollback(ctx)
	}
}

func stepFor(outcome oncemq.Outcome) step {
	if outcome == oncemq.Committed {
		return stepCommit
	}
	return stepRollback
}
