"""Moving messages from an outbox to the broker, for both interfaces. Go's relay has the same rules."""

import collections
import contextlib
import itertools
import math
import time
from collections.abc import AsyncIterator, Callable

from .._core import ClientCore
from .._deadline import POLL, Deadline, back_off
from .._errors import Error, Refused
from .._handler import Fatal
from .._pool import log
from ._classify import has_sqlstate
from ._connections import Connections, transaction
from ._database import Dialect, Statement
from ._outbox_claim import CHECK_EVERY, Claim
from ._outbox_schema import OutboxTable
from ._relay_floor import Floor
from ._relay_report import Reporter
from ._relay_rows import BATCH_ROWS, SMALL_BATCH, Fate, Row, Selection, confirm, list_batch, poll, read_batch, settle
from ._relay_send import MAX_REMEMBERED, Courier
from ._relay_turn import Turn
from ._replica import has_replica
from ._silence import SILENCE

_REST = 4  # how many times as long as an unsuccessful retry or a small batch took the relay waits with the next
_GATHER = 0.05  # the most seconds for which a relay under load waits for a larger batch
_REPORT_WAIT = 5.0  # seconds
_READ_COMMITTED = Statement("SET TRANSACTION ISOLATION LEVEL READ COMMITTED", [])
# PostgreSQL refuses another isolation level after a query. That happens once on a new connection, and always if the
# program's pool begins each transaction with one. After this many refusals in a row, the relay keeps the pool's level.
_LEVEL_TRIES = 50
_LEVEL_REFUSED = "25001"


