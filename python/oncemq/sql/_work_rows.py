"""Keeping work that is done again after a restore in agreement with the messages that it sent before.

Whichever the inbox handles first counts. Go's oncesql/inbox_lineage.go describes the rows, and writes the same.
"""

import time

from .._errors import Reject
from .._lineage import Work
from ._database import Database, Dialect
from ._table import Table

UNFINISHED = 1 << 62  # the lowest marker
_ROW = " WHERE consumer = ? AND id = ?"
_RANGE = " WHERE consumer = ? AND id >= ? AND id < ?"


class WorkRows:
    """The rows beside the place rows of one inbox, in one transaction."""

    def __init__(self, database: Database, table: Table, places: str) -> None:
        self._database = database
        self._table = table
        self._places = places
        self._shared = " LOCK IN SHARE MODE" if database.dialect is Dialect.MARIADB else ""
        self._now = time.time_ns() // 1_000_000

    async def add(self, id: str, later: int = 0) -> bool:
        """Return whether the row is new. later is added to its time, in ms."""
        insert = "INSERT {ignore} INTO {table} (consumer, id, handled_at) VALUES (?, ?, ?) {if_new}"
        return (await self._table.run(self._database, insert, self._places, id, self._now + later)).changed == 1

    async def has(self, id: str) -> bool:
        """Try to insert the row, because a query for a missing one would make MariaDB lock a gap until the commit."""
        await self._database.execute("SAVEPOINT oncemq_probe")
        new = await self.add(id)
        await self._database.execute("ROLLBACK TO SAVEPOINT oncemq_probe")
        return not new

    async def follow_lineage(self, work: Work, id: str) -> bool:
        """Return whether the message is obsolete, because work that led to it was done again without sending it.

        Otherwise commit that work to the message. Raises Reject if that is unknown.
        """
        missing: list[str] = []
        for step in reversed(work.lineage):
            counts = await self._counts(step, work.sent)
            is_first = len(missing) == len(work.lineage) - 1
            recorded = await self._first_step(work, id, known=counts is not None) if is_first else step
            if counts is False and work.own_id:
                raise Reject(
                    f"the work that sent the ID {id!r} was done again after a restore: "
                    "if this message is still needed, send it again with a new ID"
                )
            if counts is False:
                return True
            if counts and work.is_replayed and not is_first:  # a cut lineage meets this one only in its first step
                if await self.has(f"work.{work.root}.cut"):
                    raise _lacks_work(id)
                missing += [work.root, work.lineage[0]]
            if counts:
                break
            missing.append(recorded)
        for step in missing:
            await self.add("work." + step)
        return False

    async def _first_step(self, work: Work, id: str, known: bool) -> str:
        """Return what to record as the first step of a lineage whose other steps have no rows.

        Raises Reject if a restore may have undone steps that are cut out, unless clean explains the missing rows.
        """
        cut = work.root + ".cut"
        if await self.has("work." + cut) or work.is_cut and (known or work.is_replayed):
            raise _lacks_work(id)
        if work.had_rows and await self._has_older(work.sent):
            raise _lacks_work(id)
        return cut if work.is_cut else work.lineage[0]

    async def _has_older(self, millis: int) -> bool:
        query = "SELECT 1 FROM {table} WHERE consumer = ? AND handled_at < ? LIMIT 1"
        return bool((await self._table.run(self._database, query, self._places, millis)).rows)

    async def _counts(self, step: str, sent: int) -> bool | None:
        """Lock the work of a step, and return whether the step counts, or None if that is still open."""
        row = "work." + step.partition(".")[0]
        if await self.add(row):
            return None
        if self._database.dialect is Dialect.POSTGRES and await self._may_update():  # elsewhere the insert has locked
            await self._select(_ROW + " FOR SHARE", row)
        if await self._select(_ROW + " AND handled_at >= ?", row, UNFINISHED):
            raise Reject(
                "the work that sent this message is being done again, and is committed in part: "
                "retry once the replay is handled"
            )
        if await self.has("work." + step):
            return True
        # An older row is left over from another message with the same ID.
        if await self.has(row + ".done") and await self._select(_ROW + " AND handled_at > ?", row + ".done", sent):
            return False
        return None

    async def _may_update(self) -> bool:
        query = "SELECT has_column_privilege('{table}', 'handled_at', 'UPDATE')"
        return bool((await self._table.run(self._database, query)).rows[0][0])

    async def _select(self, condition: str, *arguments: object) -> set[str]:
        query = "SELECT id FROM {table}" + condition + self._shared
        rows = (await self._table.run(self._database, query, self._places, *arguments)).rows
        return {id if isinstance(id, str) else bytes(id).decode() for (id,) in rows}

    async def _touch(self, condition: str, *arguments: object) -> None:
        update = "UPDATE {table} SET handled_at = ?" + condition
        await self._table.run(self._database, update, self._now, self._places, *arguments)

    async def open(self, work: Work, marker: int) -> None:
        """Lock the work for a replayed message. Raises Reject if close may have to roll it back, and could not."""
        row = "work." + work.name
        if await self.add(row, marker - self._now):
            return
        await self._table.run(self._database, "UPDATE {table} SET handled_at = ?" + _ROW, marker, self._places, row)
        found = await self._select(_RANGE, row + ".", row + "/")
        if not found or row + ".done" in found:
            return
        # Between the function's commit and the row "early", its marker is visible.
        others = " WHERE consumer = ? AND handled_at >= ? AND handled_at <> ? LIMIT 1"
        if await self._select(others, UNFINISHED, marker) or await self.has("early." + work.root):
            raise Reject(
                "a message that this work sent before a restore has been handled, and the function may commit by "
                "itself: if the work had only put this message off, remove the dead letter; otherwise send it again "
                "with a new ID"
            )

    async def close(self, work: Work) -> None:
        """Record which messages of the work count. Raises Reject if the inbox has handled another."""
        row = "work." + work.name
        steps = ["work." + step for step in work.steps]
        if not await self.add(row):
            await self._touch(_ROW, row)
            found = await self._select(_RANGE, row + ".", row + "/")
            if row + ".done" in found:  # they are left over from another message with the same ID
                await self._touch(_RANGE, row + ".", row + "/")
            elif not found.issubset(steps):
                raise Reject(
                    "a message that this work sent before a restore or replay has been handled, and the work would "
                    "now do something else: if it had only put this message off, remove the dead letter"
                )
        await self.add(row + ".done")
        for step in steps:
            await self.add(step, 1)  # so that clean deletes them last


def _lacks_work(id: str) -> Reject:
    return Reject(
        f"the inbox lacks the work that led to the ID {id!r}: after a restore, retry once the replay is "
        "handled; otherwise send it again with a new ID"
    )
