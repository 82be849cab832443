package database

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5/stdlib"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/oncesql"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

const (
	debit  = "UPDATE accounts SET balance = balance - 1 WHERE id = 1"
	credit = "UPDATE accounts SET balance = balance + 1 WHERE id = 2"
)

func openAccounts(db database) {
	check(statements("DROP TABLE IF EXISTS accounts", "CREATE TABLE accounts (id INT PRIMARY KEY, balance INT)",
		"INSERT INTO accounts VALUES (1, 0), (2, 0)")(context.Background(), db))
}

// deadlock runs the debit and the credit on s, and returns the credit's error: s is the victim of a real deadlock.
func deadlock(ctx context.Context, db database, s session) error {
	rival := must(db.Begin())
	isWaiting := func() bool { return true } // MariaDB chooses the smaller transaction, whichever waits first
	if db.source.Driver == "pgx" {           // PostgreSQL chooses the first that looks for a deadlock
		var pid int
		check(rival.QueryRow("SELECT pg_backend_pid() FROM set_config('deadlock_timeout', '1h', true)").Scan(&pid))
		must(s.ExecContext(ctx, "SET LOCAL deadlock_timeout = 1"))
		isWaiting = func() bool { return db.count(fmt.Sprint("pg_locks WHERE NOT granted AND pid = ", pid)) > 0 }
	} else {
		must(rival.Exec(insertDone + strings.Repeat(", (1)", 99)))
	}
	must(rival.Exec(credit))
	must(s.ExecContext(ctx, debit))
	go func() { // ends once s has lost its locks
		must(rival.Exec(debit))
		check(rival.Rollback())
	}()
	until("the rival waits", isWaiting)
	_, err := s.ExecContext(ctx, credit)
	return err
}

func TestADeadlockIsRetriedWithoutAFailure(t *testing.T) {
	t.Parallel()
	eachMode(t, func(t *testing.T, w *worker) {
		openAccounts(w.db)
		err := w.fails(t, func(ctx context.Context, s session) error { return deadlock(ctx, w.db, s) }, 0)
		wantError(t, err, oncemq.ErrRetryLater)
		want(t, "changed accounts", w.db.count("accounts WHERE balance <> 0"), 0)
	}, "pgx", "mysql")
}

// The handler repeats only the statement that met the deadlock, although the debit is gone too.
func TestHalfATransactionIsNeverCommitted(t *testing.T) {
	t.Parallel()
	eachMode(t, func(t *testing.T, w *worker) {
		openAccounts(w.db)
		onMariaDB := w.db.source.Driver == "mysql"
		err := w.fails(t, func(ctx context.Context, s session) error {
			want(t, "a deadlock", deadlock(ctx, w.db, s) != nil, true)
			_, _ = s.ExecContext(ctx, credit)
			return nil
		}, map[bool]uint32{false: 1}[onMariaDB])
		if w.mode != "xa" || !onMariaDB { // in XA on MariaDB, the server itself refuses to continue
			wantError(t, err, oncesql.ErrTxEnded)
		}
		if w.mode != "commit" || !onMariaDB { // on MariaDB, the caller's own transaction has committed the credit
			want(t, "changed accounts", w.db.count("accounts WHERE balance <> 0"), 0)
		}
		want(t, "decisions", w.db.count("oncemq_commits"), 0)
	}, "pgx", "mysql", "mysql9")
}

// refusesStrayWork checks that no work is committed before the function returns, when a crash could repeat it.
func refusesStrayWork(t *testing.T, w *worker) {
	if w.mode == "commit" || w.mode == "xa" && w.db.source.Driver == "mysql" {
		t.Skip("the caller owns the transaction, or MariaDB itself refuses to end it")
	}
	idioms := [][]string{{"ROLLBACK", insertDone, "COMMIT"}}
	if w.mode != "inbox" { // which commits its marker too
		idioms = append(idioms, []string{insertDone, "COMMIT", insertDone})
	}
	deadLetters := 0
	for _, idiom := range idioms {
		for _, result := range []error{nil, oncemq.RetryLater(errWork)} {
			err := w.handle(w.next(), func(ctx context.Context, s session) error {
				for _, statement := range idiom {
					_, _ = s.ExecContext(ctx, statement)
				}
				if tx, ok := s.(*sql.Tx); ok {
					_ = tx.Commit()
				}
				want(t, fmt.Sprint("rows after ", idiom), w.db.count("done"), 0)
				return result
			})
			if w.mode != "xa" || !errors.Is(err, oncemq.ErrRejected) { // only a fence cannot be sure
				want(t, fmt.Sprint("a retry after ", err), err != nil && !errors.Is(err, oncemq.ErrRejected), true)
				check(w.handle(must(w.in.Receive(w.ctx)), statements()))
				continue
			}
			deadLetters++
			until("it is a dead letter", func() bool { return w.depth("DLQ."+w.queue) == deadLetters })
		}
	}
	check(w.handle(w.next(), statements("DELETE FROM done")))
}

