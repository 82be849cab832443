"""The program's work in a transaction of a service, and the checks before its commit."""

import contextlib
import inspect
import threading
from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Iterable, Sequence
from contextvars import ContextVar
from dataclasses import dataclass
from types import SimpleNamespace
from typing import Any, NamedTuple, get_args, get_origin, get_type_hints

from .._batch import Batching
from .._errors import Error, Reject
from .._handler import NOT_ASYNC
from .._message import Message
from .._waiting import blocking
from ._attempt import Attempt as InboxAttempt
from ._attempt import Borrow
from ._batch_sends import BatchSends
from ._classify import has_sqlstate, is_mysql_rollback, is_transient
from ._database import Database, Dialect, NoTransaction, adapt
from ._durability import WAIT_FOR_DISK
from ._inbox import AsyncInbox, Inbox
from ._ledger import consumer_keys
from ._libpq import committing_with
from ._outbox import OutboxCore
from ._outbox_id import ids_for
from ._rows import Rows
from ._service_guard import Guard, guarded
from ._service_pool import Pool

# The SQLSTATEs with which a commit has certainly failed.
_REFUSALS = ("22", "23", "40000", "40001", "40002", "40P01", "P0")
# A mark lasts only as long as its transaction, and its check fails without it. In a savepoint, PostgreSQL would refuse
# an isolation level. A send that was rolled back to a savepoint has taken its wait for the disk with it.
_MARK = "SAVEPOINT oncemq_service", "RELEASE SAVEPOINT oncemq_service"
_POSTGRES_MARK = (
    "SET LOCAL oncemq.service = 1",
    f"SELECT CAST(current_setting('oncemq.service') AS int) AS mark, {WAIT_FOR_DISK}",
)


class CommitUnknown(Error):
    """The database may or may not keep a service's transaction. Its rows and its messages still share one fate."""


@dataclass(frozen=True)
class Attempt:
    """One message in one call of a handler."""

    message: Message[Any]
    number: int
    """That of the message's delivery, from 1. It also grows after an attempt that counts no failure."""
    signal: threading.Event
    """It is set at the time limit, and when a stop's grace ends. The transaction is then rolled back."""


current: ContextVar[Attempt | list[Attempt]] = ContextVar("oncemq_attempt")


@contextlib.asynccontextmanager
async def transact(pool: Pool, seconds: float, level: str | None, inbox: Inbox | AsyncInbox) -> AsyncIterator[Any]:
    """Do what Service.transaction describes."""
    mark, check_mark = _POSTGRES_MARK if pool.dialect is Dialect.POSTGRES else _MARK
    step = "work"

    def note(is_sent: bool) -> None:
        nonlocal step
        step = "commit" if is_sent else "check"

    try:
        async with contextlib.AsyncExitStack() as past_commit, guarded(pool, seconds, level, mark) as guard:
            database = guard.database
            async with guard.running():
                yield database.db
            await database.flush()
            step = "check"
            if not any(guard.sends):
                await Rows(inbox._table, consumer_keys(inbox._consumer)[1], marks=False).confirm_repeat(database)
            if driver := guard.driver_to_commit():
                step = "listeners"  # of the session, which come before its commit
                past_commit.enter_context(committing_with(driver, check_mark, note))
            else:
                await database.execute(check_mark)
                step = "commit"
        if step != "commit":
            raise NoTransaction("the session has not committed the service's transaction")
    except Exception as error:
        if step == "commit" and not has_sqlstate(error, *_REFUSALS) and not is_mysql_rollback(error):
            reason = error.__cause__ if guard.has_passed else error
            raise CommitUnknown(f"the outcome of the commit is unknown: {reason}") from reason
        if step == "check" and not guard.has_passed and not is_transient(error):
            raise NoTransaction("the transaction has failed or ended: catch errors around a savepoint") from error
        raise


