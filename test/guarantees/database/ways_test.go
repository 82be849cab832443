package database

import (
	"cmp"
	"strings"
)

// way is a column of the table: a library on a database.
type way struct {
	// library is a driver of database/sql, or a name from libraries.py.
	library string
	// database is postgres, pgbouncer, mariadb or sqlite.
	database string
}

func (w way) String() string { return strings.ReplaceAll(w.library, "/", ":") + "@" + w.database }

func (w way) isGo() bool { return w.library == "pgx" || w.library == "mysql" || w.library == "sqlite" }

// libraries lists the databases of each library.
var libraries = []struct{ name, databases string }{
	{"pgx", "postgres pgbouncer"},
	{"mysql", "mariadb"},
	{"sqlite", "sqlite"},
	{"psycopg", "postgres pgbouncer"},
	{"psycopg/autocommit", "postgres"},
	{"psycopg/connection", "postgres pgbouncer"},
	{"psycopg/getconn", "postgres"},
	{"psycopg2", "postgres pgbouncer"},
	{"psycopg2/getconn", "postgres"},
	{"psycopg2/dict-cursor", "postgres pgbouncer"},
	{"pymysql", "mariadb"},
	{"pymysql/autocommit", "mariadb"},
	{"mysqlclient", "mariadb"},
	{"mysql-connector", "mariadb"},
	{"mariadb", "mariadb"},
	{"pg8000", "postgres"},
	{"sqlite3", "sqlite"},
	{"sqlite3/autocommit", "sqlite"},
	{"sqlalchemy", "postgres pgbouncer mariadb sqlite"},
	{"sqlalchemy/sessionmaker.begin", "postgres"},
	{"sqlalchemy/engine.begin", "postgres"},
	{"sqlalchemy/engine.connect", "postgres"},
	{"django", "postgres pgbouncer mariadb sqlite"},
	{"psycopg-async", "postgres"},
	{"psycopg-async/connection", "postgres pgbouncer"},
	{"psycopg-async/getconn", "postgres"},
	{"asyncpg", "postgres"},
	{"asyncpg/acquire", "postgres pgbouncer"},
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
	essentialWays = []way{{"psycopg", "pgbouncer"}}
)

// A lack returns why a way cannot play a scenario, or "" if it can.
type lack func(way) string

func ownEnds(w way) string {
	switch {
	case w.library == "django":
		return "Django refuses commit and rollback in an atomic block."
	case strings.HasPrefix(w.library, "asyncpg"):
		return "A connection of asyncpg has no commit or rollback."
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
	if w.database != "mariadb" {
		return "Only MariaDB lets a routine end its caller's transaction."
	}
	return ""
}

func django(w way) string {
	if w.library != "django" {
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
