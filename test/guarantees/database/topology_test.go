package database

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/oncesql"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// ownMariaDB starts a server that the test may reconfigure, and returns a database in it.
func ownMariaDB(t *testing.T, flags ...string) database {
	cluster.NeedSetup(t, mariadbd)
	dsn, stop := startMariaDB(flags...)
	t.Cleanup(func() { check(stop()) })
	server := must(sql.Open("mysql", dsn))
	until("the server takes writes", func() bool {
		_, err := server.Exec("CREATE DATABASE d")
		return err == nil
	})
	check(server.Close())
	return openDatabase(t, source{"mysql", dsn + "d"})
}

// enableUsers creates MariaDB's system tables, which users and replication need.
func enableUsers(t *testing.T, db database) {
	script := must(filepath.Glob("/usr/share/*/m*_system_tables.sql"))[0]
	must(db.reopen(t, db.DSN+"?multiStatements=true").Exec("USE mysql;\n" +
		string(must(os.ReadFile(script))) +
		`INSERT INTO global_priv VALUES ('localhost', 'root', '{"access": 18446744073709551615}'); FLUSH PRIVILEGES`))
	db.SetMaxIdleConns(0) // earlier connections belong to no user
}

// wantRefusal checks that LastResource decides nothing through db, whose table exists.
func wantRefusal(t *testing.T, b *broker, db database, problem string) {
	t.Helper()
	r := &oncesql.LastResource{Client: b.client, DB: db.DB, Name: newName()}
	inFlight := must(b.session.Begin(b.ctx)) // its row is not yet visible on this server
	check(inFlight.Prepare(b.ctx, oncemq.XID("oncesql:"+r.Name+":"+inFlight.ID().String())))
	commit := r.Commit(b.ctx, must(b.session.Begin(b.ctx)), must(db.Begin()))
	wantError(t, commit, oncemq.ErrRolledBack)
	for _, err := range []error{commit, r.CreateTable(b.ctx), r.Recover(b.ctx)} {
		wantError(t, err, oncesql.ErrLocalLocks)
		wantError(t, err, oncemq.ErrRetryLater)
		want(t, fmt.Sprintf("%q in %q", problem, err), strings.Contains(err.Error(), problem), true)
	}
	want(t, "the transaction in flight", must(b.client.Peek(b.ctx, inFlight.ID())).State, oncemq.TxPrepared)
}

func wantXARefusal(t *testing.T, b *broker, db database) {
	t.Helper()
	x := &oncesql.XA{Client: b.client, Name: newName(), Databases: map[string]*sql.DB{"a": db.DB}}
	_, err := x.Recover(b.ctx)
	wantError(t, err, oncesql.ErrLocalLocks)
	err = x.InTx(b.ctx, b.session, func(*oncemq.Tx, map[string]*sql.Conn) error { return errWork })
	wantError(t, err, oncesql.ErrLocalLocks)
}

const galeraProvider = "/usr/lib/galera/libgalera_smm.so"

func TestGaleraIsRefusedWhereLocksMatter(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	cluster.NeedSetup(t, galeraProvider)
	addrs := must(localcluster.FreeAddrs(2))
	b, db := newBroker(t), ownMariaDB(t, "--wsrep-on", "--wsrep-provider="+galeraProvider, "--wsrep-new-cluster",
		"--wsrep-cluster-address=gcomm://", "--wsrep-node-address="+addrs[0], "--binlog-format=row",
		"--innodb-autoinc-lock-mode=2", "--wsrep-provider-options=gcache.size=4M;gmcast.listen_addr=tcp://"+addrs[0]+
			";ist.recv_addr="+addrs[1])
	single := &oncesql.LastResource{Client: b.client, DB: db.DB, Name: "n", SingleWriter: true}
	check(single.CreateTable(b.ctx))
	wantRefusal(t, b, db, "Galera")
	wantXARefusal(t, b, db)
	check(errors.Join(single.InTx(b.ctx, must(b.session.Begin(b.ctx)), work), single.Recover(b.ctx)))

	inbox, outbox := &oncesql.Inbox{DB: db.DB}, &oncesql.Outbox{DB: db.DB}
	check(errors.Join(inbox.CreateTable(b.ctx), outbox.CreateTable(b.ctx)))
	b.send("in", &oncemq.Message{ID: "1"})
	check(inbox.Handle(b.ctx, must(b.receiver("in").Receive(b.ctx)), func(ctx context.Context, tx *sql.Tx) error {
		grouped := &oncemq.Message{To: "out", GroupID: "g"}
		wantError(t, outbox.Add(ctx, tx, grouped), oncesql.ErrLocalLocks)
		return errors.Join(outbox.Add(ctx, tx, &oncemq.Message{To: "out"}),
			(&oncesql.Outbox{DB: db.DB, SingleWriter: true}).Add(ctx, tx, grouped))
	}))
	want(t, "rows", [2]int{db.count("done"), db.count("oncemq_outbox")}, [2]int{1, 2})
}

