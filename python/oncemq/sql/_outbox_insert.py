"""Inserting an outbox's rows with few statements."""

from collections.abc import Callable
from contextvars import ContextVar
from typing import NamedTuple

from .._message import Message
from ._database import Database, Dialect
from ._durability import WAIT_FOR_DISK
from ._table import Table

_MOST_ROWS = {Dialect.POSTGRES: 1000, Dialect.MYSQL: 1000, Dialect.SQLITE: 400}  # an old SQLite takes 999 arguments
_MOST_BYTES = 4 << 20  # of a statement with several rows
_SMALL = 8 << 10  # bytes of rows that are assumed to fit into a MySQL packet
_STATEMENT = 1 << 10  # bytes of such a packet for the rest of the statement
_ROW = 40  # and for the text around each further row


class NewRow(NamedTuple):
    """The columns order_key and message, and what they stand for."""

    order: int
    value: str | bytes
    address: str
    message: Message


stored: ContextVar[Callable[[Table, list[NewRow]], None]] = ContextVar("oncemq_outbox")
"""If set, it gets the table and the rows of each insert."""


async def split(database: Database, rows: list[NewRow]) -> list[list[NewRow]]:
    """Return the rows of each statement. Raises ValueError for one that would make MySQL close the connection."""
    room = _MOST_BYTES
    if database.dialect is Dialect.MYSQL and sum(len(row.value) + _ROW for row in rows) > _SMALL:
        packet = (await database.execute("SELECT @@max_allowed_packet")).rows[0][0]
        room = min(room, packet - _STATEMENT)
        longest = max(len(row.value) for row in rows)  # in hexadecimal
        if longest + _STATEMENT > packet:
            raise ValueError(
                f"the message is too large: its {longest // 2:,} bytes need "
                f"a max_allowed_packet of {longest + _STATEMENT:,}, not {packet:,}"
            )
    batches: list[list[NewRow]] = []
    size = 0
    for row in rows:
        size += len(row.value) + _ROW
        if not batches or size > room or len(batches[-1]) == _MOST_ROWS[database.dialect]:
            batches.append([])
            size = len(row.value) + _ROW
        batches[-1].append(row)
    return batches


async def insert(database: Database, table: Table, rows: list[NewRow], notify: bool) -> None:
    """Store the rows of one statement. They get their seq in their order."""
    template = "INSERT INTO {table} (order_key, message) VALUES " + ", ".join(["(?, {bytes_value})"] * len(rows))
    if database.dialect is Dialect.POSTGRES:  # no relay may see a row before it is on the disk
        template += f" RETURNING {WAIT_FOR_DISK}" + (", pg_notify('{index}', '')" if notify else "")
    await table.run(database, template, *(column for row in rows for column in (row.order, row.value)))
    if note := stored.get(None):
        note(table, rows)
