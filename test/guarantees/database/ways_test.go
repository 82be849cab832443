package database

import (
	"cmp"
	"slices"
	"strings"
)

// way is a column of the table: a library on a database.
type way struct {
	// library is a driver of database/sql, jdbc, or a name from libraries.py. A tracer may follow after a plus.
	library string
	// database is one of databases.
	database string
}

var databases = []string{"postgres", "pgbouncer", "mariadb", "mysql8", "mysql9", "sqlite"}

func (w way) String() string { return strings.ReplaceAll(w.library, "/", ":") + "@" + w.database }

// uses reports whether the library is one of these, in any variant and with any tracer.
func (w way) uses(names ...string) bool {
	untraced, _, _ := strings.Cut(w.library, "+")
	name, _, _ := strings.Cut(untraced, "/")
	return slices.Contains(names, name)
}

func (w way) tracer() string {
	_, tracer, _ := strings.Cut(w.library, "+")
	return tracer
}

func (w way) isGo() bool { return w.uses("pgx", "mysql", "sqlite") }

func (w way) isJava() bool { return w.uses("jdbc") }

// isNode holds for the libraries of libraries.js, which play only the rows of failover_test.go, and of services.js.
func (w way) isNode() bool { return w.uses("node") }

func (w way) isPython() bool { return !w.isGo() && !w.isJava() && !w.isNode() }

func (w way) isMySQLOrMariaDB() bool { return w.database == "mariadb" || mysqld[w.database] != "" }

// reconnects reports whether each worker has a connection to the server that no pool or pooler keeps after an error.
func (w way) reconnects() bool {
	return w.isPython() && !w.uses("sqlalchemy", "sqlalchemy-async") && ownConnections(w) == ""
}

// libraries lists the databases of each library.
var libraries = []struct{ name, databases string }{
	{"pgx", "postgres pgbouncer"},
	{"pgx/pgxpool", "postgres"},
	{"pgx+otel", "postgres"},
	{"mysql", "mariadb mysql8 mysql9"},
	{"mysql+otel", "mariadb"},
	{"sqlite", "sqlite"},
	{"jdbc", "postgres pgbouncer mariadb mysql8 mysql9"},
	{"psycopg", "postgres pgbouncer"},
	{"psycopg/autocommit", "postgres"},
	{"psycopg/connection", "postgres pgbouncer"},
	{"psycopg/getconn", "postgres"},
	{"psycopg/dict-row", "postgres"},
	{"psycopg/queue-pool", "postgres"},
	{"psycopg+otel", "postgres"},
	{"psycopg2", "postgres pgbouncer"},
	{"psycopg2/getconn", "postgres"},
	{"psycopg2/dict-cursor", "postgres pgbouncer"},
	{"psycopg2/dict-row", "postgres"},
	{"psycopg2+otel", "postgres"},
	{"pymysql", "mariadb mysql8 mysql9"},
	{"pymysql/autocommit", "mariadb mysql9"},
	{"pymysql/dict-row", "mariadb"},
	{"pymysql+otel", "mariadb"},
	{"mysqlclient", "mariadb mysql8"},
	{"mysql-connector", "mariadb mysql9"},
	{"mysql-connector/pool", "mariadb"},
	{"mariadb", "mariadb"},
	{"pg8000", "postgres"},
	{"sqlite3", "sqlite"},
	{"sqlite3/autocommit", "sqlite"},
	{"sqlite3/dict-row", "sqlite"},
	{"sqlite3+otel", "sqlite"},
	{"sqlalchemy", "postgres pgbouncer mariadb mysql9 sqlite"},
	{"sqlalchemy/sessionmaker.begin", "postgres"},
	{"sqlalchemy/engine.begin", "postgres"},
	{"sqlalchemy/engine.connect", "postgres"},
	{"sqlalchemy+sentry", "postgres"},
	{"django", "postgres pgbouncer mariadb mysql8 sqlite"},
	{"django/pool", "postgres"},
	{"django+otel", "postgres"},
	{"django+sentry", "postgres"},
	{"psycopg-async", "postgres"},
	{"psycopg-async/connection", "postgres pgbouncer"},
	{"psycopg-async/getconn", "postgres"},
	{"asyncpg", "postgres"},
	{"asyncpg/acquire", "postgres pgbouncer"},
	{"asyncpg+otel", "postgres"},
	{"asyncpg+sentry", "postgres"},
	{"sqlalchemy-async", "postgres pgbouncer sqlite"},
	{"sqlalchemy-async/sessionmaker.begin", "postgres"},
	{"sqlalchemy-async/engine.begin", "postgres"},
}

func allWays() (ways []way) {
	for _, l := range libraries {
		for database := range strings.FieldsSeq(l.databases) {
			ways = append(ways, way{l.name, database})
		}
	}
	return ways
}

// The fast form runs all rows in these ways, and the essential rows in those.
var (
	wholeWays     = []way{{"sqlite", "sqlite"}}
	essentialWays = []way{
		{"psycopg", "pgbouncer"}, {"jdbc", "pgbouncer"}, {"mysql", "mariadb"}, {"pymysql", "mariadb"}, {"jdbc", "mariadb"},
	}
)

