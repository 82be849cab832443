"""The client for asyncio. It has the calls and outcomes of the blocking one, whose documentation applies.

    async def handle(tx, order):
        await tx.send("receipts", f"paid: {order.body}")

    async with oncemq.aio.connect("amqp://mq1,mq2,mq3") as client:
        await client.consume("orders", handle, concurrency=8)

Cancelling a call has the effect that Ctrl-C has on a blocking one. Messages and exceptions are those of oncemq.
"""

import asyncio
import os
import ssl
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Generator, Sequence
from dataclasses import replace
from functools import partial
from types import CoroutineType, TracebackType
from typing import Any, Self

from ._browser import Browser
from ._core import ClientCore, WorkerGroup, check_timeout
from ._errors import Unavailable
from ._handler import NOT_ASYNC, check_handler
from ._loop import Suspending, Turns
from ._message import Message
from ._pool import BorrowedSession
from ._request import request
from ._session import Outcome
from ._settings import Settings, read_settings, read_tracing
from ._sigterm_tasks import stop_on_sigterm
from ._source import Source
from ._transaction import TransactionCore
from ._transaction_state import TransactionState, rolled_back

__all__ = ["Client", "Transaction", "connect"]

Handler = Callable[["Transaction", Message], Awaitable[object]]


def connect(
    urls: str | Sequence[str],
    *,
    user: str | None = None,
    password: str | None = None,
    plain: bool | None = None,
    token: Callable[[], str] | None = None,
    ca_file: str | os.PathLike[str] | None = None,
    tls: ssl.SSLContext | None = None,
    allow_cleartext: bool = False,
    timeout: float = 30,
    datetimes: bool = False,
    name: str | None = None,
    heartbeat: float | None = None,
    silence: float | None = None,
    max_in_flight: int = 32,
    heartbeat_thread: bool = True,
    tracing: bool = False,
    ignore_server_list: bool = False,
) -> "Client":
    """Return a client that connects when it is awaited, or entered with async with. See oncemq.connect.

    token is a plain function, and is called on other threads. max_in_flight limits the commits of transactions that
    only send, and apart from them the requests. Further ones wait for their turn, within their timeout.

    Once a client receives, one thread for the whole process sends the heartbeats that a blocked loop would miss. With
    heartbeat_thread=False there is none, and blocking the loop for the node's idle-timeout counts as a crash.
    """
    settings = read_settings(
        urls, user, password, ca_file, tls, token, plain, allow_cleartext, datetimes, name, heartbeat, silence
    )
    settings = replace(settings, heartbeat_thread=heartbeat_thread, tracing=read_tracing(tracing))
    return Client(replace(settings, ignore_server_list=ignore_server_list), timeout, max_in_flight)


class Client:
    """A client of one cluster, which the tasks of one event loop may share. Its connections run on that loop."""

    def __init__(self, settings: Settings, timeout: float, max_in_flight: int) -> None:
        """Use connect instead."""
        self._core = ClientCore(settings, timeout, Suspending())
        self._commits = Turns(max_in_flight)
        self._requests = Turns(max_in_flight)

    def __await__(self) -> Generator[Any, None, Self]:
        return self.__aenter__().__await__()

    async def __aenter__(self) -> Self:
        try:
            await self._core.connect()
        except BaseException:
            await self.close()
            raise
        return self

    async def __aexit__(self, *details: object) -> None:
        await self.close()

    async def send(self, address: str, message: Message | str | bytes, *, duplicate_id: str | None = None) -> None:
        """Store one message, once. To learn the outcome after a cancellation, use a transaction instead."""
        with self._core.pool.settings.tracing.sending(address, message) as traced:
            async with self.transaction() as tx:
                tx._core.send_without_span(address, traced, duplicate_id)

    async def request(self, address: str, message: Message | str | bytes, *, timeout: float | None = None) -> Message:
        """Store a request once, and return its reply."""
        async with self._requests.take(self._core.timeout if timeout is None else check_timeout(timeout)) as seconds:
            return await request(self._core, address, message, seconds)

    async def browse(self, address: str, *, selector: str | None = None) -> AsyncIterator[Message]:
        """Yield the waiting messages of a queue in order, each once, and consume none."""
        browser = Browser(self._core, address, selector)
        while page := await browser.next_page():
            for message in page:
                yield message

    def transaction(self) -> "Transaction":
        """Begin a transaction. It has a connection to itself from its first receive, or else during its commit."""
        return Transaction(_TakingTurns(self._core, self._commits))

    async def consume(
        self,
        address: str,
        handler: Handler,
        *,
        selector: str | None = None,
        subscription: str | None = None,
        durable: bool = True,
        concurrency: int = 1,
        prefetch: int = 1,
        on_subscribed: Callable[[], object] | None = None,
    ) -> None:
        """Await handler(tx, message) for each message, in concurrency tasks, until stop or SIGTERM.

        Cancelling it cancels the running handlers, whose messages go back with no failure counted. If the main task
        still waits at the same line 5 s after SIGTERM has ended consume, that signal ends the process.

        on_subscribed may be a plain or an async function.
        """
        source = Source(address, selector, subscription)
        check_handler(handler, awaited=True)
        bind = partial(_bind, handler)
        workers = WorkerGroup(self._core, source, bind, concurrency, prefetch, on_subscribed, durable)
        with stop_on_sigterm(self.stop):
            await _run_in_tasks(workers, concurrency)

    async def resolve(self, id: str, timeout: float | None = None) -> Outcome:
        """Return the final outcome of the transaction with that ID."""
        return await self._core.resolve(id, timeout)

    async def is_connected(self, timeout: float = 3) -> bool:
        """Return whether a node answers within timeout seconds."""
        return await self._core.is_connected(timeout)

    def stop(self) -> None:
        """Make every call of consume return after its current messages. Any thread may call it."""
        self._core.stopping = True

    async def close(self) -> None:
        """Stop, and close the connections. One that is in use closes when its call or transaction ends."""
        self.stop()
        while self._core.pool.close():
            await asyncio.sleep(0.005)


