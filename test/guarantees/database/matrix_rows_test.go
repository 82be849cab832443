package database

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/oncemq/oncemq/oncesql"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

var matrixRows = []matrixRow{
	{name: "attempt", play: knowsItsAttempt, isFast: true},
	{name: "limit-signals", play: isSignalledAtItsLimit},
	{name: "limit-hanging", play: runsOnceAtATime},
	{name: "limit-statement", play: endsAWaitingStatement, lack: needsServer},
	{name: "limit-many-statements", play: countsManyShortStatements},
	{name: "long-statement", play: cutsNoAllowedStatement, lack: needsServer},
	{name: "vanished-host", play: outlivesAVanishedHost, lack: needsServer},
	{name: "silent-connection", play: outlivesASilentConnection, lack: needsServer},
	{name: "stop-signals", play: isSignalledAfterTheGrace},
	{name: "stop-waits", play: finishesWithinTheGrace},
	{name: "lost-broker", play: commitsWithoutItsBroker},
	{name: "settle-timeout", play: outlastsTheSettleTimeout},
	{name: "dead-connections", play: lendsNoDeadConnection, lack: needsServer},
	{name: "idle-connections", play: givesIdleConnectionsBack, lack: needsOwnPool},
	{name: "large-pool", play: growsItsPool, lack: needsOwnPool},
	{name: "pooler", play: worksBehindAPooler, lack: both(needsOwnPool, needsPostgres)},
	{name: "pooler-limit", play: endsAStatementBehindAPooler, lack: both(needsOwnPool, needsPostgres)},
	{name: "first-sends", play: sendsOnTheCallersConnection, lack: needsPassedPool},
	{name: "send-before-tables", play: sendsBeforeTheTablesExist, lack: needsPassedPool},
	{name: "restart", play: startsAgainBesideOtherTables, lack: needsPostgres},
	{name: "start-together", play: startsTogether},
	{name: "health-table", play: isUnhealthyWithoutTheOutbox, isFast: true},
	{name: "health-grant", play: isUnhealthyWithoutTheRight, lack: needsUsers},
	{name: "health-read-only", play: isUnhealthyOnAReadOnlyServer, lack: needsUsers},
	{name: "isolation", play: choosesItsIsolation, lack: needsServer, isFast: true},
	{name: "fan-out", play: fansOutBesideOthers, lack: needsServer},
	{name: "deliver", play: deliversWithoutABroker, isFast: true},
}

func lackIf(lacks bool, reason string) string {
	if lacks {
		return reason
	}
	return ""
}

func needsServer(w matrixWay) string {
	return lackIf(w.database == "sqlite", "SQLite has no server, and one writer at a time.")
}

func needsPostgres(w matrixWay) string {
	return lackIf(w.database != "postgres", "Only PostgreSQL has a pooler, and a schema for the service.")
}

func needsUsers(w matrixWay) string {
	return cmp.Or(needsServer(w), lackIf(w.database == "mariadb", "The tests' MariaDB has no users; MySQL stands in."))
}

func needsOwnPool(w matrixWay) string {
	return cmp.Or(needsServer(w), lackIf(!w.isURL, "The service changes no setting of a pool that it is given."))
}

func needsPassedPool(w matrixWay) string {
	return lackIf(w.isURL, "With a URL, the program has no pool of its own.")
}

func both(a, b func(matrixWay) string) func(matrixWay) string {
	return func(w matrixWay) string { return cmp.Or(a(w), b(w)) }
}

const (
	lockAccount = "UPDATE accounts SET cents = cents + 1 WHERE id = 1"
	addsRow     = "sql INSERT INTO done VALUES (1)"
	locks       = "sql " + lockAccount
)

func steps(all ...string) []string { return all }

func (c *matrixCell) sleep(seconds float64) string {
	formats := map[string]string{"postgres": "SELECT pg_sleep(%v)", "sqlite": "SELECT %v"}
	return fmt.Sprintf(cmp.Or(formats[c.way.database], "SELECT SLEEP(%v)"), seconds)
}

func (c *matrixCell) outbox() string {
	if c.way.database == "postgres" {
		return "oncemq.outbox"
	}
	return "oncemq_outbox"
}

// failOnce makes a dead letter of a message's first counted failure.
func (c *matrixCell) failOnce() { c.b.setPolicy(c.queue, map[string]any{"max-failures": 1}) }

