"""The service, blocking and for asyncio. It uses the parts behind consume and relay, because those take SIGTERM."""

import contextlib
import math
import os
import time
import uuid
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Iterable, Iterator, Sequence
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from functools import partial
from typing import Any, Self, TypeVar

from .. import aio
from .._batch import Batching
from .._core import ClientCore, WorkerGroup, check_timeout
from .._deadline import Deadline
from .._errors import Error
from .._handler import check_handler
from .._loop import Suspending
from .._pool import log
from .._sigterm import StopOnSigterm
from .._waiting import Blocking, block, blocking
from ._batch_sends import Cause
from ._connections import Connections, close_connection
from ._database import Dialect, adapt
from ._ledger import consumer_keys
from ._outbox import pairs
from ._outbox_claim import BROKER_WAIT, OtherCluster
from ._relay import Relay
from ._service_call import Consumer
from ._service_deliver import Delivered, deliver
from ._service_guard import Guard, guarded, latest
from ._service_health import Health, check_health
from ._service_pool import Pool, check_level, missing_limits
from ._service_send import message_of, store
from ._service_tables import Tables
from ._service_work import Attempt, Handler, count_needed, current, divide, kind_of, transact
from ._silence import SILENCE

_F = TypeVar("_F", bound=Callable[..., Any])
_RESTART_PAUSE = 5  # seconds after which a part that has failed starts again


def _refuse_nesting() -> None:
    if (outer := latest.get()) and outer.is_running:
        raise Error("a transaction cannot begin inside a handler or another transaction: use the db of that one")


