"""One interface to DB-API connections, asyncpg, SQLAlchemy and Django. It imports none unless the application has.

Its methods are coroutines, so that the blocking interface and that of asyncio share all rules. With a blocking
connection they never suspend, and block runs them.
"""

import contextlib
import enum
import functools
import inspect
import math
import re
import weakref
from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from typing import Any, NamedTuple

from .._errors import Error
from .._handler import Fatal
from ._hooks.private import behind_pool_proxy, stop_asyncpg_cache
from ._sharing import exclusive
from ._silence import Limit

IDLE = 0  # libpq's PQTRANS_IDLE
_TEXT_FORMAT = 0  # libpq's; a query with binary results can have only one statement
_LONG = 1000  # characters of a literal
_ESCAPES = {code: f"\\x{code:02x}" for code in range(128) if not re.match(r"[\w.]", chr(code))}


class NoTransaction(Error):
    """The database connection is in autocommit mode, or its transaction ended before the work did."""


class Dialect(enum.Enum):
    """A kind of database, with the names that drivers and frameworks have for it. MYSQL includes MariaDB."""

    POSTGRES = ("postgresql", "psycopg", "psycopg2", "asyncpg", "pg8000")
    MYSQL = ("mysql", "mariadb", "pymysql", "MySQLdb")
    SQLITE = ("sqlite", "sqlite3")

    @staticmethod
    @functools.lru_cache
    def named(*names: str) -> "Dialect":
        """Return the dialect with one of the names, or raise TypeError."""
        for dialect in Dialect:
            if set(names) & set(dialect.value):
                return dialect
        raise TypeError(f"the database or driver {names[0]!r} is unknown: want postgresql, mariadb, mysql or sqlite")


class Result(NamedTuple):
    """What a statement has read, and how many rows it has changed."""

    rows: list[tuple[Any, ...]]
    changed: int


class Statement(NamedTuple):
    """A text with a ? for each of its arguments."""

    text: str
    arguments: list[str | int]

    def inline(self) -> str:
        """Return the text with PostgreSQL's literals for its arguments."""
        return _numbered(self.text, lambda number: _literal(self.arguments[number]))


def _literal(value: str | int) -> str:
    """Escape all punctuation, because each driver takes some for placeholders."""
    if isinstance(value, int):
        return str(value)
    if len(value) > _LONG and value.isascii():  # escaping it would take much longer
        return f"convert_from(decode('{value.encode().hex()}', 'hex'), 'UTF8')"
    return "E'" + value.translate(_ESCAPES) + "'"


def text_of(column: str | bytes) -> str:
    """Return a text that was read from a column. MySQL's keys are binary."""
    return column if isinstance(column, str) else bytes(column).decode()


def packages_of(value: object) -> tuple[str, ...]:
    """Return the top-level packages of the value's class and its bases."""
    kind: type = value.__class__
    return _packages(kind)


@functools.lru_cache
def _packages(kind: type) -> tuple[str, ...]:
    return tuple(base.__module__.partition(".")[0] for base in kind.__mro__)


async def resolved(value: Any) -> Any:
    """Return the result of a driver's call, whether or not the driver is asynchronous."""
    return await value if hasattr(value, "__await__") else value


def is_connection(db: object) -> bool:
    """Return whether db looks like a connection or a session."""
    return any(hasattr(db, name) for name in ("cursor", "get_bind", "exec_driver_sql"))


def _awaits_commit(db: object) -> bool:
    """An inbox's hook hides the method of the object, and a proxy's class may have none."""
    return any(inspect.iscoroutinefunction(getattr(owner, "commit", None)) for owner in (db, type(db)))


def adapt(db: Any, awaited: bool = False) -> "Database":
    """Return the Database for an application's object, or raise TypeError. awaited says which kind it must be."""
    name = type(db).__name__
    if not is_connection(db):
        raise TypeError(
            f"db is a {name}: want a DB-API or asyncpg connection, a SQLAlchemy Session or Connection, "
            "or django.db.connection"
        )
    if "asyncpg" in packages_of(db) or _awaits_commit(db):
        if not awaited:
            raise TypeError(f"{name} is asynchronous: use oncemq.sql.aio, or SQLAlchemy's run_sync")
    elif awaited:
        raise TypeError(f"{name} would block the event loop: use an asynchronous connection, or oncemq.sql")
    if hasattr(db, "in_atomic_block"):
        return Django(db)
    if not hasattr(db, "cursor"):
        return SQLAlchemy(db)
    return Asyncpg(db) if "asyncpg" in packages_of(db) else Database(db)


_examined: weakref.WeakSet[Any] = weakref.WeakSet()  # the connections that suit_pooler has seen


