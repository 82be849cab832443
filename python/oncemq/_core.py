"""The application's side of a client, for both interfaces. oncemq.Client documents the calls."""

import inspect
import itertools
import re
from collections.abc import Awaitable, Callable
from dataclasses import replace
from typing import TypeVar

from ._batch import Batching, BatchWorker
from ._connection import Connection
from ._errors import Error
from ._pool import BorrowedSession, Job, Pool
from ._prefetch import PrefetchingWorker
from ._running import Running
from ._session import Outcome
from ._settings import Settings
from ._source import Source
from ._topics import Topics
from ._transaction import TransactionCore
from ._transaction_state import TransactionState
from ._waiting import Waiter
from ._worker import Bind, Worker

_T = TypeVar("_T")
_MAX_PREFETCH = 10_000


class ClientCore:
    """The sessions and settings of one client."""

    def __init__(self, settings: Settings, timeout: float, waiter: Waiter) -> None:
        self.timeout = check_timeout(timeout)
        self.stopping = False
        self.pool = Pool(settings, self, waiter)
        self.topics = Topics(self.pool, self.timeout)

    async def connect(self, cancelled: Callable[[], bool] = bool) -> int:
        """Open the first connection, and return the number of its cluster."""
        timeout = self.timeout
        return await self._run(lambda job: job.session.run(Connection.cluster, job.deadline(timeout, cancelled)))

    async def is_connected(self, timeout: float) -> bool:
        """Return whether a node answers in time. Free sessions notice a lost connection only when they use it."""
        check_timeout(timeout)

        async def ping(job: Job) -> None:
            deadline = job.deadline(timeout)
            await job.session.run(lambda connection: connection.ping(deadline), deadline)

        try:
            await self._run(ping)
        except Error:
            return False
        return True

    async def report_blocked(self, text: str, timeout: float) -> None:
        """Send a relay's report."""

        async def report(job: Job) -> None:
            deadline = job.deadline(timeout)
            await job.session.run(lambda connection: connection.report_blocked(text, deadline), deadline)

        await self._run(report)

    def begin(self) -> TransactionCore:
        """Return a new transaction."""
        state = TransactionState(self.timeout)
        return TransactionCore(BorrowedSession(self.pool, finished=state.decided), state, self.topics)

    async def resolve(self, id: str, timeout: float | None) -> Outcome:
        """Return the final outcome of a transaction."""
        if not re.fullmatch(r"[0-9a-fA-F]{32}/[1-9][0-9]*", id):
            raise ValueError(f"{id!r} is not a transaction ID: want 32 hex digits, a slash and a number")
        seconds = self.timeout if timeout is None else timeout
        return await self._run(lambda job: job.session.resolve(id, job.deadline(seconds)))

    async def _run(self, action: Callable[[Job], Awaitable[_T]]) -> _T:
        borrowed = BorrowedSession(self.pool)
        try:
            return await borrowed.run(action)
        finally:
            await borrowed.end()


def check_timeout(timeout: float) -> float:
    """Return the timeout, or raise ValueError."""
    if not timeout > 0:
        raise ValueError(f"the timeout is {timeout} s: it must be positive")
    return timeout


class WorkerGroup:
    """The workers of one call of consume. The interface gives each a thread or a task."""

    def __init__(
        self,
        client: ClientCore,
        source: Source,
        bind: Bind,
        size: int,
        prefetch: int,
        on_subscribed: Callable[[], object] | None,
        durable: bool = True,
        batching: Batching | None = None,
    ) -> None:
        """Raises Error if the client is closed. With batching, the handler reads its Call, and makes the spans."""
        if not isinstance(size, int) or size < 1:
            raise ValueError(f"the concurrency is {size!r}: want a whole number from 1")
        if not isinstance(prefetch, int) or not 1 <= prefetch <= _MAX_PREFETCH:
            raise ValueError(f"the prefetch is {prefetch!r}: want a whole number from 1 to {_MAX_PREFETCH:,}")
        if source.subscription and not durable:
            raise ValueError("a subscription with a name is always durable")
        client.pool.check_open()
        self.halted = False
        """Makes each worker end after its current message."""
        self._client = client
        queue_only = not source.subscription and (durable or size > 1)
        self._source = replace(source, shared=size > 1, handlers=size, queue_only=queue_only)
        awaited = not client.pool.waiter.threads
        tracing = client.pool.settings.tracing
        self._bind = bind if batching else tracing.processing(source.address, source.subscription, bind, awaited)
        self._batching = batching
        self._prefetch = prefetch
        self.running = Running(self._source)
        self._on_subscribed = on_subscribed
        self._workers_to_come = itertools.count(size - 1, -1)  # next is a single step for threads

    async def work(self) -> None:
        """Be one worker. Its end halts the others."""
        if self._stopping():
            return
        borrowed = None
        try:
            borrowed = BorrowedSession(self._client.pool, reuse=False)
            arguments = (borrowed, self._source, self._bind, self._client.timeout, self._stopping, self.running)
            if self._batching:
                worker: Worker = BatchWorker(*arguments, self._batching)
            else:
                worker = Worker(*arguments) if self._prefetch == 1 else PrefetchingWorker(*arguments, self._prefetch)
            if self._on_subscribed and await worker.subscribe() and next(self._workers_to_come) == 0:
                await self._call(self._on_subscribed)
            await worker.run()
            await borrowed.end()
        except BaseException:  # unlike finally, this also covers an interruption of the clean-up
            self.halted = True
            if borrowed:
                await borrowed.end()
            raise

    async def _call(self, function: Callable[[], object]) -> None:
        result = function()
        if inspect.iscoroutine(result) and not self._client.pool.waiter.threads:
            await result

    def _stopping(self) -> bool:
        return self.halted or self._client.stopping
