"""Database connections for loops that must outlast a restart of the database."""

import asyncio
import contextlib
import inspect
import math
import os
import threading
import time
import weakref
from collections.abc import AsyncIterator, Callable, Iterator
from typing import Any

from .._errors import RetryLater
from .._handler import Fatal
from . import _libpq
from ._classify import excuse, is_read_only
from ._database import Asyncpg, Database, Django, Statement, adapt, is_connection, packages_of, resolved
from ._hooks.private import pool_of
from ._hooks.psycopg2 import free_place, note_pools
from ._replica import answer_after_commit
from ._sharing import Shared
from ._silence import Limit
from ._standby import confirmed_commit

# These are in seconds. A busy PgBouncer looks like silence, and lets its clients wait for up to 120.
_FIRST_ANSWER = 20.0
_BUSY_AFTER = 60.0
_BUSY_ANSWER = 130.0
_BUSY_FOR = 600.0

_closed: weakref.WeakValueDictionary[int, Any] = weakref.WeakValueDictionary()  # by id, from close_connection


class Connections:
    """Lends the connections of an application's function.

    One from a pool or a context manager goes back after each use. Any other is kept for its thread or task, until an
    error or the end of that thread or task.
    """

    def __init__(self, connect: Callable[[], Any], awaited: bool = False) -> None:
        if not callable(connect) or hasattr(connect, "cursor"):
            raise TypeError(
                "connect must be a function that returns a connection, such as pool.connection, "
                f"not a {type(connect).__name__}"
            )
        self._connect = connect
        self._awaited = awaited
        self._threads = threading.local()
        self._tasks: dict[object, _Slot] = {}
        self._has_worked = False
        self._silent_since = -math.inf  # when a connection last took the whole of _FIRST_ANSWER
        self._unanswered_since = math.inf
        self._busy_until = -math.inf

    @contextlib.asynccontextmanager
    async def use(self, seconds: float = math.inf) -> AsyncIterator[Database]:
        """Lend a connection for one transaction, and limit that to some seconds unless the server seems busy.

        Raises RetryLater if there is none now or it does not answer, and Fatal for a mistake.
        """
        slot = self._slot()
        driver = None
        try:
            try:
                database = adapt(await slot.open(self._connect, self._awaited), self._awaited)
            except Exception as error:
                raise excuse(error, "cannot connect to the database", self._has_worked) from error
            driver = await self._driver_of(database, seconds)
            database.source = self._connect
            with self._limit(driver, seconds) as database.limit:
                yield database
        except Shared:
            slot.forget()
            raise
        except BaseException as error:
            with Limit(driver, _FIRST_ANSWER):
                await slot.close(error)
            raise
        if database.pooled or slot.borrowed or is_closed(database.db):
            with Limit(driver, _FIRST_ANSWER):  # a pool may reset it
                await slot.close(None)

    async def _driver_of(self, database: Database, seconds: float) -> object:
        """SQLAlchemy and Django connect only now. Until that has worked, the caller judges their errors."""
        try:
            # The drivers of MySQL for asyncio limit neither their login nor a pool's ping.
            async with asyncio.timeout(seconds) if self._awaited and seconds < math.inf else contextlib.nullcontext():
                driver = await database.connected_driver()
        except Exception as error:
            if isinstance(error, Fatal) or not self._has_worked:
                raise
            raise RetryLater(f"cannot connect to the database: {error}") from error
        self._has_worked = True
        return driver

    @contextlib.contextmanager
    def _limit(self, driver: object, seconds: float) -> Iterator[Limit]:
        """After one silent connection, a pool may have many more. So the time for a first answer drops, and grows back.

        If no connection has answered for a minute, the server is more likely busy, and gets a long limit for a while.
        """
        first = min(1 + (time.monotonic() - self._silent_since) / 10, _FIRST_ANSWER)
        if time.monotonic() < self._busy_until:
            first = _BUSY_ANSWER
            seconds += 2 * _BUSY_ANSWER  # in autocommit mode, suit_pooler waits its turn too
        with Limit(driver, seconds, first) as limit:
            try:
                yield limit
            except Exception as error:
                if limit.has_passed:
                    raise RetryLater("the database has not answered in time, so its connection was given up") from error
                raise
            finally:
                self._note_wait(first, answered=not limit.has_passed)

    def _note_wait(self, seconds: float, *, answered: bool) -> None:
        now = time.monotonic()
        self._unanswered_since = math.inf if answered else min(self._unanswered_since, now)
        if now - self._unanswered_since > _BUSY_AFTER:
            self._busy_until = now + _BUSY_FOR
        if not answered and seconds == _FIRST_ANSWER:
            self._silent_since = now

    def takes_whole_pool(self, database: Database) -> bool:
        """Return whether use keeps a pool's connection for the caller, and that may be the pool's only one."""
        if not self._slot().keeps_one:
            return False
        db, lender = database.db, getattr(self._connect, "__self__", None)
        if hasattr(db, "in_atomic_block"):  # Django
            return getattr(getattr(db, "pool", None), "max_size", None) == 1
        if hasattr(db, "driver_connection"):  # a pool of SQLAlchemy, or an engine's raw_connection
            return getattr(getattr(lender, "pool", lender), "size", lambda: 1)() == 1
        return bool(getattr(db, "pool_name", None)) and getattr(lender, "pool_size", 1) == 1  # MySQL's connector

    def _slot(self) -> "_Slot":
        if not self._awaited:
            # A forked child must neither use nor close its parent's connection.
            slots: dict[str, _Slot] = vars(self._threads)
            return slots.setdefault(str(os.getpid()), _Slot())
        task = asyncio.current_task()
        if task and task not in self._tasks:
            task.add_done_callback(lambda _: self._tasks.pop(task).drop())
        return self._tasks.setdefault(task, _Slot())


