"""Running a connection's coroutines on an asyncio event loop."""

import asyncio
import inspect
import os
from collections.abc import Coroutine
from typing import Any

from ._deadline import POLL
from ._driver import Pause, Routine


class LoopDriver:
    """The Driver of oncemq.aio.

    It uses the loop's callbacks instead of a task. Programs cancel or await all tasks when they shut down, which would
    cut a commit short or never end. It also follows its callers to another loop, as in a second asyncio.run.

    A signal handler may raise anywhere on the loop's thread. If that ends the routine, the routine is started again.
    """

    on_loop = True

    def __init__(self, routine: Routine, name: str) -> None:
        self.done = False
        self._routine = routine
        self._coroutine: Coroutine[Any, Any, None] | None = None
        self._loop = asyncio.get_running_loop()
        self._process = os.getpid()
        self._timer: asyncio.TimerHandle | None = None
        self._reading: int | None = None  # the file descriptors that the loop watches
        self._writing: int | None = None

    def start(self) -> None:
        self._step(self._loop)

    def resume(self) -> None:
        loop = asyncio.get_running_loop()
        if loop is not self._loop:
            if self._loop.is_running():
                self.wake(None)
                return
            self._unwatch()
            self._loop = loop
        self._step(loop)

    def wake(self, cause: object) -> None:
        if self._process != os.getpid():
            return
        try:
            self._loop.call_soon_threadsafe(self._step, self._loop)
        except RuntimeError:  # the loop is closed, and nothing else would return the messages that the routine holds
            self.done = True
            if self._coroutine:
                self._coroutine.close()

    def suits_caller(self) -> bool:
        return self._loop is asyncio.get_running_loop() or not self._loop.is_running()

    def _step(self, loop: asyncio.AbstractEventLoop) -> None:
        try:
            # A forked child shares the selector with its parent, and must not change it.
            if not self.done and loop is self._loop and self._process == os.getpid():
                self._unwatch()  # first, because the routine may close its socket
                self._watch(self._advance())
        except StopIteration:
            self.done = True
        except BaseException:
            loop.call_later(POLL, self._step, loop)
            raise

    def _advance(self) -> Pause:
        wanted: Pause | None = None
        if not self._coroutine or inspect.getcoroutinestate(self._coroutine) != inspect.CORO_SUSPENDED:
            self._coroutine = self._routine()
            wanted = self._coroutine.send(None)
        while not wanted:
            wanted = self._coroutine.send(self)
        return wanted

    def _watch(self, wanted: Pause) -> None:
        loop = self._loop
        self._timer = loop.call_later(wanted.seconds, self._step, loop)
        if wanted.socket:
            self._reading = wanted.socket.fileno()
            loop.add_reader(self._reading, self._step, loop)
            if wanted.writing:
                self._writing = self._reading
                loop.add_writer(self._writing, self._step, loop)

    def _unwatch(self) -> None:
        if self._timer:
            self._timer.cancel()
        if self._reading is not None:
            self._loop.remove_reader(self._reading)
            self._reading = None
        if self._writing is not None:
            self._loop.remove_writer(self._writing)
            self._writing = None
