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
        self._awaited = bool(getattr(task, "_callbacks", True))
        for message in messages:
            message.__class__ = _UnreadMessage
        # A finished task would keep no trace of this call.
        task.cancel = self._cancel  # type: ignore[method-assign]

    def _cancel(self, msg: object = None) -> bool:
        self._awaited = False
        return False

    def abandoned(self) -> bool:
        """Return whether the program has stopped waiting for the task, and has read none of its messages."""
        return not self._awaited and all(type(each) is _UnreadMessage for each in self._messages)