func TestMariaDBReplicasAreRefused(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	b, db := newBroker(t), ownMariaDB(t, "--server-id=2")
	enableUsers(t, db)
	r := &oncesql.LastResource{Client: b.client, DB: db.DB, Name: "n"}
	check(r.CreateTable(b.ctx))
	for _, c := range []struct{ change, problem, undo string }{
		{"SET GLOBAL read_only = 1", "read-only", "SET GLOBAL read_only = 0"},
		{"CHANGE MASTER TO MASTER_HOST = 'localhost'", "stopped replica", "DO 1"},
		{"START SLAVE SQL_THREAD", "is a replica", "STOP SLAVE"}, // without the thread that connects
	} {
		must(db.Exec(c.change))
		wantRefusal(t, b, db, c.problem)
		wantXARefusal(t, b, db)
		must(db.Exec(c.undo))
	}
	check(statements("RESET SLAVE ALL", "ALTER TABLE oncemq_commits ENGINE=MyISAM")(b.ctx, db))
	wantRefusal(t, b, db, "no transactions")
	must(db.Exec("ALTER TABLE oncemq_commits ENGINE=InnoDB"))
	check(r.Recover(b.ctx))

	// The checks, and CreateTable for a table that exists, need no more than an application's usual permissions.
	check(statements("CREATE USER app", "GRANT SELECT, INSERT, UPDATE, DELETE ON d.* TO app")(b.ctx, db))
	app := db.reopen(t, strings.Replace(db.DSN, "root@", "app@", 1))
	r = &oncesql.LastResource{Client: b.client, DB: app.DB, Name: "n"}
	check(errors.Join(r.CreateTable(b.ctx), r.InTx(b.ctx, must(b.session.Begin(b.ctx)), work), r.Recover(b.ctx)))
	check(statements("CHANGE MASTER TO MASTER_HOST = 'localhost'", "START SLAVE SQL_THREAD")(b.ctx, db))
	wantRefusal(t, b, app, "is a replica")
}

func TestPostgresReplicasAreRefused(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	b := newBroker(t)
	server, db := ownPostgres(t)
	db.SetMaxIdleConns(0)
	check((&oncesql.LastResource{Client: b.client, DB: db.DB, Name: "n"}).CreateTable(b.ctx))

	// A subscription that never connects learns of no tables, so the test names the table in its catalogue.
	check(statements("CREATE SUBSCRIPTION s CONNECTION '' PUBLICATION p WITH (connect = false)",
		"INSERT INTO pg_subscription_rel SELECT oid, 'oncemq_commits'::regclass, 'r', NULL FROM pg_subscription",
	)(b.ctx, db))
	wantRefusal(t, b, db, "logical replica")

	check(statements("DELETE FROM pg_subscription_rel", "CHECKPOINT",
		"DO $$ BEGIN EXECUTE format('COPY (SELECT) TO %L', current_setting('data_directory') || '/standby.signal'); END $$",
	)(b.ctx, db))
	check(server.Kill())
	check(server.Start(b.ctx))
	wantRefusal(t, b, db, "standby")
	wantXARefusal(t, b, db)
}