// wantUnlocked waits for the account's lock, for less than the statements of the rows take.
func (c *matrixCell) wantUnlocked() {
	c.Helper()
	ctx, cancel := context.WithTimeout(c.Context(), 45*time.Second)
	defer cancel()
	_, err := c.db.ExecContext(ctx, lockAccount)
	want(c, "the wait for the handler's lock", err, nil)
}

// createTables runs a service's DDL, as a migration does.
func (c *matrixCell) createTables() {
	kinds := map[string]oncesql.Database{"postgres": oncesql.PostgreSQL, "mysql9": oncesql.MySQL}
	service := must(oncesql.NewService("matrix", noBroker, c.db.DB, nil))
	ddl := must(service.DDL(cmp.Or(kinds[c.way.database], oncesql.Database(c.way.database))))
	check(statements(ddl...)(c.Context(), c.db))
}

// migrate creates the tables, and gives the probes a user with only the manual's grants. It returns that user's name.
func (c *matrixCell) migrate() string {
	c.createTables()
	user, tables := newName(), steps("done", "oncemq.inbox", "oncemq.outbox")
	if c.way.database == "postgres" {
		must(c.db.Exec("CREATE USER " + user + " PASSWORD 'secret'; GRANT USAGE ON SCHEMA oncemq TO " + user))
		c.url.User = url.UserPassword(user, "secret")
	} else {
		must(c.db.Exec("CREATE USER " + user))
		c.url.User, tables = url.User(user), steps("done", "oncemq_inbox", "oncemq_outbox", "oncemq_outbox_locks")
	}
	for _, table := range tables {
		must(c.db.Exec("GRANT SELECT, INSERT, UPDATE, DELETE ON " + table + " TO " + user))
	}
	return user
}

func knowsItsAttempt(c *matrixCell) {
	p := c.startProbe(probeConfig{})
	id := c.send(script{steps(addsRow, "fail"), steps(addsRow)})
	c.awaitEnd(1, 0)
	for i, began := range p.events("began", 2) {
		want(c, "the attempt and its message", fmt.Sprint(began.Attempt, " ", began.Message), fmt.Sprint(i+1, " ", id))
	}
	c.send(script{steps("sql SELECT * FROM missing"), steps(addsRow)}) // the number also grows without a failure
	c.awaitEnd(2, 0)
}

func isSignalledAtItsLimit(c *matrixCell) {
	c.failOnce()
	p := c.startProbe(probeConfig{Timeout: 3})
	c.send(script{Steps: steps(addsRow, "signal")})
	p.events("signalled", 1)
	c.awaitEnd(0, 1)
}

func runsOnceAtATime(c *matrixCell) {
	p := c.startProbe(probeConfig{Timeout: 3, Concurrency: 2})
	c.send(script{steps(addsRow, locks, "say locked", "hang"), steps(addsRow)})
	p.events("locked", 1)
	c.wantUnlocked()
	cluster.Hold(4 * time.Second)
	want(c, "calls while the first hangs", len(p.events("began", 1)), 1)
	p.do("release")
	c.awaitEnd(1, 0)
	want(c, "the account, without the handler's work", c.db.count("accounts WHERE cents = 1"), 1)
}

func endsAWaitingStatement(c *matrixCell) {
	c.failOnce()
	must(c.db.Exec("INSERT INTO accounts VALUES (2, 0)"))
	const lockOther = "UPDATE accounts SET cents = 1 WHERE id = 2"
	other := must(c.db.Begin())
	defer func() { check(other.Rollback()) }()
	must(other.Exec(lockOther))
	p := c.startProbe(probeConfig{Timeout: 5})
	c.send(script{steps(addsRow, locks, "say locked", "sql "+lockOther), steps(addsRow)})
	p.events("locked", 1)
	c.wantUnlocked()
	c.awaitEnd(1, 0)
}

func countsManyShortStatements(c *matrixCell) {
	c.failOnce()
	c.startProbe(probeConfig{Timeout: 3})
	c.send(script{steps(addsRow, "repeat "+c.sleep(0.05)), steps(addsRow)})
	c.awaitEnd(0, 1)
}

func cutsNoAllowedStatement(c *matrixCell) {
	p := c.startProbe(probeConfig{Timeout: 100})
	c.send(script{steps("sql "+c.sleep(36), addsRow), steps("reject")})
	c.awaitEnd(1, 0)
	want(c, "calls", len(p.events("began", 1)), 1)
}

