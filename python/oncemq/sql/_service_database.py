"""The database of a service: its pool, and its tables. Go's oncesql has the same rules for those."""

import asyncio
import concurrent.futures
import contextlib
import math
import os
import threading
from collections.abc import Callable, Coroutine
from functools import partial
from importlib import import_module
from typing import Any

from .._errors import Error
from .._waiting import block
from ._database import Database, Dialect, resolved
from ._inbox import AsyncInbox, Inbox
from ._outbox import AsyncOutbox, Outbox

_TCP = {"connect_timeout": 10, "tcp_user_timeout": 30_000, "keepalives_idle": 10, "keepalives_interval": 5}
_MYSQL = {"connect_timeout": 10, "read_timeout": 20, "write_timeout": 20}
_LIMITS = {"psycopg": _TCP, "psycopg2": _TCP, "asyncpg": {"timeout": 10}, "pg8000": {"timeout": 30}}
_LIMITS |= dict.fromkeys(["pymysql", "mysqldb", "mysqlconnector", "mariadbconnector"], _MYSQL)

_CREATE_SCHEMA = "CREATE SCHEMA IF NOT EXISTS oncemq"  # generated migrations look only at the default schema
_COLUMNS = {"inbox": ("consumer", "id", "handled_at"), "outbox": ("seq", "order_key", "message")}
_FIND_OTHER = """SELECT CAST(CAST(c.oid AS regclass) AS text) FROM pg_class c
JOIN pg_namespace n ON n.oid = c.relnamespace JOIN pg_attribute a ON a.attrelid = c.oid
WHERE c.relkind IN ('r', 'p', 'v') AND a.attname IN (?, ?, ?) AND n.nspname || '.' || c.relname <> ?
GROUP BY c.oid HAVING count(*) = 3 ORDER BY max(CAST(c.relkind AS text)) DESC, 1 LIMIT 1"""  # views come first
_HAS_SENT = "SELECT 1 FROM pg_sequences WHERE (schemaname, sequencename) = (?, ?) AND last_value IS NOT NULL"


class Pool:
    """An engine of SQLAlchemy, or a database of Django."""

    def __init__(self, database: Any, awaited: bool) -> None:
        self.awaited = awaited
        self.alias = database.alias if hasattr(database, "in_atomic_block") and not awaited else None
        self._own_engine = _open(database, awaited) if isinstance(database, str) else None
        self._process = os.getpid()
        if not self.alias:
            module = import_module("sqlalchemy.ext.asyncio" if awaited else "sqlalchemy.orm")
            maker = module.async_sessionmaker if awaited else module.sessionmaker
            given = self._own_engine or database
            self._sessions = given if isinstance(given, maker) else maker(given, expire_on_commit=False)
            self._engine = self._sessions.kw.get("bind")
            if not hasattr(self._engine, "dispose") or hasattr(self._engine, "sync_engine") != awaited:
                others = "or an AsyncEngine" if awaited else "django.db.connection, or a blocking Engine"
                raise TypeError(f"the database must be a URL, {others} or its {maker.__name__}")
        self.dialect = Dialect.named(database.vendor if self.alias else self._engine.dialect.name)

    def connect(self) -> Any:
        """Return a new session, or Django's connection for this thread."""
        if self.alias:
            return import_module("django.db").connections[self.alias]
        if self._process != os.getpid():  # the pool may hold connections of the parent process
            getattr(self._engine, "sync_engine", self._engine).dispose(close=False)
            self._process = os.getpid()
        return self._sessions(close_resets_only=False)  # or work after its end would be lost without an error

    def size(self) -> float:
        """Return the number of connections, which may be infinite. SQLAlchemy does not tell a pool's max_overflow."""
        if self.alias:
            return getattr(getattr(self.connect(), "pool", None), "max_size", math.inf)
        return (hasattr(self._engine.pool, "overflow") and self._engine.pool.size()) or math.inf

    async def close(self) -> None:
        """Close the idle connections of an engine that it has opened."""
        if self._own_engine and self._process == os.getpid():
            await resolved(self._own_engine.dispose())

    def spawn(self, routine: Callable[[], Coroutine[Any, Any, Any]]) -> Any:
        """Return a new task, or the future of a new thread, which closes its connection of Django at its end."""
        if self.awaited:
            return asyncio.create_task(routine())
        part: concurrent.futures.Future[object] = concurrent.futures.Future()
        part.set_running_or_notify_cancel()

        def run() -> None:
            try:
                with contextlib.closing(self.connect()) if self.alias else contextlib.nullcontext():
                    result = block(routine)
                part.set_result(result)
            except BaseException as error:
                part.set_exception(error)

        threading.Thread(target=run, name="oncemq-service", daemon=True).start()
        return part

    async def wait(self, parts: list[Any], seconds: float | None) -> set[Any]:
        """Wait for results of spawn, cancel the tasks that take longer, and return the parts that are done."""
        try:
            if self.awaited and parts:
                return (await asyncio.wait(parts, timeout=seconds))[0]
            return concurrent.futures.wait(parts, seconds).done
        finally:
            for part in parts:
                part.cancel()


