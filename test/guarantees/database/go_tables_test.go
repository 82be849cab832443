package database

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/oncesql"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

func TestTablesFromPrintedDDLWork(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	kinds := map[string]oncesql.Database{"sqlite": oncesql.SQLite, "pgx": oncesql.PostgreSQL, "mysql": oncesql.MariaDB}
	on(t, func(t *testing.T, b *broker, db database) {
		kind := kinds[db.source.Driver]
		if db.isMySQL() {
			kind = oncesql.MySQL
		}
		inbox, outbox := &oncesql.Inbox{DB: db.DB, Table: "seen"}, &oncesql.Outbox{DB: db.DB}
		last := &oncesql.LastResource{Client: b.client, DB: db.DB, Name: "n"}
		migration := slices.Concat(must(inbox.DDL(kind)), must(outbox.DDL(kind)), must(last.DDL(kind)))
		check(statements(migration...)(b.ctx, db))
		b.send("in", &oncemq.Message{ID: "1"})
		check(inbox.Handle(b.ctx, must(b.receiver("in").Receive(b.ctx)), func(ctx context.Context, tx *sql.Tx) error {
			return outbox.Add(ctx, tx, receipt)
		}))
		check(last.InTx(b.ctx, must(b.session.Begin(b.ctx)), work))
		status := must(outbox.Status(b.ctx))
		want(t, fmt.Sprint("one young row in ", status), status.Rows == 1 && status.OldestAge < time.Hour, true)
		want(t, "IDs forgotten", must(inbox.Clean(b.ctx, time.Now().Add(time.Hour))), 1)
	}, "sqlite", "pgx", "mysql", "mysql8", "mysql9")
}

func TestDDLRefusesUnknownDatabasesAndInvalidNames(t *testing.T) {
	for table, kind := range map[string]oncesql.Database{"inbox": "oracle", "a b": oncesql.MySQL} {
		_, err := (&oncesql.Inbox{Table: table}).DDL(kind)
		want(t, fmt.Sprint("an error for ", table, " on ", kind), err != nil, true)
	}
}

// takeFromOutbox empties an outbox that has one row.
func takeFromOutbox(db database) *oncemq.Message {
	var row []byte
	check(db.QueryRow("DELETE FROM oncemq_outbox RETURNING message").Scan(&row))
	return must(oncemq.ParseMessage(row))
}

func TestAJobGoesRoundMoreTenantsThanItsLineageHasSteps(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	const tenants, runs = 33, 100
	w := newWorker(newBroker(t), newDatabase(t, "sqlite"), "inbox")
	outbox := &oncesql.Outbox{DB: w.db.DB}
	check(outbox.CreateTable(w.ctx))
	w.send(w.queue, &oncemq.Message{ID: "first"})
	for run := range runs {
		inbox := &oncesql.Inbox{DB: w.db.DB, Table: fmt.Sprint("inbox_", run%tenants)}
		check(inbox.CreateTable(w.ctx))
		wantError(t, inbox.Handle(w.ctx, must(w.in.Receive(w.ctx)), func(ctx context.Context, tx *sql.Tx) error {
			return errors.Join(work(ctx, tx), outbox.Add(ctx, tx, &oncemq.Message{To: w.queue}))
		}), nil)
		w.send(w.queue, takeFromOutbox(w.db))
	}
	want(t, "runs", w.db.count("done"), runs)
}

func TestKeepIDKeepsTheIDThatAnInboxFunctionWouldReplace(t *testing.T) {
	t.Parallel()
	w := newWorker(newBroker(t), newDatabase(t, "sqlite"), "inbox")
	out, next := must(w.session.Sender(w.ctx, "next")), w.receiver("next")
	ids := func(m *oncemq.Message) string {
		return fmt.Sprint(m.DuplicateID, m.Properties["_AMQ_DUPL_ID"], m.Annotations["x-opt-oncemq-inbox-id"])
	}
	for _, m := range []*oncemq.Message{
		{DuplicateID: "1"}, {ID: "2"}, {ID: uint64(3)}, {ID: "4", Properties: map[string]any{"_AMQ_DUPL_ID": int64(4)}},
	} {
		w.send(w.queue, m)
		d := must(w.in.Receive(w.ctx))
		check(w.handle(d, func(ctx context.Context, _ session) error {
			kept := *d.Message
			kept.KeepID()
			return errors.Join(out.Send(ctx, &kept), out.Send(ctx, d.Message))
		}))
		want(t, "the kept IDs", ids(must(next.Receive(w.ctx)).Message), ids(m))
		want(t, "the original gets another ID", ids(must(next.Receive(w.ctx)).Message) != ids(m), true)
	}
}

func TestMySQLReplicasAreRefused(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	cluster.NeedSetup(t, mysqld["mysql9"])
	server := startMySQL("mysql9", "--log-bin", "--gtid-mode=on", "--enforce-gtid-consistency=on")
	t.Cleanup(func() { check(server.Close()) })
	db := openDatabase(t, source{"mysql", server.dsn + "sys"})
	check((&oncesql.Outbox{DB: db.DB}).CreateTable(t.Context()))
	add := func(ctx context.Context, tx *sql.Tx) error { return new(oncesql.Outbox).Add(ctx, tx, receipt) }
	for change, undo := range map[string]string{
		"SET GLOBAL read_only = 1":                               "SET GLOBAL read_only = 0",
		"CHANGE REPLICATION SOURCE TO SOURCE_HOST = '127.0.0.1'": "RESET REPLICA ALL", // it is never started
	} {
		must(db.Exec(change))
		wantError(t, oncesql.InTx(t.Context(), db.DB, add), oncesql.ErrLocalLocks)
		must(db.Exec(undo))
		check(oncesql.InTx(t.Context(), db.DB, add))
	}
}