@contextlib.asynccontextmanager
async def transaction(database: Database) -> AsyncIterator[None]:
    """Do Database.transaction, and keep a read-only connection out of its pool. A new one may lead to the primary.

    Raises RetryLater if the commit's wait for a standby was cancelled, or may have been ended by a shutdown.
    """
    async with contextlib.AsyncExitStack() as past_commit, database.transaction():
        driver = await database.driver()
        past_commit.enter_context(confirmed_commit(driver))
        try:
            if database.opening:
                await _open(database, driver)
            yield
        except Exception as error:
            if (database.source or database.pooled) and is_read_only(error):  # the caller may need its own again
                await database.discard()
            raise
        await past_commit.enter_async_context(answer_after_commit(database))


async def _open(database: Database, driver: Any) -> None:
    if not _libpq.is_free(driver):
        return await database.execute_together(*database.opening)
    try:
        await _libpq.begin_with(driver, "; ".join(each.inline() for each in database.opening))
    except asyncio.CancelledError:
        await database.discard()  # or SQLAlchemy would take it for an outage, and replace all its connections
        raise


async def read_alone(database: Database, query: Statement) -> tuple[Any, ...]:
    """Return the first row of a query with columns of text, and leave no transaction open. psycopg begins none."""
    if _libpq.is_free(driver := await database.driver()):
        return await _libpq.run(driver, query.inline())
    await database.suit_pooler()
    rows = (await database.execute(query.text, *query.arguments)).rows
    if not isinstance(database, Asyncpg | Django):  # which are in autocommit mode
        await resolved(database.db.rollback())
    return rows[0]


def is_closed(connection: Any) -> bool:
    """Return whether a driver's connection is closed or lost."""
    if hasattr(connection, "is_closed"):  # asyncpg
        return bool(connection.is_closed())
    try:
        getattr(connection, "total_changes", None)  # sqlite3 has no other way to ask
    except Exception:
        return True
    is_open = getattr(connection, "open", getattr(connection, "connected", True))  # the second is asyncmy's
    return bool(getattr(connection, "closed", False)) or is_open is False