def _open(text: str, awaited: bool) -> Any:
    sqlalchemy = import_module("sqlalchemy")
    url = sqlalchemy.make_url(text)
    if url.drivername in ("postgres", "postgresql"):
        url = url.set(drivername="postgresql+psycopg")
    limits = {name: value for name, value in _LIMITS.get(url.get_driver_name(), {}).items() if name not in url.query}
    create = import_module("sqlalchemy.ext.asyncio").create_async_engine if awaited else sqlalchemy.create_engine
    return create(url, connect_args=limits, pool_size=20, max_overflow=0)


def missing_limits(driver: Any) -> list[str]:
    """Return the time limits that a connection lacks. Only psycopg and psycopg2 show theirs."""
    info = getattr(driver, "info", None)
    given = getattr(info, "dsn_parameters", None) or getattr(info, "get_parameters", dict)()
    return [name for name in ("connect_timeout", "tcp_user_timeout") if given and name not in given]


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
        self._unnamed = [kind for kind in named if not named[kind] and dialect is Dialect.POSTGRES]
        self._has_schema = dialect is Dialect.POSTGRES and any(each.startswith(prefix) for each in self._names.values())

    def ddl(self, database: str) -> list[str]:
        """Return the statements for the schema and both tables."""
        return ([_CREATE_SCHEMA] if self._has_schema else []) + self._inbox.ddl(database) + self.outbox.ddl(database)

    async def prepare(self, database: Database, may_create: bool) -> None:
        """Create what is missing. Raises Error if it may not, or if empty tables would replace earlier ones."""
        async with database.transaction():
            await self.outbox._table.check(database)
            for kind in self._unnamed:
                others = (await database.execute(_FIND_OTHER, *_COLUMNS[kind], self._names[kind])).rows
                if others and not await _has_used_own_tables(database):
                    raise Error(
                        f"the database has the table {others[0][0]} already: to keep it, set {kind}_table to its name, "
                        f"spelled as before; if it is another program's, set that to {self._names[kind]}"
                    )
            if not may_create:
                for table in (self._inbox._table, self.outbox._table):
                    if not await table._exists(database, "{base}"):
                        raise Error(f"the table {table.name} is missing: run the statements of ddl")
                return
            if self._has_schema:  # even IF NOT EXISTS needs the permission to create schemas
                await database.execute("SELECT pg_advisory_xact_lock(hashtext('oncesql oncemq'))")
                if not (await database.execute("SELECT 1 FROM pg_namespace WHERE nspname = 'oncemq'")).rows:
                    await database.execute(_CREATE_SCHEMA)
                    if (await database.execute("SELECT 1 WHERE current_schema() = 'oncemq'")).rows:
                        raise Error(
                            "oncemq would become the user's default schema, where generated migrations drop our "
                            "tables: give the user another name or search_path, or run the statements of ddl"
                        )
        await resolved(self._inbox.create_table(database.db))
        await resolved(self.outbox.create_table(database.db))


async def _has_used_own_tables(database: Database) -> bool:
    has_inbox = (await database.execute("SELECT 1 WHERE to_regclass('oncemq.inbox') IS NOT NULL")).rows
    has_handled = has_inbox and (await database.execute("SELECT 1 FROM oncemq.inbox LIMIT 1")).rows
    return bool(has_handled or (await database.execute(_HAS_SENT, "oncemq", "outbox_seq_seq")).rows)
