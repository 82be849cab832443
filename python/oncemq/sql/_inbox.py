"""The inbox, in its blocking form and for asyncio."""

import contextlib
import logging
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import AbstractAsyncContextManager, AbstractContextManager
from datetime import datetime
from typing import Any, TypeVar, overload

from .._delivery import delivery_of
from .._errors import Reject
from .._handler import check_handler
from .._lineage import Work
from .._message import Message
from .._pool import log
from .._values import unix_millis
from .._waiting import block
from ._attempt import Attempt, Borrow, Function
from ._connections import Connections, close_connection, refuse_closed
from ._database import Database, Dialect, adapt
from ._late_sends import LateSends
from ._ledger import Entry, Ledger, consumer_keys
from ._outbox_recorded import note_record
from ._table import Table

_DB = TypeVar("_DB")
_Connect = Callable[[], _DB]
_Work = Callable[[_DB, Message], object]
_AsyncWork = Callable[[_DB, Message], Awaitable[object]]
_Handler = Callable[[object, Message], None]
_AsyncHandler = Callable[[object, Message], Awaitable[None]]

_COLUMNS = "consumer {key} NOT NULL, id {key} NOT NULL, handled_at BIGINT NOT NULL, PRIMARY KEY (consumer, id)"
_INDEX = "{index}_age ON {table} (consumer, handled_at)"


def _definitions(table: Table, dialect: Dialect, is_mariadb: bool = False) -> dict[str, str]:
    create = "CREATE TABLE IF NOT EXISTS {table} (" + _COLUMNS
    if dialect is Dialect.MYSQL and not is_mariadb:  # it would refuse the second of two workers that create an index
        return {"{base}": create + ", INDEX {index}_age (consumer, handled_at)) {engine}"}
    end = ") {engine}" if is_mariadb else ")"
    plain = {"{base}": create + end, "{index}_age": "CREATE INDEX IF NOT EXISTS " + _INDEX}
    return table.shelter(dialect, plain.values()) or plain


def _note_caller(message: Message, caller: object) -> None:
    """Give a repeated call the number of the last, so that work has one name however often the program tries it."""
    if delivery := delivery_of(message):
        if caller is not None and caller == delivery.retry_by:
            delivery.inbox_calls -= 1
        elif isinstance(caller, tuple) and isinstance(last := delivery.retry_by, tuple) and caller[0] == last[0]:
            delivery.likely_retries += 1
        delivery.retry_by = caller


def _demand_sends(entry: Entry, addresses: set[str], may_answer: bool) -> None:
    """Reject a repeat whose sends were lost: now, or at its commit if the handler can still make up for them."""
    problem = (
        f"the work for the ID {entry.id!r} is committed, but its sends were rolled back with the "
        "broker's transaction: send them by hand, and make the function use an outbox"
    )
    if not may_answer or not addresses or not entry.delivery or not entry.delivery.consumed:
        raise Reject(problem)
    entry.delivery.tx_sends.owed |= addresses
    entry.delivery.tx_sends.why_owed = problem