class Relay:
    """One call of Outbox.relay.

    It marks a row that cannot go, which takes that row out of the range of the index from which it reads new ones. It
    retries the marked rows in rounds, with one batch for each address. The earlier rows of a marked row's group are
    always marked too. A row that is sent but not deleted is sent again, and the broker skips it by its duplicate ID.
    """

    def __init__(
        self, table: OutboxTable, claim: Claim, client: ClientCore, connections: Connections, interval: float
    ) -> None:
        if not interval > 0:
            raise ValueError(f"poll is {interval} s: it must be positive")
        self.on_error: Callable[[Exception], object] = bool  # it gets the errors that are logged
        self._table = table
        self._claim = claim
        self._cluster: int | None = None
        self._check_at = 0.0  # when it next checks the claim
        self._client = client
        self._connections = connections
        self._poll = interval
        self._wakes = client.pool.waiter.mailbox()
        self._expects_rows = True  # whether the next pass takes the lock
        self._courier = Courier(client)
        self._reporter = Reporter(table)
        self._holds_pool = False  # whether it has logged that it keeps a pool's connection
        self._floor = Floor()  # for the new rows on PostgreSQL
        self._confirmed: list[int] = []  # the seq of new rows that the last commit has proved to be on the standby
        self._level_tries = _LEVEL_TRIES
        self._marks = False  # whether the table's rows can be marked
        self._retry_at = 0.0  # when the round goes on, or the next begins
        self._retried = ""  # the address that was retried last in this round
        self._flowing: collections.deque[str] = collections.deque()  # addresses that take their blocked rows again
        self._resume: dict[str, int] = {}  # where to try an address's rows if its first ones are still refused

    def wake(self) -> None:
        """Make the relay look for new rows now, or after its present pass. Any thread may call it."""
        if self._wakes.empty():
            self._wakes.put(None)

    async def run(self) -> None:
        """Work until the client stops. Raises Fatal for a mistake in the program."""
        stopped = Deadline(None, lambda: self._client.stopping)
        failures = 0
        while not stopped.passed():
            try:
                pause = await self._pass()
            except Fatal:
                raise
            except Exception as error:
                self._floor = Floor()
                self._confirmed = []
                self._expects_rows = True
                self._check_at = 0
                if self._level_tries and has_sqlstate(error, _LEVEL_REFUSED):
                    self._level_tries -= 1
                    continue
                failures += 1
                self._marks = False  # the table or the permissions may have changed
                if not stopped.passed():
                    log.warning("the relay of %s will try again: %s", self._table.name, error)
                    self.on_error(error)
                await self._client.pool.waiter.sleep(back_off(failures, longest=2), stopped)
            else:
                failures = 0
                await self._await_wake(Deadline(pause, stopped.passed))

    async def _await_wake(self, end: Deadline) -> None:
        """It takes a wake before the pass that follows, so one that comes during that pass is kept."""
        while await self._wakes.get(min(end.left(), POLL)) is False:
            if end.passed():
                return
        self._expects_rows = True

    def _next_round(self) -> float:
        return time.monotonic() + min(4 * self._poll, 1)

    async def _pass(self) -> float:
        """Move one batch of new rows, and then blocked rows if it is their turn. Return the seconds until the next."""
        if not self._marks:
            async with self._transaction() as turn:
                self._marks = await self._table.can_mark(turn.database)
        if not self._marks:
            raise Error(
                f"the table {self._table.name} is missing, lacks columns, or may not be updated: "
                "call create_table as its owner, and grant UPDATE to the relay's user"
            )
        if time.monotonic() >= self._check_at:
            await self._check_claim()
        if self._reporter.takes_turn(bool(self._resume)):
            async with self._transaction() as turn:
                report = await self._reporter.read(turn.database)
            await self._client.report_blocked(report, _REPORT_WAIT)
        locks = self._expects_rows or time.monotonic() >= self._floor.due_at
        rows = await self._move_new_rows() if locks else []
        has_more = bool(self._confirmed) or not self._wakes.empty()
        if rows and has_more and not self._flowing and time.monotonic() < self._retry_at:  # a poll could tell no more
            self._expects_rows = True
            return 0
        async with self._connections.use(SILENCE) as database:
            has_work, address = await poll(database, self._table, self._floor.seq, self._retried)
        self._expects_rows = has_work and bool(rows or not locks)  # a read-only MySQL server may always have work
        if not has_work:
            self._confirmed = []
        if time.monotonic() >= self._retry_at:
            await self._continue_round(address)
        if self._flowing:
            await self._retry(self._flowing.popleft())
        if self._expects_rows or self._flowing:
            return 0
        return min(self._poll, self._retry_at - time.monotonic()) if address or self._retried else self._poll

    async def _check_claim(self) -> None:
        """It is repeated, because a pooler hides a restart of the database. Only the first check needs the broker."""
        if self._cluster is None:
            self._cluster = await self._client.connect(lambda: self._client.stopping)
        await self._claim.take(lambda: self._connections.use(SILENCE), self._cluster, self._client.pool.waiter)
        # A statement that is refused each time would fill the server's log.
        self._check_at = time.monotonic() + CHECK_EVERY if self._claim.is_possible else math.inf

    async def _move_new_rows(self) -> list[Row]:
        """Rest afterwards if commits come faster than small batches go, whose cost would slow the program down."""
        began = time.monotonic()
        confirmed, self._confirmed = frozenset(self._confirmed), []
        rows = await self._move(Selection(), confirmed) if confirmed else []
        rows = rows or await self._move(Selection())  # another relay may have sent those
        self._report(rows)
        if 1 < len(rows) < SMALL_BATCH and not self._wakes.empty():
            await self._client.pool.waiter.sleep(min(_REST * (time.monotonic() - began), _GATHER), Deadline(None))
        return rows

    async def _continue_round(self, address: str) -> None:
        if not (address or self._retried) or len(self._resume) >= MAX_REMEMBERED:
            self._resume.clear()
            self._courier.closed.clear()
        self._retried = address
        if not address:
            self._retry_at = self._next_round()
        elif address not in self._flowing:
            await self._retry(address)

    async def _retry(self, address: str) -> None:
        """Try the first blocked rows of an address.

        If none of them goes, try later ones, and others the next time: a refusal may be meant for only one message.
        """
        began = time.monotonic()
        closed = self._courier.closed
        closed.pop(address, None)
        rows = await self._move(Selection(address))
        if not rows:
            return
        if address not in self._resume:
            self._resume[address] = 0
            self._reporter.has_news = True
            self._report(rows)
        if not _any_done(rows) and (address not in closed or closed[address].size):
            after = max(self._resume[address], _tried_up_to(rows))
            closed.pop(address, None)
            rows = await self._move(Selection(address, after))
            self._resume[address] = _tried_up_to(rows)
        if address not in closed and _any_done(rows):
            self._flowing.append(address)
        else:
            self._retry_at = time.monotonic() + _REST * (time.monotonic() - began)

    def _report(self, rows: list[Row]) -> None:
        for row in rows:
            if row.fate is Fate.REFUSED:
                name = self._table.name
                log.warning("row %d stays in %s, and holds up the rest of its group: %s", row.seq, name, row.reason)
                self.on_error(Refused(f"row {row.seq} stays in {name}: {row.reason}"))

    async def _move(self, selection: Selection, confirmed: frozenset[int] = frozenset()) -> list[Row]:
        """Send a batch, and record the fates of its rows in the table.

        A primary can show rows that its synchronous standby lacks. So a first transaction only confirms a batch. Its
        commit frees the lock, so the second reads again, and sends the rows whose seq is confirmed. In a backlog, it
        also lists the next batch, which its own commit confirms.
        """
        step = 1 if selection.address else BATCH_ROWS
        async with self._transaction() as turn, turn.locked(self._table):
            if turn.database.dialect is Dialect.POSTGRES and not selection.address:
                await self._floor.review(turn.database, self._table)
                selection = Selection(after=self._floor.seq)
            batch, unconfirmed = await self._read(turn, selection, confirmed)
            if unconfirmed:
                await confirm(turn.database, self._table, selection, unconfirmed[0])
            elif turn.database.dialect is not Dialect.SQLITE or not batch:
                await self._courier.deliver(turn, batch, step)
                await settle(turn.database, self._table, selection, batch)
                if turn.has_standby and not selection.address and len(batch) >= SMALL_BATCH:
                    self._confirmed = await list_batch(turn.database, self._table, selection)
                return batch
        if unconfirmed:
            return await self._move(selection, frozenset(unconfirmed))
        await self._courier.deliver(turn, batch, step)  # SQLite's transaction would lock out writers meanwhile
        async with self._transaction() as turn:
            await settle(turn.database, self._table, selection, batch)
        return batch

    async def _read(self, turn: Turn, selection: Selection, confirmed: frozenset[int]) -> tuple[list[Row], list[int]]:
        """Return either the rows to send, or the seq of those that must wait for a standby first."""
        if turn.has_standby and not confirmed:
            return [], await list_batch(turn.database, self._table, selection)
        batch = await read_batch(turn, self._table, selection)
        if confirmed:
            return [row for row in batch if row.seq in confirmed], []
        if batch and await has_replica(turn.database):
            return [], [row.seq for row in batch]
        return batch, []

    @contextlib.asynccontextmanager
    async def _transaction(self) -> AsyncIterator[Turn]:
        async with self._connections.use(SILENCE) as database:
            database.is_direct = True
            # At a stricter level, the snapshot would be older than the wait for the lock.
            database.opening = [_READ_COMMITTED] if self._level_tries and database.dialect is Dialect.POSTGRES else []
            async with transaction(database):
                if database.opening:
                    self._level_tries = _LEVEL_TRIES
                yield Turn(database)
        if not self._holds_pool and self._connections.takes_whole_pool(database):
            self._holds_pool = True
            log.warning(
                "the relay of %s keeps a pool's connection for as long as it runs, so other code needs a second: "
                "enlarge the pool, or let connect return a context manager",
                self._table.name,
            )


def _any_done(rows: list[Row]) -> bool:
    return any(row.fate is Fate.DONE for row in rows)


def _tried_up_to(rows: list[Row]) -> int:
    """Return the seq of the row before the first untried one, or 0."""
    return max((row.seq for row in itertools.takewhile(lambda row: row.fate is not Fate.UNTRIED, rows)), default=0)
