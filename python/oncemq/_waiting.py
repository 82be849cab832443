"""How an application waits for a session's jobs.

The rules that run on the application's side are coroutines, which both interfaces share. They wait only through a
Waiter. That of asyncio suspends them. The blocking one never does, so block can run them without an event loop.
"""

import functools
import queue
from collections.abc import Callable, Coroutine
from typing import Any, Literal, ParamSpec, Protocol, TypeVar

from ._deadline import Deadline
from ._driver import Driver, ThreadDriver

_P = ParamSpec("_P")
_T = TypeVar("_T")

Event = tuple[int, str] | None
"""A log line with its level, or None at the end of a job."""


class Mailbox(Protocol):
    """Carries the events of one job from its session to its caller."""

    def put(self, event: Event) -> None:
        """Add an event, from any thread."""

    def empty(self) -> bool:
        """Return whether no event waits."""

    async def get(self, seconds: float) -> Event | Literal[False]:
        """Return the next event, or False after at most that time."""


class Waiter(Protocol):
    """What differs between the interfaces."""

    threads: bool
    """Whether the callers are threads, rather than the tasks of one event loop."""
    driver: type[Driver]
    """What runs the sessions."""

    def mailbox(self) -> Mailbox:
        """Return a new mailbox for the caller."""

    async def sleep(self, seconds: float, deadline: Deadline) -> None:
        """Pause for some seconds, or until the deadline."""

    async def let_others_run(self) -> None:
        """Give the other tasks of an event loop a turn."""


class Blocking:
    """The Waiter of threads."""

    threads = True
    driver: type[Driver] = ThreadDriver

    def mailbox(self) -> Mailbox:
        return _BlockingMailbox()

    async def sleep(self, seconds: float, deadline: Deadline) -> None:
        deadline.sleep(seconds)

    async def let_others_run(self) -> None:
        pass


class _BlockingMailbox:
    def __init__(self) -> None:
        self._events: queue.SimpleQueue[Event] = queue.SimpleQueue()

    def put(self, event: Event) -> None:
        self._events.put(event)

    def empty(self) -> bool:
        return self._events.empty()

    async def get(self, seconds: float) -> Event | Literal[False]:
        try:
            return self._events.get(timeout=seconds)
        except queue.Empty:
            return False


def blocking(function: Callable[_P, Coroutine[Any, Any, _T]]) -> Callable[_P, _T]:
    """Return a function that calls block."""
    return functools.wraps(function)(lambda *arguments, **options: block(function, *arguments, **options))


def block(function: Callable[_P, Coroutine[Any, Any, _T]], /, *arguments: _P.args, **options: _P.kwargs) -> _T:
    """Run a coroutine function that waits only through Blocking, and return its result."""
    try:
        function(*arguments, **options).send(None)
    except StopIteration as end:
        result: _T = end.value
        return result
    raise AssertionError("a blocking call was suspended")
