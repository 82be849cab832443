package database

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/oncesql"
	"github.com/oncemq/oncemq/test/harness/cluster"
	"github.com/oncemq/oncemq/test/harness/manual"
	"github.com/oncemq/oncemq/test/harness/stomp"
)

// reusesAnID sends two payments with one message ID, and repeats both. next provides the worker for the second.
func reusesAnID(c *cell, next func()) {
	c.start(c.name, "")
	send := func(m *oncemq.Message) { c.send(c.name, &oncemq.Message{ID: "shared", To: c.name, Value: m.Value}) }
	first := c.owe(books)
	send(first)
	c.settle()
	c.stop()
	next()

	second := c.owe(books)
	send(first)
	c.send(c.name, &oncemq.Message{ID: "shared", Value: second.Value}) // without To, its retry has no address
	c.await("there is a dead letter", func() bool { return c.dead() > 0 && c.depth(c.name) == 0 })
	want(c.t, "bookings and dead letters", [2]int{len(c.booked()), c.dead()}, [2]int{1, 1})
	followTheDeadLettersStep(c)
	send(first)
}

// reusesADuplicateID sends two payments with one duplicate ID, and retries the dead letter that the broker makes.
func reusesADuplicateID(c *cell, subscription string) {
	c.start(c.name, subscription)
	first := c.owe(books)
	first.To = c.name
	c.send(c.name, first)
	c.settle()
	c.send(c.name, &oncemq.Message{DuplicateID: first.DuplicateID, To: c.name, Value: c.owe(books).Value})
	c.retryDeadLetters(1, "--reason", "duplicate-id")
	c.await("the inbox has made a dead letter", func() bool { return c.dead() == 1 })
	want(c.t, "bookings", len(c.booked()), 1)
	followTheDeadLettersStep(c)
}

func followTheDeadLettersStep(c *cell) {
	letters := c.receiver("DLQ." + c.name)
	letter := must(letters.Receive(c.ctx))
	reason := fmt.Sprint(letter.Message.Annotations["x-opt-oncemq-death"])
	check(letter.Release(c.ctx))
	check(letters.Close(c.ctx))
	step := regexp.MustCompile(`(INSERT INTO .*), and retry`).FindStringSubmatch(reason)
	if step == nil {
		c.t.Fatalf("the dead letter names no step: %s", reason)
	}
	must(c.site.db.Exec(step[1]))
	c.retryDeadLetters(1)
	c.settle()
}

func TestRetriedDuplicateIDNamesAStepThatGetsItHandled(t *testing.T) {
	t.Parallel()
	b, drivers, s := newBroker(t), newDrivers(t, ""), newSiteWithoutSynchronousCommit(t)
	for _, library := range testkit.ByForm([]string{"pgx"}, []string{"pgx", "psycopg", "jdbc", "node/pg"}) {
		for kind, subscription := range map[string]string{"queue": "", "topic": "billing"} {
			t.Run(library+"/"+kind, func(cellT *testing.T) {
				w := way{library, "postgres"}
				needs(cellT, w)
				c := newCell(cellT, b, s, drivers.of(w), w)
				reusesADuplicateID(c, subscription)
				c.finish()
			})
		}
	}
}

// insistOnDisk fails each commit that has booked, or has changed the outbox, and would not wait for the disk.
const insistOnDisk = `CREATE FUNCTION insist() RETURNS trigger LANGUAGE plpgsql
	AS $$ BEGIN ASSERT current_setting('synchronous_commit') = 'on'; RETURN NULL; END $$;
CREATE CONSTRAINT TRIGGER insist AFTER INSERT ON bookings INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION insist();
CREATE CONSTRAINT TRIGGER insist AFTER INSERT OR DELETE ON oncemq_public.oncemq_outbox INITIALLY DEFERRED
	FOR EACH ROW EXECUTE FUNCTION insist();
DO $$ BEGIN EXECUTE format('ALTER DATABASE %I SET synchronous_commit = off', current_database()); END $$`

func newSiteWithoutSynchronousCommit(t *testing.T) *site {
	s := newBareSite(t, "postgres")
	s.bare = false
	check((&oncesql.Inbox{DB: s.db.DB}).CreateTable(t.Context()))
	check((&oncesql.Outbox{DB: s.db.DB}).CreateTable(t.Context()))
	must(s.db.Exec(insistOnDisk))
	s.db = s.db.reopen(t, s.db.DSN)
	return s
}