func outlivesAVanishedHost(c *matrixCell) {
	c.failOnce()
	p := c.startProbe(probeConfig{Timeout: 10})
	work := steps(addsRow, "send "+c.queue+".out g")
	c.send(script{append(steps("say waiting", "hang"), work...), work})
	p.events("waiting", 1)
	c.network.vanish()
	p.do("release")
	for range 4 {
		c.send(script{Steps: work})
	}
	c.awaitEnd(5, 0)
	c.await("the relay has sent all", func() bool { return c.b.depth(c.queue+".out") == 5 })
}

// The server never learns that the service has given the connection up, and the redelivery needs the session's locks.
func outlivesASilentConnection(c *matrixCell) {
	c.failOnce()
	p := c.startProbe(probeConfig{Timeout: 10, NoRelay: true})
	c.send(script{steps(addsRow, locks, "say locked", "hang", addsRow), steps(addsRow, locks)})
	p.events("locked", 1)
	c.network.silence()
	p.do("release")
	c.awaitEnd(1, 0)
}

func isSignalledAfterTheGrace(c *matrixCell) {
	c.failOnce()
	p := c.startProbe(probeConfig{Timeout: 600, Grace: 0.5})
	c.send(script{steps(addsRow, "say working", "signal"), steps(addsRow)})
	p.events("working", 1)
	p.do("stop")
	p.events("signalled", 1)
	want(c, "rows of the interrupted handler", c.db.count("done"), 0)
	c.startProbe(probeConfig{})
	c.awaitEnd(1, 0)
}

func finishesWithinTheGrace(c *matrixCell) {
	p := c.startProbe(probeConfig{Timeout: 600, Grace: 600})
	c.send(script{Steps: steps(addsRow, "say working", "hang", addsRow)})
	p.events("working", 1)
	stopped := p.begin("stop")
	cluster.Hold(16 * time.Second) // longer than a whole stop with the default grace
	p.do("release")
	stopped()
	c.awaitEnd(2, 0)
}

func commitsWithoutItsBroker(c *matrixCell) {
	c.b = newBroker(c)
	c.failOnce()
	p := c.startProbe(probeConfig{Timeout: 600})
	c.send(script{steps(addsRow, "say working", "hang", addsRow), steps("reject")})
	p.events("working", 1)
	c.b.Nodes[0].Kill()
	check(c.b.Nodes[0].Start())
	cluster.Hold(5 * time.Second) // for the redelivery
	p.do("release")
	c.awaitEnd(2, 0)
	want(c, "calls", len(p.events("began", 1)), 1)
}

// The settle-timeout itself counts one failure. The redeliveries must add none while the work can still commit.
func outlastsTheSettleTimeout(c *matrixCell) {
	c.b.setPolicy(c.queue, map[string]any{"max-failures": 2, "settle-timeout": 2000})
	p := c.startProbe(probeConfig{Timeout: 600, Concurrency: 2})
	c.send(script{steps(addsRow, "say working", "hang", addsRow), steps("reject")})
	p.events("working", 1)
	cluster.Hold(7 * time.Second)
	c.b.setPolicy(c.queue, map[string]any{"max-failures": 2}) // on a busy machine, even the inbox's skip could exceed it
	p.do("release")
	c.awaitEnd(2, 0)
	want(c, "calls", len(p.events("began", 1)), 1)
}

// fillPool runs n transactions at once.
func (p *probe) fillPool(n int) {
	var all []func() probeResult
	for range n {
		all = append(all, p.begin("transaction", "say open", "hang"))
	}
	p.events("open", n)
	p.do("release")
	for _, succeeds := range all {
		succeeds()
	}
}

func lendsNoDeadConnection(c *matrixCell) {
	p := c.newProbe(probeConfig{NoRelay: true})
	p.fillPool(3)
	c.network.cut()
	for range 3 {
		p.do("transaction", addsRow, "send out g")
	}
	want(c, "rows", c.db.count("done"), 3)
}

func givesIdleConnectionsBack(c *matrixCell) {
	c.startProbe(probeConfig{}).fillPool(10)
	c.await("only the relay's connections are left", func() bool { return c.network.open() <= 2 })
}

func growsItsPool(c *matrixCell) {
	const handlers = 24
	p := c.startProbe(probeConfig{Timeout: 600, Concurrency: handlers})
	for range handlers {
		c.send(script{Steps: steps(addsRow, "say working", "hang")})
	}
	p.events("working", handlers)
	p.do("transaction", "send out g")
	p.do("release")
	c.awaitEnd(handlers, 0)
}