class Database:
    """A DB-API connection, or psycopg's async one. Statements have ? for their arguments, and no other ? or %."""

    pooled = False
    """Whether closing the application's object is cheap, and clears a cache."""
    explicit = False
    """Whether the last transaction had to be begun by a statement, because the connection is in autocommit mode."""
    max_packet = 0
    """MySQL's max_allowed_packet, once an inbox has asked for it."""
    is_direct = False
    """Whether statements may pass SQLAlchemy by, which takes as much CPU time as psycopg. Errors are then psycopg's."""
    opening: Sequence[Statement] = ()
    """What a service runs first in each transaction."""

    def __init__(self, db: Any, dialect: Dialect | None = None) -> None:
        self.db = db
        self.dialect = dialect or self._find_dialect()
        self.source: object = None
        """The application's function that has returned db, if any."""
        self.limit = Limit(None, math.inf)
        """It watches only a connection of that function."""

    def _find_dialect(self) -> Dialect:
        return Dialect.named(*packages_of(self._driver_of(self.db)), *self._packages_of_cursor())

    def _packages_of_cursor(self) -> tuple[str, ...]:
        """A pool may hide the class of the connection."""
        if _awaits_commit(self.db):
            return ()
        with contextlib.closing(self.db.cursor()) as cursor:
            return packages_of(cursor)

    def _placeholder(self) -> str:
        return "?" if self.dialect is Dialect.SQLITE else "%s"

    @staticmethod
    def _driver_of(connection: Any) -> Any:
        connection = getattr(connection, "driver_connection", connection)  # SQLAlchemy's pools wrap it
        return inspect.unwrap(connection) if hasattr(connection, "__wrapped__") else connection  # and so do tracers

    def blocking_db(self) -> Any:
        """Return the application's object, without any wrapper that stands for several."""
        return self.db

    async def driver(self) -> Any:
        """Return the driver's own connection."""
        return self._driver_of(self.db)

    async def connected_driver(self) -> Any:
        """Return the driver's own connection, which a framework may still have to open. Raises Shared."""
        with exclusive(self.blocking_db()):
            return await self.driver()

    async def discard(self) -> None:
        """Make the connection useless, so that its pool opens another. It raises nothing."""
        with contextlib.suppress(Exception), Limit(await self.driver(), math.inf) as line:
            if hasattr(self.db, "invalidate"):  # from a pool of SQLAlchemy
                self.db.invalidate()
            elif getattr(self.db, "pool_name", None):  # close would only give it back
                self.db.reconnect()
            elif self.dialect is Dialect.POSTGRES:  # mysqlclient still names a socket that it has closed
                line.cut()

    async def _dbapi(self) -> Any:
        """Return the connection that knows whether it is in autocommit mode."""
        return await self.driver()

    async def execute(self, statement: str, *arguments: object) -> Result:
        """Run a statement, whose columns must have different names."""
        cursor = self._cursor()
        try:
            await resolved(cursor.execute(statement.replace("?", self._placeholder()), arguments))
            has_rows = statement.startswith("SELECT") or cursor.description  # psycopg's pipeline describes them late
            rows = await resolved(cursor.fetchall()) if has_rows else []
            return Result([tuple(row.values() if isinstance(row, Mapping) else row) for row in rows], cursor.rowcount)
        finally:
            await resolved(cursor.close())

    def _cursor(self) -> Any:
        """Return a cursor without the application's row factory and format."""
        cursor = self.db.cursor()
        if "psycopg" in packages_of(cursor):
            cursor.row_factory = lambda _: tuple
            cursor.format = _TEXT_FORMAT
        elif "sqlite3" in packages_of(cursor):
            cursor.row_factory = None
        return cursor

    async def execute_together(self, *statements: Statement) -> None:
        """Run statements in one round trip if the driver can. Only those of PostgreSQL do."""
        if self.dialect is not Dialect.POSTGRES or await self._prepares_all():
            for text, arguments in statements:
                await self.execute(text, *arguments)
        else:
            await self._execute_script("; ".join(each.inline() for each in statements))

    async def _prepares_all(self) -> bool:
        return getattr(await self.driver(), "prepare_threshold", None) == 0

    async def _execute_script(self, script: str) -> None:
        await self.execute(script)

    async def autocommits(self) -> bool:
        """Return whether the next statement may commit by itself. _is_in_transaction knows better, but costs more."""
        if self.dialect is Dialect.MYSQL:
            return bool((await self.execute("SELECT @@autocommit /*M! AND NOT @@in_transaction */")).rows[0][0])
        connection = await self._dbapi()
        if self.dialect is Dialect.SQLITE:
            implicit = connection.isolation_level is not None and getattr(connection, "autocommit", None) is not True
            return not (implicit or connection.in_transaction)
        if getattr(connection, "autocommit", None) is False:
            return False
        if hasattr(getattr(connection, "info", None), "transaction_status"):
            return bool(connection.info.transaction_status == IDLE)
        return not await self._is_in_transaction()

    async def _is_in_transaction(self) -> bool:
        """Ask the server, by leaving something that lasts as long as the transaction."""
        if self.dialect is Dialect.POSTGRES:
            await self.execute("SELECT set_config('oncemq.open', 'yes', true)")
            return bool((await self.execute("SELECT current_setting('oncemq.open', true)")).rows[0][0] == "yes")
        if self.dialect is Dialect.SQLITE:
            return False
        await self.execute("SAVEPOINT oncemq_open")
        try:
            await self.execute("RELEASE SAVEPOINT oncemq_open")
        except Exception:
            await self.execute("DO 0")  # which raises if the cause is a lost connection
            return False
        return True

    async def require_transaction(self) -> None:
        """Raise NoTransaction if the next statement would commit by itself."""
        if await self.autocommits() and not await self._is_in_transaction():
            raise NoTransaction("the database connection is in autocommit mode: begin a transaction first")

    async def flush(self) -> None:
        """Write the changes that an ORM still holds."""

    @contextlib.asynccontextmanager
    async def transaction(self) -> AsyncIterator[None]:
        """Commit after the block, with any earlier work of the connection, or roll back if that fails."""
        with exclusive(self.blocking_db()):
            async with self._transaction():
                yield

    @contextlib.asynccontextmanager
    async def _transaction(self) -> AsyncIterator[None]:
        self.explicit = False
        try:
            await self.suit_pooler()
            self.explicit = await self.autocommits()
            if self.explicit and self.dialect is Dialect.MYSQL:
                # After a deadlock has ended a transaction from BEGIN, each further statement would commit by itself.
                await self.execute("SET autocommit = 0")
            elif self.explicit:
                await self.execute("BEGIN")
            yield
            await self._end("COMMIT")
            await resolved(self.db.commit())
        except BaseException:
            # These fail if the connection is lost, or if the transaction has ended.
            with contextlib.suppress(Exception):
                await self._end("ROLLBACK")
            with contextlib.suppress(Exception):
                await resolved(self.db.rollback())
            raise

    async def _end(self, statement: str) -> None:
        """End a transaction in autocommit mode, in which the commit and rollback of some drivers do nothing."""
        if not self.explicit and getattr(await self._dbapi(), "autocommit", None) is not True:
            return
        if statement == "ROLLBACK" or self.dialect is Dialect.MYSQL or not await self.autocommits():
            await self.execute(statement)
        if self.dialect is Dialect.MYSQL:
            await self.execute("SET autocommit = 1")

    async def suit_pooler(self) -> None:
        """Keep psycopg from preparing statements behind a pooler, where another client's may have the same name."""
        connection = await self.driver()
        if getattr(connection, "prepare_threshold", None) is None or connection in _examined:
            return
        threshold = connection.prepare_threshold
        was_idle = connection.info.transaction_status == IDLE
        connection.prepare_threshold = None
        # A pooler gives its clients process IDs of its own.
        if (await self.execute("SELECT pg_backend_pid()")).rows[0][0] == connection.info.backend_pid:
            connection.prepare_threshold = threshold
        if was_idle and connection.info.transaction_status != IDLE:
            await self.execute("ROLLBACK")  # after a query, the transaction could not choose its isolation level
        _examined.add(connection)


