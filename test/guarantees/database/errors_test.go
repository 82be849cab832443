package database

import (
	"context"
	"database/sql"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/oncesql"
)

// fault makes a real server fail. text is part of the error.
type fault struct {
	name, text string
	failures   uint32
	statements []string
}

var faultSchemas = map[string][]string{
	"pgx": {
		"CREATE TABLE deferred (n INT UNIQUE DEFERRABLE INITIALLY DEFERRED)",
		"CREATE TABLE conflicts (n INT)",
		"CREATE FUNCTION conflict() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RAISE serialization_failure; END'",
		"CREATE CONSTRAINT TRIGGER c AFTER INSERT ON conflicts INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION conflict()",
	},
	"mysql":  {"CREATE TABLE small (n INT) ENGINE=MEMORY MAX_ROWS=1"},
	"sqlite": {"CREATE TABLE deferred (n INT REFERENCES locked DEFERRABLE INITIALLY DEFERRED)"},
}

var faults = map[string][]fault{
	"pgx": {
		{"read-only", "25006", 0, []string{"SET TRANSACTION READ ONLY", "INSERT INTO done VALUES (1)"}},
		{"connection", "57P01", 0, []string{"SELECT pg_terminate_backend(pg_backend_pid())"}},
		{"disk", "53400", 0, []string{
			"SET LOCAL temp_file_limit = 0", "SET LOCAL work_mem = 64", "SELECT count(*) FROM generate_series(1, 100000)",
		}},
		{"lock", "55P03", 0, []string{"SELECT * FROM locked FOR UPDATE NOWAIT"}},
		{"timeout", "57014", 0, []string{"SET LOCAL statement_timeout = 50", "DELETE FROM locked"}},
		{"permission", "42501", 0, []string{"SET LOCAL ROLE pg_monitor", "DELETE FROM done"}},
		{"missing table", "42P01", 0, []string{"DELETE FROM missing"}},
		{"conflict at commit", "40001", 0, []string{"INSERT INTO conflicts VALUES (1)"}},
		{"constraint at commit", "23505", 1, []string{"INSERT INTO deferred VALUES (1), (1)"}},
		{"constraint", "23505", 1, []string{"INSERT INTO locked VALUES (2), (2)"}},
		{"value", "22012", 1, []string{"SELECT 1/0"}},
	},
	"mysql": {
		{"connection", "", 0, []string{"KILL CONNECTION_ID()", "DO 1"}},
		{"full", "1114", 0, []string{"INSERT INTO small SELECT seq FROM seq_1_to_1000000"}},
		{"lock", "1205", 0, []string{"SELECT * FROM locked FOR UPDATE NOWAIT"}},
		{"timeout", "1969", 0, []string{"SET STATEMENT max_statement_time = 0.01 FOR DELETE FROM locked"}},
		{"missing table", "1146", 0, []string{"DELETE FROM missing"}},
		{"constraint", "1062", 1, []string{"INSERT INTO locked VALUES (2), (2)"}},
		{"value", "1366", 1, []string{"INSERT INTO done VALUES ('one')"}},
	},
	"sqlite": {
		{"disk", "full", 0, []string{"PRAGMA max_page_count = 1000", "INSERT INTO done VALUES (zeroblob(5000000))"}},
		{"missing table", "no such table", 0, []string{"DELETE FROM missing"}},
		{"constraint at commit", "FOREIGN KEY", 1, []string{"INSERT INTO deferred VALUES (7)"}},
		{"constraint", "UNIQUE", 1, []string{"INSERT INTO locked VALUES (1)"}},
		{"constraint that rolls back", "UNIQUE", 1, []string{"INSERT OR ROLLBACK INTO locked VALUES (1)"}},
	},
}

func TestOnlyTheMessagesOwnErrorsCount(t *testing.T) {
	t.Parallel()
	eachMode(t, func(t *testing.T, w *worker) {
		driver := w.db.source.Driver
		if _, err := w.db.Exec("SELECT * FROM locked"); err != nil { // all modes share one database
			check(statements("CREATE TABLE locked (n INT PRIMARY KEY)", "INSERT INTO locked VALUES (1)")(w.ctx, w.db))
			check(statements(faultSchemas[driver]...)(w.ctx, w.db))
		}
		if driver != "sqlite" {
			rival := must(w.db.Begin())
			defer func() { check(rival.Rollback()) }()
			must(rival.Exec("DELETE FROM locked WHERE n = 1"))
		}
		for _, f := range faults[driver] {
			t.Run(f.name, func(t *testing.T) {
				all := append([]string{"INSERT INTO done VALUES (1)"}, f.statements...)
				if err := w.fails(t, statements(all...), f.failures); !strings.Contains(err.Error(), f.text) {
					t.Errorf("the error does not contain %q: %v", f.text, err)
				}
				want(t, "rows", w.db.count("done"), 0)
			})
		}
		if w.mode != "commit" { // a truncated body must not count as a lost connection
			truncated := func(context.Context, session) error { return fmt.Errorf("decoding: %w", io.ErrUnexpectedEOF) }
			wantError(t, w.fails(t, truncated, 1), io.ErrUnexpectedEOF)
		}
	}, "pgx", "sqlite", "mysql")
}

