"""Reading and marking an outbox's rows."""

import collections
import enum
import re
from dataclasses import dataclass
from typing import NamedTuple

from ._classify import mysql_number
from ._connections import read_alone
from ._database import Database, Dialect, Statement, text_of
from ._libpq import can_commit
from ._outbox_schema import OutboxTable
from ._relay_turn import Turn, transfer_time
from ._replica import has_replica
from ._silence import SILENCE

BATCH_ROWS = 256
_BATCH_BYTES = 4 << 20  # from which a batch takes no more rows
_MAX_LABEL = 255
_UNSAFE_UPDATE = 1175  # from MySQL's sql_safe_updates

_COLUMNS = "SELECT seq, order_key, length(message) AS size"
_MARK = """UPDATE {table} {by_seq} SET blocked_address = ?, blocked_reason = ?, blocked_group = order_key
WHERE blocked_reason <> ? AND seq IN """
# The first column is not empty if the relay should take its lock. On a read-only server, that leads to the new primary.
_POLL = """SELECT CASE WHEN ({new} LIMIT 1) IS NOT NULL OR {read_only} THEN 'work' ELSE '' END AS work,
    COALESCE((SELECT blocked_address FROM {table} {by_address} WHERE blocked_address > ?
        ORDER BY blocked_address LIMIT 1), '') AS blocked"""
_READ_ONLY = {
    Dialect.POSTGRES: "current_setting('transaction_read_only') = 'on'",
    Dialect.MYSQL: "CAST(@@read_only AS CHAR) NOT IN ('0', 'OFF')",
    Dialect.SQLITE: "0",
}
# It changes a row, and a second one restores it.
_FLIP_GROUP = "UPDATE {table} SET blocked_group = IF(blocked_group IS NULL, order_key, NULL) WHERE seq = ?"


class Fate(enum.Enum):
    """What has become of a row."""

    PENDING = enum.auto()
    DONE = enum.auto()
    """It is to be deleted."""
    REFUSED = enum.auto()
    """The broker has refused it, or it is unreadable."""
    FOLLOWED = enum.auto()
    """It waits for an earlier row of its group."""
    UNTRIED = enum.auto()
    """It waits because the broker has refused another row for its address."""


@dataclass(slots=True)
class Row:
    """A row, and what a relay has done with it."""

    seq: int
    order: int
    age_millis: int
    behind: bool
    """Whether an earlier row of its group is blocked, and is not in the batch."""
    sections: bytes
    address: str = "?"
    fate: Fate = Fate.PENDING
    reason: str = ""

    def block(self, fate: Fate, reason: str) -> None:
        """Note that it stays in the table."""
        self.fate = fate
        self.reason = reason


class Selection(NamedTuple):
    """Which rows a batch starts with. By default, those that have never been blocked."""

    address: str = ""
    """As in the column blocked_address."""
    after: int = 0


async def read_batch(turn: Turn, table: OutboxTable, selection: Selection) -> list[Row]:
    """Return the first rows of the selection."""
    database = turn.database
    template, arguments = _query(database.dialect, selection)
    found = (await table.run(database, template, *arguments)).rows
    heads, bodies = {}, {}
    total = 0
    for seq, order, size, age, behind, small in found:
        if total < _BATCH_BYTES:
            heads[seq] = (order, age, bool(behind))
            bodies[seq] = small
            total += size
    if large := [seq for seq in heads if bodies[seq] is None]:
        database.limit.renew(SILENCE + transfer_time(total))
        query = "SELECT seq, message FROM {table} {by_seq} WHERE seq IN " + _numbers(large)
        bodies.update((await table.run(database, query)).rows)
    # On SQLite, another relay may have deleted some meanwhile.
    return [Row(seq, *head, bytes(bodies[seq])) for seq, head in heads.items() if bodies[seq] is not None]


