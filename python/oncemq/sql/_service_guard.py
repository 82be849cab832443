"""The time limit of a service's transaction. It ends that on the server, whatever the program's code does."""

import asyncio
import contextlib
import itertools
import math
import threading
import time
from collections.abc import AsyncIterator, Callable
from contextvars import ContextVar
from functools import partial
from importlib import import_module
from typing import Any

from .._errors import Error, RetryLater
from .._pool import log
from .._waiting import block
from ._batch_sends import BatchSends
from ._classify import has_sqlstate, is_transient
from ._connections import close_connection, transaction
from ._database import Database, Dialect, SQLAlchemy, resolved
from ._hooks.methods import Hooks
from ._libpq import can_commit
from ._service_django import write_off
from ._service_pool import READ_COMMITTED, Pool, check_level, set_level
from ._service_statements import is_held, listening
from ._silence import SILENCE, Limit, watchdog

# The second column has the server's ID and the time of its start. Any other run has other sessions with that number.
_MYSQL_SESSION = "SELECT CONNECTION_ID() AS id, UUID_SHORT() >> 24 AS run"
_LEVEL_REFUSED = "25001"
_MOST_DEAD = 100  # connections that one transaction tries
_GRACE = 0.5  # seconds after the limit in which a handler that heeds its signal can end by itself
_BLOCKED_AFTER = 5  # seconds after the limit by which an event loop that runs has taken the message away

latest: ContextVar["Guard | None"] = ContextVar("oncemq_service", default=None)