class Handler(NamedTuple):
    """One call of Service.handle or handle_batch. kind is the type of a value, or None for any JSON."""

    function: Callable[[Any, Any], Any]
    address: str
    kind: Any
    concurrency: int | None
    timeout: float
    level: str | None
    inbox: Inbox | AsyncInbox
    outbox: OutboxCore
    pool: Pool
    batching: Batching | None

    def wants_message(self) -> bool:
        """Return whether a value is the message itself."""
        return (get_origin(self.kind) or self.kind) is Message

    async def handle(
        self,
        borrow: Borrow,
        deliveries: list[tuple[Message, int]],
        is_stopped: Callable[[], bool] = bool,
        before: Callable[[Guard], object] = bool,
        after: Callable[[Database], Awaitable[None]] | None = None,
    ) -> None:
        """Let the inbox do the work, under a guard whose time limit runs from the function's start to its end.

        Each message comes with the number of its delivery.
        """
        wants_message = self.wants_message()
        read = {id(each): (each if wants_message else each.read_json(self.kind), number) for each, number in deliveries}
        database: Database
        guard: Guard | None = None

        @contextlib.asynccontextmanager
        async def begin() -> AsyncIterator[Database]:
            nonlocal database
            async with borrow() as database, self.pool.opening(database, self.level, self.timeout):
                database.is_direct = True
                yield database

        async def work(db: Any, attempt: InboxAttempt) -> object:
            nonlocal guard
            guard = Guard(self.pool, database, await database.driver(), self.timeout, is_stopped)
            before(guard)
            await guarding.enter_async_context(guard.watching())
            new = [(each.message, *read[id(each.message)]) for each in attempt.todo]
            attempts = [Attempt(message, number, guard.signal) for message, _, number in new]
            guarding.callback(current.reset, current.set(attempts if self.batching else attempts[0]))
            async with guard.running():
                if self.batching:
                    result = await self._call_for_batch(db, [value for _, value, _ in new], attempt, guard)
                else:
                    result = await self._call(db, new[0][1])
            guard.allow_commit()
            if after:
                await after(database)
            return result  # the inbox refuses one that stands for undone work

        try:
            async with contextlib.AsyncExitStack() as guarding:
                messages = [message for message, _ in deliveries]
                await self.inbox._run(begin, messages, work if self.pool.awaited else blocking(work))
        except Exception as error:
            if not guard or not guard.has_passed or isinstance(error, Reject):
                raise
            raise guard.verdict() from error

    async def _call(self, db: Any, value: object) -> object:
        result = self.function(db, value)
        if self.pool.awaited:
            return await result if inspect.isawaitable(result) else NOT_ASYNC
        return result

    async def _call_for_batch(self, db: Any, values: list[object], attempt: InboxAttempt, guard: Guard) -> object:
        spans = self.outbox._tracing.processing_all(self.address, [each.message for each in attempt.todo])
        with spans as resume, ids_for("", None, lacks_cause=lambda: guard.is_running):
            guard.batch = BatchSends(attempt, resume)
            try:
                result = await self._call(db, values)
                await guard.batch.store(self.outbox, adapt(db, self.pool.awaited))
            finally:
                guard.batch = None  # a cycle of references would keep the messages until a garbage collection
        return result


def kind_of(function: Callable[..., object], is_batch: bool) -> Any:
    """Return the type of a value, or None. The first parameter's annotation need not exist at run time."""
    annotations = [each.annotation for each in inspect.signature(function).parameters.values()]
    holder = SimpleNamespace(__annotations__={"value": annotations[1] if annotations[1:] else Any})
    kind = get_type_hints(holder, getattr(inspect.unwrap(function), "__globals__", {}), include_extras=True)["value"]
    if is_batch and kind not in (Any, inspect.Parameter.empty):
        if (get_origin(kind) or kind) not in (list, Sequence, Collection, Iterable):
            raise TypeError(f"a batch's handler gets a list, not {kind}: annotate its values as in list[Order]")
        kind = next(iter(get_args(kind)), Any)
    return None if kind in (Any, inspect.Parameter.empty) else kind


def count_needed(handlers: dict[str, Handler], reserved: int) -> int:
    """Return the fewest connections that a pool must have."""
    return reserved + sum(each.concurrency or 1 for each in handlers.values())


def divide(handlers: dict[str, Handler], size: float, reserved: int) -> dict[str, int]:
    """Return the number of workers for each address. They leave reserved connections of a pool of that size."""
    needed = count_needed(handlers, reserved)
    if handlers and needed > size:
        raise ValueError(
            f"the pool has {size} connections, and the handlers need {needed}, so that they never take the last: "
            "lower their concurrency, or give the engine or the URL that pool_size (in Django, set the pool's max_size)"
        )
    flexible = sum(not each.concurrency for each in handlers.values())
    share = int(min(4, 1 + (size - needed) / max(flexible, 1)))
    return {address: each.concurrency or share for address, each in handlers.items()}
