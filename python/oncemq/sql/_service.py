"""The service, blocking and for asyncio. It uses the parts behind consume and relay, because those take SIGTERM."""

import contextlib
import math
import os
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Iterator, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from functools import partial
from typing import Any, Self, TypeVar

from .. import _client, aio
from .._connection import Source
from .._core import ClientCore, WorkerGroup, check_timeout
from .._deadline import Deadline
from .._errors import Error
from .._handler import check_handler
from .._loop import Suspending
from .._message import Message, json_message
from .._pool import log
from .._sigterm import StopOnSigterm
from .._waiting import Blocking, block, blocking
from ._connections import Connections
from ._database import Dialect, resolved
from ._outbox_status import OutboxStatus, read_status
from ._relay import Relay
from ._service_database import Pool, Tables, missing_limits
from ._service_work import Handler, divide, guarded, kind_of, latest

_F = TypeVar("_F", bound=Callable[..., Any])


@dataclass(frozen=True)
class Health:
    """Whether the database answers; whether the broker does, with all handlers attached; and the outbox, if known."""

    database: bool
    broker: bool
    outbox: OutboxStatus | None


class _Core:
    _awaited: bool

    def __init__(
        self,
        name: str,
        urls: str | Sequence[str],
        database: Any,
        *,
        timeout: float = 30,
        relay: bool = True,
        create_tables: bool = True,
        inbox_table: str | None = None,
        outbox_table: str | None = None,
        accept_crash_loss: bool = False,
        clean_after: float | None = None,
        on_error: Callable[[BaseException], object] = bool,
        tracing: bool = False,
        **options: Any,
    ) -> None:
        """name is that of the inbox and the subscriptions. urls, tracing and options are as for oncemq.connect.

        database is a URL, an Engine, a sessionmaker or Django's connection. timeout limits a handler or a transaction,
        and the inbox forgets a message after clean_after, both in seconds. Any thread may call on_error with an error
        from which the service recovers. It connects to nothing, and raises ValueError or TypeError for a bad argument.
        accept_crash_loss is as for an Inbox.
        """
        if not name or not isinstance(name, str):
            raise ValueError("the service needs a name, which is the same in all its instances")
        options.setdefault("heartbeat_thread", self._awaited)
        settings = aio.connect(urls, name=name, tracing=tracing, **options)._core.pool.settings  # no I/O
        self._name = name
        self._timeout = check_timeout(timeout)
        self._clean_after = None if clean_after is None else check_timeout(clean_after)
        self._relays = relay
        self._may_create = create_tables
        self._on_error = on_error
        self._pool = Pool(database, self._awaited)
        named = {"inbox": inbox_table, "outbox": outbox_table}
        self._tables_in = partial(Tables, named, self._awaited, tracing, accept_crash_loss)
        self._tables = self._tables_in(self._pool.dialect)
        self._is_prepared = False
        self._handlers: dict[str, Handler] = {}
        self._client = ClientCore(settings, 30, Suspending() if self._awaited else Blocking())
        self._started_in: int | None = None  # a process, because a forked child has none of its parent's threads
        self._parts: list[Any] = []  # results of spawn
        self._attached: set[str] = set()
        self._end = math.inf  # that of the handlers' transactions

    def handle(
        self, address: str, *, concurrency: int | None = None, timeout: float | None = None, inbox: str | None = None
    ) -> Callable[[_F], _F]:
        """Decorate a function of (db, value), whose rows and sends then commit together, once for each message.

        value is the result of Message.read_json for the parameter's annotation, or the message if that is Message.
        concurrency is 4, or less in a small pool. Raises ValueError after start, and for an address's second handler.
        """
        if address.startswith("topic://") and "::" not in address:
            address += "::" + self._name
        if concurrency is not None and (not isinstance(concurrency, int) or concurrency < 1):
            raise ValueError(f"the concurrency is {concurrency!r}: want a whole number from 1")
        seconds = self._timeout if timeout is None else check_timeout(timeout)

        def add(function: _F) -> _F:
            check_handler(function, self._awaited, "(db, value)")
            if self._is_running() or address in self._handlers:
                raise ValueError(f"the service has started, or has a handler for {address!r} already")
            name = address.partition("::")[2]
            if name and any(other.partition("::")[2] == name for other in self._handlers):
                raise ValueError(f"another topic has the subscription {name!r}: name each, as in topic://TOPIC::NAME")
            own_inbox = self._tables.inbox(inbox or self._name)
            self._handlers[address] = Handler(function, kind_of(function), concurrency, seconds, own_inbox)
            return function

        return add

    def ddl(self, database: str) -> list[str]:
        """Return the statements that create the schema and both tables, as Inbox.ddl does."""
        return self._tables_in(Dialect.named(database)).ddl(database)

    def _is_running(self) -> bool:
        return self._started_in == os.getpid() and not self._client.stopping

    def _report(self, error: BaseException, is_logged: bool = False) -> None:
        if not is_logged:
            log.warning("the service %r goes on after an error: %s", self._name, error)
        try:
            self._on_error(error)
        except Exception:
            log.exception("on_error of the service %r failed", self._name)

    async def _prepare(self) -> None:
        async def prepare() -> None:
            async with guarded(self._pool, 30) as guard:
                if missing := missing_limits(await guard.database.driver()):
                    self._report(Error(f"the pool can hang if the database's host vanishes: set {', '.join(missing)}"))
                await self._tables.prepare(guard.database, self._may_create)
            self._is_prepared = True

        if not self._is_prepared:
            done = await self._pool.wait([self._pool.spawn(prepare)], 30)  # apart from any transaction of the caller
            if not done:
                raise TimeoutError("the database has not answered within 30 s")
            done.pop().result()

    def _send(self, db: Any, address: str, value: object, **fields: Any) -> Coroutine[Any, Any, None]:
        """Do Outbox.add for a Message, or for json_message(value, **fields). It needs neither the broker nor start."""
        if isinstance(value, Message) and fields:
            raise TypeError("send takes either a message, or a value and its fields")
        message = value if isinstance(value, Message) else json_message(value, **fields)
        guard = latest.get()
        sends = guard.sends if guard and guard.database.db is db else []
        sends.append(None)

        async def add(number: int) -> None:
            sends[number] = False
            await self._prepare()
            await resolved(self._tables.outbox.add(db, address, message))
            sends[number] = True

        return add(len(sends) - 1)

    @contextlib.asynccontextmanager
    async def _transaction(self) -> AsyncIterator[Any]:
        if (outer := latest.get()) and outer.is_running:
            raise Error("a transaction cannot begin inside a handler or another transaction: use the db of that one")
        await self._prepare()
        async with guarded(self._pool, self._timeout) as guard, guard.transaction(self._tables.inbox(self._name)):
            yield guard.database.db

    async def _start(self) -> Self:
        """Prepare the tables within 30 s, or raise. Then start the handlers and the relay, and wait for no broker."""
        reserved = 2 if self._relays and self._pool.alias else 1  # with Django, the relay keeps its connection
        counts = divide(self._handlers, self._pool.size(), reserved)
        await self._prepare()
        if self._is_running():
            raise Error("the service has started already")
        self._client = ClientCore(self._client.pool.settings, 30, self._client.pool.waiter)
        self._started_in = os.getpid()
        self._end = math.inf
        loops = [partial(self._repeat, 1, self._consume, each, self._handlers[each], counts[each]) for each in counts]
        if self._relays:
            loops.append(partial(self._repeat, 1, self._relay))
        if age := self._clean_after:
            loops.append(partial(self._repeat, min(max(age / 10, 1), 3600), self._clean, age))
        self._parts = [self._pool.spawn(each) for each in loops]
        return self

    async def _repeat(self, pause: float, routine: Callable[..., Awaitable[None]], *arguments: object) -> None:
        client = self._client
        while not client.stopping:
            try:
                await client.connect(lambda: client.stopping)
                await routine(*arguments)
            except (Exception, SystemExit) as error:
                if not client.stopping:
                    self._report(error)
            await client.pool.waiter.sleep(pause, Deadline(None, lambda: client.stopping))

    async def _consume(self, address: str, handler: Handler, count: int) -> None:
        connections = Connections(self._pool.connect, self._awaited)

        async def handle(tx: Any, message: Message) -> None:
            try:
                await handler.handle(connections, message, lambda: tx.lost or time.monotonic() > self._end)
            except Exception as error:
                self._report(error, is_logged=True)
                raise

        bind = partial(aio._bind, handle) if self._awaited else partial(_client._bind, blocking(handle))
        group = WorkerGroup(self._client, Source(address), bind, count, 1, partial(self._attached.add, address))
        workers = await self._pool.wait([self._pool.spawn(group.work) for _ in range(count)], None)
        self._attached.discard(address)
        for each in workers:
            each.result()

    async def _relay(self) -> None:
        relay = Relay(self._tables.outbox._table, self._client, Connections(self._pool.connect, self._awaited), 0.1)
        relay.on_error = partial(self._report, is_logged=True)
        await relay.run()

    async def _clean(self, age: float) -> None:
        before = datetime.now(UTC) - timedelta(seconds=age)
        for name in {self._name, *(each.inbox._consumer for each in self._handlers.values())}:
            async with guarded(self._pool, 3600, closes=True) as guard:
                await resolved(self._tables.inbox(name).clean(guard.database.db, before))

    async def _stop(self, *_: object) -> None:
        """Give running handlers 8 s, end their transactions, and return within 15 s. It may be called again."""
        if self._started_in == os.getpid():
            self._end = min(self._end, time.monotonic() + 8)
            self._client.stopping = True
            await self._pool.wait(self._parts, 11)
            await self._client.pool.waiter.sleep(1, Deadline(None, lambda: not self._client.pool.close()))
        await self._pool.wait([self._pool.spawn(self._pool.close)], 1)

    async def _run(self) -> None:
        """Start, wait for SIGTERM, Ctrl-C or stop, and stop."""
        await self._start()
        sigterm = StopOnSigterm(lambda: None)
        stopped = Deadline(None, lambda: sigterm.signalled or not self._is_running())
        try:
            sigterm.install()
            with contextlib.suppress(KeyboardInterrupt):
                await self._client.pool.waiter.sleep(math.inf, stopped)
        finally:
            await self._stop()
            sigterm.remove()

    async def _health(self) -> Health:
        """Return the state within 5 s. It raises nothing, and reads every row of the outbox."""

        async def ask_database() -> OutboxStatus | None:
            await self._prepare()
            async with guarded(self._pool, 4) as guard:
                with contextlib.suppress(Error):  # the table has its old form
                    return await read_status(guard.database, self._tables.outbox._table)
            return None

        async def ask_broker() -> bool:
            return self._is_running() and self._attached >= set(self._handlers) and await self._client.is_connected(3)

        database, broker = map(self._pool.spawn, [ask_database, ask_broker])
        done = await self._pool.wait([database, broker], 4.5)
        answers = {each: each.result() for each in done if not each.exception()}
        return Health(database in answers, answers.get(broker, False), answers.get(database))


class Service(_Core):
    """Owns a program's client, transactions, inbox, outbox and relay. Each db is a Session, or Django's connection."""

    _awaited = False
    start = __enter__ = blocking(_Core._start)
    stop = __exit__ = blocking(_Core._stop)
    run = blocking(_Core._run)
    health = blocking(_Core._health)
    send = blocking(_Core._send)

    @contextlib.contextmanager
    def transaction(self) -> Iterator[Any]:
        """Give db, and commit after the block. A synchronous standby then has all that the block has read or written.

        After any error but CommitUnknown, nothing is committed: TimeoutError, NoTransaction if the transaction has
        failed or ended in the block, and Error inside a handler or another transaction.
        """
        manager = self._transaction()
        with contextlib.ExitStack() as stack:
            db = block(manager.__aenter__)
            stack.push(blocking(manager.__aexit__))
            yield db


class AsyncService(_Core):
    """oncemq.sql.Service for a URL, an AsyncEngine or an async_sessionmaker. The time limit cancels the work."""

    _awaited = True
    start = __aenter__ = _Core._start
    stop = __aexit__ = _Core._stop
    run = _Core._run
    health = _Core._health
    transaction = _Core._transaction
    send = _Core._send