func worksBehindAPooler(c *matrixCell) {
	cluster.NeedSetup(c, pgbouncer)
	c.failOnce()
	p := c.startProbe(probeConfig{Database: startPgBouncer(c.T, c.db.DSN)})
	const rounds = 20
	work := steps(addsRow, "send "+c.queue+".out g")
	var all []func() probeResult
	for range rounds {
		c.send(script{Steps: work})
		all = append(all, p.begin("transaction", work...))
	}
	for _, succeeds := range all {
		succeeds()
	}
	c.awaitEnd(2*rounds, 0)
	want(c, "calls", len(p.events("began", rounds)), rounds)
	c.await("the relay has sent all", func() bool { return c.b.depth(c.queue+".out") == 2*rounds })
}

func endsAStatementBehindAPooler(c *matrixCell) {
	cluster.NeedSetup(c, pgbouncer)
	p := c.newProbe(probeConfig{Database: startPgBouncer(c.T, c.db.DSN), Timeout: 5})
	want(c, "the transaction fails", p.fails("transaction", locks, "say locked", "sql "+c.sleep(100)), true)
	p.events("locked", 1)
	c.wantUnlocked()
}

func sendsOnTheCallersConnection(c *matrixCell) {
	c.createTables()
	size := 2
	if c.way.database == "sqlite" {
		size = 1
	}
	p := c.newProbe(probeConfig{PoolSize: size, NoRelay: true})
	var all []func() probeResult
	for range size {
		all = append(all, p.begin("own", addsRow, "say open", "hang", "send out g"))
	}
	p.events("open", size)
	p.do("release")
	for _, succeeds := range all {
		succeeds()
	}
	want(c, "messages", c.db.count(c.outbox()), size)
}

func sendsBeforeTheTablesExist(c *matrixCell) {
	p := c.newProbe(probeConfig{})
	first := p.ask(probeCommand{Do: "own", Steps: steps(addsRow, "send out g", "send out g", "say sent", "fail")})()
	c.Log("the first transaction fails with: " + first.Error)
	p.events("sent", 1)
	want(c, "its rows", c.db.count("done"), 0)
	p.do("own", addsRow, "send out g")
	want(c, "rows and messages", fmt.Sprint(c.db.count("done"), c.db.count(c.outbox())), "1 1")
}

func startsAgainBesideOtherTables(c *matrixCell) {
	c.migrate()
	config := probeConfig{NoCreateTables: true, CleanAfter: 0.001}
	p := c.startProbe(config)
	c.send(script{Steps: steps(addsRow)})
	c.awaitEnd(1, 0)
	c.await("the inbox is cleaned", func() bool { return c.db.count(handledRows) == 0 })
	p.do("stop")
	check((&oncesql.Inbox{DB: c.db.DB}).CreateTable(c.Context()))
	check((&oncesql.Outbox{DB: c.db.DB}).CreateTable(c.Context()))
	c.startProbe(config).do("stop")
	c.startProbe(probeConfig{})
}

func startsTogether(c *matrixCell) {
	if c.way.database == "postgres" {
		must(c.db.Exec("ALTER DATABASE " + c.queue + " SET default_transaction_isolation = serializable"))
	}
	var probes []*probe
	for range 5 {
		probes = append(probes, c.newProbe(probeConfig{}))
	}
	for _, p := range probes {
		p.do("release") // its process is up
	}
	var all []func() probeResult
	for _, p := range probes {
		all = append(all, p.begin("start"))
	}
	for _, succeeds := range all {
		succeeds()
	}
	probes[0].do("transaction", "send "+c.queue+".out g")
	c.await("a relay has sent it", func() bool { return c.b.depth(c.queue+".out") == 1 })
}

// wantHealth checks that the health check agrees with a transaction that sends.
func (p *probe) wantHealth(healthy bool) {
	p.cell.Helper()
	want(p.cell, "the health of the database", p.do("health").Database, healthy)
	want(p.cell, "a transaction that sends commits", !p.fails("transaction", "send out g"), healthy)
}

