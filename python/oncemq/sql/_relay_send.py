"""Taking a relay's rows to the broker."""

from typing import NamedTuple

from .._connection import Send
from .._core import ClientCore
from .._errors import ENVIRONMENTAL, FORCED, HELD_BACK, RolledBack, is_temporary_gone
from .._pool import log
from ._relay_message import prepared
from ._relay_rows import BATCH_ROWS, Fate, Row, label
from ._relay_turn import Turn, transfer_time

MAX_REMEMBERED = 10_000
"""The most addresses of which a relay remembers something. Forgetting only costs attempts."""
_PATIENCE = 5.0  # seconds for a commit, beyond its transfer_time
_DUPLICATE = "amqp:precondition-failed"  # from an address with on-duplicate=reject


class Closure(NamedTuple):
    """A refusal that other rows for the same address would probably get too, so that they are not tried."""

    reason: str
    size: int
    """That of the refused message. One of half the size is still tried. It is 0 if the address takes nothing."""


class Courier:
    """Sends rows, and remembers which addresses refuse them."""

    def __init__(self, client: ClientCore) -> None:
        self.closed: dict[str, Closure] = {}
        """By the label of an address."""
        self._client = client

    async def deliver(self, turn: Turn, batch: list[Row], step: int) -> None:
        """Give each row a fate. Start with step rows at once, and double that while the broker takes them.

        After a refusal it goes on with single rows, to find the cause.
        """
        for row in batch:
            try:
                row.address, row.sections = prepared(row.sections, row.age_millis)
            except ValueError as error:
                row.block(Fate.REFUSED, f"the message is unreadable: {error}")
        while rows := self._sendable(batch)[:step]:
            try:
                await self._send(turn, rows)
            except RolledBack as error:
                if error.condition == FORCED:  # no row is to blame
                    raise
                if len(rows) == 1:
                    self._judge(rows[0], error)
                step = 1
            else:
                for row in rows:
                    row.fate = Fate.DONE
                step = min(2 * step, BATCH_ROWS)

    def _sendable(self, batch: list[Row]) -> list[Row]:
        """Block the pending rows that have to wait, and return the others."""
        blocked: set[int] = set()  # order keys
        rows = []
        for row in batch:
            if row.fate is Fate.PENDING:
                closure = self.closed.get(label(row.address)) if self.closed else None
                if row.behind or row.order in blocked:
                    row.block(Fate.FOLLOWED, "an earlier message of its group is blocked")
                elif closure and 2 * len(row.sections) > closure.size:
                    row.block(Fate.UNTRIED, closure.reason)
            if row.fate is Fate.PENDING:
                rows.append(row)
            elif row.fate is not Fate.DONE:
                blocked.add(row.order)
        return rows

    async def _send(self, turn: Turn, rows: list[Row]) -> None:
        sends = [Send(row.address, row.sections, hurried=True) for row in rows]
        patience = _PATIENCE + transfer_time(sum(len(row.sections) for row in rows))
        await turn.keep_for(patience)
        tx = self._client.begin()
        for send in sends:
            tx.add(send)
        await tx.commit(patience)

    def _judge(self, row: Row, refusal: RolledBack) -> None:
        if refusal.condition == _DUPLICATE:
            row.fate = Fate.DONE
            return
        if is_temporary_gone(refusal):
            log.warning("row %d is dropped from the outbox: %s", row.seq, refusal)
            row.fate = Fate.DONE
            return
        row.block(Fate.REFUSED, str(refusal).removeprefix("the transaction is rolled back: "))
        if len(self.closed) >= MAX_REMEMBERED:
            self.closed.clear()
        if refusal.condition == HELD_BACK:
            self.closed[label(row.address)] = Closure(row.reason, 0)
        elif refusal.condition in ENVIRONMENTAL:
            self.closed[label(row.address)] = Closure(row.reason, len(row.sections))
