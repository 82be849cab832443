"""A service's send, and what it tells the transaction that it belongs to."""

import contextlib
from collections.abc import Awaitable, Callable, Coroutine
from typing import Any

from .._message import Message, json_message
from ._batch_sends import BATCH, Cause
from ._database import adapt
from ._outbox import OutboxCore
from ._service_guard import latest


def message_of(value: object, fields: dict[str, Any]) -> Message:
    """Return the message that send makes of its arguments."""
    if isinstance(value, Message) and fields:
        raise TypeError("want either a message, or a value and its fields")
    return value if isinstance(value, Message) else json_message(value, **fields)


def store(
    outbox: OutboxCore,
    prepare: Callable[[Any], Awaitable[None]],
    db: Any,
    messages: list[tuple[str, Message]],
    cause: int | Cause | None,
) -> Coroutine[Any, Any, None]:
    """Return a coroutine that adds the messages. A service's transaction fails unless that is awaited."""
    guard = latest.get()
    own = guard if guard and guard.is_running and guard.database.db is db else None
    batch = guard.batch if guard and guard.is_running else None
    if not batch and cause not in (None, BATCH):
        raise ValueError(f"the cause is {cause!r}, but only a batch's handler has one, in its own thread or task")
    sends = own.sends if own else []
    sends.append(None)

    async def add(number: int) -> None:
        sends[number] = False
        await prepare(db)
        # Asking for the driver also makes a Session begin a savepoint that it has put off.
        keep = batch.keep if batch and guard and guard.watches(await adapt(db, outbox._awaited).driver()) else None
        with batch.caused_by(cause) if batch and cause is not None else contextlib.nullcontext():
            await outbox._add(db, messages, is_open=bool(keep or (own and own.is_open())), keep=keep)
        sends[number] = bool(messages)
        if guard:  # db may be Django's proxy for the guard's connection
            guard.has_sent = True

    return add(len(sends) - 1)
