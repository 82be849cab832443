"""What an operator needs to know about an outbox."""

from dataclasses import dataclass

from .._errors import Error
from ._database import Database, text_of
from ._outbox_schema import OutboxTable

_TOTALS = """SELECT count(*) AS total, count(blocked_group) AS blocked, COALESCE({now} - MIN(added_at), 0) AS age
FROM {table}"""
_BLOCKAGES = """SELECT blocked_address, blocked_reason, count(*) AS total, MIN(seq) AS first_seq FROM {table}
WHERE blocked_address > '' GROUP BY blocked_address, blocked_reason ORDER BY MIN(seq) LIMIT 100"""


@dataclass(frozen=True)
class Blockage:
    """Rows that wait for the same reason. Its texts have at most 255 characters, with %XX for bytes outside ASCII."""

    address: str
    """Where the rows go, or "?" if their messages are unreadable."""
    reason: str
    """The broker's refusal, or that they wait for an earlier row."""
    rows: int
    first_seq: int


@dataclass(frozen=True)
class OutboxStatus:
    """The rows of an outbox."""

    rows: int
    blocked_rows: int
    """Those that a relay could not send."""
    oldest_age: float
    """The seconds since the oldest row was added, or 0. If it grows while none is blocked, no relay is at work."""
    blocked: list[Blockage]
    """At most 100, oldest first."""


async def read_status(database: Database, table: OutboxTable) -> OutboxStatus:
    """Raises Error for a table that has not been upgraded."""
    await database.suit_pooler()
    if not await table.is_upgraded(database):
        raise Error(f"the table {table.name} has the form of v0.5.0, or is missing: call create_table as its owner")
    total, blocked, age = (await table.run(database, _TOTALS)).rows[0]
    found = (await table.run(database, _BLOCKAGES)).rows
    blockages = [Blockage(text_of(address), text_of(reason), rows, first) for address, reason, rows, first in found]
    return OutboxStatus(total, blocked, max(age, 0) / 1000, blockages)