class _Core:
    """All that the two forms share. Inbox documents the calls."""

    _awaited: bool

    def __init__(self, consumer: str, *, table: str | None = None, accept_crash_loss: bool = False) -> None:
        """consumer is a namespace for IDs. The workers of one queue or subscription need the same.

        table is oncemq_inbox by default. On PostgreSQL, that is created as a view of a table in a schema of its own,
        such as oncemq_public. Generated migrations leave both alone.

        accept_crash_loss allows a MySQL, MariaDB or SQLite database that confirms commits before they are on its disk.
        A crash can then lose the work of consumed messages. Without it, such a database raises TypeError. On SQLite,
        handle and handler set PRAGMA synchronous = EXTRA instead, unless the connection is in a transaction already.
        """
        if not isinstance(consumer, str):
            raise TypeError(f"the consumer must be a name, not a {type(consumer).__name__}")
        Work.has_inboxes = True
        self._consumer = consumer
        self._table = Table(table, "oncemq_inbox", accept_crash_loss)
        self._late_sends = LateSends(consumer)

    def ddl(self, database: str) -> list[str]:
        """Return the statements that create the table, for a migration tool. They end without a semicolon.

        database is "postgresql", "mariadb", "mysql" or "sqlite". Any other raises TypeError.
        """
        dialect = Dialect.named(database)
        templates = _definitions(self._table, dialect, database == "mariadb").values()
        return [self._table.fill(dialect, template) for template in templates]

    async def _create_table(self, db: Any) -> None:
        database = adapt(db, self._awaited)
        async with database.transaction():
            await self._create_missing(database)

    async def _create_missing(self, database: Database) -> None:
        definitions = _definitions(self._table, database.dialect)
        definitions.setdefault("{index}_age", "CREATE INDEX /*M! IF NOT EXISTS */ " + _INDEX)  # for a table without it
        await self._table.create_missing(database, definitions)

    def _handler(self, connect: Callable[[], Any], work: _Work[Any]) -> Callable[[object, Message], Any]:
        check_handler(work, self._awaited, "(db, message)")
        connections = Connections(connect, self._awaited)

        async def handle(tx: object, message: Message) -> None:
            _note_caller(message, connections)
            await self._run(connections.use, [message], lambda db, _: work(db, message))

        return handle

    async def _handle(self, db: Any, message: Message, work: _Work[Any]) -> bool:
        @contextlib.asynccontextmanager
        async def borrow() -> AsyncIterator[Database]:
            refuse_closed(db)
            yield adapt(db, self._awaited)

        _note_caller(message, (self._consumer, self, db))
        new = await self._run(borrow, [message], lambda db, _: work(db, message), db)
        _note_caller(message, None)  # the next call may be for another schema
        self._late_sends.watch(message)
        return new

    async def _run(self, borrow: Borrow, messages: list[Message], work: Function, callers_db: Any = None) -> bool:
        """Do the work for those of the messages that are new, in one transaction. Return whether there were any."""
        ledger = Ledger(self._table, self._consumer, messages, marks=True)
        attempt = Attempt(ledger, work, self._awaited)
        try:
            await attempt.run(borrow)
        finally:
            if attempt.watch.wants_close and callers_db is not None:
                await close_connection(callers_db)
        if attempt.lost_sends is not None:
            _demand_sends(ledger.entries[0], attempt.lost_sends, may_answer=callers_db is not None)
        new = set(attempt.todo)
        for entry in ledger.entries:
            self._conclude(entry, entry.message, entry in new)
        return bool(new)

    async def _record(self, db: Any, message: Message) -> bool:
        database = adapt(db, self._awaited)
        await database.require_transaction()
        _note_caller(message, self._consumer)
        ledger = Ledger(self._table, self._consumer, [message], marks=False)
        await ledger.claim(database)
        entry = ledger.entries[0]
        new = bool(ledger.claimed) and not entry.obsolete
        note_record(db, entry, new)
        if new and entry.delivery:
            entry.delivery.recorded.append(entry.note())
            entry.delivery.recorded_work = entry.work
        self._conclude(entry, message, new)
        self._late_sends.watch(message)
        return new

    def _conclude(self, entry: Entry, message: Message, new: bool) -> None:
        if entry.delivery:
            entry.delivery.taken = True
        if new:
            return
        level = logging.INFO if message.redelivered else logging.WARNING
        why = "it was handled before" if message.redelivered else "its ID was sent twice"
        if entry.obsolete:
            why = "the work that sent it was done again without it"
        log.log(level, "the inbox %r skips the message %r: %s", self._consumer, entry.id, why)

    async def _clean(self, db: Any, before: datetime) -> int:
        database = adapt(db, self._awaited)
        ids, places = consumer_keys(self._consumer)
        deleted = await self._delete_old(database, ids, before)
        await self._delete_old(database, places, before)  # last, because an ID without places looks like an old one
        return deleted

    async def _delete_old(self, database: Database, consumer: str, before: datetime) -> int:
        total = 0
        while True:
            async with database.transaction():
                deleted = await self._delete_batch(database, consumer, before)
            if deleted <= 0:
                return total
            total += deleted

    async def _delete_batch(self, database: Database, consumer: str, before: datetime) -> int:
        old = " FROM {table} WHERE consumer = ? AND handled_at < ? ORDER BY handled_at LIMIT 1000"
        delete = "DELETE FROM {table} WHERE (consumer, id) IN (SELECT consumer, id" + old + ")"
        if database.dialect is Dialect.MYSQL:
            delete = "DELETE" + old
        return (await self._table.run(database, delete, consumer, unix_millis(before))).changed


