"""How a service's handler and the worker that has its message work together."""

import contextlib
import math
from collections.abc import Callable
from functools import partial
from typing import Any

from .. import _client, aio
from .._core import ClientCore, WorkerGroup
from .._deadline import Deadline
from .._errors import Error, is_blameless
from .._json import prepare_reading
from .._message import Message
from .._retry import attempt_of
from .._running import Call
from .._source import Source
from .._waiting import blocking
from ._classify import may_concern_one_row
from ._connections import Connections
from ._database import Dialect
from ._service_guard import Guard, guarded, latest
from ._service_work import Handler
from ._silence import SILENCE

_WARM_UP = 2  # seconds for which a worker waits for its first connection to the database
_BLOCKED = (
    "all handlers hang, because the event loop is blocked past a time limit, so their messages go back: "
    "await each slow call, or run it in asyncio.to_thread"
)


class Consumer:
    """The workers of one handler. report gets each error and whether it is logged, and after_work each call's guard."""

    def __init__(
        self,
        handler: Handler,
        client: ClientCore,
        is_stopped: Callable[[], bool],
        report: Callable[[BaseException, bool], None],
        after_work: Callable[[Guard | None], None],
    ) -> None:
        self._handler = handler
        self._client = client
        self._is_stopped = is_stopped
        self._report = report
        self._after_work = after_work
        self._warm: set[object] = set()  # an item for each worker that is ready; add is a single step for threads
        pool = handler.pool
        self._borrow = partial(Connections(pool.connect, pool.awaited).use, max(handler.timeout, SILENCE))

    def open(self, count: int, on_attached: Callable[[], object]) -> WorkerGroup:
        """Return the group of that many workers, each of which must then call work."""
        self._count = count
        handler, source = self._handler, Source(self._handler.address)
        bind: Any = partial(aio._bind, self._handle)
        if not handler.pool.awaited:
            bind = partial(_client._bind, blocking(self._handle))
        self._group = WorkerGroup(self._client, source, bind, count, 1, on_attached, batching=handler.batching)
        self._group.running.on_error = lambda error: self._report(error, True)
        return self._group

    async def work(self) -> None:
        """Be one worker. What its first call needs comes first, or calls under a rate limit would start in a bunch."""
        handler, by = self._handler, Deadline(_WARM_UP / 2)

        async def await_others() -> None:
            self._warm.add(by)
            while len(self._warm) < self._count and not by.passed():
                await self._client.pool.waiter.sleep(0.005, by)

        with contextlib.suppress(Exception):  # that call reports the cause, if it lasts
            prepare_reading(None if handler.wants_message() else handler.kind)
            async with guarded(handler.pool, _WARM_UP) as guard:
                await handler.inbox._table.run(guard.database, "SELECT 1 FROM {table} WHERE 1 = 0")
                if handler.pool.dialect is not Dialect.SQLITE:  # where another may wait for this transaction
                    await await_others()  # or they could all use one connection in turn
        await await_others()
        await self._group.work()

    async def _handle(self, tx: Any, message: Message) -> None:
        call = self._group.running.calls[tx._core.state.subject.key]
        try:
            await self._run(call, message)
        except Exception as error:
            if not call.taken_for:
                self._report(error, True)
            raise
        finally:
            self._after_work(latest.get())
            self._handler.pool.renew_others()

    async def _run(self, call: Call, message: Message) -> None:
        """Handle a delivery, or the call's batch. The worker takes it away if the handler outlasts its transaction."""
        # The work of a lost message is still of use, because its redelivery waits for the inbox's row.
        call.has_own_limit = True
        call.time_up = math.inf
        guards: list[Guard] = []  # it stays empty unless the handler is called

        def follow(guard: Guard) -> None:
            guards.append(guard)
            call.overrun = guard.overrun
            guard.when_ignored = leave_blocked_loop

        def leave_blocked_loop() -> None:
            if not call.taken_for:  # no worker can run, but the heartbeats' thread would keep all their messages
                self._client.pool.cut()
                self._group.running.report(Error(_BLOCKED))

        async def ask_ahead(_: object) -> None:
            call.ask_ahead()

        deliveries = [(each, attempt_of(received.tag)) for received, each in call.batch or [(call.subject, message)]]
        try:
            await self._handler.handle(self._borrow, deliveries, self._is_stopped, follow, ask_ahead)
        except Exception as error:
            call.has_timed_out = any(each.has_passed for each in guards)
            call.met_outage = not guards and is_blameless(error) and not may_concern_one_row(error)
            raise
        finally:
            for each in guards:  # a cycle of references would keep the messages until a garbage collection
                each.when_ignored = None