func TestWorkOutsideTheTransactionIsRefused(t *testing.T) {
	t.Parallel()
	eachMode(t, refusesStrayWork, "pgx", "sqlite", "mysql")
}

func TestWorkOutsideTheTransactionIsRefusedBehindAPooler(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	cluster.NeedSetup(t, pgbouncer)
	b, db := newBroker(t), newDatabase(t, "pgx")
	pooled := db.reopen(t, startPgBouncer(t, db.DSN)+"&default_query_exec_mode=exec")
	showsTheDriversConnection(t, newWorker(b, pooled, "xa"))
	must(db.Exec("DELETE FROM done"))
	refusesStrayWork(t, newWorker(b, pooled, "last"))
	isInDoubt(t, newWorker(b, pooled, "xa"), statements("ROLLBACK", insertDone))
}

// isInDoubt checks that a handler which commits one row outside its transaction is not called again.
func isInDoubt(t *testing.T, w *worker, strays handler) {
	for i, result := range []error{nil, oncemq.RetryLater(errWork)} {
		before := w.db.count("done")
		err := w.handle(w.next(), func(ctx context.Context, s session) error { return cmp.Or(strays(ctx, s), result) })
		wantError(t, err, oncemq.ErrRejected)
		want(t, err.Error(), strings.Contains(err.Error(), "may be committed in part"), true)
		until("it is a dead letter", func() bool { return w.depth("DLQ."+w.queue) == i+1 })
		want(t, "rows", w.db.count("done"), before+1)
	}
}

func TestWorkThatMayBeCommittedMakesADeadLetter(t *testing.T) {
	t.Parallel()
	on(t, func(t *testing.T, b *broker, db database) {
		strays := statements("ROLLBACK; " + insertDone)
		if db.source.Driver == "mysql" {
			must(db.Exec("CREATE PROCEDURE stray() BEGIN ROLLBACK; " + insertDone + "; COMMIT; END"))
			strays = statements("CALL stray()")
			isInDoubt(t, newWorker(b, db, "last"), statements(insertDone, "DROP TABLE IF EXISTS scratch"))
		}
		for _, mode := range []string{"inbox", "intx", "last"} {
			isInDoubt(t, newWorker(b, db, mode), strays)
		}
	}, "sqlite", "pgx", "mysql", "mysql8")
}

func TestAFunctionCannotCommitWhatFollowsADeadlock(t *testing.T) {
	t.Parallel()
	db, b := newDatabase(t, "mysql"), newBroker(t)
	for _, mode := range []string{"inbox", "intx"} {
		openAccounts(db)
		err := newWorker(b, db, mode).fails(t, func(ctx context.Context, s session) error {
			want(t, "a deadlock", deadlock(ctx, db, s) != nil, true)
			must(s.ExecContext(ctx, credit))
			return s.(*sql.Tx).Commit()
		}, 0)
		wantError(t, err, oncesql.ErrTxEnded)
		want(t, "changed accounts", db.count("accounts WHERE balance <> 0"), 0)
	}
}

// Each statement was prepared on the only connection, so database/sql goes to the driver's statement directly.
func TestStatementsThatWerePreparedEarlierWorkUntilARollback(t *testing.T) {
	t.Parallel()
	onEach(t, func(t *testing.T, b *broker, db database) {
		w := newWorker(b, db, "inbox")
		db.SetMaxOpenConns(1)
		insert := must(db.Prepare(insertDone))
		insertsAfter := func(first string) handler {
			return func(ctx context.Context, s session) error {
				must(s.ExecContext(ctx, first))
				_, _ = s.(*sql.Tx).StmtContext(ctx, insert).ExecContext(ctx)
				return nil
			}
		}
		check(w.handle(w.next(), insertsAfter(insertDone)))
		wantError(t, w.handle(w.next(), insertsAfter("ROLLBACK")), oncesql.ErrTxEnded)
		must(insert.Exec())
		want(t, "rows", db.count("done"), 3)
	})
}