func TestInboxesOfAllLanguagesCompareBodiesAndWaitForTheDisk(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	b, drivers, s := newBroker(t), newDrivers(t, ""), newSiteWithoutSynchronousCommit(t)
	ways := []way{{"pgx", "postgres"}, {"psycopg", "postgres"}, {"jdbc", "postgres"}, {"node/pg", "postgres"}}
	for i, first := range ways {
		second := version{drivers, ways[(i+1)%len(ways)]}
		t.Run(first.String()+"+"+second.way.String(), func(cellT *testing.T) {
			needs(cellT, first)
			needs(cellT, second.way)
			c := newCell(cellT, b, s, drivers.of(first), first)
			reusesAnID(c, func() { second.start(c, c.name, "") })
			c.finish()
		})
	}
}

func TestOutboxesOfAllLanguagesWaitForTheDisk(t *testing.T) {
	t.Parallel()
	b, db := newBroker(t), newSiteWithoutSynchronousCommit(t).db
	for _, kind := range testkit.ByForm([]string{"go"}, []string{"go", "python", "java", "node-pg"}) {
		t.Run(kind, func(t *testing.T) {
			s := outboxSite{t, b, db, "oncemq_outbox"}
			program := s.start(kind)
			program.add("to."+kind, "", 0, 1)
			program.relay()
			s.wantInOrder("to."+kind, 1)
			s.awaitRows(0)
		})
	}
}

func TestGosOtherTransactionsWaitForTheDisk(t *testing.T) {
	t.Parallel()
	b, db := newBroker(t), newSiteWithoutSynchronousCommit(t).db
	const book = "INSERT INTO bookings (n) VALUES (1)"
	_, err := db.Exec(book)
	want(t, "a plain commit is refused", err != nil, true)
	check(oncesql.InTx(b.ctx, db.DB, inSQL(book)))

	last := &oncesql.LastResource{Client: b.client, DB: db.DB, Name: "n"}
	check(last.CreateTable(b.ctx))
	tx := must(db.Begin())
	must(tx.Exec(book))
	check(last.Commit(b.ctx, must(b.session.Begin(b.ctx)), tx))

	for _, isFresh := range []bool{true, false} {
		tx = must(db.Begin())
		want(t, "fresh", must((&oncesql.Inbox{DB: db.DB}).Record(b.ctx, tx, "1")), isFresh)
		must(tx.Exec(book))
		check(tx.Commit())
	}
}

func newMariaDBWith(t *testing.T, flag string) database {
	cluster.NeedSetup(t, mariadbd)
	dsn, stop := startMariaDB(flag)
	t.Cleanup(func() { check(stop()) })
	createDatabase(source{"mysql", dsn}, "shop")
	return openDatabase(t, source{"mysql", dsn + "shop"})
}

func TestServerThatConfirmsTooEarlyIsRefused(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	lacking := map[string]database{
		"innodb_flush_log_at_trx_commit": newMariaDBWith(t, "--innodb-flush-log-at-trx-commit=2"),
		"sync_binlog":                    newMariaDBWith(t, "--log-bin"),
	}
	for setting, db := range lacking {
		for _, accept := range []bool{false, true} {
			service := must(oncesql.NewService("shop", "amqp://127.0.0.1:1", db.DB,
				&oncesql.ServiceOptions{AcceptCrashLoss: accept}))
			for _, err := range []error{
				(&oncesql.Inbox{DB: db.DB, AcceptCrashLoss: accept}).CreateTable(t.Context()),
				(&oncesql.Outbox{DB: db.DB, AcceptCrashLoss: accept}).CreateTable(t.Context()),
				(&oncesql.LastResource{DB: db.DB, Name: "n", AcceptCrashLoss: accept}).CreateTable(t.Context()),
				service.Transaction(t.Context(), work),
			} {
				if accept != (err == nil) || err != nil && !strings.Contains(err.Error(), setting) {
					t.Errorf("without %s, and with AcceptCrashLoss %v: %v", setting, accept, err)
				}
			}
		}
	}
}

const tablesInPublic = "pg_tables WHERE schemaname = 'public' AND tablename LIKE 'oncemq%'"

