"""The outbox's table, and its upgrade from the form of v0.5.0. Go's oncesql has the same statements."""

from .._pool import log
from ._database import Database, Dialect
from ._table import IN_MYSQL_SCHEMA, Table

# They name the indexes, because a table's statistics are wrong as soon as many rows become blocked.
_WORDS = {
    Dialect.POSTGRES: {
        "{by_address}": "",
        "{by_group}": "",
        "{by_seq}": "",
        "{now}": "CAST(extract(epoch FROM statement_timestamp()) * 1000 AS BIGINT)",
    },
    Dialect.MYSQL: {
        "{by_address}": "FORCE INDEX ({base}_blocked)",
        "{by_group}": "FORCE INDEX ({base}_groups)",
        "{by_seq}": "FORCE INDEX (PRIMARY)",
        "{now}": "(TIMESTAMPDIFF(MICROSECOND, '1970-01-01', UTC_TIMESTAMP(3)) DIV 1000)",
    },
    Dialect.SQLITE: {
        "{by_address}": "INDEXED BY {base}_blocked",
        "{by_group}": "INDEXED BY {base}_groups",
        "{by_seq}": "",
        "{now}": "CAST((julianday('now') - 2440587.5) * 86400000 AS INTEGER)",
    },
}

_CREATE = "CREATE TABLE IF NOT EXISTS {table} (seq {serial}, order_key BIGINT NOT NULL, message {bytes} NOT NULL"
_MYSQL_TABLES = {
    "{base}": _CREATE + ", added_at BIGINT NOT NULL DEFAULT {now}, blocked_address {key} NOT NULL DEFAULT '', "
    "blocked_reason {key} NOT NULL DEFAULT '', blocked_group BIGINT, INDEX {base}_blocked (blocked_address, seq), "
    "INDEX {base}_groups (blocked_group, seq)) {engine}",
    # It gets all its rows now: transactions that wait for a row whose insert is rolled back would deadlock.
    "{base}_locks": "CREATE TABLE IF NOT EXISTS {table}_locks (slot INT PRIMARY KEY) {engine} "
    "WITH RECURSIVE bytes (n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM bytes WHERE n < 255) "
    "SELECT -1 AS slot UNION ALL SELECT a.n * 256 + b.n FROM bytes AS a, bytes AS b ORDER BY slot",
}

# PostgreSQL's and SQLite's tables are created in the old form first. MySQL never had that form, but MariaDB did.
# The database fills the new columns, so all writers use the same INSERT.
_UPGRADES = {
    Dialect.POSTGRES: [
        "ALTER TABLE {table} ADD added_at BIGINT NOT NULL DEFAULT {now}, "
        "ADD blocked_address {key} NOT NULL DEFAULT '', "
        "ADD blocked_reason {key} NOT NULL DEFAULT '', ADD blocked_group BIGINT",
        "CREATE INDEX {base}_blocked ON {table} (blocked_address, seq)",
        "CREATE INDEX {base}_groups ON {table} (blocked_group, seq) WHERE blocked_group IS NOT NULL",
    ],
    Dialect.MYSQL: [
        "ALTER TABLE {table} WAIT 2 ADD IF NOT EXISTS added_at BIGINT NOT NULL DEFAULT {now}, "
        "ADD IF NOT EXISTS blocked_address {key} NOT NULL DEFAULT '', "
        "ADD IF NOT EXISTS blocked_reason {key} NOT NULL DEFAULT '', ADD IF NOT EXISTS blocked_group BIGINT, "
        "ADD INDEX IF NOT EXISTS {base}_blocked (blocked_address, seq), "
        "ADD INDEX IF NOT EXISTS {base}_groups (blocked_group, seq)",
    ],
    Dialect.SQLITE: [
        "ALTER TABLE {table} ADD added_at BIGINT NOT NULL DEFAULT 0",  # SQLite can add only a constant default
        "UPDATE {table} SET added_at = {now}",
        "CREATE TRIGGER {table}_added AFTER INSERT ON {base} "
        "BEGIN UPDATE {base} SET added_at = {now} WHERE seq = NEW.seq; END",
        "ALTER TABLE {table} ADD blocked_address {key} NOT NULL DEFAULT ''",
        "ALTER TABLE {table} ADD blocked_reason {key} NOT NULL DEFAULT ''",
        "ALTER TABLE {table} ADD blocked_group BIGINT",
        "CREATE INDEX {table}_blocked ON {base} (blocked_address, seq)",
        "CREATE INDEX {table}_groups ON {base} (blocked_group, seq) WHERE blocked_group IS NOT NULL",
    ],
}
# These make concurrent upgrades take turns. MariaDB's single statement needs no lock.
_UPGRADE_LOCKS = {
    Dialect.POSTGRES: "SELECT pg_advisory_xact_lock(hashtext('oncesql {table}'))",
    Dialect.MYSQL: "SELECT 1",
    Dialect.SQLITE: "DELETE FROM {table} WHERE seq IS NULL",
}
_UPGRADED = {
    Dialect.POSTGRES: "SELECT 1 FROM pg_attribute WHERE attrelid = to_regclass('{table}') "
    "AND attname = 'blocked_group'",
    Dialect.MYSQL: f"SELECT 1 FROM information_schema.columns WHERE {IN_MYSQL_SCHEMA} "
    "AND table_name = '{base}' AND column_name = 'blocked_group'",
    Dialect.SQLITE: "SELECT 1 FROM {prefix}sqlite_master WHERE name = '{base}_groups'",
}
_MAY_UPDATE = {
    Dialect.POSTGRES: " AND has_column_privilege(attrelid, attnum, 'UPDATE')",
    Dialect.MYSQL: " AND INSTR(privileges, 'update') > 0",
    Dialect.SQLITE: "",
}


