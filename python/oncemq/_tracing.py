"""The points at which a client or an outbox can make spans."""

from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext
from typing import Any

from ._message import Message

Sendable = Message | str | bytes
Bind = Callable[[Any, Message], Callable[[], Any]]
"""That of _worker, which cannot be imported here."""
Resume = Callable[[int], AbstractContextManager[object]]
"""Makes the span of the message with an index the current one."""


class Tracing:
    """Makes no spans. The subclass in _otel does."""

    def sending(self, address: str, message: Sendable) -> AbstractContextManager[Sendable]:
        """Return the span of a send. Entering it gives the message to send, which has the span's context."""
        return nullcontext(message)

    def processing(self, address: str, subscription: str | None, bind: Bind, awaited: bool) -> Bind:
        """Return a function like bind, whose handlers run in a span."""
        return bind

    def processing_all(self, source: str, messages: list[Message]) -> AbstractContextManager[Resume]:
        """Return the spans of a batch's messages. None of them is current in its block."""
        return nullcontext(nullcontext)
