"""Keeping work that is done again after a restore in agreement with the messages that it sent before.

Whichever the inbox handles first counts. The rows travel in the statements that claim and finish a message. More
statements are needed only if the claim finds that the inbox does not know the message's last step, or knows its work.
"""

from collections.abc import Iterable

from .._errors import Reject
from .._lineage import Work
from ._database import Database, Dialect
from ._rows import UNFINISHED, Key, Lock, Rows, now


class WorkRows:
    """The rows for one attempt's work, and for the steps that have led to its message, which has that ID."""

    def __init__(self, rows: Rows, work: Work, id: str, added: set[Key]) -> None:
        """added has the rows that were missing before this message. Its entry shares that set."""
        self._rows = rows
        self._added = added
        self._work = work
        self._id = id
        self._handled: set[str] = set()  # the steps of an earlier attempt whose messages the inbox has handled

    def at_claim(self) -> dict[Key, int]:
        """Return the rows that the claim must insert."""
        work = self._work
        rows = self._with_locks(work.lineage[-1:])
        if work.may_repeat:
            rows[self._key(work.name)] = self._lock_value()
        if work.is_replayed:
            rows[self._rows.places, "replay." + work.root] = now()
        return rows

    async def open(self, database: Database) -> bool:
        """After the claim, return whether the message still counts. Raises Reject if that is unknown."""
        counts = not self._work.lineage or await self._follow_lineage(database)
        if self._work.may_repeat and self._existed(self._work.name):
            await self._read_earlier_attempt(database)
        return counts

    def at_finish(self, may_have_committed: bool = False) -> dict[Key, int]:
        """Return the rows that say which messages of the work count. Raises Reject if the inbox has handled another."""
        work = self._work
        if not work.may_repeat:
            return {}
        if not self._handled.issubset(work.steps):
            raise Reject(
                "a message that this work sent before a restore or replay has been handled, and the work would "
                "now do something else: if it had only postponed this message, remove the dead letter"
            )
        rows = {self._key(work.name + ".done"): now()} | self.counting(work.steps)
        if work.lineage and may_have_committed:
            rows[self._rows.places, "early." + work.root] = now()
        return rows

    def counting(self, steps: Iterable[str]) -> dict[Key, int]:
        """Return the rows of the work's own steps. They are newer than its others, so that clean deletes them last."""
        return dict.fromkeys(map(self._key, steps), now() + 1)

    async def _follow_lineage(self, database: Database) -> bool:
        work = self._work
        if self._existed(work.lineage[-1]) and not work.is_replayed:
            return True
        if work.is_replayed:
            await self._check_not_passed(database)
        self._added |= await self._rows.add(database, self._with_locks(work.lineage[:-1]))
        for step in reversed(work.lineage):
            if step == work.lineage[0] and work.is_cut:
                await self._cross_gap(database)
            if self._existed(step):
                break
            if await self._was_done_without(database, step):
                await self._discard(database)
                return False
        return True

    async def _check_not_passed(self, database: Database) -> None:
        """Reject a replayed message if its chain has gone on without it."""
        if await self._rows.has(database, self._key(self._work.root + ".cut")):
            raise Reject(
                "a later step was handled before this replayed one: if the work had only postponed this message, "
                "remove the dead letter; otherwise do that work by hand"
            )

    async def _was_done_without(self, database: Database, step: str) -> bool:
        """Lock the work of a step that had no row, and return whether that work is complete."""
        name = step.partition(".")[0]
        if not self._existed(name):
            return False
        ends = self._rows.work_ends
        if name not in ends:  # many messages of a batch may come from the same work
            ends[name] = await self._read_end(database, name)
        return ends[name] > self._work.sent  # an older row is left over from another message with the same ID

    async def _read_end(self, database: Database, name: str) -> int:
        if await self._rows.read(database, self._key(name), await self._shared_lock(database)) >= UNFINISHED:
            raise Reject(
                "the work that sent this message is being done again, and is committed in part: "
                "retry once the replay is handled"
            )
        done = self._key(name + ".done")
        if database.dialect is Dialect.MYSQL and not await self._rows.has(database, done):
            return 0
        return await self._rows.read(database, done)

    async def _shared_lock(self, database: Database) -> Lock:
        """PostgreSQL's needs the right to update, which record can do without."""
        if database.dialect is not Dialect.POSTGRES or self._rows.marks:
            return Lock.SHARED
        right = await self._rows.table.run(database, "SELECT has_column_privilege('{table}', 'handled_at', 'UPDATE')")
        return Lock.SHARED if right.rows[0][0] else Lock.LATEST

    async def _discard(self, database: Database) -> None:
        if self._work.own_id:
            raise Reject(
                f"the work that sent the ID {self._id!r} was done again after a restore: "
                "if this message is still needed, send it again with a new ID"
            )
        await self._rows.withdraw(database, self._added.intersection(map(self._key, self._work.lineage)))

    async def _cross_gap(self, database: Database) -> None:
        """Accept a lineage with unknown steps, unless a replay may do those again."""
        if self._work.is_replayed or await self._rows.has(database, (self._rows.places, "replay." + self._work.root)):
            raise Reject(
                f"the inbox lacks the work that led to the ID {self._id!r}: after a restore, retry once the replay is "
                "handled; otherwise send it again with a new ID"
            )
        self._added |= await self._rows.add(database, {self._key(self._work.root + ".cut"): now()})

    async def _read_earlier_attempt(self, database: Database) -> None:
        """Lock the work. Raises Reject if at_finish may have to roll it back, and could not."""
        rows, work = self._rows, self._work
        await rows.update(database, self._key(work.name), self._lock_value())
        found = {id.removeprefix("work.") for id in await rows.below(database, "work." + work.name)}
        if work.name + ".done" in found:  # they are left over from another message with the same ID
            at = now()
            for step in found:
                await rows.update(database, self._key(step), at)
            return
        self._handled = found
        if not (found and work.is_replayed and rows.marks):
            return
        # Between the function's commit and the row "early", its marker is visible.
        if await rows.has_other_markers(database) or await rows.has(database, (rows.places, "early." + work.root)):
            raise Reject(
                "a message that this work sent before a restore has been handled, and the function may commit by "
                "itself: if the work had only postponed this message, remove the dead letter; otherwise send it again "
                "with a new ID"
            )

    def _lock_value(self) -> int:
        return self._rows.marker if self._work.is_replayed else now()

    def _with_locks(self, steps: list[str]) -> dict[Key, int]:
        return {self._key(name): now() for step in reversed(steps) for name in (step.partition(".")[0], step)}

    def _existed(self, name: str) -> bool:
        return self._key(name) not in self._added

    def _key(self, name: str) -> Key:
        return self._rows.places, "work." + name
