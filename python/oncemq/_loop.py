"""Waiting on an asyncio event loop."""

import asyncio
import collections
import contextlib
import sys
import threading
from collections.abc import AsyncIterator
from typing import Literal

from ._deadline import POLL, Deadline
from ._driver import Driver, ThreadDriver
from ._errors import Unavailable
from ._loop_driver import LoopDriver
from ._waiting import Event, Mailbox


class Suspending:
    """The Waiter of tasks."""

    threads = False
    # The default loop of Windows cannot watch a socket.
    driver: type[Driver] = ThreadDriver if sys.platform == "win32" else LoopDriver

    def mailbox(self) -> Mailbox:
        return _LoopMailbox()

    async def sleep(self, seconds: float, deadline: Deadline) -> None:
        end = Deadline(seconds, deadline.passed)
        while not end.passed():
            await asyncio.sleep(min(end.left(), POLL))

    async def let_others_run(self) -> None:
        await asyncio.sleep(0)


class _LoopMailbox:
    def __init__(self) -> None:
        self._loop = asyncio.get_running_loop()
        self._events: collections.deque[Event] = collections.deque()
        self._woken = asyncio.Event()
        self._thread = threading.get_ident()

    def put(self, event: Event) -> None:
        self._events.append(event)
        with contextlib.suppress(RuntimeError):  # the loop is closed, so nobody waits
            if threading.get_ident() == self._thread:
                self._woken.set()
            else:
                self._loop.call_soon_threadsafe(self._woken.set)

    def empty(self) -> bool:
        return not self._events

    async def get(self, seconds: float) -> Event | Literal[False]:
        # It suspends even if an event is there, so that a busy worker lets other tasks run.
        self._woken.clear()
        timer = self._loop.call_later(0 if self._events else seconds, self._woken.set)
        try:
            await self._woken.wait()
        finally:
            timer.cancel()
        return self._events.popleft() if self._events else False


class Turns:
    """Limits the calls in flight. Tasks are cheap, but each call needs a connection."""

    def __init__(self, limit: int) -> None:
        if not isinstance(limit, int) or limit < 1:
            raise ValueError(f"max_in_flight is {limit!r}: want a whole number from 1")
        self._limit = limit
        self._loop: asyncio.AbstractEventLoop | None = None

    @contextlib.asynccontextmanager
    async def take(self, seconds: float) -> AsyncIterator[float]:
        """Wait for a turn, and give the seconds that are left. Raises Unavailable."""
        if self._loop is not asyncio.get_running_loop():  # as after a fork, or in a second asyncio.run
            self._loop = asyncio.get_running_loop()
            self._free = asyncio.Semaphore(self._limit)
        free = self._free
        deadline = Deadline(seconds)
        try:
            async with asyncio.timeout(seconds if free.locked() else None):
                await free.acquire()
        except TimeoutError:
            raise Unavailable(f"it waited for {seconds:g} s behind other calls; see max_in_flight") from None
        try:
            yield max(deadline.left(), min(seconds, POLL))
        finally:
            free.release()
