package demo

import (
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib" // the driver "pgx"

	"github.com/oncemq/oncemq/internal/localcluster"
)

// LocalDatabase is the value of Config.Database that makes the demo start its own PostgreSQL, which it also
// kills.
const LocalDatabase = "local"

// ledger keeps the ledger in a database. Two bookkeeper processes copy the entries of the ledger queues into a
// table. The table has no unique key, so an entry that is booked twice shows up.
type ledger struct {
	db          *sql.DB
	schema      string                 // created for this run
	server      *localcluster.Postgres // nil if the database is the user's
	bookkeepers [2]localcluster.Process
	result      DatabaseResult
}

// DatabaseResult is what a run with a database adds to its summary.
type DatabaseResult struct {
	Rows            int `json:"rows"` // two for each order
	Kills           int `json:"kills"`
	BookkeeperKills int `json:"bookkeeper_kills"`
}

// open creates the table and starts the bookkeepers. The caller must call close even after an error.
func (l *ledger) open(ctx context.Context, d *Demo, dir string) (err error) {
	url := d.cfg.Database
	if url == LocalDatabase {
		if l.server, err = localcluster.StartPostgres(ctx); err != nil {
			return err
		}
		url = l.server.URL
	}
	if l.db, err = sql.Open("pgx", url); err != nil {
		return err
	}
	l.db.SetMaxIdleConns(0) // a kill would break idle connections
	schema := "oncemq_demo_" + strings.ToLower(rand.Text()[:8])
	if _, err := l.db.ExecContext(ctx, "CREATE SCHEMA "+schema+
		" CREATE TABLE ledger (side INT, producer INT, number INT, amount BIGINT)"); err != nil {
		return fmt.Errorf("creating the ledger table: %w", err)
	}
	l.schema = schema
	d.logf("the ledger is the PostgreSQL table %s.ledger: debits use an inbox, credits use two-phase commit", schema)
	for side, queue := range ledgerQueues {
		l.bookkeepers[side] = localcluster.Process{
			Args: []string{d.cfg.Binary, "demo", "book", d.urls(side), queue, schema},
			Env:  []string{databaseVariable + "=" + url}, Log: filepath.Join(dir, queue+".log"),
		}
		err = errors.Join(err, l.bookkeepers[side].Start())
	}
	return err
}

// disturb kills the bookkeepers and the database in turn, on its own schedule, until the run's duration is
// over.
func (l *ledger) disturb(ctx context.Context, d *Demo) error {
	plan, end := newSchedule(d.cfg.Seed+1, d.cfg.KillMin, d.cfg.KillMax), time.Now().Add(d.cfg.Duration-finalQuiet)
	for turn := 0; !d.cfg.NoKill; turn++ {
		after := plan.next().after
		if after > time.Until(end) {
			break
		}
		err := wait(ctx, after)
		switch victim := turn % 3; {
		case err != nil:
		case victim < len(l.bookkeepers):
			d.logf("kill -9 the bookkeeper of %s", ledgerQueues[victim])
			l.result.BookkeeperKills++
			err = errors.Join(l.bookkeepers[victim].Stop(syscall.SIGKILL), l.bookkeepers[victim].Start())
		case l.server != nil:
			d.logf("kill -9 PostgreSQL")
			l.result.Kills++
			limited, cancel := context.WithTimeout(ctx, readyTimeout)
			err = errors.Join(l.server.Kill(), l.server.Start(limited))
			cancel()
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// audit reports each row of the table to the checker.
func (l *ledger) audit(ctx context.Context, checker *Checker) error {
	rows, err := l.db.QueryContext(ctx, "SELECT side, producer, number, amount FROM "+l.schema+".ledger")
	if err != nil {
		return fmt.Errorf("reading the ledger: %w", err)
	}
	defer func() { _ = rows.Close() }()
	for ; rows.Next(); l.result.Rows++ {
		var side Side
		var r record
		if err := rows.Scan(&side, &r.id.Producer, &r.id.Number, &r.amount); err != nil {
			return err
		}
		checker.Ledger(side, r.id, r.amount)
	}
	return rows.Err()
}

// close stops the bookkeepers and a local database. In a user's database it drops the schema, unless keep is
// set.
func (l *ledger) close(keep bool) (err error) {
	for i := range l.bookkeepers {
		err = errors.Join(err, l.bookkeepers[i].Stop(syscall.SIGKILL))
	}
	if l.schema != "" && l.server == nil && !keep {
		ctx, cancel := context.WithTimeout(context.Background(), defaultCallTimeout)
		defer cancel()
		_, dropErr := l.db.ExecContext(ctx, "DROP SCHEMA "+l.schema+" CASCADE")
		err = errors.Join(err, dropErr)
	}
	if l.db != nil {
		err = errors.Join(err, l.db.Close())
	}
	if l.server != nil {
		err = errors.Join(err, l.server.Close())
	}
	return err
}

// withLedger runs the workload with the ledger in a database.
func (d *Demo) withLedger(ctx context.Context) error {
	err := d.workload(ctx, func(ctx context.Context) error {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		ended := make(chan error, 2)
		go func() { ended <- d.ledger.disturb(ctx, d) }()
		go func() { ended <- d.disturb(ctx) }()
		err := <-ended
		if err != nil {
			cancel()
		}
		return errors.Join(err, <-ended)
	})
	return errors.Join(err, d.ledger.audit(ctx, d.checker))
}