func TestXAShowsTheDriversConnection(t *testing.T) {
	t.Parallel()
	showsTheDriversConnection(t, newWorker(newBroker(t), newDatabase(t, "pgx"), "xa"))
}

func showsTheDriversConnection(t *testing.T, w *worker) {
	check(w.handle(w.next(), func(ctx context.Context, s session) error {
		return s.(*sql.Conn).Raw(func(conn any) error {
			_, err := conn.(*stdlib.Conn).Conn().PgConn().CopyFrom(ctx, strings.NewReader("1\n"), "COPY done FROM STDIN")
			return err
		})
	}))
	want(t, "rows", w.db.count("done"), 1)
}

func TestAddAndRecordRefuseAnEndedTransaction(t *testing.T) {
	t.Parallel()
	on(t, func(t *testing.T, b *broker, db database) {
		inbox, outbox := &oncesql.Inbox{DB: db.DB}, &oncesql.Outbox{DB: db.DB}
		check(errors.Join(inbox.CreateTable(b.ctx), outbox.CreateTable(b.ctx)))
		openAccounts(db)
		tx := must(db.Begin())
		if db.source.Driver == "sqlite" {
			_, _ = tx.Exec("INSERT OR ROLLBACK INTO accounts VALUES (1, 0)")
		} else {
			_ = deadlock(b.ctx, db, tx)
		}
		wantError(t, outbox.Add(b.ctx, tx, &oncemq.Message{To: "out"}), oncesql.ErrTxEnded)
		_, err := inbox.Record(b.ctx, tx, "1")
		wantError(t, err, oncesql.ErrTxEnded)
		_ = tx.Commit()
		want(t, "rows", db.count("oncemq_outbox")+db.count("oncemq_inbox"), 0)
	}, "sqlite", "pgx", "mysql", "mysql8")
}

// MariaDB commits before DDL, and so commits the inbox row before the rest of the work.
func TestInboxAfterAnImplicitCommit(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	w := newWorker(newBroker(t), newDatabase(t, "mysql"), "inbox")
	withDDL := statements("INSERT INTO done VALUES (1)", "DROP TABLE IF EXISTS scratch", "INSERT INTO done VALUES (2)")
	check(w.handle(w.next(), withDDL))
	want(t, "rows", w.db.count("done"), 2)

	failing := func(ctx context.Context, s session) error { return cmp.Or(withDDL(ctx, s), errWork) }
	wantError(t, w.handle(w.next(), failing), errWork)
	wantError(t, w.handle(must(w.in.Receive(w.ctx)), withDDL), oncemq.ErrRejected)
	want(t, "dead letters", w.depth("DLQ."+w.queue), 1)
}

func TestInboxClosesRowsThatAHandlerLeavesOpen(t *testing.T) {
	t.Parallel()
	on(t, func(t *testing.T, b *broker, db database) {
		w := newWorker(b, db, "inbox")
		check(w.inbox.Handle(b.ctx, w.next(), func(ctx context.Context, tx *sql.Tx) error {
			check(work(ctx, tx))
			must(tx.QueryContext(ctx, "SELECT 1 UNION SELECT 2")).Next()
			return nil
		}))
		want(t, "rows", db.count("done"), 1)
		want(t, "unfinished inbox rows", db.count("oncemq_inbox WHERE handled_at >= 4611686018427387904"), 0)
	}, "pgx", "sqlite", "mysql")
}

// leaveRowsOpen reads only the first of two rows.
func leaveRowsOpen(ctx context.Context, s session) error {
	must(s.QueryContext(ctx, "SELECT 1 UNION SELECT 2")).Next()
	return nil
}

