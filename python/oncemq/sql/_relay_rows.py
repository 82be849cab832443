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
from ._silence import SILENCE

BATCH_ROWS = 2048
"""The most new rows of a batch on PostgreSQL."""
SMALL_BATCH = 256
"""The most rows of any other."""
_BATCH_BYTES = 4 << 20  # from which a batch takes no more rows
_MAX_LABEL = 255
_UNSAFE_UPDATE = 1175  # from MySQL's sql_safe_updates

_COLUMNS = "SELECT seq, order_key, length(message) AS size"
_MARK = """UPDATE {table} {by_seq} SET blocked_address = ?, blocked_reason = ?, blocked_group = order_key
WHERE blocked_reason <> ? AND """
# The first column is not empty if the relay should take its lock. On a read-only server, that leads to the new primary.
_POLL = """SELECT CASE WHEN ({new} LIMIT 1) IS NOT NULL OR {read_only} THEN 'work' ELSE '' END AS work,
    COALESCE((SELECT blocked_address FROM {table} {by_address} WHERE blocked_address > ?
        ORDER BY blocked_address LIMIT 1), '') AS blocked"""
_READ_ONLY = {
    Dialect.POSTGRES: "current_setting('transaction_read_only') = 'on'",
    Dialect.MYSQL: "CAST(@@read_only AS CHAR) NOT IN ('0', 'OFF')",
    Dialect.SQLITE: "0",
}
# It suits both of PostgreSQL's indexes. If the table was last analyzed empty, a plain list can scan all of the wrong
# one for each row. IS TRUE makes the list a hash table instead of a join.
_AMONG = """blocked_address = ? AND seq BETWEEN ? AND ?
    AND (seq IN (SELECT unnest(CAST(string_to_array(?, ',') AS bigint[])))) IS TRUE"""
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
        where, arguments = _among(database.dialect, selection, large)
        query = "SELECT seq, message FROM {table} {by_seq} WHERE " + where
        bodies.update((await table.run(database, query, *arguments)).rows)
    # On SQLite, another relay may have deleted some meanwhile.
    return [Row(seq, *head, bytes(bodies[seq])) for seq, head in heads.items() if bodies[seq] is not None]


def _query(dialect: Dialect, selection: Selection) -> tuple[str, list[object]]:
    """Return one statement, so that it sees each row together with all earlier rows of its group."""
    address, after = selection
    earlier = "SELECT 1 FROM {table} AS b {by_group} WHERE b.blocked_group = f.order_key"
    rows, arguments = _first_rows(dialect, selection)
    if address and after:
        earlier += " AND b.seq <= ?"
        arguments.insert(0, after)
    elif address:
        earlier = "SELECT 0"  # nothing comes before them, and MariaDB would read whole groups to find that out
    small = "NULL"
    if dialect is Dialect.POSTGRES:
        small = f"CASE WHEN length(message) <= {_BATCH_BYTES // BATCH_ROWS} THEN message END"  # it saves a round trip
    first = f"{_COLUMNS}, {small} AS small, added_at {rows}"
    columns = f"seq, order_key, size, {{now}} - added_at AS age, COALESCE(({earlier} LIMIT 1), 0) AS behind, small"
    return f"SELECT {columns} FROM ({first}) AS f ORDER BY seq", arguments


def _first_rows(dialect: Dialect, selection: Selection) -> tuple[str, list[object]]:
    """Return the end of a query for the rows of a batch, and its arguments."""
    address, after = selection
    if dialect is not Dialect.POSTGRES:
        where = f"blocked_address = ? AND seq > ? ORDER BY seq LIMIT {SMALL_BATCH}"
        return "FROM {table} {by_address} WHERE " + where, [address, after]
    # With the other form, it may scan the primary key.
    where = "(blocked_address, seq) > (?, ?) AND blocked_address <= ? ORDER BY blocked_address, seq"
    return f"FROM {{table}} WHERE {where} LIMIT {SMALL_BATCH if address else BATCH_ROWS}", [address, after, address]


async def list_batch(database: Database, table: OutboxTable, selection: Selection) -> list[int]:
    """Return the seq of each row that read_batch could return now."""
    rows, arguments = _first_rows(database.dialect, selection)
    return [seq for (seq,) in (await table.run(database, "SELECT seq " + rows, *arguments)).rows]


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


async def confirm(database: Database, table: OutboxTable, selection: Selection, first: int) -> None:
    """Make the commit wait until a standby has all that was read, by a write that leaves a row as it is."""
    if database.dialect is Dialect.MYSQL:
        for _ in range(2):
            await table.run(database, _FLIP_GROUP, first)
        return
    delete = Statement(f"DELETE FROM {table.name} WHERE blocked_address = ? AND seq = ?", [selection.address, first])
    texts = ["SAVEPOINT oncemq_write", delete.inline(), "ROLLBACK TO SAVEPOINT oncemq_write"]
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
        where, arguments = _among(database.dialect, selection, numbers)
        await table.run(database, _MARK + where, label(address), label(reason), label(reason), *arguments)
    if done and database.dialect is Dialect.MYSQL:
        await _delete_on_mysql(database, table, done)
    elif done:
        where, arguments = _among(database.dialect, selection, done)
        await table.run(database, "DELETE FROM {table} WHERE " + where, *arguments)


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


def _among(dialect: Dialect, selection: Selection, numbers: list[int]) -> tuple[str, list[object]]:
    """Return the condition for some rows of a selection, in their order, and its arguments."""
    listed = ",".join(f"{number:d}" for number in numbers)
    if dialect is Dialect.POSTGRES:
        return _AMONG, [selection.address, numbers[0], numbers[-1], listed]
    return f"seq IN ({listed})", []
