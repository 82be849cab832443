"""Letting a relay's polls skip the deleted rows that PostgreSQL keeps for an old snapshot.

docs/format/sql.md has the rules.
"""

import math
import re
import time

from ._database import Database
from ._table import Table

_COSTLY_PAGES = 1000  # from which a poll is worth shortening
_IDLE_REVIEW = 30  # seconds after which an idle relay looks at a cheap poll again
_RECHECK_REVIEWS = 5  # after which a poll starts at the beginning
_RECHECK_PAGES = 1000  # the cost of that poll which adds a review

# It reads as a poll does, up to the first new row after a seq.
_FIRST_NEW = """SELECT seq FROM {table} WHERE (blocked_address, seq) > ('', ?) AND blocked_address <= ''
ORDER BY blocked_address, seq LIMIT 1"""
# It draws a seq by an insert that it undoes, because the user needs no right on the sequence. If the table refuses the
# row, the number is 0.
_DRAW = """DO $$ DECLARE drawn bigint; BEGIN
    BEGIN INSERT INTO {table} (order_key, message) VALUES (0, '') RETURNING seq INTO drawn; RAISE 'undo';
    EXCEPTION WHEN OTHERS THEN END;
    PERFORM set_config('oncesql.drawn', CAST(COALESCE(drawn, 0) AS text), true); END $$"""
# The others that may write to what this transaction has read, which includes the table behind a view. A transaction
# can change its name when it is prepared, so all prepared ones are called "".
_WRITERS = """SELECT CASE WHEN pid IS NULL THEN '' ELSE virtualtransaction END FROM pg_locks
WHERE mode = 'RowExclusiveLock' AND pid IS DISTINCT FROM pg_backend_pid()
    AND (database, relation) IN (SELECT database, relation FROM pg_locks WHERE pid = pg_backend_pid())"""


class Floor:
    """Where a relay's polls start. A new one skips nothing, and must replace it after an error."""

    def __init__(self) -> None:
        self.seq = 0
        """No new row is at or below it."""
        self.due_at = math.inf
        """When even an idle relay should call review."""
        self._settled = 0  # no open transaction has a number at or below it
        self._drawn = 0  # it is settled once the writers have ended
        self._writers: set[str] = set()
        self._review_at = 0.0
        self._recheck_in = 0  # reviews

    async def review(self, database: Database, table: Table) -> None:
        """Move the floor, about once a second, in the transaction that has the relay's lock."""
        self.due_at = self._review_at
        if time.monotonic() < self._review_at:
            return
        self.due_at = self._review_at = time.monotonic() + 1
        self._recheck_in -= 1
        start = self.seq if self._recheck_in > 0 else 0
        pages, has_row = await _try_poll(database, table, start)
        if not start:
            if pages < _COSTLY_PAGES:
                self.seq = self._settled = self._drawn = 0
                self.due_at += _IDLE_REVIEW
                return
            self._recheck_in = _RECHECK_REVIEWS + pages // _RECHECK_PAGES
        if start < self._settled and not has_row:
            self.seq = self._settled
        elif start < self._settled:
            lowest = await table.run(database, f"SELECT LEAST(({_FIRST_NEW}) - 1, ?)", start, self._settled)
            self.seq = lowest.rows[0][0]
        elif pages >= _COSTLY_PAGES and self._settled == self._drawn:
            await self._draw(database, table)
        # It comes last, so that a later transaction reads what the writers have committed.
        if self._settled < self._drawn and self._writers.isdisjoint(await _writers(database)):
            self._settled = self._drawn
            self.due_at = self._review_at = 0  # each poll is costly until the next review

    async def _draw(self, database: Database, table: Table) -> None:
        """Note a new number, and then who may have a lower one. An insert locks the table before it draws."""
        await table.run(database, _DRAW)
        self._writers = await _writers(database) | {""}
        drawn = await database.execute("SELECT current_setting('oncesql.drawn')")
        self._drawn = max(self._drawn, int(drawn.rows[0][0]))


async def _try_poll(database: Database, table: Table, start: int) -> tuple[int, bool]:
    """Return the pages that a poll reads, and whether it finds a row. A plan's outermost step includes the others."""
    plan = (await table.run(database, "EXPLAIN (ANALYZE, BUFFERS, TIMING OFF) " + _FIRST_NEW, start)).rows
    buffers = next((row[0] for row in plan if "Buffers:" in row[0]), "")
    return sum(map(int, re.findall(r"(?:hit|read)=(\d+)", buffers))), "actual rows=0" not in plan[0][0]


async def _writers(database: Database) -> set[str]:
    return {row[0] for row in (await database.execute(_WRITERS)).rows}
