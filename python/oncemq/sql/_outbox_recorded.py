"""The duplicate IDs of messages that are added to an outbox after an inbox's record. _outbox_id has the rule."""

from collections import Counter
from contextvars import ContextVar
from dataclasses import replace
from typing import NamedTuple

from .._delivery import Delivery, delivery_of
from .._lineage import sent_by
from .._message import Message
from ._database import Database, Dialect
from ._ledger import Entry
from ._outbox_id import derive_id, is_in_function, running_work


class _Record(NamedTuple):
    db_id: int  # a reference would keep the connection from its pool
    entry: Entry
    delivery: Delivery
    added: Counter[str]


_latest: ContextVar[_Record | None] = ContextVar("oncemq_inbox_record", default=None)


def note_record(db: object, entry: Entry, is_new: bool) -> None:
    """Let outboxes derive IDs from a new message, until the transaction that consumes it ends.

    That holds only for a message's first record. A later one may be a retry or be for another database, whose equal
    messages must not pass for repeats.
    """
    if is_new and entry.work and entry.delivery:
        _latest.set(_Record(id(db), entry, entry.delivery, Counter()))
    else:
        _latest.set(None)


def _record_in(db: object) -> _Record | None:
    record = _latest.get()
    return record if record and record.db_id == id(db) and not record.delivery.tx_sends.ended else None


def cause_in(db: object) -> str:
    """Return the cause of a message that is added to db now, which is empty outside an inbox's work."""
    record = _record_in(db)
    work = running_work() or (record.entry.work if record else None)
    return work.cause if work else ""


async def identify_after_record(db: object, database: Database, address: str, message: Message) -> Message | None:
    """Return the message with a derived ID and its lineage, or None unless it belongs to recorded work."""
    record = _record_in(db)
    if not (record and record.entry.work and record.entry.work.is_first_record) or is_in_function():
        return None
    delivery = delivery_of(message)
    copied = delivery.recorded_work if delivery else None
    if copied not in (None, record.entry.work):
        return None
    duplicate_id = derive_id(record.entry.work_name, record.added, address, message)
    message = replace(message, duplicate_id=duplicate_id, _via=None)
    if not copied:
        return message
    # The copy may come back. The broker would then skip the new one as a repeat, so the old one must count.
    keyed = copied.keyed_by(duplicate_id)
    if keyed.may_repeat and not await _try_to_add_step(database, record.entry, keyed.steps[0]):
        return None
    return sent_by(keyed, message, duplicate_id, own_id=False)


async def _try_to_add_step(database: Database, entry: Entry, step: str) -> bool:
    """Leave the transaction usable if a change of its role or search path has hidden the inbox's table."""
    # SQLite cannot hide the table, and refuses a savepoint while the program reads the rows of a RETURNING clause.
    if database.dialect is Dialect.SQLITE:
        await entry.add_step(database, step)
        return True
    await database.execute("SAVEPOINT oncemq_step")
    try:
        await entry.add_step(database, step)
    except Exception as failure:
        try:
            await database.execute("ROLLBACK TO SAVEPOINT oncemq_step")
        except Exception:
            raise failure from None
        return False
    await database.execute("RELEASE SAVEPOINT oncemq_step")
    return True
