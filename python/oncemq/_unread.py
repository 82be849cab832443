"""Messages that are the result of a task, which the program may never look at.

A receive that runs as a task can finish after asyncio.wait has given up on it, or just before it is cancelled. asyncio
does not tell whether anybody takes a task's result, so the messages themselves note their first use.

Awaiting a finished task does not count, because the usual clean-up does that only to discard its result.
"""

import asyncio
import sys
from typing import Any

from ._message import Message

_WATCH = "_oncemq_watch"


class _UnreadMessage(Message):
    """Becomes a plain Message when any attribute is read."""

    def __getattribute__(self, name: str) -> Any:
        object.__setattr__(self, "__class__", Message)
        return getattr(self, name)


class TaskResult:
    """The messages that a task is about to return."""

    def __init__(self, task: asyncio.Task[Any], messages: list[Message]) -> None:
        self._messages = messages.copy()
        self._result = _WatchedResult(task)
        for message in messages:
            message.__class__ = _UnreadMessage

    def abandoned(self) -> bool:
        """Return whether the program has neither taken the task's result nor read one of its messages."""
        return not self._result.is_taken() and all(type(each) is _UnreadMessage for each in self._messages)


class _WatchedResult:
    """Follows a future's result to the program, also through shield and gather."""

    def __init__(self, future: asyncio.Future[Any]) -> None:
        self._awaited = _is_awaited(future)
        self._cancelled = False
        self._taken = False
        self._passed_to: list[_WatchedResult] = []
        self._result_of_future = future.result
        self._cancel_future = future.cancel
        # A finished future would keep no trace of these calls.
        future.cancel = self._cancel  # type: ignore[method-assign]
        future.result = self._take  # type: ignore[method-assign]
        setattr(future, _WATCH, self)

    def _take(self) -> Any:
        if not self._cancelled:  # a cancelled gather takes the results only to discard them
            caller = sys._getframe(1)
            outer = caller.f_locals.get("outer") if caller.f_globals is vars(asyncio.tasks) else None
            if asyncio.isfuture(outer):
                self._passed_to.append(getattr(outer, _WATCH, None) or _WatchedResult(outer))
            else:
                self._taken = True
        return self._result_of_future()

    def _cancel(self, msg: Any = None) -> bool:
        self._cancelled = True
        return self._cancel_future(msg)

    def is_taken(self) -> bool:
        return self._taken or self._awaited and not self._cancelled or any(each.is_taken() for each in self._passed_to)


def _is_awaited(future: asyncio.Future[Any]) -> bool:
    """Return whether a task awaits the future directly. asyncio has no public way to ask, so in doubt it does."""
    try:
        callbacks = future._callbacks or ()
        return any(asyncio.isfuture(getattr(callback, "__self__", None)) for callback, _ in callbacks)
    except (AttributeError, TypeError, ValueError):
        return True