func isUnhealthyWithoutTheOutbox(c *matrixCell) {
	p := c.newProbe(probeConfig{NoRelay: true})
	p.do("start")
	p.wantHealth(true)
	want(c, "rows, of which none is the health check's", c.db.count(c.outbox()), 1)
	must(c.db.Exec("DROP TABLE " + c.outbox()))
	p.wantHealth(false)
}

func isUnhealthyWithoutTheRight(c *matrixCell) {
	user := c.migrate()
	p := c.startProbe(probeConfig{NoRelay: true, NoCreateTables: true})
	p.wantHealth(true)
	if c.way.database != "postgres" {
		must(c.db.Exec("REVOKE UPDATE ON oncemq_outbox_locks FROM " + user))
		p.wantHealth(false)
		must(c.db.Exec("GRANT UPDATE ON oncemq_outbox_locks TO " + user))
	}
	must(c.db.Exec("REVOKE INSERT ON " + c.outbox() + " FROM " + user))
	p.wantHealth(false)
}

func isUnhealthyOnAReadOnlyServer(c *matrixCell) {
	setReadOnly := "ALTER DATABASE " + c.queue + " SET default_transaction_read_only = on"
	if c.way.database != "postgres" {
		server := startMySQL(c.way.database)
		c.Cleanup(func() { check(server.Close()) })
		createDatabase(source{"mysql", server.dsn}, c.queue)
		c.use(openDatabase(c, source{"mysql", server.dsn + c.queue}))
		setReadOnly = "SET GLOBAL read_only = ON"
	}
	c.migrate()
	p := c.startProbe(probeConfig{NoRelay: true, NoCreateTables: true})
	p.wantHealth(true)
	must(c.db.Exec(setReadOnly))
	c.network.cut()
	for range 3 { // the first checks may only meet closed connections
		p.wantHealth(false)
	}
}

// At SERIALIZABLE, a plain read takes a lock in both kinds of server.
func choosesItsIsolation(c *matrixCell) {
	hasReadLock := func() bool {
		if c.way.database == "postgres" {
			return c.db.count("pg_locks JOIN pg_database d ON d.oid = database WHERE mode = 'SIReadLock' "+
				"AND datname = current_database() AND relation = CAST('accounts' AS regclass)") > 0
		}
		return c.db.QueryRow("SELECT id FROM accounts FOR UPDATE NOWAIT").Scan(new(int)) != nil
	}
	reads := steps("sql SELECT * FROM accounts", "say read", "hang", addsRow)
	plain := c.newProbe(probeConfig{NoRelay: true})
	first := plain.begin("transaction", reads...)
	plain.events("read", 1)
	want(c, "the default level is serializable", hasReadLock(), false)
	second := plain.ask(probeCommand{Do: "transaction", Steps: reads, Isolation: "serializable"})
	plain.events("read", 2)
	want(c, "the transaction is serializable", hasReadLock(), true)
	plain.do("release")
	first()
	want(c, "its error", second().Error, "")

	c.await("its lock is gone", func() bool { return !hasReadLock() })
	p := c.startProbe(probeConfig{NoRelay: true, Isolation: "serializable"})
	c.send(script{Steps: reads})
	p.events("read", 1)
	want(c, "the handler is serializable", hasReadLock(), true)
	p.do("release")
	c.awaitEnd(3, 0)
}

func fansOutBesideOthers(c *matrixCell) {
	p := c.newProbe(probeConfig{Timeout: 600, NoRelay: true})
	large := p.begin("transaction", "fan payouts 1200", "say sent", "hang")
	p.events("sent", 1)
	p.do("transaction", "send orders g")
	p.do("release")
	large()
	want(c, "messages", c.db.count(c.outbox()), 1201)
}

func deliversWithoutABroker(c *matrixCell) {
	p := c.newProbe(probeConfig{})
	for _, x := range []struct{ last, want string }{
		{"fail", "failed "}, {"reject", "rejected "}, {"sql SELECT * FROM missing", "retry "}, {"send b g", "committed a b"},
	} {
		result := p.do("deliver", addsRow, "send a g", x.last)
		want(c, "the result after "+x.last, result.Outcome+" "+strings.Join(result.Sent, " "), x.want)
	}
	undone := p.do("deliver", "sql SAVEPOINT s", "send a g", "sql ROLLBACK TO SAVEPOINT s", "send b g")
	want(c, "the sends after a savepoint", strings.Join(undone.Sent, " "), "b")
	want(c, "rows and messages", fmt.Sprint(c.db.count("done"), c.db.count(c.outbox())), "1 0")
}