def _bind(handler: Handler, tx: TransactionCore, message: Message) -> Callable[[], object]:
    return partial(_call, handler, tx, message)


async def _call(handler: Handler, tx: TransactionCore, message: Message) -> object:
    transaction = Transaction(tx)
    try:
        running = handler(transaction, message)
        result = await running if isinstance(running, (CoroutineType, Awaitable)) else NOT_ASYNC
        await transaction._roll_back_if_due()
        return result
    except asyncio.CancelledError as error:
        task = asyncio.current_task()
        if task and task.cancelling():
            raise
        # Otherwise one message could end the worker, as if the application had cancelled it.
        raise RuntimeError("the handler awaited something that was cancelled") from error


async def _run_in_tasks(workers: WorkerGroup, count: int) -> None:
    errors: list[BaseException] = []

    async def work() -> None:
        try:
            await workers.work()
        except (Exception, SystemExit) as error:  # consume raises it, once the other workers have finished
            errors.append(error)

    async with asyncio.TaskGroup() as group:
        try:
            await asyncio.wait([group.create_task(work(), name="oncemq-worker") for _ in range(count)])
        finally:
            workers.halted = True  # for a handler that swallows its cancellation
    if errors:
        raise errors[0]


class _TakingTurns(TransactionCore):
    """A transaction whose commit waits for a turn, unless it already has a connection."""

    def __init__(self, client: ClientCore, turns: Turns) -> None:
        state = TransactionState(client.timeout)
        super().__init__(BorrowedSession(client.pool, finished=state.decided), state, client.topics)
        self._timeout = client.timeout
        self._turns = turns

    async def _commit(self, timeout: float | None) -> None:
        if self.borrowed.taken or self.state.ended():
            return await super()._commit(timeout)
        self.state.ending = True
        try:
            async with self._turns.take(self._timeout if timeout is None else timeout) as seconds:
                await super()._commit(seconds)
        except Unavailable as error:
            await self.abort(None, rolled_back(error))


class Transaction:
    """Sends and receives that take effect together, or not at all. async with commits unless its block raises."""

    def __init__(self, core: TransactionCore) -> None:
        """Use Client.transaction instead."""
        self._core = core
        self._rollback_wanted = False

    @property
    def id(self) -> str | None:
        """The ID for Client.resolve. If it is None after a cancelled commit, that commit never takes effect."""
        return self._core.state.id

    @property
    def lost(self) -> bool:
        """Whether a running handler's message has gone back to its queue. The handler is not cancelled."""
        return self._core.state.lost

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, kind: object, error: BaseException | None, traceback: TracebackType | None) -> None:
        await self._roll_back_if_due()
        await self._core.leave(error)

    def send(
        self, address: str, message: Message | str | bytes, *, duplicate_id: str | None = None
    ) -> Coroutine[Any, Any, None]:
        """Add a message. The call itself does that, so a forgotten await loses nothing."""
        self._core.send(address, message, duplicate_id)
        return _sent()

    def reply(self, request: Message, message: Message | str | bytes) -> Coroutine[Any, Any, None]:
        """Add the reply to a request, as send does."""
        self._core.reply(request, message)
        return _sent()

    async def receive(
        self, address: str, *, timeout: float | None = None, selector: str | None = None
    ) -> Message | None:
        """Return a queue's next message, or None after timeout seconds. A cancelled call takes no message.

        Once the call has returned a message, the commit consumes it, even if nobody takes the result of its task.
        """
        return next(iter(await self.receive_batch(address, 1, timeout=timeout, selector=selector)), None)

    async def receive_batch(
        self, address: str, max_messages: int, *, timeout: float | None = None, selector: str | None = None
    ) -> list[Message]:
        """Wait for one message as receive does, and return it with those that are there too, up to max_messages."""
        ticket = object()
        try:
            return await self._core.receive(ticket, address, max_messages, timeout, selector)
        except BaseException:
            await self._core.undo_receive(ticket)
            raise

    async def commit(self, timeout: float | None = None) -> None:
        """Return once the transaction is on a majority's disks, or raise RolledBack or OutcomeUnknown.

        A cancelled commit takes effect completely or not at all. Call it again, or resolve id, to learn which.
        """
        await self._roll_back_if_due()
        await self._core.commit(timeout)

    def rollback(self) -> Coroutine[Any, Any, None]:
        """Discard the sends, and return the received messages, with a failure counted for each.

        The call itself rules out a later commit, so a forgotten await consumes nothing.
        """
        self._rollback_wanted = True
        return self._core.rollback()

    async def _roll_back_if_due(self) -> None:
        if self._rollback_wanted and not self._core.state.ending:
            await self._core.rollback()


async def _sent() -> None:
    pass