// The long form runs all rows in these ways, and the basic rows in all others. A nightly run has every cell.
var (
	longWays = []way{
		{"pgx", "postgres"},
		{"pgx", "pgbouncer"},
		{"mysql", "mariadb"},
		{"mysql", "mysql8"},
		{"sqlite", "sqlite"},
		{"jdbc", "postgres"},
		{"jdbc", "pgbouncer"},
		{"jdbc", "mariadb"},
		{"jdbc", "mysql8"},
		{"psycopg", "postgres"},
		{"pymysql", "mysql9"},
		{"sqlite3", "sqlite"},
		{"sqlalchemy", "mariadb"},
		{"django", "pgbouncer"},
		{"asyncpg/acquire", "postgres"},
	}
	basicRows = []string{"redelivery", "swallowed", "commit-close", "rollback-retry", "lost-connection", "successor"}
)

// A lack returns why a way cannot play a scenario, or "" if it can.
type lack func(way) string

// beyondJava has the rows that Java's inbox leaves to the program, by their reason.
var beyondJava = map[string]string{
	"Java's inbox watches no statements: the program owns the transaction, and must end it properly.": `swallowed
		commit-close close with with-outage with-failure commit-fail rollback-return rollback-commit
		rollback-commit-raise raw-rollback raw-rollback-error rollback-string rollback-chain rollback-retry
		rollback-kill raw-rollback-kill routine-rollback routine-kill wildcard-blocked`,
	"Java's inbox watches no sends, and changes no IDs.": `send-back send-back-later put-off-onward lost-send
		shared-onward dead-letter-onward send-to-retry split wildcard-onward routes-onward answers-repeat`,
}

// lackOf returns why a way cannot play the scenario, or "" if it can.
func (s scenario) lackOf(w way) string {
	for reason, rows := range beyondJava {
		if w.isJava() && slices.Contains(strings.Fields(rows), s.name) {
			return reason
		}
	}
	if w.isPython() && w.isService() && (s.name == "commit" || s.name == "commit-fail") {
		return "Python's service refuses the commit of a session."
	}
	if s.lack == nil {
		return ""
	}
	return s.lack(w)
}

func ownEnds(w way) string {
	switch {
	case w.uses("django"):
		return "Django refuses commit and rollback in an atomic block."
	case w.uses("asyncpg"):
		return "A connection of asyncpg has no commit or rollback."
	case w.isNode():
		return "The service for Node.js refuses a commit or rollback of its function."
	}
	return ""
}

// laterWork is for the ways in which a function can go on after its own commit.
func laterWork(w way) string {
	if w.isGo() || strings.HasSuffix(w.library, ".begin") {
		return "A transaction of database/sql, and SQLAlchemy's begin block, refuse statements after a commit."
	}
	return ownEnds(w)
}

func chains(w way) string {
	if w.database == "sqlite" {
		return "SQLite has no `AND CHAIN`."
	}
	return ""
}

func routines(w way) string {
	if !w.isMySQLOrMariaDB() {
		return "Only MySQL and MariaDB let a routine end its caller's transaction."
	}
	return ""
}

func blocks(w way) string {
	if w.database != "mariadb" {
		return "Only MariaDB has `BEGIN NOT ATOMIC`."
	}
	return ""
}

func django(w way) string {
	if !w.uses("django") {
		return "Only Django has `close_old_connections`."
	}
	return ""
}

func withBlocks(w way) string {
	if w.library == "sqlalchemy-async/engine.begin" {
		return "SQLAlchemy refuses to enter an AsyncConnection twice."
	}
	return closes(w)
}

func closes(w way) string {
	if w.isGo() {
		return "A transaction of database/sql has neither a with block nor Close."
	}
	return ownEnds(w)
}

func discards(w way) string {
	if strings.HasSuffix(w.library, "/autocommit") {
		return "In autocommit mode, a program does not expect close to discard anything."
	}
	return closes(w)
}

func scopes(w way) string {
	if poolers(w) != "" {
		return "Only PostgreSQL has `SET LOCAL`."
	}
	return ""
}

func sharedSessions(w way) string {
	if w.database != "pgbouncer" {
		return "Only a pooler shares a session between processes."
	}
	return ""
}

func schemas(w way) string {
	if w.database == "sqlite" {
		return "SQLite has neither a search path nor `USE`."
	}
	return ""
}

func schemasAndOwnEnds(w way) string { return cmp.Or(schemas(w), ownEnds(w)) }

func servers(w way) string {
	if w.database == "sqlite" {
		return "SQLite has no connection to lose."
	}
	return ""
}

func poolers(w way) string {
	if w.database != "postgres" && w.database != "pgbouncer" {
		return "These errors are PostgreSQL's."
	}
	return ""
}

func pythonPackages(w way) string {
	if !w.isPython() {
		return "Sentry's SDK, DiskCache, Huey and `pickle` are Python's."
	}
	return ""
}

func openRows(w way) string {
	if !w.isGo() {
		return "Only database/sql has rows that a program must close."
	}
	return ""
}

func ownConnections(w way) string {
	if strings.Contains(w.library, "/") || w.database == "pgbouncer" {
		return "A handler that keeps a connection of its own uses the plain library, without a pooler."
	}
	return ""
}

func ownSessions(w way) string { return cmp.Or(schemas(w), ownConnections(w)) }

func databaseSettings(w way) string {
	if w.database != "postgres" {
		return "The test changes a database's settings only on PostgreSQL, without a pooler."
	}
	return ""
}

func roles(w way) string {
	if mysqld[w.database] != "" {
		return "The test's MySQL has no roles."
	}
	return schemas(w)
}