class Guard(Limit):
    """Ends a transaction after some seconds, or as soon as is_stopped returns true."""

    def __init__(
        self, pool: Pool, database: Database, driver: Any, seconds: float, is_stopped: Callable[[], bool] = bool
    ) -> None:
        super().__init__(driver, seconds)
        self.database = database
        self.is_running = False
        self.is_excused = False  # the program's code is not to blame if has_passed is set
        self.signal = threading.Event()
        self.sends: list[bool | None] = []  # whether each send has stored its message; None until it is awaited
        self.has_sent = False
        self.batch: BatchSends | None = None
        self.when_ignored: Callable[[], object] | None = None
        """With asyncio, a new thread calls it if the work goes on long after the limit, as it may block the loop."""
        self._pool = pool
        self._seconds = seconds
        self._is_stopped = is_stopped
        self._cause = f"it took over {seconds:g} s"
        self._waiting_since = time.monotonic()  # for one statement, or for a commit
        self._connection: Any = None
        self._is_detached = False
        self._django_pool = getattr(database.db, "pool", None) if pool.alias else None
        self._mysql_session: tuple[int, int] | None = None
        self._loop = asyncio.get_running_loop() if pool.awaited else None
        self._timer = asyncio.timeout(None) if pool.awaited else None

    @contextlib.asynccontextmanager
    async def watching(self) -> AsyncIterator["Guard"]:
        """Keep the limit during the block."""
        if isinstance(self.database, SQLAlchemy):
            self._connection = await self.database.blocking_connection()
        try:
            with self, listening(self._connection or self.database.db, self._note_statement):
                watchdog.add(self)  # the signal needs no socket
                yield self
        finally:
            if self._is_detached and self._connection.invalidated:  # SQLAlchemy then forgets it
                await close_connection(self._driver)

    def _note_statement(self, begins: bool) -> None:
        now = time.monotonic()
        self._judge(now)
        self._waiting_since = now if begins or not self.is_running else math.inf
        if begins and self.is_running and self.has_passed:
            self._waiting_since = math.inf
            raise TimeoutError(f"the transaction is rolled back, because {self._cause}")

    def _judge(self, now: float) -> None:
        if now >= self._end >= self._waiting_since + self._seconds / 2 and not self.is_excused:
            self.is_excused = True
            self._cause = f"one statement waited for the database until the limit of {self._seconds:g} s"

    def error(self) -> TimeoutError:
        """Return the error for a limit that has passed, and settle is_excused."""
        self._judge(time.monotonic())
        return TimeoutError(f"the transaction is rolled back, because {self._cause}")

    def verdict(self) -> Exception:
        """Return that error for a handler's message. It counts a failure unless the handler is excused."""
        error = self.error()
        return RetryLater(str(error)) if self.is_excused else error

    def overrun(self) -> Exception | None:
        """Return the verdict once the transaction has ended, and the handler has had a moment to return."""
        return self.verdict() if self.has_passed and time.monotonic() > self._end + _GRACE else None

    def allow_commit(self) -> None:
        """Replace the limit by one for a silent database, or raise if it has passed."""
        with watchdog.lock:
            if self.has_passed:
                raise self.error()
            self._seconds = max(self._seconds, SILENCE)
            self.renew(self._seconds)

    def check(self) -> None:
        if not self.has_passed and self._is_stopped():
            self.is_excused = True
            self._cause = "the service stops, and its grace is over"
            self.renew(0)
        super().check()
        if self.has_passed and self.is_running and self.database.dialect is Dialect.SQLITE:
            with contextlib.suppress(RuntimeError):  # the event loop is closed
                self._soon(self._pool.spawn if self._loop else block, self._end_in_sqlite)
        if self._loop and (notify := self.when_ignored) and time.monotonic() > self._end + _BLOCKED_AFTER:
            threading.Thread(target=notify, name="oncemq-sql-overrun", daemon=True).start()
            self.when_ignored = None

    def cut(self) -> None:
        self._soon(self._free_place)  # first, because what follows makes the program's code use the pool
        self.signal.set()
        self._soon(self._cancel_task)
        if not self._has_given_back():
            super().cut()
            if self._mysql_session:
                self._soon(self._pool.spawn, partial(_kill, self._pool, *self._mysql_session))

    def _free_place(self) -> None:
        """Let the pool open another connection, because the program's code may hang for good."""
        if self.is_running and self._connection and is_held(self._connection) and self._pool.has_places():
            self._connection.detach()
            self._is_detached = True
        elif self.is_running and self._django_pool is not None:
            write_off(self._django_pool, self._driver)

    def watches(self, driver: object) -> bool:
        """Return whether that is the connection of its transaction."""
        return driver is self._driver

    def is_open(self) -> bool:
        """Return whether the next statement certainly does not commit by itself."""
        return not self.database.explicit and not self._has_given_back()

    def driver_to_commit(self) -> Any:
        """Return the connection of psycopg that a Session is about to commit, or None."""
        return self._driver if self._connection and is_held(self._connection) and can_commit(self._driver) else None

    def _has_given_back(self) -> bool:
        """The pool may then have lent the connection again."""
        return bool(self._connection and self._connection.closed)

    def _soon(self, function: Callable[..., object], *arguments: object) -> None:
        if self._loop:
            self._loop.call_soon_threadsafe(function, *arguments)
        else:
            function(*arguments)

    def _cancel_task(self) -> None:
        if self._timer and self.is_running:
            self._timer.reschedule(0)

    async def _end_in_sqlite(self) -> None:
        """It has no socket. The new transaction keeps a statement that passes all hooks from committing by itself."""
        with contextlib.suppress(Exception):  # the connection may be closed
            for step in (self._driver.interrupt, self._driver.rollback, partial(self._driver.execute, "BEGIN")):
                if not self.is_running or self._has_given_back():
                    return
                await resolved(step())
                if self._waiting_since < math.inf:  # the rollback would wait for the statement
                    return

    @contextlib.asynccontextmanager
    async def running(self) -> AsyncIterator[None]:
        """Run the program's code, and raise unless its work may be committed."""
        if self.database.dialect is Dialect.MYSQL:
            self._mysql_session = (await self.database.execute(_MYSQL_SESSION)).rows[0]
        latest.set(self)  # for good, because FastAPI may leave a block in another context
        with Hooks() as hooks:
            if self._connection:
                session = self.database.blocking_db()
                import_module("sqlalchemy.event").listen(session, "before_commit", self._refuse_commit)
                hooks.replace(session, "connection", partial(self._connect_at_level, session.connection))
            try:
                async with self._timer or contextlib.nullcontext():
                    self._set_running(True)
                    if self.has_passed:
                        raise self.error()
                    yield
            finally:
                self._set_running(False)
        self.has_passed |= time.monotonic() >= self._end
        if self.has_passed:
            raise self.error()
        if None in self.sends:
            raise Error("the transaction is rolled back, because a call of send was not awaited")

    def _set_running(self, is_running: bool) -> None:
        with watchdog.lock:  # or SQLite could be rolled back just before a commit, which would then report success
            self.is_running = is_running
        self._note_statement(False)

    def _refuse_commit(self, session: Any) -> None:
        if self.is_running and not session.in_nested_transaction():
            raise Error("the service commits this session, so that no work is committed in part: call flush instead")

    def _connect_at_level(self, connect: Any, bind_arguments: Any = None, execution_options: Any = None) -> Any:
        """Session.connection would only warn about a level, because the transaction has begun."""
        options = dict(execution_options or {})
        level = check_level(options.pop("isolation_level", None))
        connection = connect(bind_arguments, options or None)
        if level and self.database.dialect is not Dialect.SQLITE:
            connection.exec_driver_sql(set_level(level))
        return connection


@contextlib.asynccontextmanager
async def guarded(pool: Pool, seconds: float, level: str | None = None, first: str = "") -> AsyncIterator[Guard]:
    """Run a transaction for at most some seconds. It passes over dead connections, and raises TimeoutError.

    first is a statement that comes before the block.
    """
    for tried in itertools.count(1):
        guard, has_begun = None, False
        try:
            async with pool.lend(seconds) as database, pool.opening(database, level, seconds, first):
                guard = Guard(pool, database, await database.driver(), seconds)
                async with guard.watching(), transaction(database):
                    has_begun = True
                    yield guard
            return
        except Exception as error:
            if guard and guard.has_passed:
                raise guard.error() from error
            if not guard or has_begun or tried == _MOST_DEAD:
                raise
            if level == READ_COMMITTED and has_sqlstate(error, _LEVEL_REFUSED):
                level = None  # the program's pool begins each transaction with a query, at a stricter level
            elif not is_transient(error):
                raise


async def _kill(pool: Pool, id: int, run: int) -> None:
    """End a session of MySQL, which goes on with a statement after its client has left, and keeps its locks."""
    try:
        async with guarded(pool, SILENCE) as guard:
            if (await guard.database.execute(_MYSQL_SESSION)).rows[0][1] == run:
                await guard.database.execute(f"KILL {id:d}")
    except Exception as error:
        log.debug("the session %d has ended already, or its server is gone: %s", id, error)
