package oncesql

import (
	"cmp"
	"fmt"
	"strings"
)

// The default names of the tables.
const (
	inboxTable   = "oncemq_inbox"
	outboxTable  = "oncemq_outbox"
	commitsTable = "oncemq_commits"
)

// DDL returns the statements by which CreateTable creates a new table, for a migration tool. Run them once, in order.
// They have no final semicolon. DDL does not use DB, and fails only for an unknown database or an invalid Table.
func (b *Inbox) DDL(database Database) ([]string, error) {
	return ddl(database, cmp.Or(b.Table, inboxTable), b.objects(database))
}

func (b *Inbox) objects(database Database) []object {
	return sheltered(database, b.Table, inboxObjects(database))
}

// DDL is [Inbox.DDL] for the outbox. On MariaDB and MySQL, it also fills the table of locks.
func (o *Outbox) DDL(database Database) ([]string, error) {
	return ddl(database, cmp.Or(o.Table, outboxTable), o.objects(database))
}

func (o *Outbox) objects(database Database) []object {
	d := dialectOf[database]
	objects := outboxObjects(d)
	if d != mysql {
		for _, template := range upgrades[d] {
			objects = append(objects, object{ddl: template})
		}
	}
	return sheltered(database, o.Table, objects)
}

// DDL is [Inbox.DDL] for the table of commits.
func (r *LastResource) DDL(database Database) ([]string, error) {
	return ddl(database, cmp.Or(r.Table, commitsTable), r.objects(database))
}

func (r *LastResource) objects(database Database) []object {
	return sheltered(database, r.Table, commitsObjects)
}

// shelter creates a table, moves it to a schema of its own, and leaves a view in its place. Its query of pg_type takes
// a new lock, without which to_regclass could miss what another process has just created.
const shelter = `DO $$ DECLARE home text := quote_ident('oncemq_' || current_schema()); BEGIN
PERFORM pg_advisory_xact_lock(hashtext('oncesql oncemq'));
IF EXISTS (SELECT FROM pg_type WHERE typrelid = to_regclass('{table}')) THEN RETURN; END IF;
IF to_regnamespace(home) IS NULL THEN BEGIN
EXECUTE 'CREATE SCHEMA ' || home;
EXCEPTION WHEN insufficient_privilege THEN RAISE insufficient_privilege USING MESSAGE = 'cannot create the schema ' ||
home || ', which keeps {table} out of generated migrations. Create it for this user, or name the table yourself';
END; END IF;
IF to_regclass(home || '.{table}') IS NULL THEN
{statements};
EXECUTE 'ALTER TABLE {table} SET SCHEMA ' || home;
END IF;
EXECUTE 'CREATE VIEW {table} AS TABLE ' || home || '.{table}';
END $$`

// sheltered keeps a table of PostgreSQL out of generated migrations, unless the program has named it.
func sheltered(database Database, named string, objects []object) []object {
	if database != PostgreSQL || named != "" {
		return objects
	}
	var statements []string
	for _, o := range objects {
		statements = append(statements, strings.TrimSuffix(o.ddl, " {engine}"))
	}
	return []object{{ddl: strings.Replace(shelter, "{statements}", strings.Join(statements, ";\n"), 1)}}
}

func ddl(database Database, name string, objects []object) (statements []string, err error) {
	if _, known := dialectOf[database]; !known {
		return nil, fmt.Errorf("oncesql: the database is %q: want postgresql, mariadb, mysql or sqlite", database)
	}
	if err := checkTableName(name); err != nil {
		return nil, err
	}
	t := newTable(database, name)
	for _, o := range objects {
		statements = append(statements, t.ddl(o))
	}
	return statements, nil
}

func inboxObjects(database Database) []object {
	const create = "CREATE TABLE IF NOT EXISTS {table} (consumer {key} NOT NULL, id {key} NOT NULL, " +
		"handled_at BIGINT NOT NULL, PRIMARY KEY (consumer, id)"
	if database == MySQL { // it has no CREATE INDEX IF NOT EXISTS
		return []object{{ddl: create + ", INDEX {index}_age (consumer, handled_at)) {engine}"}}
	}
	return []object{
		{ddl: create + ") {engine}"},
		{suffix: "_age", index: true, ddl: "CREATE INDEX IF NOT EXISTS {index}_age ON {table} (consumer, handled_at)"},
	}
}

// outboxObjects has the form of v0.5.0 for PostgreSQL and SQLite, which upgrades completes. MySQL cannot add a column
// whose default is the time.
func outboxObjects(d dialect) []object {
	const create = "CREATE TABLE IF NOT EXISTS {table} (seq {serial}, order_key BIGINT NOT NULL, message {bytes} NOT NULL"
	if d != mysql {
		return []object{{ddl: create + ")"}}
	}
	return []object{
		{ddl: create + ", added_at BIGINT NOT NULL DEFAULT {now}, blocked_address {key} NOT NULL DEFAULT '', " +
			"blocked_reason {key} NOT NULL DEFAULT '', blocked_group BIGINT, " +
			"INDEX {base}_blocked (blocked_address, seq), INDEX {base}_groups (blocked_group, seq)) {engine}"},
		// It gets all its rows now: transactions that wait for a row whose insert is rolled back would deadlock.
		{suffix: "_locks", ddl: "CREATE TABLE IF NOT EXISTS {table}_locks (slot INT PRIMARY KEY) {engine} " +
			"WITH RECURSIVE bytes (n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM bytes WHERE n < 255) " +
			"SELECT -1 AS slot UNION ALL SELECT a.n * 256 + b.n FROM bytes AS a, bytes AS b ORDER BY slot"},
	}
}

var commitsObjects = []object{{
	ddl: "CREATE TABLE IF NOT EXISTS {table} (name {key} NOT NULL, id {key} NOT NULL, PRIMARY KEY (name, id)) {engine}",
}}
