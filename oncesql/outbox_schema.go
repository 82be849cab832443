package oncesql

import (
	"context"
	"database/sql"
	"strings"
)

// outboxWords expand the parts of the outbox's statements that differ between databases. They name the indexes, because
// a table's statistics are wrong as soon as many rows become blocked. lockRelaySQL does the same for PostgreSQL.
var outboxWords = [...]*strings.Replacer{
	postgres: strings.NewReplacer("{by address}", "", "{by group}", "", "{by seq}", "",
		"{now}", "CAST(extract(epoch FROM statement_timestamp()) * 1000 AS BIGINT)"),
	mysql: strings.NewReplacer("{by address}", "FORCE INDEX ({base}_blocked)",
		"{by group}", "FORCE INDEX ({base}_groups)", "{by seq}", "FORCE INDEX (PRIMARY)",
		"{now}", "(TIMESTAMPDIFF(MICROSECOND, '1970-01-01', UTC_TIMESTAMP(3)) DIV 1000)"),
	sqlite: strings.NewReplacer("{by address}", "INDEXED BY {base}_blocked",
		"{by group}", "INDEXED BY {base}_groups", "{by seq}", "",
		"{now}", "CAST((julianday('now') - 2440587.5) * 86400000 AS INTEGER)"),
}

// outboxSQL is sql for a template that may also contain outboxWords, {base}, {schema} and {prefix}.
func (t *table) outboxSQL(template string) string {
	template = outboxWords[t.dialect].Replace(template)
	template = strings.ReplaceAll(template, "{base}", t.base())
	template = strings.ReplaceAll(template, "{schema}", t.schema())
	return t.sql(strings.ReplaceAll(template, "{prefix}", strings.TrimSuffix(t.name, t.base())))
}

// upgrades add what a table of v0.5.0 lacks. The database fills the new columns, so writers of all versions use the
// same INSERT. MySQL never had such a table. Python's oncemq.sql has the same statements.
var upgrades = [...][]string{
	postgres: {
		"ALTER TABLE {table} ADD added_at BIGINT NOT NULL DEFAULT {now}, ADD blocked_address {key} NOT NULL DEFAULT '', " +
			"ADD blocked_reason {key} NOT NULL DEFAULT '', ADD blocked_group BIGINT",
		"CREATE INDEX {base}_blocked ON {table} (blocked_address, seq)",
		"CREATE INDEX {base}_groups ON {table} (blocked_group, seq) WHERE blocked_group IS NOT NULL",
	},
	mysql: {
		"ALTER TABLE {table} WAIT 2 ADD IF NOT EXISTS added_at BIGINT NOT NULL DEFAULT {now}, " +
			"ADD IF NOT EXISTS blocked_address {key} NOT NULL DEFAULT '', " +
			"ADD IF NOT EXISTS blocked_reason {key} NOT NULL DEFAULT '', ADD IF NOT EXISTS blocked_group BIGINT, " +
			"ADD INDEX IF NOT EXISTS {base}_blocked (blocked_address, seq), " +
			"ADD INDEX IF NOT EXISTS {base}_groups (blocked_group, seq)",
	},
	sqlite: {
		"ALTER TABLE {table} ADD added_at BIGINT NOT NULL DEFAULT 0", // SQLite can add only a constant default
		"UPDATE {table} SET added_at = {now}",
		"CREATE TRIGGER {table}_added AFTER INSERT ON {base} " +
			"BEGIN UPDATE {base} SET added_at = {now} WHERE seq = NEW.seq; END",
		"ALTER TABLE {table} ADD blocked_address {key} NOT NULL DEFAULT ''",
		"ALTER TABLE {table} ADD blocked_reason {key} NOT NULL DEFAULT ''",
		"ALTER TABLE {table} ADD blocked_group BIGINT",
		"CREATE INDEX {table}_blocked ON {base} (blocked_address, seq)",
		"CREATE INDEX {table}_groups ON {base} (blocked_group, seq) WHERE blocked_group IS NOT NULL",
	},
}

// upgradeLocks make concurrent upgrades take turns. MariaDB's single statement needs no lock.
var upgradeLocks = [...]string{
	postgres: lockCreation + "; SET LOCAL lock_timeout = '2s'", // writers queue up behind a waiting ALTER
	mysql:    "SELECT 1",
	sqlite:   "DELETE FROM {table} WHERE seq IS NULL",
}

// upgradedSQL returns a row if the table has been upgraded. It takes no lock on the table.
var upgradedSQL = [...]string{
	postgres: "SELECT 1 FROM pg_attribute WHERE attrelid = to_regclass('{table}') AND attname = 'blocked_group'",
	mysql: "SELECT 1 FROM information_schema.columns WHERE table_schema = COALESCE(NULLIF('{schema}', ''), " +
		"DATABASE()) AND table_name = '{base}' AND column_name = 'blocked_group'",
	sqlite: "SELECT 1 FROM {prefix}sqlite_master WHERE name = '{base}_groups'",
}

// mayUpdateSQL extends upgradedSQL.
var mayUpdateSQL = [...]string{
	postgres: " AND has_column_privilege(attrelid, attnum, 'UPDATE')",
	mysql:    " AND INSTR(privileges, 'update') > 0",
	sqlite:   "",
}

func (t *table) isUpgraded(ctx context.Context, q querier) (bool, error) {
	return hasRow(ctx, q, t.outboxSQL(upgradedSQL[t.dialect]))
}

// canMark reports whether a relay can mark the table's blocked rows.
func (t *table) canMark(ctx context.Context, q querier) (bool, error) {
	return hasRow(ctx, q, t.outboxSQL(upgradedSQL[t.dialect]+mayUpdateSQL[t.dialect]))
}

// upgrade gives an outbox table its current form, wholly or not at all.
func (t *table) upgrade(ctx context.Context, db *sql.DB) error {
	if done, err := t.isUpgraded(ctx, std{db}); err != nil || done {
		return t.wrap(err)
	}
	return t.wrap(inTx(ctx, db, func(tx querier) error { return t.upgradeIn(ctx, tx) }))
}

func (t *table) upgradeIn(ctx context.Context, tx querier) error {
	if _, err := tx.Exec(ctx, t.sql(upgradeLocks[t.dialect])); err != nil {
		return err
	}
	if done, err := t.isUpgraded(ctx, tx); err != nil || done {
		return err
	}
	for _, template := range upgrades[t.dialect] {
		if _, err := tx.Exec(ctx, t.outboxSQL(template)); err != nil {
			return err
		}
	}
	return nil
}
