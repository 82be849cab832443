"""The sends of a batch's handler.

They wait in memory until the handler returns. So all take a few statements, and lock their groups in one sorted order,
in which two batches cannot deadlock.
"""

import contextlib
import enum
from collections import Counter, defaultdict
from collections.abc import Iterator
from typing import Final

from .._tracing import Resume
from ._attempt import Attempt
from ._database import Database
from ._outbox import OutboxCore
from ._outbox_id import ids_for
from ._outbox_insert import NewRow
from ._rows import Key


class Cause(enum.Enum):
    """The type of BATCH."""

    BATCH = enum.auto()


BATCH: Final = Cause.BATCH
"""The cause of a send that belongs to a whole batch. It gets a random ID, so a replay sends it again."""


class BatchSends:
    """Those of one call. resume gives the span of each message in the attempt's todo."""

    def __init__(self, attempt: Attempt, resume: Resume) -> None:
        self._attempt = attempt
        self._resume = resume
        self._added: defaultdict[int, Counter[str]] = defaultdict(Counter)
        self._kept: list[tuple[Key | None, list[NewRow]]] = []  # each with its witness, if it needs one

    @contextlib.contextmanager
    def caused_by(self, cause: int | Cause) -> Iterator[None]:
        """Give the block's sends the IDs, lineage and trace of their cause. Raises ValueError for a wrong one."""
        todo = self._attempt.todo
        if cause is BATCH:
            with ids_for("", None):
                yield
        elif isinstance(cause, int) and not isinstance(cause, bool) and 0 <= cause < len(todo):
            with ids_for(todo[cause].work_name, todo[cause].work, self._added[cause]), self._resume(cause):
                yield
        else:
            raise ValueError(f"the cause is {cause!r}: want an index from 0 to {len(todo) - 1}, or oncemq.sql.BATCH")

    async def keep(self, database: Database, rows: list[NewRow]) -> None:
        """Note the rows of a send. After a savepoint, only the database can tell whether a rollback undoes them."""
        may_be_undone = self._attempt.watch.may_have_savepoint
        witness = await self._attempt.ledger.rows.add_witness(database) if may_be_undone else None
        self._kept.append((witness, rows))

    async def store(self, outbox: OutboxCore, database: Database) -> None:
        """Insert the rows that still count."""
        await database.flush()  # a listener of the ORM may send
        rows: list[NewRow] = []
        for witness, kept in self._kept:
            if not witness or await self._attempt.ledger.rows.take_witness(database, witness):
                rows += kept
        if rows:
            await outbox._insert(database, rows)
