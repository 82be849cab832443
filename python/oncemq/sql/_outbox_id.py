"""The duplicate IDs of messages that are added to an outbox without one.

If a database is restored and an inbox's work is done again, the same messages get the same IDs. Other content always
gets another ID, so it is never skipped.
"""

import contextlib
import secrets
from collections import Counter
from collections.abc import Callable, Iterator
from contextvars import ContextVar
from dataclasses import replace

from .._delivery import delivery_of
from .._identity import digest
from .._lineage import Work, sent_by
from .._message import Message, is_default_id
from .._onward import content_of

# The name of the work that is running, how often it has added each content, and its lineage.
_running: ContextVar[tuple[str, Counter[str], Work | None] | None] = ContextVar("oncemq_inbox_work", default=None)
_lacks_cause: ContextVar[Callable[[], bool]] = ContextVar("oncemq_batch_work", default=bool)


def name_work(table: str, consumer: str, id: str, message: Message) -> str:
    """Return a name for this call of an inbox, which is empty unless the message was received.

    No two deliveries of a message get the same name, except through a replay. An earlier one may have committed equal
    messages in another database, or after a rollback, and those are no repeats.
    """
    delivery = delivery_of(message)
    if not delivery or not message._place:
        return ""
    delivery.inbox_calls += 1  # one handler may make several, as for two databases
    if message.redelivered or delivery.may_have_tried(message):
        return secrets.token_hex(16)
    _, first, _, position = message._place
    return repr((table, consumer, id, first, position, delivery.inbox_calls, delivery.arrival.deaths))


@contextlib.contextmanager
def ids_for(
    name: str, work: Work | None, added: Counter[str] | None = None, lacks_cause: Callable[[], bool] = bool
) -> Iterator[None]:
    """Derive the IDs in the block from a result of name_work. added counts the contents of all blocks of that work."""
    running = _running.set((name, Counter() if added is None else added, work) if name else None)
    lacking = _lacks_cause.set(lacks_cause)
    try:
        yield
    finally:
        _running.reset(running)
        _lacks_cause.reset(lacking)


def require_cause() -> None:
    """Raise TypeError in a batch's handler, unless a send has named its cause."""
    if _lacks_cause.get()():
        raise TypeError(
            "a send from a batch must name its cause, so that a replay doubles nothing: call service.send with "
            "cause=i for the value at index i, or with cause=oncemq.sql.BATCH if it belongs to the whole batch"
        )


def with_lineage(message: Message, own_id: bool) -> Message:
    """Return a message that has its duplicate ID, with the lineage of the inbox's work that adds it, if any."""
    delivery = delivery_of(message)
    work = delivery.recorded_work if delivery else None
    if running := _running.get():
        work = running[2]
    return sent_by(work, message, message.duplicate_id or "", own_id) if work else message


def default_id(address: str, message: Message) -> str:
    """Return a duplicate ID for the message. Outside an inbox's function it is random."""
    running = _running.get()
    if running is None:
        return secrets.token_hex(16)
    work, added, _ = running
    return derive_id(work, added, address, message)


def running_work() -> Work | None:
    """Return the work of the inbox's function that is running, if any."""
    running = _running.get()
    return running[2] if running else None


def is_in_function() -> bool:
    """Return whether default_id derives its IDs."""
    return _running.get() is not None


def derive_id(work: str, added: Counter[str], address: str, message: Message) -> str:
    """Return the ID of the next message of some work, and count its content in added."""
    # These differ if the message is a changed copy of a replayed one.
    properties = {key: each for key, each in message.properties.items() if key != "oncemq_replay"}
    bare = replace(message, properties=properties, ttl=None, _via=None, _inbox_notes="")
    own_id = None if is_default_id(message.id) else message.id
    content = f"{content_of(address, bare)} {own_id!r}"
    added[content] += 1
    return digest(f"{work} {content} {added[content]}")