async def close_connection(db: Any) -> None:
    """Close a connection, which may be broken already."""
    with contextlib.suppress(Exception):
        await resolved(db.close())
    # The pool of mariadb lends the same object again. That driver and sqlite3 report the mistake by themselves.
    if "mariadb" not in packages_of(db):
        with contextlib.suppress(TypeError):
            _closed[id(db)] = db


def refuse_closed(db: Any) -> None:
    """Raise Fatal if close_connection has closed db and nothing has opened it again. Waiting would not help."""
    if id(db) not in _closed:
        return
    if is_closed(db) or _is_disconnected(db):
        raise Fatal(
            "the connection was closed, after an error or by the inbox's function: "
            "use a function that connects each time that it is called, or a pool"
        )
    _closed.pop(id(db), None)


def _is_disconnected(db: Any) -> bool:
    """Ask the drivers that is_closed does not know."""
    if hasattr(db, "is_connected"):  # MySQL's connector, which asks the server
        return not db.is_connected()
    return "pg8000" in packages_of(db)  # which cannot open a connection again


class _Slot:
    def __init__(self) -> None:
        self._db: Any = None
        self._give_back: Callable[[BaseException | None], object] | None = None
        self._owner = (os.getpid(), threading.get_ident())

    @property
    def borrowed(self) -> bool:
        return self._give_back is not None

    @property
    def keeps_one(self) -> bool:
        return self._db is not None

    async def open(self, connect: Callable[[], Any], awaited: bool) -> Any:
        if self._db is not None:
            return self._db
        note_pools()
        made = connect()
        enter, leave = ("__aenter__", "__aexit__") if awaited else ("__enter__", "__exit__")
        if hasattr(made, enter) and not is_connection(made):
            entered = getattr(made, enter)()
            self._db = await entered if awaited else entered
            self._give_back = lambda error: getattr(made, leave)(*_details(error))
        elif awaited:
            self._db = await resolved(made)
            self._give_back = _way_back(connect, self._db)
        elif not is_connection(made) and (inspect.isawaitable(made) or hasattr(made, "__aenter__")):
            if inspect.iscoroutine(made):
                made.close()  # or Python would warn that it was never awaited
            raise TypeError(f"connect is asynchronous, and returned a {type(made).__name__}: use oncemq.sql.aio")
        else:
            self._db = made
            self._give_back = _way_back(connect, made)
        refuse_closed(self._db)
        return self._db

    def forget(self) -> None:
        self._db = self._give_back = None

    async def close(self, error: BaseException | None) -> None:
        db, give_back = self._db, self._give_back
        self.forget()
        if give_back:
            with contextlib.suppress(Exception):  # it may be broken already
                await resolved(give_back(error))
        elif db is not None:
            await close_connection(db)
            free_place(db)

    def drop(self) -> None:
        """Close the connection without waiting."""
        db = self._db
        self._db = None
        with contextlib.suppress(Exception):
            if hasattr(db, "terminate"):  # asyncpg
                db.terminate()
            elif hasattr(db, "pgconn") and inspect.iscoroutinefunction(db.close):
                db.pgconn.finish()
            elif db is not None:
                db.close()
                free_place(db)

    def __del__(self) -> None:
        # Django's connection is the thread's own, and may be in use by other code.
        if self._owner == (os.getpid(), threading.get_ident()) and not hasattr(self._db, "in_atomic_block"):
            self.drop()


def _details(error: BaseException | None) -> tuple[object, object, object]:
    return (None, None, None) if error is None else (type(error), error, error.__traceback__)


def _way_back(connect: Callable[[], Any], db: Any) -> Callable[[object], object] | None:
    """Return the function that gives db back to the pool that it is from, if any."""
    if "asyncpg" in packages_of(lender := pool_of(db)):
        return lambda _: lender.release(db)
    for pool in (lender, getattr(connect, "__self__", None)):
        if putconn := getattr(pool, "putconn", None):
            return lambda _: putconn(db)
    return None
