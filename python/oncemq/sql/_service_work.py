"""The program's work in a transaction of a service: its time limit, and the checks before its commit."""

import asyncio
import contextlib
import inspect
import time
from collections.abc import AsyncIterator, Callable
from contextvars import ContextVar
from functools import partial
from importlib import import_module
from types import SimpleNamespace
from typing import Any, NamedTuple, get_origin, get_type_hints

from .._errors import Error, Reject, RetryLater
from .._handler import NOT_ASYNC
from .._message import Message
from .._waiting import blocking
from ._classify import came_through, has_sqlstate, is_mysql_rollback, is_transient
from ._connections import Connections, close_connection, is_closed, transaction
from ._database import Database, Dialect, NoTransaction, SQLAlchemy, Statement, adapt
from ._durability import WAIT_FOR_DISK
from ._inbox import AsyncInbox, Inbox
from ._ledger import consumer_keys
from ._rows import Rows
from ._service_database import Pool
from ._silence import SILENCE, Limit

_ACTIVE = 1  # libpq's PQTRANS_ACTIVE
# The SQLSTATEs with which a commit has certainly failed.
_REFUSALS = ("22", "23", "40000", "40001", "40002", "40P01", "P0")

# The server does not notice a closed socket while a statement waits, so such sessions would pile up behind a lock.
_LIMIT_STATEMENTS = (
    "SELECT set_config('statement_timeout', '{}', true) WHERE current_setting('statement_timeout') = '0'"
)
_LONGEST_LIMIT = 2**31 - 1  # ms

latest: ContextVar["Guard | None"] = ContextVar("oncemq_service", default=None)


class CommitUnknown(Error):
    """The database may or may not keep a service's transaction. Its rows and its messages still share one fate."""


class Guard(Limit):
    """Ends a transaction after some seconds, or as soon as is_unwanted returns true."""

    def __init__(self, database: Database, driver: Any, seconds: float, is_unwanted: Callable[[], bool] = bool) -> None:
        self._awaited = hasattr(database.db, "sync_session")
        super().__init__(driver, seconds + 1 if self._awaited else seconds)  # a task is cancelled first
        self.database = database
        self.is_running = False
        self.is_excused = False  # the program's code is not to blame if has_passed is set
        self.sends: list[bool | None] = []  # whether each send has stored its message; None until it is awaited
        self.too_slow = partial(TimeoutError, f"the transaction is rolled back, because it took over {seconds:g} s")
        self._due = time.monotonic() + seconds
        self._is_unwanted = is_unwanted
        self._connection: Any = None

    def check(self) -> None:
        if self.has_passed or (self._connection and self._connection.closed):  # the pool may have lent it again
            return
        if self._is_unwanted():
            self.is_excused = True
            self.renew(0)
        super().check()

    def cut(self) -> None:
        self.is_excused |= getattr(getattr(self._driver, "info", None), "transaction_status", None) == _ACTIVE
        super().cut()

    @contextlib.asynccontextmanager
    async def running(self) -> AsyncIterator[None]:
        """Run the program's code, and raise unless its work may be committed."""
        if isinstance(self.database, SQLAlchemy):
            self._connection = await self.database.blocking_connection()
            import_module("sqlalchemy.event").listen(self.database.blocking_db(), "before_commit", self._refuse_commit)
        if self.database.dialect is Dialect.POSTGRES and not self._awaited:  # a cancelled task cancels its statement
            ms = min((self._due - time.monotonic() + 1) * 1000, _LONGEST_LIMIT)
            await self.database.execute(_LIMIT_STATEMENTS.format(max(int(ms), 1)))
        timer = asyncio.timeout(self._due - time.monotonic()) if self._awaited else None
        latest.set(self)  # for good, because FastAPI may leave a block in another context
        self.is_running = True
        try:
            async with timer or contextlib.nullcontext():
                yield
        except Exception as error:
            if timer and timer.expired():
                self.has_passed = True
                cancellation = error.__context__ or error  # before Python 3.11.3, the timer sets no cause
                self.is_excused |= came_through(cancellation, "sqlalchemy.engine.")
            raise
        finally:
            self.is_running = False
        self.has_passed |= time.monotonic() >= self._due
        if self.has_passed:
            raise self.too_slow()
        if None in self.sends:
            raise Error("the transaction is rolled back, because a call of send was not awaited")
        self.is_excused = True  # from here on, the time goes to the database

    def _refuse_commit(self, session: Any) -> None:
        if self.is_running and not session.in_nested_transaction():
            raise Error("the service commits this session, so that no work is committed in part: call flush instead")

    @contextlib.asynccontextmanager
    async def transaction(self, inbox: Inbox | AsyncInbox) -> AsyncIterator[None]:
        """Do what Service.transaction describes."""
        database = self.database
        step = "work"
        try:
            async with transaction(database):
                await database.execute("SAVEPOINT oncemq_service")  # it lasts only as long as this transaction
                async with self.running():
                    yield
                await database.flush()
                step = "check"
                await self._release_savepoint()
                if not any(self.sends):
                    await Rows(inbox._table, consumer_keys(inbox._consumer)[1], marks=False).confirm_repeat(database)
                step = "commit"
        except Exception as error:
            if step == "commit" and not has_sqlstate(error, *_REFUSALS) and not is_mysql_rollback(error):
                raise CommitUnknown(f"the outcome of the commit is unknown: {error}") from error
            if self.has_passed:
                raise self.too_slow() from error
            if step == "check" and not is_transient(error):
                raise NoTransaction("the transaction has failed or ended: catch errors around a savepoint") from error
            raise

    async def _release_savepoint(self) -> None:
        release = "RELEASE SAVEPOINT oncemq_service"
        if self.database.dialect is Dialect.POSTGRES and any(self.sends):
            # A send that was rolled back to a savepoint has taken its own setting with it.
            await self.database.execute_together(Statement(release, []), Statement(f"SELECT {WAIT_FOR_DISK}", []))
        else:
            await self.database.execute(release)


