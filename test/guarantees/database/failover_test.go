package database

import (
	"context"
	"database/sql"
	"net/url"
	"os"
	"regexp"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/oncesql"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// These rows of the table have a test of their own, because they wait for time limits. Their pools have the default
// settings, and any failure would make a dead letter. failover_relays_test.go has those of the relays.
var inboxFailovers = []struct {
	name, promise string
	play          func(*cell, *outageSite)
}{
	{"read-only", "Old connections lead to a server that is now read-only.", leavesReadOnlyConnections},
	{"silent", "Idle connections fall silent, while new ones work.", leavesSilentConnections},
	{vanished, "The host vanishes during the work. The driver has the manual's time limits.", leavesAVanishedHost},
	{"no-primary", "The program's own connect, which has worked, fails for a while.", waitsForItsConnect},
	{busyPooler, "Each transaction waits longer at a pooler than for a silent server.", getsThroughABusyPooler},
}

const (
	busyPooler = "busy-pooler"
	vanished   = "vanished"
)

// failoverWays has each pool, and each kind of driver without one.
var failoverWays = []way{
	{"pgx", "postgres"},
	{"pgx/pgxpool", "postgres"},
	{"pgx/oncepgx", "postgres"},
	{"pgx/service", "postgres"},
	{"pgx/service-sql", "postgres"},
	{"mysql", "mariadb"},
	{"mysql/service-sql", "mariadb"},
	{"jdbc", "postgres"},
	{"jdbc", "mariadb"},
	{"psycopg", "postgres"},
	{"psycopg/connection", "postgres"},
	{"psycopg/queue-pool", "postgres"},
	{"psycopg2/getconn", "postgres"},
	{"psycopg-async/connection", "postgres"},
	{"asyncpg/acquire", "postgres"},
	{"sqlalchemy", "postgres"},
	{"sqlalchemy-async", "postgres"},
	{"django/pool", "postgres"},
	{"pg8000", "postgres"},
	{"pymysql", "mariadb"},
	{"mysqlclient", "mariadb"},
	{"mariadb", "mariadb"},
	{"mysql-connector", "mariadb"},
	{"mysql-connector/pool", "mariadb"},
	{"sqlalchemy", "mariadb"},
	{"sqlalchemy/service", "postgres"},
	{"sqlalchemy/service", "mariadb"},
	{"sqlalchemy/service-engine", "postgres"},
	{"sqlalchemy-async/service", "postgres"},
	{"sqlalchemy-async/service-engine", "postgres"},
	{"django/service", "postgres"},
	{"node/pg", "postgres"},
	{"node/drizzle", "postgres"},
	{"node/knex", "postgres"},
	{"node/service-url", "postgres"},
	{"node/service-pg", "postgres"},
	{"node/service-prisma", "postgres"},
	{"node/service-drizzle", "postgres"},
	{"node/service-knex", "postgres"},
}

// failoverLack returns why a way cannot play one of inboxFailovers, or "" if it can.
func failoverLack(row string, w way) string {
	if w.isNode() && w.isService() {
		return nodeServiceLacks[w.library+" "+row]
	}
	if row == vanished && w.isNode() {
		return "recipes_test.go plays this with the page's own programs."
	}
	if row == vanished && w.library == "mysql-connector/pool" {
		return "This pool waits for each of its connections in turn, as the manual says."
	}
	if row != vanished && slices.Contains([]string{"pg8000", "mysqlclient", "mariadb", "mysql-connector"}, w.library) {
		return "These drivers are here for their time limits."
	}
	if row == "no-primary" && w.isNode() && w.library != "node/pg" {
		return "With record, the program connects by itself, and classifies its own exceptions."
	}
	if row == busyPooler && w.isNode() && w.library != "node/pg" {
		return "With record, the program begins its transactions, and sets its own time-outs."
	}
	if row == busyPooler && w.database != "postgres" {
		return "PgBouncer is only for PostgreSQL."
	}
	return ""
}

// All cells run at once, which leaves no room for other tests. A service must start within 30 s.
func TestInboxesGoOnAfterAFailover(t *testing.T) {
	testkit.LongOnly(t)
	b, drivers, servers := newBrokerFor(t, time.Hour), newDrivers(t, *release), newOutageServers(t)
	var cells sync.WaitGroup
	var starting sync.Mutex
	driverOf := func(w way) *driver {
		starting.Lock()
		defer starting.Unlock()
		return drivers.of(w)
	}
	for _, w := range failoverWays {
		for _, row := range inboxFailovers {
			goRun(&cells, t, w.String()+"/"+row.name, func(t *testing.T) {
				t.Log(row.promise)
				needs(t, w)
				if reason := failoverLack(row.name, w); reason != "" {
					t.Skip(reason)
				}
				s := servers.newSite(t, w.database, row.name)
				s.leadJavaOverTCP(w.library)
				createBookings(s.db)
				check((&oncesql.Inbox{DB: s.db.DB}).CreateTable(b.ctx))
				if w.isService() { // it could not create the table in a database that is read-only
					check((&oncesql.Outbox{DB: s.db.DB}).CreateTable(b.ctx))
				}
				c := newCell(t, b, &site{db: s.db, pooled: s.pooled}, driverOf(w), w)
				if s.pooled != "" {
					c.way.database = "pgbouncer"
				}
				c.concurrency = 4
				c.noPrimary = s.noPrimary
				c.limitFailures(1)
				row.play(c, s)
				c.finish()
			})
		}
	}
	cells.Wait()
}

// goRun runs a subtest at once, whatever -parallel says.
func goRun(group *sync.WaitGroup, t *testing.T, name string, test func(*testing.T)) {
	group.Go(func() { runCell(t, name, test) })
}

// runCell runs a subtest beside others. A panic fails only that subtest. Otherwise it would stop the shared servers
// before it is printed, and another subtest's panic could hide it.
func runCell(t *testing.T, name string, test func(*testing.T)) {
	t.Run(name, func(t *testing.T) {
		defer func() {
			if cause := recover(); cause != nil {
				t.Errorf("panic: %v\n%s", cause, debug.Stack())
			}
		}()
		test(t)
	})
}

// fillPool books payments that need several connections at once.
func (c *cell) fillPool() {
	pause := "run SELECT pg_sleep(0.3)"
	if c.way.isMySQLOrMariaDB() {
		pause = "run DO SLEEP(0.3)"
	}
	for range 2 * c.concurrency {
		c.send(c.name, c.owe(attempt{pause, "book"}))
	}
	c.awaitIdle()
}

func (c *cell) awaitIdle() {
	c.settle()
	c.await("the queue is empty", func() bool { return c.depth(c.name) == 0 })
}

// goesOn sends a payment for each worker, which must be booked soon.
func (c *cell) goesOn() {
	for range c.concurrency {
		c.send(c.name, c.owe(books))
	}
	inTime(c.t, "the payments are booked", func() bool { return len(c.booked()) >= len(c.owed) || c.dead() > 0 })
}

// recoveryLimit is "about a minute" on a busy machine.
const recoveryLimit = 90 * time.Second

func inTime(t testing.TB, what string, holds func() bool) {
	t.Helper()
	within(t, recoveryLimit, what, holds)
}

func within(t testing.TB, limit time.Duration, what string, holds func() bool) {
	t.Helper()
	began := time.Now()
	for tick := time.NewTicker(10 * time.Millisecond); !holds(); <-tick.C {
		if time.Since(began) > limit {
			t.Fatalf("after %v, still waiting until %s", limit, what)
		}
		tick.Reset(10*time.Millisecond + min(time.Since(began)/4, 5*time.Second))
	}
	t.Logf("%s after %v", what, time.Since(began).Round(time.Second))
}

func leavesReadOnlyConnections(c *cell, s *outageSite) {
	s.setReadOnly(true)
	c.start(c.name, "")
	refused := s.network.beforeAnswer("25006", func() {}) // the SQLSTATE
	c.send(c.name, c.owe(books))
	c.await("the database refuses a write", refused)
	s.setReadOnly(false)
	c.goesOn()
}

func leavesSilentConnections(c *cell, s *outageSite) {
	c.start(c.name, "")
	c.fillPool()
	s.network.silence()
	defer s.network.cutSilent()
	c.goesOn()
}

func leavesAVanishedHost(c *cell, s *outageSite) {
	c.limits = manualsLimits(c.way)
	c.start(c.name, "")
	c.fillPool()
	hasVanished := s.network.beforeRequest("'vanish'", s.network.vanish)
	defer s.network.cutSilent()
	c.send(c.name, c.owe(attempt{"book", "run SELECT 'vanish'"}))
	c.await("the host has vanished", hasVanished)
	c.goesOn()
}

// manualsLimits returns what the table of time limits says for a way. Java's driver always has its socketTimeout.
func manualsLimits(w way) string {
	driver := "psycopg, psycopg 2"
	switch {
	case w.isJava(), w.isService():
		return ""
	case w.library == "mysql":
		driver = "go-sql-driver"
	case w.isGo():
		driver = "pgx"
	case w.isMySQLOrMariaDB():
		driver = "those of MySQL and MariaDB"
	case w.uses("asyncpg", "sqlalchemy-async"):
		driver = "asyncpg"
	case w.uses("pg8000"):
		driver = "pg8000"
	}
	page := string(must(os.ReadFile("../../../docs/reference/databases.md")))
	return regexp.MustCompile("[|] " + driver + " [|] `?([^`|]+)").FindStringSubmatch(page)[1]
}

func waitsForItsConnect(c *cell, s *outageSite) {
	c.start(c.name, "")
	c.fillPool()
	s.losePrimary(func() { c.send(c.name, c.owe(books)) })
	c.goesOn()
}

func getsThroughABusyPooler(c *cell, s *outageSite) {
	c.start(c.name, "")
	c.fillPool()
	defer s.crowdPooler()()
	c.send(c.name, c.owe(books))
	within(c.t, busyLimit, "the payment is booked", func() bool { return len(c.booked()) >= len(c.owed) || c.dead() > 0 })
}

// outageServers are the database servers of a test with many cells at once.
type outageServers struct {
	postgres func() *localcluster.Postgres
}

func newOutageServers(t *testing.T) outageServers {
	cluster.NeedSetup(t, "/usr/lib/postgresql")
	return outageServers{sync.OnceValue(func() *localcluster.Postgres {
		p := startPostgres("max_connections=700")
		t.Cleanup(func() { check(p.Close()) })
		return p
	})}
}

// outageSite is a database of one cell, which its programs reach through a network.
type outageSite struct {
	t       *testing.T
	db      database
	network *network
	pooled  string // the URL of a PgBouncer that the programs use, or empty
	// noPrimary is the path of a file. While that exists, a driver's own connect adds a byte to it, and fails.
	noPrimary string
}

func (servers outageServers) newSite(t *testing.T, kind, row string) *outageSite {
	var db database
	switch name := newName(); {
	case kind == "postgres":
		server := servers.postgres().URL
		createDatabase(source{"pgx", server}, name)
		db = openDatabase(t, source{"pgx", strings.Replace(server, "/postgres?", "/"+name+"?", 1)})
	case kind == "mariadb" && row == "read-only": // the setting is for the whole server
		server, stop := startMariaDB()
		t.Cleanup(func() { check(stop()) })
		createDatabase(source{"mysql", server}, name)
		db = openDatabase(t, source{"mysql", server + name})
	case kind == "mariadb":
		db = newDatabase(t, "mysql")
	default:
		db = newDatabase(t, kind)
	}
	db.SetMaxOpenConns(1) // the test's connection keeps its settings
	s := &outageSite{t: t, noPrimary: t.TempDir() + "/no-primary"}
	s.network, s.db = newNetwork(t, db)
	if row == busyPooler {
		cluster.NeedSetup(t, pgbouncer)
		s.pooled = startPgBouncer(t, db.DSN)
	}
	return s
}

// busyLimit allows for the time in which a program takes a busy pooler for silent, and for a few waits there.
const busyLimit = 5 * time.Minute

// crowdPooler keeps so many clients in the pooler's queue that each transaction waits for 35 to 40 s, until leave.
func (s *outageSite) crowdPooler() (leave func()) {
	crowd := s.db.reopen(s.t, s.pooled+"&default_query_exec_mode=exec")
	ctx, cancel := context.WithCancel(s.t.Context())
	var clients []*sql.Conn // the pool would ping them between statements, which drains the queue
	for range 8 * poolerSize {
		clients = append(clients, must(crowd.Conn(ctx)))
	}
	var running sync.WaitGroup
	for _, client := range clients {
		running.Go(func() {
			defer func() { _ = client.Close() }() // a cancelled statement may have closed it
			for ctx.Err() == nil {
				if _, err := client.ExecContext(ctx, "SELECT pg_sleep(5)"); err != nil && ctx.Err() == nil {
					s.t.Error(err)
					return
				}
			}
		})
	}
	until("the crowd fills the pooler", func() bool {
		const sleeping = "pg_stat_activity WHERE datname = current_database() AND wait_event = 'PgSleep'"
		return s.db.count(sleeping) == poolerSize
	})
	return func() {
		cancel()
		running.Wait()
	}
}

// setReadOnly decides whether later connections can write.
func (s *outageSite) setReadOnly(on bool) {
	value := map[bool]string{true: "on", false: "off"}[on]
	if s.db.source.Driver == "mysql" {
		must(s.db.Exec("SET GLOBAL tx_read_only = " + value))
		return
	}
	name := must(url.Parse(s.db.DSN)).Path[1:]
	must(s.db.Exec("ALTER DATABASE " + name + " SET default_transaction_read_only = " + value))
}

// losePrimary closes all connections, calls addWork, and returns when the program has failed to connect three times.
func (s *outageSite) losePrimary(addWork func()) {
	check(os.WriteFile(s.noPrimary, nil, 0o600))
	s.network.cut()
	addWork()
	inTime(s.t, "the program's connect has failed three times", func() bool {
		return must(os.Stat(s.noPrimary)).Size() >= 3
	})
	check(os.Remove(s.noPrimary))
}
