"""Messages that are the result of a task, which the program may never look at.

A receive that runs as a task can finish after asyncio.wait has given up on it, or just before it is cancelled. asyncio
does not tell whether anybody takes a task's result, so the messages themselves note their first use.
"""

import asyncio
from typing import Any

from ._message import Message


class _UnreadMessage(Message):
    """Becomes a plain Message when any attribute is read."""

    def __getattribute__(self, name: str) -> Any:
        object.__setattr__(self, "__class__", Message)
        return getattr(self, name)


class TaskResult:
    """The messages that a task is about to return."""

    def __init__(self, task: asyncio.Task[Any], messages: list[Message]) -> None:
        self._messages = messages.copy()
        self._awaited = _is_awaited(task)
        self._cancelled = False
        self._taken = False
        self._result = task.result
        for message in messages:
            message.__class__ = _UnreadMessage
        # A finished task would keep no trace of these calls.
        task.cancel = self._cancel  # type: ignore[method-assign]
        task.result = self._take  # type: ignore[method-assign]

    def _take(self) -> Any:
        if not self._cancelled:  # a cancelled gather takes the results only to discard them
            self._taken = True
        return self._result()

    def _cancel(self, msg: object = None) -> bool:
        self._cancelled = True
        return False

    def abandoned(self) -> bool:
        """Return whether the program has neither taken the task's result nor read one of its messages."""
        if self._taken or self._awaited and not self._cancelled:
            return False
        return all(type(each) is _UnreadMessage for each in self._messages)


def _is_awaited(task: asyncio.Task[Any]) -> bool:
    """Return whether another task awaits this one directly. asyncio has no public way to ask, so in doubt it does."""
    try:
        callbacks = task._callbacks or ()
        return any(asyncio.isfuture(getattr(callback, "__self__", None)) for callback, _ in callbacks)
    except (AttributeError, TypeError, ValueError):
        return True