@contextlib.asynccontextmanager
async def guarded(pool: Pool, seconds: float, closes: bool = False) -> AsyncIterator[Guard]:
    """Lend a connection for some seconds. Django's stays open, unless it is lost or closes is set."""
    database = adapt(pool.connect(), pool.awaited)
    database.source = pool.connect
    driver = None
    try:
        driver = await database.connected_driver()
        with Guard(database, driver, seconds) as guard:
            yield guard
    finally:
        if closes or database.pooled or is_closed(driver):
            await close_connection(database.db)


class Handler(NamedTuple):
    """One call of Service.handle. kind is the type of the function's value, or None for any JSON."""

    function: Callable[[Any, Any], Any]
    kind: Any
    concurrency: int | None
    timeout: float
    inbox: Inbox | AsyncInbox

    async def handle(self, connections: Connections, message: Message, is_unwanted: Callable[[], bool]) -> None:
        """Let the inbox do the work, under a guard that lasts from the function's start until the commit."""
        value = message if (get_origin(self.kind) or self.kind) is Message else message.read_json(self.kind)
        guard: Guard | None = None

        async def work(db: Any, _: Message) -> object:
            nonlocal guard
            database = adapt(db, self.inbox._awaited)
            guard = guarding.enter_context(Guard(database, await database.driver(), self.timeout, is_unwanted))
            async with guard.running():
                result = self.function(db, value)
                if self.inbox._awaited:
                    result = await result if inspect.isawaitable(result) else NOT_ASYNC
            return result  # the inbox refuses one that stands for undone work

        try:
            with contextlib.ExitStack() as guarding:
                borrow = partial(connections.use, max(self.timeout, SILENCE))
                await self.inbox._run(borrow, message, work if self.inbox._awaited else blocking(work))
        except Exception as error:
            if not guard or not guard.has_passed or isinstance(error, Reject):
                raise
            if guard.is_excused:
                raise RetryLater("the database was too slow, the message was lost, or the service stops") from error
            raise guard.too_slow() from error


def kind_of(function: Callable[..., object]) -> Any:
    """Return the annotation of the second parameter, or None. That of the first need not exist at run time."""
    annotations = [each.annotation for each in inspect.signature(function).parameters.values()]
    holder = SimpleNamespace(__annotations__={"value": annotations[1] if annotations[1:] else Any})
    kind = get_type_hints(holder, getattr(inspect.unwrap(function), "__globals__", {}), include_extras=True)["value"]
    return None if kind in (Any, inspect.Parameter.empty) else kind


def divide(handlers: dict[str, Handler], size: float, reserved: int) -> dict[str, int]:
    """Return the number of workers for each address. They leave reserved connections of a pool of that size."""
    needed = reserved + sum(each.concurrency or 1 for each in handlers.values())
    if handlers and needed > size:
        raise ValueError(
            f"the pool has {size} connections, and the handlers need {needed}, so that they never take the last: "
            "lower their concurrency, or pass an engine with that pool_size (in Django, set the pool's max_size)"
        )
    flexible = sum(not each.concurrency for each in handlers.values())
    share = int(min(4, 1 + (size - needed) / max(flexible, 1)))
    return {address: each.concurrency or share for address, each in handlers.items()}
