package database

import (
	"cmp"
	"context"
	"database/sql"
	"net/url"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgconn/ctxwatch"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/oncesql"
	"github.com/oncemq/oncemq/oncesql/oncepgx"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// cutOffServer returns the URL of a server whose synchronous standby never answers. By default, no commit waits for it.
var cutOffServer = sync.OnceValue(func() string {
	p := startPostgres("synchronous_standby_names=absent", "synchronous_commit=local")
	atEnd(p.Close)
	return p.URL
})

// cutOff is a database of cutOffServer. The owner's commits show at once, although no standby has them. Those of the
// user wait.
type cutOff struct {
	t           *testing.T
	owner, user database
	name        string // of the database and the user
	userURL     string // for other languages
	lastWait    string // when the statement began that awaitCommit has found
}

func newCutOff(t *testing.T) *cutOff {
	cluster.NeedSetup(t, "/usr/lib/postgresql")
	c := &cutOff{t: t, name: newName()}
	createDatabase(source{"pgx", cutOffServer()}, c.name)
	u := must(url.Parse(cutOffServer()))
	u.Path = "/" + c.name
	c.owner = openDatabase(t, source{"pgx", u.String()})
	must(c.owner.Exec("CREATE USER " + c.name + " PASSWORD 'secret'"))
	must(c.owner.Exec("ALTER USER " + c.name + " SET synchronous_commit = on"))
	c.grant("INSERT ON done")
	u.User = url.UserPassword(c.name, "secret")
	c.userURL = u.String()
	config := must(pgx.ParseConfig(c.userURL))
	config.OnNotice = oncepgx.OnNotice
	c.user = c.owner.reopen(t, stdlib.RegisterConnConfig(config))
	c.user.SetMaxIdleConns(0) // see stopWaiting
	return c
}

func (c *cutOff) grant(what string) { must(c.owner.Exec("GRANT " + what + " TO " + c.name)) }

// awaitCommit returns the server's process for the user's next commit that waits. It fails if hasActed comes first.
func (c *cutOff) awaitCommit(hasActed func() bool) (pid int) {
	c.t.Helper()
	const query = "SELECT pid, query_start::text FROM pg_stat_activity " +
		"WHERE usename = $1 AND wait_event = 'SyncRep' AND query_start::text <> $2"
	until("a commit waits for the standby", func() bool {
		return hasActed() || c.owner.QueryRow(query, c.name, c.lastWait).Scan(&pid, &c.lastWait) == nil
	})
	want(c.t, "it has acted without the standby", hasActed(), false)
	return pid
}

func (c *cutOff) cancelCommit(hasActed func() bool) {
	c.t.Helper()
	must(c.owner.Exec("SELECT pg_cancel_backend($1)", c.awaitCommit(hasActed)))
}

// wantUnconfirmed cancels that many commits of a call, which must then fail without blaming a message.
func (c *cutOff) wantUnconfirmed(commits int, call func() error) {
	c.t.Helper()
	result := make(chan error, 1)
	go func() { result <- call() }()
	for range commits {
		c.cancelCommit(func() bool { return len(result) > 0 })
	}
	wantError(c.t, <-result, oncemq.ErrRetryLater)
}

// stopWaiting ends the user's sessions, and lets the commits of new ones succeed.
func (c *cutOff) stopWaiting() {
	must(c.owner.Exec("ALTER USER " + c.name + " RESET synchronous_commit"))
	must(c.owner.Exec("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = $1", c.name))
}

// Each user has the fewest rights with which the released inbox of its language skips a repeat.
func TestAnInboxConsumesNothingThatTheStandbyLacks(t *testing.T) {
	t.Parallel()
	b, drivers := newBrokerFor(t, time.Hour), newDrivers(t, *release)
	rights := map[string]string{"pgx": "INSERT", "jdbc": "INSERT, SELECT"}
	more := []string{"psycopg2", "asyncpg/acquire", "psycopg-async", "sqlalchemy", "sqlalchemy-async", "django"}
	for _, library := range append([]string{"pgx", "psycopg", "jdbc", "node/pg"}, testkit.ByForm(nil, more)...) {
		w := way{library, "postgres"}
		t.Run(w.String(), func(t *testing.T) {
			needs(t, w)
			db := newCutOff(t)
			defer db.stopWaiting()
			createBookings(db.owner)
			check((&oncesql.Inbox{DB: db.owner.DB}).CreateTable(b.ctx))
			db.grant(cmp.Or(rights[library], "INSERT, SELECT, UPDATE") + " ON oncemq_inbox")
			db.grant("ALL ON bookings, bookings_seq_seq")
			s := &site{db: db.owner}
			s.db.DSN = db.userURL
			if w.isGo() {
				s.db.DSN = db.user.DSN
			}
			c := newCell(t, b, s, drivers.of(w), w)
			c.limitFailures(1)
			c.send(c.name, c.owe(books))
			c.start(c.name, "")
			consumed := func() bool { return c.depth(c.name) == 0 }
			db.cancelCommit(consumed) // of the work
			db.cancelCommit(consumed) // for the repeat
			db.awaitCommit(consumed)
			db.stopWaiting()
			c.finish()
		})
	}
}

func TestTheCommitAfterARecordedRepeatWaitsForTheStandby(t *testing.T) {
	t.Parallel()
	b, db := newBroker(t), newCutOff(t)
	check((&oncesql.Inbox{DB: db.owner.DB}).CreateTable(b.ctx))
	db.grant("INSERT, SELECT ON oncemq_inbox")
	b.send("in", &oncemq.Message{ID: "delivered"})
	inbox, d := &oncesql.Inbox{}, must(b.receiver("in").Receive(b.ctx))
	for _, record := range []func(*sql.Tx) (bool, error){
		func(tx *sql.Tx) (bool, error) { return inbox.Record(b.ctx, tx, "chosen") },
		func(tx *sql.Tx) (bool, error) { return inbox.RecordDelivery(b.ctx, tx, d) },
	} {
		for _, isFirst := range []bool{true, false} {
			var fresh bool
			db.wantUnconfirmed(1, func() error {
				return oncesql.InTx(b.ctx, db.user.DB, func(_ context.Context, tx *sql.Tx) (err error) {
					fresh, err = record(tx)
					return err
				})
			})
			want(t, "fresh", fresh, isFirst)
		}
	}
}

// With this setting, pgx cancels the statement of a context that ends, and returns the server's answer.
func TestACommitThatItsContextCancelsIsNoSuccess(t *testing.T) {
	t.Parallel()
	db := newCutOff(t)
	config := must(pgx.ParseConfig(db.userURL))
	config.BuildContextWatcherHandler = func(conn *pgconn.PgConn) ctxwatch.Handler {
		return &pgconn.CancelRequestContextWatcherHandler{Conn: conn, DeadlineDelay: testkit.Patience}
	}
	user := db.owner.reopen(t, stdlib.RegisterConnConfig(config))
	ctx, cancel := context.WithCancel(t.Context())
	result := make(chan error, 1)
	go func() { result <- oncesql.InTx(ctx, user.DB, work) }()
	db.awaitCommit(func() bool { return len(result) > 0 })
	cancel()
	wantError(t, <-result, context.Canceled)
}

var relayLanguages = []string{"go", "python", "java", "node-pg"}

func TestARelaySendsNoRowThatTheStandbyLacks(t *testing.T) {
	t.Parallel()
	for _, kind := range relayLanguages {
		t.Run(kind, func(t *testing.T) {
			b, db := newBrokerFor(t, time.Hour), newCutOff(t)
			defer db.stopWaiting()
			owner := outboxSite{t, b, db.owner, "oncemq_outbox"}
			owner.goProgram(0).create()
			owner.goProgram(0).add("out", "g", 1, 2)
			b.send("out", &oncemq.Message{Subject: "0"})
			db.grant("SELECT, UPDATE, DELETE ON oncemq_outbox")
			user := owner
			user.db = db.user
			user.db.DSN = db.userURL
			user.start(kind).relay()
			sent := func() bool { return b.depth("out") > 1 }
			db.cancelCommit(sent)
			db.awaitCommit(sent)
			db.stopWaiting()
			owner.wantInOrder("out", 3)
			owner.awaitRows(0)
		})
	}
}

func TestRelaysKeepTheirPromisesWithAStandby(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	for _, kind := range append([]string{"go-service", "asyncpg", "sqlalchemy"}, relayLanguages...) {
		t.Run(kind, func(t *testing.T) {
			s := outboxSite{t, newBrokerFor(t, time.Hour), newCutOff(t).owner, "oncemq_outbox"}
			playRelayScenarios(s, s.start(kind))
		})
	}
}

func TestALastResourceFollowsNoDecisionThatTheStandbyLacks(t *testing.T) {
	t.Parallel()
	b, db := newBroker(t), newCutOff(t)
	defer db.stopWaiting()
	check((&oncesql.LastResource{DB: db.owner.DB, Name: "n"}).CreateTable(b.ctx))
	db.grant("SELECT, INSERT, DELETE ON oncemq_commits")
	r := &oncesql.LastResource{Client: b.client, DB: db.user.DB, Name: "n"}
	tx := must(b.session.Begin(b.ctx))
	check(tx.Send(b.ctx, must(b.session.Sender(b.ctx, "out")), &oncemq.Message{}))
	db.wantUnconfirmed(2, func() error { return r.InTx(b.ctx, tx, work) })
	db.wantUnconfirmed(1, func() error { return r.Recover(b.ctx) })
	want(t, "the broker's part", must(b.client.Peek(b.ctx, tx.ID())).State, oncemq.TxPrepared)
	db.stopWaiting()
	check(r.Recover(b.ctx))
	want(t, "messages", b.depth("out"), 1)
	want(t, "decisions", db.owner.count("oncemq_commits"), 0)
}

func TestXAReliesOnNoStepThatTheStandbyLacks(t *testing.T) {
	t.Parallel()
	b, db := newBroker(t), newCutOff(t)
	defer db.stopWaiting()
	owner := &oncesql.XA{Client: b.client, Name: "n", Databases: map[string]*sql.DB{"a": db.owner.DB}}
	user := &oncesql.XA{Client: b.client, Name: "n", Databases: map[string]*sql.DB{"a": db.user.DB}}
	insert := func(_ *oncemq.Tx, conns map[string]*sql.Conn) error { return statements(insertDone)(b.ctx, conns["a"]) }
	check(owner.InTx(b.ctx, b.session, insert))
	db.wantUnconfirmed(1, func() error {
		_, err := user.Recover(b.ctx)
		return err
	})
	want(t, "records", b.depth("oncesql.xa.n"), 1)

	db.wantUnconfirmed(2, func() error { return user.InTx(b.ctx, b.session, insert) }) // it prepares, and rolls back
	want(t, "rows", db.owner.count("done"), 1)

	db.stopWaiting()
	user.Grace = time.Nanosecond
	want(t, "orphans", len(must(user.Recover(b.ctx))), 0)
	want(t, "records", b.depth("oncesql.xa.n"), 0)
	want(t, "branches", db.owner.count("pg_prepared_xacts WHERE database = current_database()"), 0)
}

func TestADatabaseFromOpenSeesACancelledCommit(t *testing.T) {
	t.Parallel()
	db := newCutOff(t)
	defer db.stopWaiting()
	opened := must(oncepgx.Open(db.userURL))
	t.Cleanup(func() { check(opened.Close()) })
	db.wantUnconfirmed(1, func() error { return oncesql.InTx(t.Context(), opened, work) })
}

// Record stores only the ID row, so a policy or a partition need not allow any other consumer.
func TestARecordedRepeatWritesOnlyUnderItsConsumer(t *testing.T) {
	t.Parallel()
	db := newDatabase(t, "pgx")
	inbox := &oncesql.Inbox{DB: db.DB, Consumer: "sales"}
	check(inbox.CreateTable(t.Context()))
	must(db.Exec("ALTER TABLE oncemq_public.oncemq_inbox ADD CHECK (consumer = 'sales')"))
	for _, isFirst := range []bool{true, false} {
		check(oncesql.InTx(t.Context(), db.DB, func(ctx context.Context, tx *sql.Tx) error {
			want(t, "fresh", must(inbox.Record(ctx, tx, "chosen")), isFirst)
			return nil
		}))
	}
	want(t, "rows", db.count("oncemq_inbox"), 1)
}

func TestASpringServiceConfirmsNoOrderThatTheStandbyLacks(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	t.Run("example", func(t *testing.T) {
		b := startBank(t)
		b.wantRepeatToWait(b.address, "orders VALUES ('1', 'alice', 1)")
	})
	t.Run("page", func(t *testing.T) {
		_, db := ownPostgres(t)
		s := startShop(t, writeShop(t, newestBoot, postgresDriver), db)
		s.wantRepeatToWait(s.address, "purchase (id, bills) VALUES ('1', 0)")
	})
}

// wantRepeatToWait inserts the row of order 1, and repeats its request while no standby answers.
func (e *example) wantRepeatToWait(address, row string) {
	repeat := func() bool {
		return put(e.t.Context(), "http://"+address+"/orders/1?account=alice&amount=1&customer=c")
	}
	e.until("the service has made its tables", func() bool {
		_, err := e.db.Exec("INSERT INTO " + row)
		return err == nil
	})
	e.until("the service answers", repeat)
	must(e.db.Exec("ALTER SYSTEM SET synchronous_standby_names = absent"))
	must(e.db.Exec("SELECT pg_reload_conf()"))
	must(e.db.Exec("CHECKPOINT")) // the checkpointer applies that setting
	answered := make(chan bool, 1)
	go func() { answered <- repeat() }()
	e.until("a commit waits for the standby", func() bool {
		return len(answered) > 0 || e.db.count("pg_stat_activity WHERE wait_event = 'SyncRep'") > 0
	})
	want(e.t, "answers without the standby", len(answered), 0)
	must(e.db.Exec("ALTER SYSTEM RESET synchronous_standby_names"))
	must(e.db.Exec("SELECT pg_reload_conf()"))
	want(e.t, "the order is confirmed", <-answered, true)
}

// cancelAtCommit ends a context between the server's answer to a commit and the driver's return.
type cancelAtCommit struct{ cancel context.CancelFunc }

func (cancelAtCommit) TraceQueryStart(ctx context.Context, _ *pgx.Conn, _ pgx.TraceQueryStartData) context.Context {
	return ctx
}

func (c cancelAtCommit) TraceQueryEnd(_ context.Context, _ *pgx.Conn, data pgx.TraceQueryEndData) {
	if data.CommandTag.String() == "COMMIT" {
		c.cancel()
	}
}

func TestACommitWhoseContextEndsIsInDoubtOnlyWithAStandby(t *testing.T) {
	t.Parallel()
	for hasStandby, db := range map[bool]database{false: newDatabase(t, "pgx"), true: newCutOff(t).owner} {
		ctx, cancel := context.WithCancel(t.Context())
		config := must(pgx.ParseConfig(db.DSN))
		config.Tracer = cancelAtCommit{cancel}
		traced := db.reopen(t, stdlib.RegisterConnConfig(config))
		traced.SetMaxOpenConns(1)
		err := oncesql.InTx(ctx, traced.DB, func(context.Context, *sql.Tx) error { return nil })
		want(t, "the commit is an error", err != nil, hasStandby)
	}
}
