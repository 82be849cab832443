package database

import (
	"database/sql"
	"os"
	"os/user"
	"regexp"
	"strings"
	"sync"

	"github.com/oncemq/oncemq/oncesql"
)

// restart starts a new worker, behind a pooler of its own if the way has one, because a plain SET spoils that.
func (c *cell) restart() {
	c.stop()
	if c.site.pooled != "" {
		c.site = &site{db: c.site.db, pooled: startPgBouncer(c.t, c.site.db.DSN)}
	}
	c.start(c.name, "")
}

// use returns the step that makes a schema the session's.
func (c *cell) use(schema string) string {
	if c.way.isMySQLOrMariaDB() {
		return "run USE " + schema
	}
	return "run SET search_path = " + schema
}

// homeSchema returns the schema that has the site's tables.
func (c *cell) homeSchema() string {
	home := "public"
	if c.way.isMySQLOrMariaDB() {
		check(c.site.db.QueryRow("SELECT DATABASE()").Scan(&home))
	}
	return home
}

func leavesItsSchema(then ...string) func(*cell) {
	return func(c *cell) {
		hidesTheTable(c, append(attempt{"book", c.use("information_schema")}, then...))
	}
}

func findsAnotherTable(c *cell) {
	c.createTenant(c.name)
	hidesTheTable(c, attempt{"book", c.use(c.name)})
	want(c.t, "a payment has waited", c.waited, false)
}

// mariadbWithRoles is a server whose users have all their rights from a default role.
var mariadbWithRoles = sync.OnceValue(func() string {
	dsn, stop := startMariaDB()
	atEnd(stop)
	tables := regexp.MustCompile(`(?m)^CREATE TABLE IF NOT EXISTS (db|\w+_priv|roles_mapping|servers) .*`)
	script := tables.FindAllString(string(must(os.ReadFile("/usr/share/mysql/mysql_system_tables.sql"))), -1)
	run := func(dsn, text string) {
		db := must(sql.Open("mysql", dsn+"mysql?multiStatements=true"))
		must(db.Exec(text))
		check(db.Close())
	}
	run(dsn, strings.Join(script, "\n")+
		"FLUSH PRIVILEGES; CREATE USER boss@localhost; GRANT ALL ON *.* TO boss@localhost WITH GRANT OPTION")
	boss := strings.Replace(dsn, "root", "boss", 1)
	run(boss, "CREATE ROLE worker; GRANT ALL ON *.* TO worker WITH GRANT OPTION")
	for _, name := range []string{"root", must(user.Current()).Username} {
		const create = "CREATE USER IF NOT EXISTS {u}; GRANT worker TO {u}; SET DEFAULT ROLE worker FOR {u}"
		run(boss, strings.ReplaceAll(create, "{u}", "'"+name+"'@localhost"))
	}
	return dsn
})

func leavesItsRole(c *cell) {
	if c.way.database != "mariadb" {
		hidesTheTable(c, attempt{"book", "run SET ROLE pg_monitor"})
		return
	}
	c.limitFailures(1)
	must(c.site.db.reopen(c.t, mariadbWithRoles()).Exec("CREATE DATABASE " + c.name))
	c.site = &site{db: c.site.db.reopen(c.t, mariadbWithRoles()+c.name)}
	must(c.site.db.Exec("CREATE TABLE bookings (seq SERIAL, account VARCHAR(20), n INT)"))
	check((&oncesql.Inbox{DB: c.site.db.DB}).CreateTable(c.ctx))
	must(c.site.db.Exec("CREATE ROLE " + c.name + " WITH ADMIN root@localhost"))
	must(c.site.db.Exec("GRANT " + c.name + " TO '" + must(user.Current()).Username + "'@localhost"))
	c.start(c.name, "")
	c.waited = c.waits(attempt{"book", "run SET ROLE " + c.name})
	must(c.site.db.Exec("GRANT ALL ON *.* TO " + c.name))
	c.restart()
}

// waits sends a payment, and reports whether it is still not booked after three attempts.
func (c *cell) waits(steps attempt) bool {
	tried := c.name + "-" + newName()
	c.send(c.name, c.owe(steps, steps, steps, attempt{"skip", "then", "send-alone " + tried, "later"}, steps))
	isBooked := func() bool { return c.bookings()[len(c.owed)] > 0 }
	c.await("the payment is booked or has waited", func() bool { return isBooked() || c.depth(tried) > 0 })
	return !isBooked()
}

// hidesTheTable expects the next payment to wait for a restart, unless its connection is reset or replaced.
func hidesTheTable(c *cell, steps attempt) {
	c.limitFailures(1)
	c.restart()
	c.send(c.name, c.owe(steps))
	if steps[len(steps)-1] == "reject" {
		c.owed[1] = 0
		c.deadLetters = 1
	}
	c.settle()
	for range 3 { // as many as a pool has connections
		c.waited = c.waited || c.waits(books)
	}
	if c.waited && c.way.reconnects() {
		c.t.Error("the inbox has not replaced its connection")
	}
	c.restart()
}

func inheritsASession(c *cell) {
	c.limitFailures(1)
	for _, set := range []string{"SET search_path = information_schema", "SET ROLE pg_monitor"} {
		c.restart()
		other := must(sql.Open("pgx", c.site.pooled))
		sessions := []*sql.Tx{must(other.Begin()), must(other.Begin()), must(other.Begin())} // all that the pooler has
		for _, tx := range sessions {
			must(tx.Exec(set))
			check(tx.Commit())
		}
		check(other.Close())
		c.waited = c.waits(books)
		want(c.t, "the payment waits after "+set, c.waited, true)
		c.restart()
		c.settle()
	}
}

func namesItsSchema(c *cell) {
	home := c.homeSchema()
	c.table = home + "." + c.name
	outlastsItsTable(c, attempt{c.use(home), "book", c.use("information_schema")})
}

func extendsItsPath(c *cell) {
	c.table = c.name
	outlastsItsTable(c, attempt{c.use("information_schema, public"), "book"})
}

// outlastsItsTable takes the inbox's table away for two attempts.
func outlastsItsTable(c *cell, steps attempt) {
	check((&oncesql.Inbox{DB: c.site.db.DB, Table: c.table}).CreateTable(c.ctx))
	c.limitFailures(1)
	c.restart()
	for range 3 {
		c.send(c.name, c.owe(steps))
	}
	c.settle()
	must(c.site.db.Exec("ALTER TABLE " + c.name + " RENAME TO " + c.name + "_away"))
	c.send(c.name, c.owe(steps, steps, attempt{"skip", "then", "reject"}))
	c.owed[len(c.owed)] = 0
	c.deadLetters = 1
	c.settle()
	must(c.site.db.Exec("ALTER TABLE " + c.name + "_away RENAME TO " + c.name))
	c.send(c.name, c.owe(steps))
	c.settle()
	c.restart()
}
