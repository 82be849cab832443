"""The outbox, in its blocking form and for asyncio."""

from collections.abc import Callable
from contextvars import ContextVar
from dataclasses import replace
from typing import Any

from .. import aio
from .._client import Client
from .._delivery import Row
from .._message import Message, as_message
from .._onward import for_outbox
from .._sections import check_target, encode
from .._settings import read_tracing
from .._sigterm import StopOnSigterm
from .._sigterm_tasks import stop_on_sigterm
from .._waiting import block
from ._connections import Connections
from ._database import Database, Dialect, adapt
from ._durability import WAIT_FOR_DISK
from ._locks import check_locks, lock_group, order_key
from ._outbox_id import default_id, with_lineage
from ._outbox_parts import replace_rivals
from ._outbox_recorded import identify_after_record
from ._outbox_schema import OutboxTable
from ._outbox_status import OutboxStatus, read_status
from ._relay import Relay

_SMALL = 4 << 10  # bytes of a message that is assumed to fit into a MySQL packet
_STATEMENT = 1 << 10  # bytes of such a packet for the rest of the statement

stored: ContextVar[Callable[[OutboxTable, int, object, str, Message], None]] = ContextVar("oncemq_outbox")
"""If set, it gets the table, the order key, the column message, the address and the message of each new row."""


class OutboxCore:
    """What the outboxes of both interfaces share."""

    def __init__(
        self,
        *,
        table: str | None = None,
        notify: bool = True,
        single_writer: bool = False,
        tracing: bool = False,
        accept_crash_loss: bool = False,
    ) -> None:
        """table is oncemq_outbox by default. It and accept_crash_loss are as for an inbox.

        notify wakes Go's relays with PostgreSQL's NOTIFY, whose lock limits very high commit rates.

        single_writer promises that all processes always write through the same server. Without it, add refuses a
        message with a group_id where locks are local, as on Galera.

        tracing makes an OpenTelemetry span of each add, and stores its context in the message. A relay leaves that as
        it is.
        """
        self._table = OutboxTable(table, "oncemq_outbox", accept_crash_loss)
        self._notify = notify
        self._single_writer = single_writer
        self._tracing = read_tracing(tracing)
        self._locks_checked = False

    def ddl(self, database: str) -> list[str]:
        """Return the statements that create a new outbox, for a migration tool. They end without a semicolon.

        database is "postgresql", "mariadb", "mysql" or "sqlite". Any other raises TypeError.
        """
        return self._table.ddl(Dialect.named(database))

    async def _add(
        self, db: Any, address: str, message: Message | str | bytes, duplicate_id: str | None, awaited: bool = False
    ) -> None:
        check_target(address)
        given = as_message(message)
        if given.ttl and given.delay and given.ttl <= given.delay:
            raise ValueError("the message would expire before it is due: make its ttl longer than its delay")
        message, row = for_outbox(address, given, duplicate_id, default_id)
        own_id = bool(row) or message.duplicate_id in (duplicate_id, given.duplicate_id)
        message = with_lineage(message, own_id)
        try:
            database = adapt(db, awaited)
            await database.suit_pooler()
            await database.require_transaction()
            if not own_id:
                message = await identify_after_record(db, database, address, given) or message
                message = replace(message, _invented_id=message.duplicate_id)
            await self._insert(database, address, message, row)
        except Exception:
            if row:
                row.forget()
            raise

    async def _insert(self, database: Database, address: str, message: Message, row: Row | None) -> None:
        sections = encode(address, message)
        await self._table.check(database)
        await _check_size(database, len(sections))
        order = order_key(f"{address}\0{message.group_id or message.duplicate_id}")
        if row:
            await replace_rivals(database, row)
        if message.group_id:
            if not self._locks_checked:
                await check_locks(database, self._table, self._single_writer)
                self._locks_checked = True
            await lock_group(database, self._table, order)  # before the insert assigns seq
        insert = "INSERT INTO {table} (order_key, message) VALUES (?, {bytes_value})"
        if database.dialect is Dialect.POSTGRES:  # no relay may see the row before it is on the disk
            insert += f" RETURNING {WAIT_FOR_DISK}" + (", pg_notify('{index}', '')" if self._notify else "")
        # Some drivers send bytes as text, and MySQL then warns that it is not UTF-8.
        value = sections.hex() if database.dialect is Dialect.MYSQL else sections
        await self._table.run(database, insert, order, value)
        if note := stored.get(None):
            note(self._table, order, value, address, message)


