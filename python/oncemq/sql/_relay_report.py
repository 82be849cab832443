"""Telling the broker about blocked rows, as docs/reference/amqp-extensions.md describes."""

import math
import time
import uuid

from ._database import Database, text_of
from ._outbox_schema import OutboxTable

_GAP = 1.0  # the least seconds between two reports
_EVERY = 60.0  # the seconds after which one is repeated
_BLOCKED = """SELECT f.blocked_address, b.total, f.seq, {now} - f.added_at AS age, f.blocked_reason
FROM (SELECT blocked_address, count(*) AS total, MIN(seq) AS first_seq FROM {table} {by_address}
    WHERE blocked_address > '' GROUP BY blocked_address ORDER BY MIN(seq) LIMIT 20) AS b
JOIN {table} AS f ON f.seq = b.first_seq ORDER BY f.seq"""


class Reporter:
    """Writes the reports of one relay."""

    def __init__(self, table: OutboxTable) -> None:
        self.has_news = False
        """Whether another address has been blocked since the last report."""
        self._table = table
        self._id = uuid.uuid4().hex
        self._at = -math.inf
        self._was_blocked = False

    def takes_turn(self, is_blocked: bool) -> bool:
        """Return whether a report is due, which then counts as sent."""
        since = time.monotonic() - self._at
        is_due = self.has_news or is_blocked != self._was_blocked or (is_blocked and since >= _EVERY)
        if not is_due or since < _GAP:
            return False
        self.has_news = False
        self._at = time.monotonic()
        self._was_blocked = is_blocked
        return True

    async def read(self, database: Database) -> str:
        """Return a report of the addresses that have been blocked for longest."""
        lines = [f"{self._id}\t{self._table.name}\n"]
        for address, rows, seq, age, reason in (await self._table.run(database, _BLOCKED)).rows:
            lines.append(f"{text_of(address)}\t{rows}\t{seq}\t{age}\t{text_of(reason)}\n")
        return "".join(lines)