class Inbox(_Core):
    """Stores each message's ID in the SQL transaction of its work, to recognize a redelivery. Threads may share it.

    Two messages are the same if they have the same ID, were sent to the same address, and were stored in the same queue
    or subscription. The ID is the duplicate_id, or else the id. The methods raise Reject for a message with neither,
    and for one that differs from a handled one only in its body.
    """

    _awaited = False

    def create_table(self, db: Any) -> None:
        """Create the table if it is missing, and commit. If it exists, this needs no lock and no permission."""
        block(self._create_table, db)

    @overload
    def handler(self, connect: _Connect[AbstractContextManager[_DB]], work: _Work[_DB]) -> _Handler: ...

    @overload
    def handler(self, connect: _Connect[_DB], work: _Work[_DB]) -> _Handler: ...

    def handler(self, connect: _Connect[Any], work: _Work[Any]) -> _Handler:
        """Return a handler for Client.consume that does what handle does, and waits through outages of the database.

        connect returns a connection or session, or a context manager for one. What comes from a pool goes back after
        each message. Each thread keeps any other connection until an error. If connect has never worked and raises
        what looks like a mistake in the program, consume ends with a TypeError.
        """
        handle = self._handler(connect, work)
        return lambda tx, message: block(handle, tx, message)

    def handle(self, db: _DB, message: Message, work: Callable[[_DB, Message], object]) -> bool:
        """Call work(db, message) and commit db, unless the message was handled before. Return whether it was new.

        If it raises, let the message come again: that is safe whether or not the commit happened. An error that is not
        the message's fault, such as a deadlock or a lost connection, becomes RetryLater. work must leave the
        transaction to the inbox. If it rolls back, the attempt fails. If it fails after a commit, every later attempt
        raises Reject.

        work should send through an outbox. If it sends in the transaction that consumes the message, that can fail
        after the database's commit. The next attempt then returns False, and its commit raises Reject unless the
        handler has sent something in place of the lost messages.
        """
        return block(self._handle, db, message, work)

    def record(self, db: Any, message: Message) -> bool:
        """Store the message's ID in the caller's transaction, and return whether the message is new.

        It waits for another open transaction with that ID. Commit db before the message, also for a repeat: that
        waits until a synchronous standby has the earlier work. Raises NoTransaction.
        """
        return block(self._record, db, message)

    def clean(self, db: Any, before: datetime) -> int:
        """Delete the consumer's IDs from before that time, with a commit for each 1,000. Return their number.

        A message with a deleted ID would be handled again, so the time must precede every waiting message, every dead
        letter that you might retry, and all history that you might replay.
        """
        return block(self._clean, db, before)


class AsyncInbox(_Core):
    """The inbox for asyncio. It has the calls of oncemq.sql.Inbox, whose documentation applies."""

    _awaited = True

    async def create_table(self, db: Any) -> None:
        """Create the table if it is missing, and commit."""
        await self._create_table(db)

    @overload
    def handler(self, connect: _Connect[AbstractAsyncContextManager[_DB]], work: _AsyncWork[_DB]) -> _AsyncHandler: ...

    @overload
    def handler(self, connect: _Connect[Awaitable[_DB]], work: _AsyncWork[_DB]) -> _AsyncHandler: ...

    @overload
    def handler(self, connect: _Connect[_DB], work: _AsyncWork[_DB]) -> _AsyncHandler: ...

    def handler(self, connect: _Connect[Any], work: _AsyncWork[Any]) -> _AsyncHandler:
        """Return a handler for consume. connect may also return an awaitable, or an asynchronous context manager."""
        return self._handler(connect, work)

    async def handle(self, db: _DB, message: Message, work: Callable[[_DB, Message], Awaitable[object]]) -> bool:
        """Await work(db, message) and commit db, unless the message was handled before. Return whether it was new."""
        return await self._handle(db, message, work)

    async def record(self, db: Any, message: Message) -> bool:
        """Store the message's ID in the caller's transaction, and return whether the message is new."""
        return await self._record(db, message)

    async def clean(self, db: Any, before: datetime) -> int:
        """Delete the consumer's IDs from before that time, and return their number."""
        return await self._clean(db, before)