class Outbox(OutboxCore):
    """Stores messages in the SQL transaction of the change that they describe, until a relay sends them.

    Threads may share it.
    """

    def create_table(self, db: Any) -> None:
        """Create the table if it is missing, and commit. If it exists, this needs no lock and no permission.

        It upgrades a table of v0.5.0, which older programs can go on using. If it lacks the permission, or cannot lock
        the table within 2 s, it only logs a warning, and no relay sends the table's messages.
        """
        block(self._table.set_up, adapt(db))

    def add(self, db: Any, address: str, message: Message | str | bytes, *, duplicate_id: str | None = None) -> None:
        """Arrange for the message to be sent if the open transaction of db commits.

        Without a duplicate ID it gets a new one. So does a received message whose ID is used up, as by an inbox.
        In an inbox's function or after record, that ID follows from the handled message and the content. Elsewhere, and
        for a redelivered message, it is random.

        Messages with the same address and group_id arrive in commit order; for that, add locks the pair until the
        transaction ends. The ttl and the delay count from this call, so a ttl must be the longer one.

        Raises NoTransaction in autocommit mode. After TypeError or ValueError, the transaction is still usable.
        """
        with self._tracing.sending(address, message) as traced:
            block(self._add, db, address, traced, duplicate_id)

    def status(self, db: Any) -> OutboxStatus:
        """Report on the table, in any process. This reads every row, and does not end the transaction of db.

        Raises Error for a table that create_table has not upgraded.
        """
        return block(read_status, adapt(db), self._table)

    def relay(self, client: Client, connect: Callable[[], Any], *, poll: float = 0.1) -> None:
        """Send the table's messages, and look for new ones every poll seconds, until client.stop or SIGTERM.

        connect returns or lends a connection or session. Until it has worked, a mistake in it raises TypeError. Other
        errors are logged and retried. Several relays may run, in any language, and take turns.

        A message that the broker refuses stays in the table with the rest of its group, and holds up no other address.
        One for a temporary address that is gone is logged and deleted.
        """
        if not isinstance(client, Client):
            raise TypeError("this relay needs a client from oncemq.connect; with asyncio, use oncemq.sql.aio")
        relay = Relay(self._table, client._core, Connections(connect), poll)
        sigterm = StopOnSigterm(client.stop)
        try:
            sigterm.install()
            block(relay.run)
        finally:
            sigterm.remove()


class AsyncOutbox(OutboxCore):
    """oncemq.sql.Outbox for asynchronous connections, whose documentation applies. Tasks may share it."""

    async def create_table(self, db: Any) -> None:
        """Create or upgrade the table if necessary, and commit."""
        await self._table.set_up(adapt(db, awaited=True))

    async def add(
        self, db: Any, address: str, message: Message | str | bytes, *, duplicate_id: str | None = None
    ) -> None:
        """Arrange for the message to be sent if the open transaction of db commits."""
        with self._tracing.sending(address, message) as traced:
            await self._add(db, address, traced, duplicate_id, awaited=True)

    async def status(self, db: Any) -> OutboxStatus:
        """Report on the table."""
        return await read_status(adapt(db, awaited=True), self._table)

    async def relay(self, client: aio.Client, connect: Callable[[], Any], *, poll: float = 0.1) -> None:
        """Send the table's messages until client.stop, SIGTERM or a cancellation. It treats SIGTERM as consume does."""
        if not isinstance(client, aio.Client):
            raise TypeError("this relay needs a client from oncemq.aio.connect")
        relay = Relay(self._table, client._core, Connections(connect, awaited=True), poll)
        with stop_on_sigterm(client.stop):
            await relay.run()


async def _check_size(database: Database, size: int) -> None:
    """Refuse a message that MySQL would answer by closing the connection. Hexadecimal doubles its size."""
    if database.dialect is Dialect.MYSQL and size > _SMALL:
        packet = (await database.execute("SELECT @@max_allowed_packet")).rows[0][0]
        if (needed := 2 * size + _STATEMENT) > packet:
            raise ValueError(
                f"the message is too large: its {size:,} bytes need a max_allowed_packet of {needed:,}, not {packet:,}"
            )