def _definitions(dialect: Dialect) -> dict[str, str]:
    return _MYSQL_TABLES if dialect is Dialect.MYSQL else {"{base}": _CREATE + ")"}


def _templates(dialect: Dialect) -> list[str]:
    return [*_definitions(dialect).values(), *([] if dialect is Dialect.MYSQL else _UPGRADES[dialect])]


class OutboxTable(Table):
    """An outbox's table. Its templates may also contain the outbox's own words."""

    def fill(self, dialect: Dialect, template: str) -> str:
        for word, meaning in _WORDS[dialect].items():
            template = template.replace(word, meaning)
        return super().fill(dialect, template)

    def ddl(self, dialect: Dialect) -> list[str]:
        """Return the statements that create the table in its current form."""
        templates = _templates(dialect)
        return [self.fill(dialect, template) for template in self.shelter(dialect, templates).values() or templates]

    async def set_up(self, database: Database) -> None:
        """Create or upgrade the table if necessary, and commit."""
        async with database.transaction():  # only one, because SQLAlchemy's engine.begin allows no second
            await self.create_or_upgrade(database)

    async def create_or_upgrade(self, database: Database) -> None:
        """Do set_up in the caller's transaction."""
        shelter = self.shelter(database.dialect, _templates(database.dialect))
        await self.create_missing(database, shelter or _definitions(database.dialect))
        if not await self.is_upgraded(database):
            await self._try_upgrade(database)

    async def is_upgraded(self, database: Database) -> bool:
        """Return whether the table has its current form. This takes no lock on it."""
        return bool((await self.run(database, _UPGRADED[database.dialect])).rows)

    async def can_mark(self, database: Database) -> bool:
        """Return whether a relay can mark the table's blocked rows."""
        return bool((await self.run(database, _UPGRADED[database.dialect] + _MAY_UPDATE[database.dialect])).rows)

    async def _try_upgrade(self, database: Database) -> None:
        undoable = database.dialect is not Dialect.MYSQL  # there, DDL ends the transaction
        if undoable:
            await database.execute("SAVEPOINT oncemq_upgrade")
        try:
            await self.run(database, _UPGRADE_LOCKS[database.dialect])
            if not await self.is_upgraded(database):
                if database.dialect is Dialect.POSTGRES:  # writers queue up behind a waiting ALTER
                    await database.execute("SET LOCAL lock_timeout = '2s'")
                for template in _UPGRADES[database.dialect]:
                    await self.run(database, template)
        except Exception as error:
            log.warning("the table %s keeps its old form: %s", self.name, error)
            if undoable:
                await database.execute("ROLLBACK TO SAVEPOINT oncemq_upgrade")