// A deferred trigger holds the database's commit, while the broker's transaction is rolled back by someone else.
func TestLastResourceReportsARollbackByTheBroker(t *testing.T) {
	t.Parallel()
	b, db := newBroker(t), newDatabase(t, "pgx")
	check(statements(
		"CREATE FUNCTION hold() RETURNS trigger LANGUAGE plpgsql "+
			"AS 'BEGIN PERFORM pg_advisory_xact_lock(1); RETURN NULL; END'",
		"CREATE CONSTRAINT TRIGGER h AFTER INSERT ON done INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION hold()",
	)(b.ctx, db))
	elsewhere := &oncesql.LastResource{Client: b.client, DB: newDatabase(t, "sqlite").DB, Name: "process"}
	check(elsewhere.CreateTable(b.ctx))
	for name, rollBack := range map[string]func(xid string) error{
		"process": func(string) error { return elsewhere.Recover(b.ctx) },
		"operator": func(xid string) error {
			path := "/api/v1/transactions/rollback?user=ANONYMOUS&xid=" + xid
			return adminapi.Call(b.ctx, b.Nodes[0].Admin, http.MethodPost, path, nil, nil)
		},
	} {
		r := &oncesql.LastResource{Client: b.client, DB: db.DB, Name: name}
		check(r.CreateTable(b.ctx))
		gate, tx, result := must(db.Begin()), must(b.session.Begin(b.ctx)), make(chan error)
		must(gate.Exec("SELECT pg_advisory_xact_lock(1)"))
		id := tx.ID()
		go func() { result <- r.InTx(b.ctx, tx, work) }()
		until("it is prepared", func() bool { return must(b.client.Peek(b.ctx, id)).State == oncemq.TxPrepared })
		check(rollBack("oncesql:" + name + ":" + id.String()))
		check(gate.Rollback())
		err := <-result
		wantError(t, err, oncemq.ErrHeuristic)
		want(t, "the broker's outcome", oncemq.OutcomeOf(err), oncemq.RolledBack)
		wantError(t, r.Recover(b.ctx), oncemq.ErrHeuristic)
	}
}

// The broker answers "expired" for another user's XID, which must not pass for a commit of long ago.
func TestLastResourceWithTheWrongUserLosesNothing(t *testing.T) {
	t.Parallel()
	b, db := newBroker(t), newDatabase(t, "sqlite")
	addClient(b.ctx, b.Nodes[0].Admin, "bob")
	bob := must(oncemq.Dial(b.ctx, strings.Replace(b.URLs(), "://", "://bob:secret@", 1), nil))
	defer func() { check(bob.Close(b.ctx)) }()
	wrong := &oncesql.LastResource{Client: bob, DB: db.DB, Name: "n"}
	check(wrong.CreateTable(b.ctx))
	tx := must(b.session.Begin(b.ctx))
	check(tx.Send(b.ctx, must(b.session.Sender(b.ctx, "out")), &oncemq.Message{}))
	wantError(t, wrong.InTx(b.ctx, tx, work), oncemq.ErrOutcomeUnknown)
	want(t, "an error from Recover", wrong.Recover(b.ctx) != nil, true)
	check((&oncesql.LastResource{Client: b.client, DB: db.DB, Name: "n"}).Recover(b.ctx))
	want(t, "rows and messages", [2]int{db.count("done"), b.depth("out")}, [2]int{1, 1})
}

// MariaDB's INSERT IGNORE must not turn a lock wait timeout into "the row exists".
func TestRecoverDecidesNothingAfterALockTimeout(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	b, db := newBroker(t), newDatabase(t, "mysql")
	r := &oncesql.LastResource{Client: b.client, DB: db.reopen(t, db.DSN+"?innodb_lock_wait_timeout=0").DB, Name: "n"}
	check(r.CreateTable(b.ctx))
	tx, sqlTx := must(b.session.Begin(b.ctx)), must(db.Begin())
	must(sqlTx.Exec("INSERT INTO oncemq_commits VALUES ('n', ?)", tx.ID().String()))
	check(tx.Prepare(b.ctx, oncemq.XID("oncesql:n:"+tx.ID().String())))
	wantError(t, r.Recover(b.ctx), oncemq.ErrRetryLater)
	check(errors.Join(sqlTx.Rollback(), r.Recover(b.ctx)))
	want(t, "its state", must(b.client.Peek(b.ctx, tx.ID())).State, oncemq.TxRolledBack)
}
