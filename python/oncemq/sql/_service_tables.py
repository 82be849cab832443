"""The tables of a service. Go's oncesql has the same rules."""

import contextlib
from functools import partial

from .._errors import Error
from ._database import Database, Dialect
from ._inbox import AsyncInbox, Inbox
from ._outbox import AsyncOutbox, Outbox
from ._outbox_claim import Claim

_CREATE_SCHEMA = "CREATE SCHEMA IF NOT EXISTS oncemq"  # generated migrations look only at the default schema
_COLUMNS = {"inbox": ("consumer", "id", "handled_at"), "outbox": ("seq", "order_key", "message")}
_FIND_OTHER = """SELECT CAST(CAST(c.oid AS regclass) AS text) FROM pg_class c
JOIN pg_namespace n ON n.oid = c.relnamespace JOIN pg_attribute a ON a.attrelid = c.oid
WHERE c.relkind IN ('r', 'p', 'v') AND a.attname IN (?, ?, ?) AND n.nspname || '.' || c.relname <> ?
GROUP BY c.oid HAVING count(*) = 3 ORDER BY max(CAST(c.relkind AS text)) DESC, 1 LIMIT 1"""  # views come first
# After a read, a transaction cannot wait for the lock to write. This takes it, and needs no table.
_LOCK_SQLITE = "PRAGMA incremental_vacuum(1)"
_SQLITE_BUSY = 5
# These pass all of a server's checks for an insert, and MySQL's for the lock of a group.
_INSERT_NOTHING = "INSERT INTO {table} (order_key, message) SELECT 0, '' FROM (SELECT 1) AS one WHERE 1 = 0"
_LOCK_NOTHING = "INSERT INTO {table}_locks SELECT 0 FROM DUAL WHERE 1 = 0 ON DUPLICATE KEY UPDATE slot = slot"


class Tables:
    """The inbox, and an outbox without NOTIFY, whose lock would serialize commits. named has their names, or None."""

    def __init__(
        self, named: dict[str, str | None], awaited: bool, tracing: bool, accept_crash_loss: bool, dialect: Dialect
    ) -> None:
        prefix = "oncemq." if dialect is Dialect.POSTGRES else "oncemq_"
        self._names = {kind: name or prefix + kind for kind, name in named.items()}
        self.inbox = partial(  # it takes a consumer
            AsyncInbox if awaited else Inbox, table=self._names["inbox"], accept_crash_loss=accept_crash_loss
        )
        self.outbox = (AsyncOutbox if awaited else Outbox)(
            table=self._names["outbox"], notify=False, tracing=tracing, accept_crash_loss=accept_crash_loss
        )
        self._inbox = self.inbox("")
        self.outbox._claim = Claim(self.outbox._table, self._inbox._table)
        self._unnamed = [kind for kind in named if not named[kind] and dialect is Dialect.POSTGRES]
        self._has_schema = dialect is Dialect.POSTGRES and any(each.startswith(prefix) for each in self._names.values())

    def ddl(self, database: str) -> list[str]:
        """Return the statements for the schema and both tables."""
        return ([_CREATE_SCHEMA] if self._has_schema else []) + self._inbox.ddl(database) + self.outbox.ddl(database)

    async def can_send(self, database: Database) -> bool:
        """Return whether a send needs no prepare. Raises Fatal if a crash can undo the database's commits."""
        await self.outbox._table.check(database)
        if database.dialect is Dialect.POSTGRES:
            return not await self._missing(database)
        with contextlib.suppress(Exception):  # MySQL's catalogue would begin a snapshot, which refuses later tables
            await self.outbox._table.run(database, "SELECT 1 FROM {table}_locks WHERE 1 = 0")
            return True
        return False

    async def _missing(self, database: Database) -> list[str]:
        tables = {"inbox": self._inbox._table, "outbox": self.outbox._table}
        return [kind for kind, table in tables.items() if not await table._exists(database, "{base}")]

    async def prepare(self, database: Database, may_create: bool) -> None:
        """Create what is missing, without a commit. Raises Error if it may not, or beside earlier tables."""
        if database.dialect is Dialect.SQLITE:
            with contextlib.suppress(Exception):  # without the lock, it can still find that nothing is missing
                await database.execute(_LOCK_SQLITE)
        await self.outbox._table.check_server(database)
        missing = await self._missing(database)
        for kind in (each for each in missing if each in self._unnamed):
            others = (await database.execute(_FIND_OTHER, *_COLUMNS[kind], self._names[kind])).rows
            if others:
                raise Error(
                    f"the database has the table {others[0][0]} already: to keep it, set {kind}_table to its name, "
                    f"spelled as before; if it is another program's, set that to {self._names[kind]}"
                )
        if missing and not may_create:
            raise Error(f"the table {self._names[missing[0]]} is missing: run the statements of ddl")
        if missing and self._has_schema:
            await _create_schema(database)
        if may_create:
            await self._inbox._create_missing(database)
            await self.outbox._table.create_or_upgrade(database)

    async def check_writable(self, database: Database) -> None:
        """Raise unless the database would take a send. It writes nothing."""
        self.outbox._claim.check()
        if database.dialect is Dialect.MYSQL:
            await self.outbox._table.run(database, _LOCK_NOTHING)
        if database.dialect is not Dialect.SQLITE:
            await self.outbox._table.run(database, _INSERT_NOTHING)
            return
        # SQLite refuses a read-only connection before it would wait for its one writer.
        patience = (await database.execute("PRAGMA busy_timeout")).rows[0][0]
        await database.execute("PRAGMA busy_timeout = 0")
        try:
            await self.outbox._table.run(database, "DELETE FROM {table} WHERE 1 = 0")
        except Exception as error:
            if getattr(error.__cause__, "sqlite_errorcode", 0) & 0xFF != _SQLITE_BUSY:
                raise
        finally:
            await database.execute(f"PRAGMA busy_timeout = {patience:d}")


async def _create_schema(database: Database) -> None:
    """Even IF NOT EXISTS needs the permission to create schemas."""
    await database.execute("SELECT pg_advisory_xact_lock(hashtext('oncesql oncemq'))")
    if (await database.execute("SELECT 1 FROM pg_namespace WHERE nspname = 'oncemq'")).rows:
        return
    await database.execute(_CREATE_SCHEMA)
    if (await database.execute("SELECT 1 WHERE current_schema() = 'oncemq'")).rows:
        raise Error(
            "oncemq would become the user's default schema, where generated migrations drop our "
            "tables: give the user another name or search_path, or run the statements of ddl"
        )