class _Core:
    _awaited: bool

    def __init__(
        self,
        name: str,
        urls: str | Sequence[str],
        database: Any,
        *,
        timeout: float = 30,
        stop_grace: float = 8,
        isolation: str | None = None,
        relay: bool = True,
        create_tables: bool = True,
        inbox_table: str | None = None,
        outbox_table: str | None = None,
        accept_crash_loss: bool = False,
        accept_no_time_limit: bool = False,
        clean_after: float | None = None,
        on_error: Callable[[BaseException], object] = bool,
        tracing: bool = False,
        **options: Any,
    ) -> None:
        """name is that of the inbox and the subscriptions. urls, tracing and options are as for oncemq.connect.

        database is a URL, an Engine, a sessionmaker or Django's connection. timeout limits a handler or a transaction,
        stop waits stop_grace for handlers, and the inbox forgets a message after clean_after, all in seconds. isolation
        is a level such as "SERIALIZABLE", or None for the pool's. Any thread may call on_error with an error from which
        the service recovers. It connects to nothing, and raises ValueError or TypeError for a bad argument.

        accept_crash_loss is as for an Inbox. accept_no_time_limit allows a driver whose wait the service cannot end.
        """
        if not name or not isinstance(name, str):
            raise ValueError("the service needs a name, which is the same in all its instances")
        if not 0 <= stop_grace < math.inf:
            raise ValueError(f"stop_grace is {stop_grace} s: want a finite number from 0")
        options.setdefault("heartbeat_thread", self._awaited)
        settings = aio.connect(urls, name=name, tracing=tracing, **options)._core.pool.settings  # no I/O
        self._name = name
        self._timeout = check_timeout(timeout)
        self._stop_grace = stop_grace
        self._level = check_level(isolation)
        self._needs_limit = not accept_no_time_limit
        self._clean_after = None if clean_after is None else check_timeout(clean_after)
        self._relays = relay
        self._wake_relay: Callable[[], object] = bool
        self._may_create = create_tables
        self._on_error = on_error
        self._pool = Pool(database, self._awaited, timeout, accept_crash_loss)
        self._reserved = 2 if relay and self._pool.alias else 1  # with Django, the relay keeps its connection
        named = {"inbox": inbox_table, "outbox": outbox_table}
        self._tables_in = partial(Tables, named, self._awaited, tracing, accept_crash_loss)
        self._tables = self._tables_in(self._pool.dialect)
        self._is_prepared = False
        self._has_tables = False
        self._handlers: dict[str, Handler] = {}
        self._client = ClientCore(settings, 30, Suspending() if self._awaited else Blocking())
        self._started_in: int | None = None  # a process, because a forked child has none of its parent's threads
        self._consumers: list[Any] = []  # results of spawn
        self._parts: list[Any] = []  # the others
        self._groups: dict[str, WorkerGroup] = {}
        self._attached: set[str] = set()
        self._end = math.inf  # that of the handlers' transactions, once the service stops

    def handle(
        self,
        address: str,
        *,
        concurrency: int | None = None,
        timeout: float | None = None,
        isolation: str | None = None,
        inbox: str | None = None,
    ) -> Callable[[_F], _F]:
        """Decorate a function of (db, value), whose rows and sends then commit together, once for each message.

        value is the result of Message.read_json for the parameter's annotation, or the message if that is Message.
        concurrency is 4, or less in a small pool. Raises ValueError after start, and for an address's second handler.
        At its time limit, a handler loses its transaction and then its message, but keeps its place until it returns.
        """
        return self._register(address, concurrency, timeout, isolation, inbox, None)

    def handle_batch(
        self,
        address: str,
        *,
        size: int = 100,
        max_bytes: int = 4 << 20,
        wait: float = 0,
        concurrency: int | None = None,
        timeout: float | None = None,
        isolation: str | None = None,
        inbox: str | None = None,
    ) -> Callable[[_F], _F]:
        """Like handle, for a function of (db, values) that gets a new list in each call. Annotate that as list[T].

        A batch has up to size messages, at most 1,000, and ends with the one that reaches max_bytes. It takes what is
        ready, or waits for more until wait seconds after its first. timeout is for one call. If the function raises,
        it is called again for smaller batches, and only a message that fails alone counts that. Each send must name its
        cause. Raises ValueError for a bad option.
        """
        return self._register(address, concurrency, timeout, isolation, inbox, Batching(size, max_bytes, wait))

    def _register(
        self,
        address: str,
        concurrency: int | None,
        timeout: float | None,
        isolation: str | None,
        inbox: str | None,
        batching: Batching | None,
    ) -> Callable[[_F], _F]:
        address = self._full(address)
        if concurrency is not None and (not isinstance(concurrency, int) or concurrency < 1):
            raise ValueError(f"the concurrency is {concurrency!r}: want a whole number from 1")
        seconds = self._timeout if timeout is None else check_timeout(timeout)
        level, outbox = check_level(isolation) or self._level, self._tables.outbox

        def add(function: _F) -> _F:
            check_handler(function, self._awaited, "(db, values)" if batching else "(db, value)")
            if self._is_running() or address in self._handlers:
                raise ValueError(f"the service has started, or has a handler for {address!r} already")
            name = address.partition("::")[2]
            if name and any(other.partition("::")[2] == name for other in self._handlers):
                raise ValueError(f"another topic has the subscription {name!r}: name each, as in topic://TOPIC::NAME")
            kind, own_inbox = kind_of(function, bool(batching)), self._tables.inbox(inbox or self._name)
            self._handlers[address] = Handler(
                function, address, kind, concurrency, seconds, level, own_inbox, outbox, self._pool, batching
            )
            longest = max(self._timeout, *(each.timeout for each in self._handlers.values()))
            self._pool.fit(count_needed(self._handlers, self._reserved), longest)
            return function

        return add

    def _full(self, address: str) -> str:
        return f"{address}::{self._name}" if address.startswith("topic://") and "::" not in address else address

    @property
    def attempt(self) -> Attempt:
        """What the calling handler may know about its call. Elsewhere, and in a batch, it raises Error."""
        if isinstance(current.get(None), list):
            raise Error("a batch has an attempt for each message: read service.attempts")
        return self.attempts[0]

    @property
    def attempts(self) -> list[Attempt]:
        """The attempt of each value of the calling handler. They share a signal. Elsewhere it raises Error."""
        if found := current.get(None):
            return found.copy() if isinstance(found, list) else [found]
        raise Error("only a handler has an attempt: read it there, and pass it to other threads")

    def ddl(self, database: str) -> list[str]:
        """Return the statements that create the schema and both tables, as Inbox.ddl does."""
        return self._tables_in(Dialect.named(database)).ddl(database)

    def _is_running(self) -> bool:
        return self._started_in == os.getpid() and not self._is_stopping()

    def _is_stopping(self) -> bool:
        return self._end < math.inf

    def _is_grace_over(self) -> bool:
        return time.monotonic() > self._end

    def _report(self, error: BaseException, is_logged: bool = False) -> None:
        if not is_logged:
            log.warning("the service %r goes on after an error: %s", self._name, error)
        try:
            self._on_error(error)
        except Exception:
            log.exception("on_error of the service %r failed", self._name)

    async def _prepare(self) -> None:
        async def prepare() -> None:
            async with guarded(self._pool, 30, self._pool.own_level) as guard:
                await self._check_driver(guard)
                await self._pool.examine(guard.database)
                await self._tables.prepare(guard.database, self._may_create)
            self._is_prepared = self._has_tables = True

        if not self._is_prepared:
            done = await self._pool.wait([self._pool.spawn(prepare)], 30)  # apart from any transaction of the caller
            if not done:
                raise TimeoutError("the database has not answered within 30 s")
            done.pop().result()

    async def _check_driver(self, guard: Guard) -> None:
        driver = await guard.database.driver()
        if self._needs_limit and not guard.can_cut() and self._pool.dialect is not Dialect.SQLITE:
            raise Error(
                f"the service cannot end a wait of the driver {type(driver).__module__}: "
                "use psycopg, PyMySQL or mysqlclient, or set accept_no_time_limit=True"
            )
        if missing := missing_limits(driver):
            self._report(Error(f"the pool can hang if the database's host vanishes: set {', '.join(missing)}"))

    async def _prepare_for(self, db: Any) -> None:
        """Prepare for a transaction that the program has begun. Its pool may have no second connection."""
        if self._has_tables:
            return
        database = adapt(db, self._awaited)
        if database.dialect is Dialect.SQLITE:  # a rollback may undo the tables, so the next call looks again
            await database.require_transaction()
            await self._tables.prepare(database, self._may_create)
            return
        await database.suit_pooler()
        if await self._tables.can_send(database):
            self._has_tables = True
        else:
            await self._prepare()

    async def _prepare_here(self) -> None:
        """Prepare for a transaction in this thread, which Django's TestCase may have put into an atomic block."""
        if self._pool.dialect is Dialect.SQLITE and self._pool.is_in_atomic_block():
            await self._prepare_for(self._pool.connect())
        else:
            await self._prepare()

    def _send(
        self, db: Any, address: str, value: object, *, cause: int | Cause | None = None, **fields: Any
    ) -> Coroutine[Any, Any, None]:
        """Do Outbox.add for a Message, or for json_message(value, **fields). It needs neither the broker nor start.

        A batch's handler must give the cause: the index of a value in the list as it got that, or oncemq.sql.BATCH.
        """
        return store(self._tables.outbox, self._prepare_for, db, [(address, message_of(value, fields))], cause)

    def _send_all(
        self, db: Any, messages: Iterable[tuple[str, object]], *, cause: int | Cause | None = None
    ) -> Coroutine[Any, Any, None]:
        """Do send for each pair of an address and a value, as Outbox.add_all does. For fields, use json_message."""
        made = [(address, message_of(value, {})) for address, value in pairs(messages)]
        return store(self._tables.outbox, self._prepare_for, db, made, cause)

    @contextlib.asynccontextmanager
    async def _transaction(self, *, isolation: str | None = None) -> AsyncIterator[Any]:
        level = check_level(isolation) or self._level
        _refuse_nesting()
        await self._prepare_here()
        guard = None
        try:
            async with transact(self._pool, self._timeout, level, self._tables.inbox(self._name)) as db:
                guard = latest.get()
                yield db
        finally:
            self._wake_after(guard)

    def _wake_after(self, guard: Guard | None) -> None:
        """Wake the relay if a transaction has sent, whatever its outcome, which may be unknown."""
        if guard and guard.has_sent:
            self._wake_relay()

    async def _deliver(self, address: str, value: object, **fields: Any) -> Delivered:
        """Call the address's handler once, for a unit test, with what send would send. It needs no broker or start.

        The transaction commits or rolls back as usual, but its messages are returned instead of sent. Each call is a
        new message, which a batch's handler gets alone. Raises ValueError if the address has no handler.
        """
        handler = self._handlers.get(self._full(address))
        if not handler:
            raise ValueError(f"the service has no handler for {address!r}, only for {list(self._handlers)}")
        message = message_of(value, fields)
        _refuse_nesting()
        await self._prepare_here()
        level = None if self._pool.is_in_atomic_block() else handler.level  # a test's transaction has its own
        handler = handler._replace(level=level, inbox=self._tables.inbox(f"test-{uuid.uuid4().hex}"))
        try:
            return await deliver(handler, address, message)
        finally:
            if self._awaited and not self._is_running():  # the next test may have another event loop
                await self._pool.close()

    async def _start(self) -> Self:
        """Prepare the tables within 30 s, or raise. Then start the handlers and the relay, even without a broker."""
        counts = divide(self._handlers, self._pool.size(), self._reserved)
        await self._prepare()
        if self._is_running():
            raise Error("the service has started already")
        client = self._client = ClientCore(self._client.pool.settings, 30, self._client.pool.waiter)
        await self._check_cluster()
        self._started_in = os.getpid()
        self._end = math.inf

        def repeat(pause: float, routine: Callable[[], Awaitable[None]]) -> Any:
            return self._pool.spawn(partial(self._repeat, client, pause, routine))

        self._consumers = [repeat(_RESTART_PAUSE, partial(self._consume, *each)) for each in counts.items()]
        self._parts = [repeat(_RESTART_PAUSE, self._relay)] if self._relays else []
        if age := self._clean_after:
            self._parts.append(repeat(min(max(age / 10, 1), 3600), partial(self._clean, age)))
        return self

    async def _check_cluster(self) -> None:
        """Raise if the outbox serves another cluster. Unless the broker answers at once, the relay checks later."""
        deadline, claim = Deadline(BROKER_WAIT), self._tables.outbox._claim
        borrow = partial(self._pool.lend, SILENCE)

        async def ask() -> int:
            if (state := await claim.read(borrow)).claimant <= 0:
                return 0
            await claim.inspect_copy(borrow, state)  # this needs no broker, and must come before the first send
            return await self._client.connect(deadline.passed)

        for asked in await self._pool.wait([self._pool.spawn(ask)], BROKER_WAIT):
            if asked.exception() or not asked.result():
                return
            take = partial(claim.take, borrow, asked.result(), self._client.pool.waiter)
            for taken in await self._pool.wait([self._pool.spawn(take)], SILENCE):
                if isinstance(taken.exception(), OtherCluster):
                    raise Error(str(taken.exception()))

    async def _repeat(self, client: ClientCore, pause: float, routine: Callable[[], Awaitable[None]]) -> None:
        stopped = Deadline(None, lambda: client.stopping or self._is_stopping())
        while not stopped.passed():
            try:
                await client.connect(stopped.passed)
                await routine()
            except (Exception, SystemExit) as error:
                if not stopped.passed():
                    self._report(error)
            await client.pool.waiter.sleep(pause, stopped)

    async def _consume(self, address: str, count: int) -> None:
        consumer = Consumer(self._handlers[address], self._client, self._is_grace_over, self._report, self._wake_after)
        self._groups[address] = consumer.open(count, partial(self._attached.add, address))
        if self._is_stopping():
            return
        workers = await self._pool.wait([self._pool.spawn(consumer.work) for _ in range(count)], None)
        self._attached.discard(address)
        for each in workers:
            each.result()

    async def _relay(self) -> None:
        outbox = self._tables.outbox
        relay = Relay(outbox._table, outbox._claim, self._client, Connections(self._pool.connect, self._awaited), 0.1)
        relay.on_error = partial(self._report, is_logged=True)
        self._wake_relay = relay.wake
        await relay.run()

    async def _clean(self, age: float) -> None:
        before, inbox = datetime.now(UTC) - timedelta(seconds=age), self._tables.inbox(self._name)
        for name in {self._name, *(each.inbox._consumer for each in self._handlers.values())}:
            for consumer in consumer_keys(name):  # in this order, as Inbox.clean
                deleted = 1
                while deleted > 0 and not self._is_stopping():
                    async with guarded(self._pool, 300, self._pool.own_level) as guard:
                        deleted = await inbox._delete_batch(guard.database, consumer, before)
        await close_connection(self._pool.connect())  # Django would keep it until the next round

    async def _stop(self, *_: object) -> None:
        """Give running handlers stop_grace, end their transactions, and return within 7 s. It may be called again."""
        if self._started_in == os.getpid():
            self._end = min(self._end, time.monotonic() + self._stop_grace)
            for group in self._groups.copy().values():
                group.halted = True
            try:
                await self._pool.wait(self._consumers, max(self._end + 3 - time.monotonic(), 0))
            finally:
                self._client.stopping = True  # until now, the relay has sent what the last handlers stored
            await self._pool.wait(self._parts, 1)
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

        async def ask_broker() -> bool:
            return self._is_running() and self._attached >= set(self._handlers) and await self._client.is_connected(3)

        health = await check_health(self._pool, self._tables, self._prepare, ask_broker)
        return replace(health, handlers_hang=any(group.running.all_hang() for group in self._groups.copy().values()))


class Service(_Core):
    """Owns a program's client, transactions, inbox, outbox and relay. Each db is a Session, or Django's connection."""

    _awaited = False
    start = __enter__ = blocking(_Core._start)
    stop = __exit__ = blocking(_Core._stop)
    run = blocking(_Core._run)
    health = blocking(_Core._health)
    send = blocking(_Core._send)
    send_all = blocking(_Core._send_all)
    deliver = blocking(_Core._deliver)

    @contextlib.contextmanager
    def transaction(self, *, isolation: str | None = None) -> Iterator[Any]:
        """Give db, and commit after the block. A synchronous standby then has all that the block has read or written.

        After any error but CommitUnknown, nothing is committed: TimeoutError, NoTransaction if the transaction has
        failed or ended in the block, and Error inside a handler or another transaction.
        """
        manager = self._transaction(isolation=isolation)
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
    send_all = _Core._send_all
    deliver = _Core._deliver