class Asyncpg(Database):
    """A connection of asyncpg, or its pool's proxy for one."""

    def _find_dialect(self) -> Dialect:
        return Dialect.POSTGRES

    async def driver(self) -> Any:
        return behind_pool_proxy(inspect.unwrap(self.db))

    async def discard(self) -> None:
        with contextlib.suppress(Exception):
            self.db.terminate()

    async def _execute_script(self, script: str) -> None:
        await self.db.execute(script)

    async def execute(self, statement: str, *arguments: object) -> Result:
        statement = _numbered(statement, lambda number: f"${number + 1}")
        if statement.startswith(("SELECT", "WITH", "EXPLAIN")) or " RETURNING " in statement:
            rows = await self.db.fetch(statement, *arguments)
            return Result([tuple(row) for row in rows], len(rows))
        count = (await self.db.execute(statement, *arguments)).rpartition(" ")[2]
        return Result([], int(count) if count.isdigit() else 0)

    async def autocommits(self) -> bool:
        return not self.db.is_in_transaction()

    @contextlib.asynccontextmanager
    async def _transaction(self) -> AsyncIterator[None]:
        if self.db.is_in_transaction():  # only a savepoint would be committed
            raise Fatal("the connection is in a transaction whose commit would come later")
        transaction = self.db.transaction()  # so that those of the application become savepoints
        await transaction.start()
        try:
            await self.suit_pooler()
            yield
        except BaseException:
            with contextlib.suppress(Exception):
                await transaction.rollback()
            raise
        await transaction.commit()

    async def suit_pooler(self) -> None:
        connection = await self.driver()
        if connection in _examined:
            return
        if await is_behind_pooler(self.db):
            stop_asyncpg_cache(connection)
        _examined.add(connection)