// More attempts fail than the redelivery limit allows, and the message stays.
func TestAReadOnlyDatabaseMakesNoDeadLetters(t *testing.T) {
	t.Parallel()
	readOnly := map[string]string{
		"pgx": "&default_transaction_read_only=on", "mysql": "?tx_read_only=1", "sqlite": "&_pragma=query_only(1)",
	}
	eachMode(t, func(t *testing.T, w *worker) {
		w.setPolicy(w.queue, map[string]any{"max-failures": 2})
		dsn := strings.Replace(w.db.DSN, "&_txlock=immediate", "", 1) + readOnly[w.db.source.Driver]
		reader := newWorker(w.broker, w.db.reopen(t, dsn), w.mode) // its CreateTable has nothing to write
		d, insert := w.next(), statements("INSERT INTO done VALUES (1)")
		for range 3 {
			wantError(t, reader.handle(d, insert), oncemq.ErrRetryLater)
			want(t, "messages", w.depth(w.queue), 1)
			d = must(w.in.Receive(w.ctx))
		}
		check(w.handle(d, insert))
		want(t, "dead letters", w.depth("DLQ."+w.queue), 0)
	}, "sqlite", "pgx", "mysql")
}

func TestAHandlerCanRejectItsMessage(t *testing.T) {
	t.Parallel()
	eachMode(t, func(t *testing.T, w *worker) {
		wantError(t, w.handle(w.next(), func(ctx context.Context, s session) error {
			return oncemq.Reject(statements("INSERT INTO done VALUES (1)", "DELETE FROM missing")(ctx, s))
		}), oncemq.ErrRejected)
		until("it is a dead letter", func() bool { return w.depth("DLQ."+w.queue) == 1 })
		want(t, "rows", w.db.count("done"), 0)
	}, "pgx")
}

// The handler's context ends in mid-transaction, so database/sql rolls back in the background.
func TestACancelledHandlerCommitsNothing(t *testing.T) {
	t.Parallel()
	onEach(t, func(t *testing.T, b *broker, db database) {
		w := newWorker(b, db, "inbox")
		d := w.next()
		for range 20 {
			ctx, cancel := context.WithCancel(b.ctx)
			wantError(t, w.inbox.Handle(ctx, d, func(ctx context.Context, tx *sql.Tx) error {
				defer cancel()
				return work(ctx, tx)
			}), oncemq.ErrRetryLater)
			d = must(w.in.Receive(b.ctx))
		}
		want(t, "failures", d.DeliveryCount(), 0)
		check(w.inbox.Handle(b.ctx, d, work))
		want(t, "rows", db.count("done"), 1)
	})
}

func TestAnUnreachableDatabaseIsNotTheMessagesFault(t *testing.T) {
	t.Parallel()
	for driver, dsn := range map[string]string{
		"pgx": "host=" + t.TempDir(), "mysql": "root@unix(" + t.TempDir() + "/socket)/", "sqlite": t.TempDir() + "/no/db",
	} {
		db := must(sql.Open(driver, dsn))
		wantError(t, oncesql.Classify(db.Ping()), oncemq.ErrRetryLater)
		wantError(t, oncesql.InTx(t.Context(), db, work), oncemq.ErrRetryLater)
		check(db.Close())
	}
}

func TestAFunctionsOwnNetworkErrorCountsUnlessTheDatabaseIsLost(t *testing.T) {
	t.Parallel()
	b, db := newBroker(t), newDatabase(t, "pgx")
	for _, row := range []struct {
		name        string
		disconnects bool
		failures    int
	}{
		{name: "own-call", failures: 1},
		{name: "database-lost", disconnects: true},
	} {
		fn := func(ctx context.Context, tx *sql.Tx) error {
			if row.disconnects {
				_, _ = tx.ExecContext(ctx, "SELECT pg_terminate_backend(pg_backend_pid())")
			}
			return &net.OpError{Op: "read", Err: errWork}
		}
		want(t, "InTx excuses "+row.name, oncemq.IsRetryLater(oncesql.InTx(b.ctx, db.DB, fn)), row.disconnects)
		inbox := &oncesql.Inbox{DB: db.DB, Consumer: row.name}
		check(inbox.CreateTable(b.ctx))
		b.send(row.name, &oncemq.Message{ID: "1"})
		in := b.receiver(row.name)
		wantError(t, inbox.Handle(b.ctx, must(in.Receive(b.ctx)), fn), errWork)
		want(t, "failures of "+row.name, int(must(in.Receive(b.ctx)).DeliveryCount()), row.failures)
	}
}
