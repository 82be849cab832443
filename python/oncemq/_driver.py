"""How a connection's coroutines wait, and the driver that runs them on a thread.

These coroutines await only the functions of this module, which yield to their driver. So the same code runs on a
thread, or on an event loop with _loop_driver.
"""

import contextlib
import queue
import select
import socket
import threading
import types
from collections.abc import Callable, Coroutine, Generator
from concurrent.futures import Future
from typing import Any, NamedTuple, Protocol, TypeVar

from ._deadline import POLL, Deadline

_T = TypeVar("_T")

Routine = Callable[[], Coroutine[Any, Any, None]]


class Pause(NamedTuple):
    """The arguments of pause."""

    seconds: float
    socket: socket.socket | None
    writing: bool


class Driver(Protocol):
    """Runs one routine. It resumes the routine with itself as the value: at once after None, or after a Pause."""

    on_loop: bool
    """Whether the routine shares a thread with the application."""
    done: bool

    def __init__(self, routine: Routine, name: str) -> None: ...

    def start(self) -> None:
        """Begin to run the routine."""

    def resume(self) -> None:
        """End a pause without a socket, for a caller that will wait for the routine."""

    @property
    def wake(self) -> Callable[[object], None]:
        """The callback for a weak reference that the routine watches. Any thread may call it at any time."""

    def suits_caller(self) -> bool:
        """Return whether the calling thread should give the routine new work."""


@types.coroutine
def pause(seconds: float, on: socket.socket | None = None, writing: bool = False) -> Generator[Pause, Driver, None]:
    """Wait until the socket can be read, or written if that is asked for. It may return early for no reason."""
    yield Pause(seconds, on, writing)


@types.coroutine
def current_driver() -> Generator[None, Driver, Driver]:
    """Return the driver of the calling routine."""
    return (yield None)


async def sleep(seconds: float, until: Callable[[], bool], poll: float = POLL) -> None:
    """Wait for some seconds, or until the function returns true. It is asked every poll seconds."""
    end = Deadline(seconds, until)
    while not end.passed():
        await pause(min(end.left(), poll))


async def call_blocking(function: Callable[[], _T]) -> _T:
    """Call a function that has no form for asyncio, without blocking an event loop."""
    driver = await current_driver()
    if not driver.on_loop:
        return function()
    future: Future[_T] = Future()

    def call() -> None:
        try:
            future.set_result(function())
        except BaseException as error:
            future.set_exception(error)
        driver.wake(None)

    # The loop's executor may be full of the application's threads, which in turn wait for this client.
    threading.Thread(target=call, name="oncemq-lookup", daemon=True).start()
    while not future.done():
        await pause(POLL)
    return future.result()


def is_ready(on: socket.socket, writing: bool, seconds: float = 0) -> bool:
    """Block as pause describes, and return whether the socket is ready or has failed."""
    if not hasattr(select, "poll"):  # on Windows, where select takes sockets of any number
        return any(select.select([on], [on] * writing, [on], seconds))
    poll = select.poll()
    poll.register(on, select.POLLIN | select.POLLOUT * writing)
    return bool(poll.poll(seconds * 1000))


class ThreadDriver:
    """The Driver of the blocking interface. Python runs no signal handler on its thread."""

    on_loop = False

    def __init__(self, routine: Routine, name: str) -> None:
        self.done = False
        self.thread = threading.Thread(target=self._run, args=[routine], name=name, daemon=True)
        self._wakes: queue.SimpleQueue[object] = queue.SimpleQueue()
        self.wake: Callable[[object], None] = self._wakes.put

    def start(self) -> None:
        self.thread.start()

    def resume(self) -> None:
        self._wakes.put(None)

    def suits_caller(self) -> bool:
        return self.thread is not threading.current_thread()

    def _run(self, routine: Routine) -> None:
        try:
            with contextlib.closing(routine()) as coroutine, contextlib.suppress(StopIteration):
                wanted = coroutine.send(None)
                while True:
                    try:
                        if wanted:
                            self._wait(wanted)
                    except BaseException as error:  # the routine decides what becomes of its connection
                        wanted = coroutine.throw(error)
                    else:
                        wanted = coroutine.send(self)
        finally:
            self.done = True

    def _wait(self, wanted: Pause) -> None:
        if wanted.socket:
            is_ready(wanted.socket, wanted.writing, wanted.seconds)
        else:
            with contextlib.suppress(queue.Empty):
                self._wakes.get(timeout=wanted.seconds)
