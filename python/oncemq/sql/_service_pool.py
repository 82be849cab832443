"""The connections of a service, and the threads or tasks that use them."""

import asyncio
import concurrent.futures
import contextlib
import math
import os
import re
import threading
from collections.abc import AsyncIterator, Callable, Coroutine
from importlib import import_module
from typing import Any

from .._deadline import Deadline
from .._waiting import block
from ._classify import is_transient
from ._connections import close_connection, is_closed
from ._database import Database, Dialect, Statement, adapt
from ._durability import make_durable, make_durable_at_checkout
from ._service_limits import limiting, read_limits, restore_at_reset
from ._service_statements import report_statements

READ_COMMITTED = "READ COMMITTED"
_LEVELS = ("SERIALIZABLE", "REPEATABLE READ", READ_COMMITTED, "READ UNCOMMITTED")


class Pool:
    """An engine of SQLAlchemy, or a database of Django."""

    def __init__(self, database: Any, awaited: bool, seconds: float, accept_crash_loss: bool) -> None:
        """seconds is the time limit of the work."""
        self.awaited = awaited
        self.alias = database.alias if hasattr(database, "in_atomic_block") and not awaited else None
        self._own = None  # for a URL
        self._process = os.getpid()
        self._front = threading.Lock()  # of the line for a full pool
        self._limits: dict[str, int] = {}
        self._accepts_crash_loss = accept_crash_loss
        if not self.alias:
            _check_sqlalchemy()
            if isinstance(database, str):
                engines = import_module("._service_engine", __package__)
                self._own = engines.OwnEngine(database, awaited, seconds, self.spawn)
                database = self._own.open(0, seconds)
            module = import_module("sqlalchemy.ext.asyncio" if awaited else "sqlalchemy.orm")
            maker = module.async_sessionmaker if awaited else module.sessionmaker
            self._sessions = database if isinstance(database, maker) else maker(database, expire_on_commit=False)
            self._engine = self._sessions.kw.get("bind")
            if not hasattr(self._engine, "dispose") or hasattr(self._engine, "sync_engine") != awaited:
                others = "or an AsyncEngine" if awaited else "django.db.connection, or a blocking Engine"
                raise TypeError(f"the database must be a URL, {others} or its {maker.__name__}")
            self._listen()
        self.dialect = Dialect.named(database.vendor if self.alias else self._engine.dialect.name)
        self.own_level = READ_COMMITTED if self.dialect is Dialect.POSTGRES else None
        """That of the service's own transactions, whose snapshot must not be older than their wait for a lock."""

    def fit(self, needed: int, seconds: float) -> None:
        """Give the engine of a URL the needed connections, for work of some seconds."""
        if self._own:
            self._engine = self._own.open(needed, seconds)
            self._sessions.configure(bind=self._engine)
            self._listen()

    def _listen(self) -> None:
        engine, event = getattr(self._engine, "sync_engine", self._engine), import_module("sqlalchemy.event")
        report_statements(engine)
        dialect = Dialect.named(engine.dialect.name)
        if dialect is Dialect.MYSQL:
            event.listen(engine, "reset", restore_at_reset)
        elif dialect is Dialect.SQLITE and not self._accepts_crash_loss:
            event.listen(engine, "checkout", make_durable_at_checkout)

    def connect(self) -> Any:
        """Return a new session, or Django's connection for this thread."""
        if self.alias:
            return import_module("django.db").connections[self.alias]
        if self._process != os.getpid():  # the pool may hold connections of the parent process
            self._forget()
            self._process = os.getpid()
            self._front = threading.Lock()
        return self._sessions(close_resets_only=False)  # or work after its end would be lost without an error

    def _forget(self) -> None:
        if self._own:
            self._own.forget()
        getattr(self._engine, "sync_engine", self._engine).dispose(close=False)

    @contextlib.asynccontextmanager
    async def lend(self, seconds: float) -> AsyncIterator[Database]:
        """Lend a connection within some seconds, or raise TimeoutError. Django's stays open, unless it is broken."""
        database = adapt(self.connect(), self.awaited)
        database.source = self.connect
        closes = database.pooled
        try:
            await self._take(database, seconds)
            if self.alias and not self._accepts_crash_loss:
                await make_durable(database)
            yield database
        except Exception as error:
            closes = closes or (is_transient(error) and not database.db.in_atomic_block)
            raise
        finally:
            if closes or is_closed(database.db.connection):
                await close_connection(database.db)

    async def _take(self, database: Database, seconds: float) -> None:
        no_place = TimeoutError if self.alias else import_module("sqlalchemy.exc").TimeoutError
        try:
            async with asyncio.timeout(seconds) if self.awaited else self._in_line(seconds):
                await database.connected_driver()
        except (TimeoutError, no_place) as error:
            raise TimeoutError("the transaction has not begun, because it got no connection in time") from error

    @contextlib.asynccontextmanager
    async def _in_line(self, seconds: float) -> AsyncIterator[None]:
        """Wait until a blocking pool has a free connection. Its own wait can be neither shortened nor interrupted.

        Another thread waits there, and puts the connection back, because the program's listeners may need this one.
        """
        pool = self._engine.pool if self.has_places() else None
        if not pool or (pool.timeout() or math.inf) <= seconds or pool.checkedin() or pool.overflow() < 0:
            yield
            return

        async def touch() -> None:
            pool.connect().close()

        deadline = Deadline(seconds)
        if not self._front.acquire(timeout=seconds):
            raise TimeoutError
        try:
            if not pool.checkedin() and not await self.wait([self.spawn(touch)], deadline.left()):
                raise TimeoutError
            yield
        finally:
            self._front.release()

    def has_places(self) -> bool:
        """Return whether it is a pool of SQLAlchemy with a size."""
        return not self.alias and hasattr(self._engine.pool, "overflow")

    async def examine(self, database: Database) -> None:
        """Find out what the server can do for opening."""
        self._limits = self._limits or await read_limits(database)  # a later transaction has set its own

    def is_in_atomic_block(self) -> bool:
        """Return whether Django has a transaction open in this thread, as its TestCase does."""
        return bool(self.alias and self.connect().in_atomic_block)

    def opening(
        self, database: Database, level: str | None, seconds: float, first: str = ""
    ) -> contextlib.AbstractAsyncContextManager[None]:
        """Give the block's transaction an isolation level, the server's time limits, and a first statement."""
        texts = [set_level(level)] if level and self.dialect is not Dialect.SQLITE else []  # which is serializable
        database.opening = [Statement(each, []) for each in [*texts, first] if each]
        if self.is_in_atomic_block():  # the limits would outlast our block
            return contextlib.nullcontext()
        return limiting(database, self._limits, seconds)

    def renew_others(self) -> None:
        """Do for this thread's other databases what Django does after a request."""
        for each in import_module("django.db").connections.all(initialized_only=True) if self.alias else ():
            if each.alias != self.alias:
                each.close_if_unusable_or_obsolete()

    def size(self) -> float:
        """Return the number of connections, which may be infinite. SQLAlchemy does not tell a pool's max_overflow."""
        if self.alias:
            return getattr(getattr(self.connect(), "pool", None), "max_size", math.inf)
        return (self.has_places() and self._engine.pool.size()) or math.inf

    async def close(self) -> None:
        """Close the idle connections of an engine that it has opened."""
        if self._own and self._process == os.getpid():
            await self._own.close_idle(0)
            self._forget()

    def spawn(self, routine: Callable[[], Coroutine[Any, Any, Any]]) -> Any:
        """Return a new task, or the future of a new thread, which closes its connections of Django at its end."""
        if self.awaited:
            return asyncio.get_running_loop().create_task(routine())
        part: concurrent.futures.Future[object] = concurrent.futures.Future()
        part.set_running_or_notify_cancel()

        def run() -> None:
            try:
                with contextlib.ExitStack() as stack:
                    if self.alias:
                        stack.callback(import_module("django.db").connections.close_all)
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


def _check_sqlalchemy() -> None:
    version = import_module("sqlalchemy").__version__
    if [int(each) for each in re.findall(r"\d+", version)] < [2, 0, 22]:
        raise ImportError(f"the service needs SQLAlchemy 2.0.22 or later, not {version}")


def check_level(isolation: str | None) -> str | None:
    """Return an isolation level as SQL spells it, or raise ValueError."""
    level = isolation and str(isolation).upper().replace("_", " ")
    if isolation is not None and level not in _LEVELS:
        raise ValueError(f"the isolation is {isolation!r}: want one of {', '.join(_LEVELS)}")
    return level


def set_level(level: str) -> str:
    """Return the statement that gives the transaction a level. The server refuses it if it comes too late."""
    return "SET TRANSACTION ISOLATION LEVEL " + level


def missing_limits(driver: Any) -> list[str]:
    """Return the time limits that a connection lacks. Only psycopg and psycopg2 show theirs."""
    info = getattr(driver, "info", None)
    given = getattr(info, "dsn_parameters", None) or getattr(info, "get_parameters", dict)()
    return [name for name in ("connect_timeout", "tcp_user_timeout") if given and name not in given]