def _query(dialect: Dialect, selection: Selection) -> tuple[str, list[object]]:
    """Return one statement, so that it sees each row together with all earlier rows of its group."""
    address, after = selection
    earlier = "SELECT 1 FROM {table} AS b {by_group} WHERE b.blocked_group = f.order_key"
    arguments: list[object] = [address, after]
    if address and after:
        earlier += " AND b.seq <= ?"
        arguments.insert(0, after)
    elif address:
        earlier = "SELECT 0"  # nothing comes before them, and MariaDB would read whole groups to find that out
    where, small = "blocked_address = ? AND seq > ? ORDER BY seq", "NULL"
    if dialect is Dialect.POSTGRES:  # with the other form, it may scan the primary key
        where = "(blocked_address, seq) > (?, ?) AND blocked_address <= ? ORDER BY blocked_address, seq"
        arguments.append(address)
        small = f"CASE WHEN length(message) <= {_BATCH_BYTES // BATCH_ROWS} THEN message END"  # it saves a round trip
    first = f"{_COLUMNS}, {small} AS small, added_at FROM {{table}} {{by_address}} WHERE {where} LIMIT {BATCH_ROWS}"
    columns = f"seq, order_key, size, {{now}} - added_at AS age, COALESCE(({earlier} LIMIT 1), 0) AS behind, small"
    return f"SELECT {columns} FROM ({first}) AS f ORDER BY seq", arguments


async def poll(database: Database, table: OutboxTable, floor: int, after: str) -> tuple[bool, str]:
    """Return whether to look for new rows, and the next address after the given one with blocked rows, or "".

    It is one statement, which takes no lock.
    """
    where = "blocked_address = '' ORDER BY seq"
    if database.dialect is Dialect.POSTGRES:  # as a literal, a new floor brings a new plan
        where = f"(blocked_address, seq) > ('', {floor:d}) AND blocked_address <= '' ORDER BY blocked_address, seq"
    template = _POLL.replace("{new}", "SELECT seq FROM {table} {by_address} WHERE " + where)
    text = table.fill(database.dialect, template.replace("{read_only}", _READ_ONLY[database.dialect]))
    work, blocked = await read_alone(database, Statement(text, [after]))
    return bool(work), text_of(blocked)


async def must_confirm(turn: Turn) -> bool:
    """Return whether a batch has to wait for a standby."""
    return turn.has_standby or await has_replica(turn.database)


async def confirm(database: Database, table: OutboxTable, rows: list[Row]) -> None:
    """Make the commit wait until a standby has the rows, by a write that leaves them as they are."""
    if database.dialect is Dialect.MYSQL:
        for _ in range(2):
            await table.run(database, _FLIP_GROUP, rows[0].seq)
        return
    delete = f"DELETE FROM {table.name} WHERE seq IN " + _numbers([row.seq for row in rows])
    texts = ["SAVEPOINT oncemq_write", delete, "ROLLBACK TO SAVEPOINT oncemq_write"]
    if can_commit(await database.driver()):  # psycopg's own commit then does nothing
        texts.append("COMMIT")
    await database.execute_together(*(Statement(text, []) for text in texts))


async def settle(database: Database, table: OutboxTable, selection: Selection, rows: list[Row]) -> None:
    """Delete the rows that are done, and mark the others as blocked."""
    done = []
    marks = collections.defaultdict(list)
    for row in rows:
        if row.fate is Fate.DONE:
            done.append(row.seq)
        elif not selection.address or row.fate is Fate.REFUSED:
            marks[row.address, row.reason].append(row.seq)
    for (address, reason), numbers in marks.items():
        await table.run(database, _MARK + _numbers(numbers), label(address), label(reason), label(reason))
    if done and database.dialect is Dialect.MYSQL:
        await _delete_on_mysql(database, table, done)
    elif done:
        await table.run(database, "DELETE FROM {table} WHERE seq IN " + _numbers(done))


async def _delete_on_mysql(database: Database, table: OutboxTable, numbers: list[int]) -> None:
    """Join the rows by their key. A list can cause a table scan, which waits for uncommitted rows."""
    sent = " UNION ALL ".join(f"SELECT {number:d} AS n" for number in numbers)
    join = f"({sent}) AS sent STRAIGHT_JOIN {{table}} {{by_seq}}"
    try:
        await table.run(database, f"DELETE {{table}} FROM {join} WHERE seq = sent.n")
    except Exception as error:
        if mysql_number(error.__cause__ or error) != _UNSAFE_UPDATE:
            raise
        for number in numbers:
            await table.run(database, "DELETE FROM {table} WHERE seq = ?", number)


def label(text: str) -> str:
    """Return the text in a form that a column can hold in any character set. Go's relay must get the same."""
    escaped = re.sub(rb"[^ -~]", lambda byte: b"%%%02X" % ord(byte[0]), text.encode(errors="replace"))
    return escaped[:_MAX_LABEL].decode()


def _numbers(numbers: list[int]) -> str:
    return "(" + ",".join(f"{number:d}" for number in numbers) + ")"
