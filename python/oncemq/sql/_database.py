"""One interface to DB-API connections, SQLAlchemy and Django. It imports none of them unless the application has."""

import contextlib
import enum
import inspect
import itertools
import re
from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple

from .._errors import Error


class NoTransaction(Error):
    """The database connection is in autocommit mode, or its transaction ended before the work did."""


class Dialect(enum.Enum):
    """A kind of database, with the names that drivers and frameworks have for it."""

    POSTGRES = ("postgresql", "psycopg", "psycopg2")
    MARIADB = ("mysql", "mariadb", "pymysql", "MySQLdb")
    SQLITE = ("sqlite", "sqlite3")

    @staticmethod
    def named(*names: str) -> "Dialect":
        """Return the dialect with one of the names, or raise TypeError."""
        for dialect in Dialect:
            if set(names) & set(dialect.value):
                return dialect
        raise TypeError(f"the database or driver {names[0]!r} is not supported: want PostgreSQL, MariaDB or SQLite")


class Result(NamedTuple):
    """What a statement has read, and how many rows it has changed."""

    rows: list[tuple[Any, ...]]
    changed: int


def packages_of(value: object) -> list[str]:
    """Return the top-level packages of the value's class and its bases."""
    return [base.__module__.partition(".")[0] for base in value.__class__.__mro__]


def adapt(db: Any) -> "Database":
    """Return the Database for an application's object, or raise TypeError."""
    if inspect.iscoroutinefunction(getattr(db, "commit", None)):
        raise TypeError(f"{type(db).__name__} is asynchronous: use SQLAlchemy's run_sync, or a blocking connection")
    if hasattr(db, "in_atomic_block"):
        return _Django(db)
    if hasattr(db, "get_bind") or hasattr(db, "exec_driver_sql"):
        return _SQLAlchemy(db)
    if hasattr(db, "cursor") and hasattr(db, "commit"):
        return Database(db)
    raise TypeError(
        f"db is a {type(db).__name__}: want a DB-API connection, a SQLAlchemy Session or Connection, "
        "or django.db.connection"
    )


class Database:
    """A DB-API connection. Statements have ? for their arguments, and no other ? or %."""

    pooled = False
    """Whether closing the application's object is cheap, and clears a cache."""

    def __init__(self, db: Any) -> None:
        self.db = db
        self.dialect = self._find_dialect()

    def _find_dialect(self) -> Dialect:
        with contextlib.closing(self.db.cursor()) as cursor:  # a pool may hide the class of the connection
            return Dialect.named(*packages_of(cursor), *packages_of(self.db))

    def _placeholder(self) -> str:
        return "?" if self.dialect is Dialect.SQLITE else "%s"

    def _driver_connection(self) -> Any:
        return self.db

    def execute(self, statement: str, *arguments: object) -> Result:
        """Run a statement, whose columns must have different names."""
        with contextlib.closing(self.db.cursor()) as cursor:
            cursor.execute(statement.replace("?", self._placeholder()), arguments)
            rows = cursor.fetchall() if cursor.description else []
            return Result([tuple(row.values() if isinstance(row, Mapping) else row) for row in rows], cursor.rowcount)

    def autocommits(self) -> bool:
        """Return whether the next statement would commit by itself."""
        if self.dialect is Dialect.MARIADB:
            return bool(self.execute("SELECT @@autocommit AND NOT @@in_transaction").rows[0][0])
        connection = self._driver_connection()
        if self.dialect is Dialect.SQLITE:
            implicit = connection.isolation_level is not None and getattr(connection, "autocommit", None) is not True
            return not (implicit or connection.in_transaction)
        if getattr(connection, "autocommit", None) is False:
            return False
        self.execute("SELECT set_config('oncemq.open', 'yes', true)")  # lasts as long as the transaction
        return bool(self.execute("SELECT current_setting('oncemq.open', true)").rows[0][0] != "yes")

    def require_transaction(self) -> None:
        """Raise NoTransaction if the next statement would commit by itself."""
        if self.autocommits():
            raise NoTransaction("the database connection is in autocommit mode: begin a transaction first")

    def flush(self) -> None:
        """Write the changes that an ORM still holds."""

    @contextlib.contextmanager
    def transaction(self) -> Iterator[None]:
        """Commit after the block, with any earlier work of the connection, or roll back if that fails."""
        explicit = False
        try:
            explicit = self.autocommits()
            if explicit and self.dialect is Dialect.MARIADB:
                # After a deadlock has ended a transaction from BEGIN, each further statement would commit by itself.
                self.execute("SET autocommit = 0")
            elif explicit:
                self.execute("BEGIN")
            yield
            self._end("COMMIT", explicit)
            self.db.commit()
        except BaseException:
            # These fail if the connection is lost, or if the transaction has ended.
            with contextlib.suppress(Exception):
                self._end("ROLLBACK", explicit)
            with contextlib.suppress(Exception):
                self.db.rollback()
            raise

    def _end(self, statement: str, explicit: bool) -> None:
        """End a transaction in autocommit mode, in which the commit and rollback of some drivers do nothing."""
        if not explicit and getattr(self._driver_connection(), "autocommit", None) is not True:
            return
        if statement == "ROLLBACK" or not self.autocommits():
            self.execute(statement)
        if self.dialect is Dialect.MARIADB:
            self.execute("SET autocommit = 1")


class _SQLAlchemy(Database):
    pooled = True

    def _connection(self) -> Any:
        return self.db.connection() if hasattr(self.db, "get_bind") else self.db

    def _find_dialect(self) -> Dialect:
        return Dialect.named(self._connection().dialect.name)

    def _driver_connection(self) -> Any:
        pooled = self._connection().connection
        return pooled.driver_connection if self.dialect is Dialect.SQLITE else pooled.dbapi_connection

    def execute(self, statement: str, *arguments: object) -> Result:
        from sqlalchemy import text

        numbers = itertools.count()
        named = text(re.sub(r"\?", lambda _: f":p{next(numbers)}", statement))
        result = self._connection().execute(named, {f"p{number}": value for number, value in enumerate(arguments)})
        return Result([tuple(row) for row in result] if result.returns_rows else [], result.rowcount)

    def flush(self) -> None:
        if hasattr(self.db, "flush"):
            self.db.flush()


class _Django(Database):
    def _find_dialect(self) -> Dialect:
        return Dialect.named(self.db.vendor)

    def _placeholder(self) -> str:
        return "%s"

    def autocommits(self) -> bool:
        return not self.db.in_atomic_block and bool(self.db.get_autocommit())

    @contextlib.contextmanager
    def transaction(self) -> Iterator[None]:
        from django.db import transaction  # type: ignore[import-untyped]

        # In either case atomic would only set a savepoint, and a message would be consumed before its commit.
        if not self.db.in_atomic_block and not self.db.get_autocommit():
            raise NoTransaction("Django does not manage this connection's transactions: set AUTOCOMMIT to True")
        with transaction.atomic(using=self.db.alias, durable=True):
            yield
