package database

import (
	"fmt"
	"net/url"
	"strings"

	"github.com/oncemq/oncemq/oncesql"
)

// programScenarios are the rows for what correct programs do around their database. Tracers, pools and row factories
// are columns instead, so that they meet every row.
var programScenarios = []scenario{
	{
		name: "sql-in-text", longOnly: true, play: survives(
			"run SELECT 'ring twice; use the side door'", "run SELECT 'no; rollback; set role to cook' /* ; COMMIT */"),
		promise: "A text or a comment may look like SQL.",
	},
	{
		name: "error-report", longOnly: true, lack: pythonPackages, play: survives("report"),
		promise: "The function may report an error to Sentry.",
	},
	{
		name: "other-connection", longOnly: true, lack: servers, play: survives("aside " + insertDone),
		promise: "It may commit and roll back on another connection, as for a log of errors.",
	},
	{
		name: "cache", longOnly: true, lack: pythonPackages, play: survives("cache"),
		promise: "It may keep its message in a cache that has a database of its own.",
	},
	{
		name: "task-queue", longOnly: true, lack: pythonPackages, play: survives("enqueue"),
		promise: "It may pass its message to a task queue.",
	},
	{
		name: "plain-data", longOnly: true, lack: pythonPackages, play: survives("copy"),
		promise: "It may copy and pickle its message.",
	},
	{
		name: "task-table", longOnly: true, lack: servers,
		play:    survives("run "+insertDone, "run SELECT n FROM done LIMIT 1 FOR UPDATE SKIP LOCKED"),
		promise: "It may use a table as a task queue.",
	},
	{
		name: "open-rows", longOnly: true, lack: openRows, play: survives("peek SELECT 1 UNION SELECT 2"),
		promise: "It may leave the rows of its last query open.",
	},
	{
		name: "successor", longOnly: true, play: blameless(attempt{"successor"}, attempt{"successor"}, books),
		promise: "A job may add its successor to the outbox.",
	},
	{
		name: "answers-repeat", longOnly: true, lack: ownConnections, play: answersARepeat,
		promise: "A handler may send for a repeat what its function sends otherwise.",
	},
	{
		name: "schema-visit", longOnly: true, lack: schemas, play: visitsASchema,
		promise: "The function may change to another schema and back.",
	},
	{
		name: "tenant-schemas", longOnly: true, lack: ownSessions, play: servesSchemas,
		promise: "Each tenant may have a schema with an inbox, which the handler chooses for each message.",
	},
	{
		name: "tenant-tour", longOnly: true, lack: ownSessions, play: toursTheTenants,
		promise: "A job may go from tenant to tenant through the outbox.",
	},
	{
		name: "tenant-databases", longOnly: true, lack: ownConnections, play: servesDatabases,
		promise: "Each tenant may have a database with an inbox.",
	},
	{
		name: "serializable", longOnly: true, lack: databaseSettings, play: conflictsAtSerializable,
		promise: "Workers may conflict at SERIALIZABLE, which counts no failure.",
	},
	{
		name: "failover", longOnly: true, lack: databaseSettings, play: failsOver,
		promise: "Nor does a failover, in which connections break and then reach a read-only database.",
	},
}

// survives plays the steps after a booking: in an attempt that is put off, in one that succeeds, and in a repeat.
func survives(steps ...string) func(*cell) {
	work := strings.Join(steps, "\n")
	return blameless(attempt{"book", work, "later"}, attempt{"book", work, "then", "later"}, attempt{"book", work})
}

func answersARepeat(c *cell) {
	receipts := c.name + "-receipts"
	connect, answer := "connect "+c.site.dsn(c.way), "send "+receipts
	blameless(attempt{connect, "book", answer, "then", "later"}, attempt{connect, "book", answer, "then", answer})(c)
	c.settle()
	c.await("the payment is consumed", func() bool { return c.depth(c.name) == 0 })
	want(c.t, "receipts", c.depth(receipts), 1)
}

func visitsASchema(c *cell) { survives(c.use("information_schema"), c.use(c.homeSchema()))(c) }

// tenants returns the site's schemas that each have an inbox. All share its bookings and its outbox.
func (c *cell) tenants() (schemas []string) {
	home := c.homeSchema()
	c.outbox = home + ".oncemq_outbox"
	for i := range 40 {
		schemas = append(schemas, fmt.Sprint(home, "_tenant", i))
	}
	c.site.tenants.Do(func() {
		for _, schema := range schemas {
			c.createTenant(schema)
		}
	})
	return schemas
}