async def is_behind_pooler(connection: Any) -> bool:
    """Ask a connection of asyncpg. Without arguments, its execute prepares nothing."""
    status = await connection.execute(f"SELECT WHERE pg_backend_pid() = {connection.get_server_pid():d}")
    return bool(status == "SELECT 0")


class SQLAlchemy(Database):
    """A Session or a Connection, blocking or asynchronous."""

    pooled = True
    _last: Any = None  # asking a Session for its Connection is slow, and it closes that with each transaction

    async def _connection(self) -> Any:
        return await resolved(self.db.connection()) if hasattr(self.db, "get_bind") else self.db

    def blocking_db(self) -> Any:
        """Return the Session or Connection inside a scoped or asynchronous one, or else db."""
        db = self.db.registry() if hasattr(self.db, "registry") else self.db
        return getattr(db, "sync_session", None) or getattr(db, "sync_connection", db)

    async def blocking_connection(self) -> Any:
        """Return the Connection, or the one inside an AsyncConnection."""
        if self._last is None or self._last.closed or self._last.invalidated:
            connection = await self._connection()
            self._last = getattr(connection, "sync_connection", connection)
        return self._last

    def _find_dialect(self) -> Dialect:
        return Dialect.named((self.db.get_bind() if hasattr(self.db, "get_bind") else self.db).dialect.name)

    async def driver(self) -> Any:
        return self._driver_of((await self.blocking_connection()).connection)

    async def _dbapi(self) -> Any:
        pooled = (await self.blocking_connection()).connection
        return pooled.driver_connection if self.dialect is Dialect.SQLITE else pooled.dbapi_connection

    async def execute(self, statement: str, *arguments: object) -> Result:
        if driver := await self._direct():
            return await driver.execute(statement, *arguments)
        values = {f"p{number}": value for number, value in enumerate(arguments)}
        result = await resolved((await self._connection()).execute(_clause(statement), values))
        return Result([tuple(row) for row in result.all()] if result.returns_rows else [], result.rowcount)

    async def _direct(self) -> Database | None:
        if not self.is_direct or not (await self.blocking_connection()).in_transaction():
            return None
        driver = await self.driver()
        return Database(driver, self.dialect) if hasattr(driver, "pgconn") else None

    async def discard(self) -> None:
        with contextlib.suppress(Exception):
            await resolved((await self._connection()).invalidate())

    async def _prepares_all(self) -> bool:
        return "asyncpg" in packages_of(await self.driver()) or await super()._prepares_all()

    async def _execute_script(self, script: str) -> None:
        if driver := await self._direct():
            await driver.execute(script)
        else:
            (await resolved((await self._connection()).exec_driver_sql(script))).close()

    async def flush(self) -> None:
        if hasattr(self.db, "flush"):
            await resolved(self.db.flush())


class Django(Database):
    """A connection of Django, or its proxy for those of all threads."""

    def _find_dialect(self) -> Dialect:
        return Dialect.named(self.db.vendor)

    def _placeholder(self) -> str:
        return "%s"

    async def driver(self) -> Any:
        return self.db.connection

    async def connected_driver(self) -> Any:
        self.db.cursor().close()
        return self.db.connection

    async def autocommits(self) -> bool:
        return not self.db.in_atomic_block and bool(self.db.get_autocommit())

    @contextlib.asynccontextmanager
    async def transaction(self) -> AsyncIterator[None]:
        from django.db import transaction  # type: ignore[import-untyped]

        # In either case atomic would only set a savepoint, and a message would be consumed before its commit.
        if not self.db.in_atomic_block and not self.db.get_autocommit():
            raise Fatal("Django does not manage this connection's transactions: set AUTOCOMMIT to True")
        with contextlib.ExitStack() as stack:
            try:
                stack.enter_context(transaction.atomic(using=self.db.alias, durable=True))
            except RuntimeError as error:
                raise Fatal(f"the connection is in an atomic block whose commit would come later: {error}") from error
            yield


def _numbered(statement: str, placeholder: Callable[[int], str]) -> str:
    first, *rest = statement.split("?")
    return first + "".join([placeholder(number) + text for number, text in enumerate(rest)])


@functools.lru_cache(256)
def _clause(statement: str) -> Any:
    """SQLAlchemy would otherwise parse the text again each time."""
    from sqlalchemy import text

    return text(_numbered(statement, lambda number: f":p{number}"))