func TestDefaultTablesHaveASchemaOfTheirOwn(t *testing.T) {
	t.Parallel()
	db := newDatabase(t, "pgx")
	create := func(db database) error {
		return errors.Join((&oncesql.Inbox{DB: db.DB}).CreateTable(t.Context()),
			(&oncesql.Outbox{DB: db.DB}).CreateTable(t.Context()))
	}
	add := func(db database) {
		check(oncesql.InTx(t.Context(), db.DB, func(ctx context.Context, tx *sql.Tx) error {
			return (&oncesql.Outbox{DB: db.DB}).Add(ctx, tx, receipt)
		}))
	}
	var instances sync.WaitGroup
	for range 6 {
		instances.Go(func() {
			if err := create(db); err != nil {
				t.Error(err)
			}
		})
	}
	instances.Wait()
	add(db)
	want(t, "our tables among the program's", db.count(tablesInPublic), 0)

	must(db.Exec("DROP VIEW oncemq_outbox"))
	check(create(db))
	want(t, "rows after a tool has dropped the view", db.count("oncemq_outbox"), 1)

	must(db.Exec(`CREATE SCHEMA "Tenant-1"`))
	tenant := db.reopen(t, db.DSN+`&search_path="Tenant-1"`)
	check(create(tenant))
	want(t, "rows of another schema's outbox", tenant.count("oncemq_outbox"), 0)

	user := newName()
	must(db.Exec("CREATE USER " + user + " PASSWORD 'x'; CREATE SCHEMA AUTHORIZATION " + user))
	limited := db.reopen(t, db.DSN+"&user="+user+"&password=x&search_path="+user)
	want(t, "the advice for a user who may create no schema",
		strings.Contains(fmt.Sprint(create(limited)), "cannot create the schema oncemq_"+user), true)
	must(db.Exec("CREATE SCHEMA oncemq_" + user + " AUTHORIZATION " + user))
	check(create(limited))
}

func TestReleasedTablesStayUntilTheManualsStepMovesThem(t *testing.T) {
	t.Parallel()
	db := newDatabase(t, "pgx")
	check((&oncesql.Inbox{DB: db.DB, Table: "oncemq_inbox"}).CreateTable(t.Context()))
	check((&oncesql.Outbox{DB: db.DB, Table: "oncemq_outbox"}).CreateTable(t.Context()))
	inbox, outbox := &oncesql.Inbox{DB: db.DB}, &oncesql.Outbox{DB: db.DB}
	startAndRecord := func() (fresh bool) {
		check(errors.Join(inbox.CreateTable(t.Context()), outbox.CreateTable(t.Context())))
		check(statements(must(inbox.DDL(oncesql.PostgreSQL))...)(t.Context(), db))
		check(oncesql.InTx(t.Context(), db.DB, func(ctx context.Context, tx *sql.Tx) error {
			fresh = must(inbox.Record(ctx, tx, "1"))
			return outbox.Add(ctx, tx, receipt)
		}))
		return fresh
	}
	want(t, "fresh", startAndRecord(), true)
	want(t, "tables in public", db.count(tablesInPublic), 2)
	want(t, "tables anywhere", db.count("pg_tables WHERE tablename LIKE 'oncemq%'"), 2)

	must(db.Exec(must(manual.Read("../../..", "docs/reference/databases.md")).In("sql")[0].Code))
	want(t, "fresh after the move", startAndRecord(), false)
	want(t, "tables in public, and messages", [2]int{db.count(tablesInPublic), db.count("oncemq_outbox")}, [2]int{0, 2})

	must(db.Exec(must(manual.Read("../../..", "docs/reference/databases.md")).In("sql")[1].Code))
	want(t, "fresh without the views", startAndRecord(), false)
	want(t, "tables in public, and messages", [2]int{db.count(tablesInPublic), db.count("oncemq_outbox")}, [2]int{2, 3})
}

func TestServicesRefuseToCreateTheirUsersDefaultSchema(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	cluster.NeedSetup(t, pythonLibraries)
	db := newDatabase(t, "pgx")
	must(db.Exec("CREATE USER oncemq SUPERUSER PASSWORD 'x'"))
	dsn := regexp.MustCompile(`//.*@`).ReplaceAllString(db.DSN, "//oncemq:x@")
	inGo := must(oncesql.NewService("shop", "amqp://127.0.0.1:1", db.reopen(t, dsn).DB, nil))
	inPython := cluster.Python(t, "-c",
		"import sys, oncemq.sql; oncemq.sql.Service('shop', 'amqp://127.0.0.1:1', sys.argv[1]).start()", dsn)
	inNode := stomp.Node(t, "default_service.js", dsn)
	for _, refusal := range []string{
		fmt.Sprint(inGo.Transaction(t.Context(), work)), outputOf(inPython), outputOf(inNode),
	} {
		want(t, "the advice in "+refusal, strings.Contains(refusal, "give the user another name or search_path"), true)
	}
	want(t, "our schemas", db.count("pg_namespace WHERE nspname = 'oncemq'"), 0)

	must(db.Exec("ALTER USER oncemq SET search_path = public"))
	check(must(oncesql.NewService("shop", "amqp://127.0.0.1:1", db.reopen(t, dsn).DB, nil)).Transaction(t.Context(), work))
}

func outputOf(failing *exec.Cmd) string {
	output, err := failing.CombinedOutput()
	return fmt.Sprint(err, string(output))
}

func inSQL(statement string) func(context.Context, *sql.Tx) error {
	return func(ctx context.Context, tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx, statement)
		return err
	}
}