func (c *cell) createTenant(schema string) {
	must(c.site.db.Exec("CREATE SCHEMA " + schema))
	must(c.site.db.Exec("CREATE VIEW " + schema + ".bookings AS SELECT * FROM bookings"))
	check((&oncesql.Inbox{DB: c.site.db.DB, Table: schema + ".oncemq_inbox"}).CreateTable(c.ctx))
}

// enter returns the step with which a handler chooses a schema before it calls the inbox.
func (c *cell) enter(schema string) string { return "enter" + strings.TrimPrefix(c.use(schema), "run") }

func servesSchemas(c *cell) {
	tenants := c.tenants()
	c.limitFailures(1)
	c.start(c.name, "")
	for i := range 4 {
		enter, leave, back := c.enter(tenants[i%2]), c.use(c.homeSchema()), c.use(tenants[i%2])
		c.send(c.name, c.owe(attempt{enter, leave, back, "book", "later"},
			attempt{enter, leave, back, "book", "then", "later"}, attempt{enter, "book"}))
	}
}

func toursTheTenants(c *cell) {
	tenants := c.tenants()
	c.limitFailures(1)
	c.start(c.name, "")
	var tour []attempt
	for _, tenant := range tenants {
		c.send(c.name, c.owe(attempt{c.enter(tenant), "book"})) // so that its inbox is not empty
		tour = append(tour, attempt{c.enter(tenant), "book", "successor"})
	}
	c.send(c.name, c.owe(append(tour, attempt{c.enter(tenants[0])})...))
	c.owed[len(c.owed)] = len(tenants)
	for n := 10; n < 2*len(tenants); n += 10 { // one wait for the whole tour would be too short on a busy machine
		c.await("the tour goes on", func() bool { return len(c.booked()) >= n || c.dead() > 0 })
	}
}

// ownSite returns a database that no other cell uses. It has an inbox, but no outbox.
func (c *cell) ownSite() *site {
	s := newBareSite(c.t, c.way.database)
	s.bare = false
	check((&oncesql.Inbox{DB: s.db.DB}).CreateTable(c.ctx))
	return s
}

func servesDatabases(c *cell) {
	other := c.ownSite()
	c.tenantDB = &other.db
	c.limitFailures(1)
	c.start(c.name, "")
	for _, s := range []*site{c.site, other, c.site, other} {
		connect := "connect " + s.dsn(c.way)
		c.send(c.name, c.owe(attempt{connect, "book", "later"},
			attempt{connect, "book", "then", "later"}, attempt{connect, "book"}))
	}
	c.settle()
	want(c.t, "bookings of the other tenant", fmt.Sprint(c.bookedIn(other.db)), "[2 4]")
}

// setDefault changes a setting for the later connections to a database of PostgreSQL.
func (db database) setDefault(setting string) {
	must(db.Exec("ALTER DATABASE " + must(url.Parse(db.DSN)).Path[1:] + " SET " + setting))
}

const serializable = "default_transaction_isolation = serializable"

func conflictsAtSerializable(c *cell) {
	const payments = 12
	c.site = c.ownSite()
	c.site.db.SetMaxOpenConns(1) // the test's connection keeps its settings
	c.site.db.setDefault(serializable)
	c.limitFailures(1)
	for range payments {
		c.send(c.name, c.owe(attempt{"run INSERT INTO done SELECT count(*) FROM done", "book"}))
	}
	c.concurrency = 4
	c.start(c.name, "")
	c.settle()
	want(c.t, "different numbers", c.site.db.count("(SELECT DISTINCT n FROM done) AS numbers"), payments)
}

func failsOver(c *cell) {
	const disconnect = "SELECT pg_terminate_backend(pid) FROM pg_stat_activity " +
		"WHERE datname = current_database() AND pid <> pg_backend_pid()"
	c.site = c.ownSite()
	db := c.site.db
	db.SetMaxOpenConns(1) // the test's connection keeps its settings
	blameless(books)(c)
	c.settle()
	c.await("the payment is consumed", func() bool { return c.depth(c.name) == 0 })
	db.setDefault("default_transaction_read_only = on")
	must(db.Exec(disconnect))
	want(c.t, "the payment waits", c.waits(books), true)
	db.setDefault("default_transaction_read_only = off")
	// The inbox must replace a read-only connection of its own. A pool's stays until the old server closes it.
	if !c.way.reconnects() {
		must(db.Exec(disconnect))
	}
}