// Drivers report open rows like a lost connection, which would be retried for ever.
func TestOpenRowsNeverLoop(t *testing.T) {
	t.Parallel()
	eachMode(t, func(t *testing.T, w *worker) {
		if w.mode == "commit" && w.db.source.Driver == "mysql" {
			t.Skip("in the caller's transaction, go-sql-driver reports open rows only as a lost connection")
		}
		if w.mode != "commit" && w.mode != "xa" {
			check(w.handle(w.next(), leaveRowsOpen))
		} else {
			wantError(t, w.fails(t, leaveRowsOpen, 1), oncesql.ErrRowsOpen)
		}
		failing := func(ctx context.Context, s session) error { return cmp.Or(leaveRowsOpen(ctx, s), errWork) }
		wantError(t, w.fails(t, failing, 1), errWork)
	}, "pgx", "mysql")
}

func TestOpenRowsDoNotHideADeadlock(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	w := newWorker(newBroker(t), newDatabase(t, "mysql"), "inbox")
	openAccounts(w.db)
	err := w.fails(t, func(ctx context.Context, s session) error {
		want(t, "a deadlock", deadlock(ctx, w.db, s) != nil, true)
		must(s.ExecContext(ctx, credit))
		return leaveRowsOpen(ctx, s)
	}, 0)
	wantError(t, err, oncesql.ErrTxEnded)
	want(t, "changed accounts", w.db.count("accounts WHERE balance <> 0"), 0)
}

func TestAddAndRecordReportOpenRows(t *testing.T) {
	t.Parallel()
	onServers(t, func(t *testing.T, b *broker, db database) {
		inbox, outbox := &oncesql.Inbox{DB: db.DB}, &oncesql.Outbox{DB: db.DB}
		refuse := func(ctx context.Context, tx *sql.Tx) error {
			check(leaveRowsOpen(ctx, tx))
			_, err := inbox.Record(ctx, tx, "1")
			wantError(t, err, oncesql.ErrRowsOpen)
			return outbox.Add(ctx, tx, &oncemq.Message{To: "out"})
		}
		check(inbox.CreateTable(b.ctx)) // the outbox has yet to find its dialect
		err := oncesql.InTx(b.ctx, db.DB, refuse)
		wantError(t, err, oncesql.ErrRowsOpen)
		want(t, "retry later", oncemq.IsRetryLater(err), false)
		if db.source.Driver == "pgx" {
			tx := must(db.Begin())
			wantError(t, errors.Join(refuse(b.ctx, tx), tx.Rollback()), oncesql.ErrRowsOpen)
		}
	})
}

// One connection serves everything, so whatever a transaction leaves on it shows.
func TestAConnectionReturnsToItsPoolUnchanged(t *testing.T) {
	t.Parallel()
	eachMode(t, func(t *testing.T, w *worker) {
		w.db.SetMaxOpenConns(1)
		other, before := w.db.reopen(t, w.db.DSN), w.db.count("done")
		wantError(t, w.fails(t, func(context.Context, session) error { return errWork }, 1), errWork)
		must(w.db.Exec("INSERT INTO done VALUES (1)"))
		want(t, "rows that were committed without a transaction", other.count("done"), before+1)
	}, "sqlite", "pgx", "mysql")
}

// Consume's transaction carries a reply, and the database's part fails once through no fault of the message.
func TestLastResourceInsideConsume(t *testing.T) {
	t.Parallel()
	onServers(t, func(t *testing.T, b *broker, db database) {
		r := &oncesql.LastResource{Client: b.client, DB: db.DB, Name: "n"}
		check(r.CreateTable(b.ctx))
		openAccounts(db)
		b.setPolicy("in", map[string]any{"max-failures": 1})
		b.send("in", &oncemq.Message{})
		ctx, stop := context.WithCancel(b.ctx)
		var consuming sync.WaitGroup
		consuming.Go(func() {
			_ = oncemq.Consume(ctx, b.client, "in", 1, func(ctx context.Context, tx *oncemq.Tx, d *oncemq.Delivery) error {
				return r.InTx(ctx, tx, func(ctx context.Context, sqlTx *sql.Tx) error {
					check(tx.Send(ctx, must(tx.Session().Sender(ctx, "out")), &oncemq.Message{}))
					if !d.Redelivered() {
						return deadlock(ctx, db, sqlTx)
					}
					return statements(debit, credit)(ctx, sqlTx)
				})
			})
		})
		until("the message is gone", func() bool { return b.depth("in") == 0 })
		stop()
		consuming.Wait()
		want(t, "replies", b.depth("out"), 1)
		want(t, "changed accounts", db.count("accounts WHERE abs(balance) = 1"), 2)
	})
}
