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

	"github.com/oncemq/oncemq/internal/cli/localcluster"
)

// LocalDatabase as Config.Database has the demo start a PostgreSQL of its own, which it may kill.
const LocalDatabase = "local"

// ledger is the two ledger queues' end in a database: bookkeepers, which are processes, write each entry into a table. That has no unique key, so that
// what is booked twice shows.
type ledger struct {
	db          *sql.DB
	schema      string                 // of this run alone
	server      *localcluster.Postgres // nil: it is the user's
	bookkeepers [2]localcluster.Process
	result      DatabaseResult
}

// DatabaseResult is what a run with a database adds to its summary.
type DatabaseResult struct {
	Rows            int `json:"rows"` // two for each order
	Kills           int `json:"kills"`
	BookkeeperKills int `json:"bookkeeper_kills"`
}

// open makes the table and starts the bookkeepers. It is closed also after an error.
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
	l.db.SetMaxIdleConns(0) // none would outlive a kill
	schema := "oncemq_demo_" + strings.ToLower(rand.Text()[:8])
	if _, err := l.db.ExecContext(ctx, "CREATE SCHEMA "+schema+" CREATE TABLE ledger (side INT, producer INT, number INT, amount BIGINT)"); err != nil {
		return fmt.Errorf("creating the ledger table: %w", err)
	}
	l.schema = schema
	d.say("the ledger is the PostgreSQL table %s.ledger: debits use an inbox, credits use two-phase commit", schema)
	for side, queue := range ledgerQueues {
		l.bookkeepers[side] = localcluster.Process{
			Args: []string{d.cfg.Binary, "demo", "book", d.urls(side), queue, schema},
			Env:  []string{databaseVariable + "=" + url}, Log: filepath.Join(dir, queue+".log"),
		}
		err = errors.Join(err, l.bookkeepers[side].Start())
	}
	return err
}

// disturb kills bookkeepers and the database, at moments of their own, until production is to end.
func (l *ledger) disturb(ctx context.Context, d *Demo) error {
	plan, end := newSchedule(d.cfg.Seed+1, d.cfg.KillMin, d.cfg.KillMax), time.Now().Add(d.cfg.Duration-lastEvent)
	for turn := 0; !d.cfg.NoKill; turn++ {
		after := plan.next().after
		if after > time.Until(end) {
			break
		}
		err := wait(ctx, after)
		switch victim := turn % 3; {
		case err != nil:
		case victim < len(l.bookkeepers):
			d.say("kill -9 the bookkeeper of %s", ledgerQueues[victim])
			l.result.BookkeeperKills++
			err = errors.Join(l.bookkeepers[victim].Stop(syscall.SIGKILL), l.bookkeepers[victim].Start())
		case l.server != nil:
			d.say("kill -9 PostgreSQL")
			l.result.Kills++
			bound, cancel := context.WithTimeout(ctx, readyBound)
			err = errors.Join(l.server.Kill(), l.server.Start(bound))
			cancel()
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// audit tells the checker of each row.
func (l *ledger) audit(ctx context.Context, checker *Checker) error {
	rows, err := l.db.QueryContext(ctx, "SELECT side, producer, number, amount FROM "+l.schema+".ledger")
	if err != nil {
		return fmt.Errorf("reading the ledger: %w", err)
	}
	defer rows.Close()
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

// close ends all that open has begun. In a user's database the tables stay where there is something to look into.
func (l *ledger) close(keep bool) (err error) {
	for i := range l.bookkeepers {
		err = errors.Join(err, l.bookkeepers[i].Stop(syscall.SIGKILL))
	}
	if l.schema != "" && l.server == nil && !keep {
		ctx, cancel := context.WithTimeout(context.Background(), callTimeout)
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

// withLedger is the demo's workload with the ledger in a database.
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
