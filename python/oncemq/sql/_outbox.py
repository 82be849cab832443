"""The outbox, in its blocking form and for asyncio."""

import contextlib
from collections.abc import Awaitable, Callable, Iterable, Sequence
from dataclasses import replace
from typing import Any, TypeVar

from .. import aio
from .._client import Client
from .._message import Message, as_message
from .._onward import for_outbox
from .._sections import check_target, encode
from .._settings import read_tracing
from .._sigterm import StopOnSigterm
from .._sigterm_tasks import stop_on_sigterm
from .._tracing import Sendable
from .._waiting import block
from ._connections import Connections
from ._database import Database, Dialect, adapt
from ._locks import check_locks, lock_groups, order_key
from ._outbox_claim import Claim
from ._outbox_id import default_id, require_cause, with_lineage
from ._outbox_insert import NewRow, insert, split
from ._outbox_parts import replace_rivals
from ._outbox_recorded import cause_in, identify_after_record
from ._outbox_schema import OutboxTable
from ._outbox_status import OutboxStatus, read_status
from ._relay import Relay

_T = TypeVar("_T")


class OutboxCore:
    """What the outboxes of both interfaces share."""

    _awaited: bool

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
        self._claim = Claim(self._table)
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
        self,
        db: Any,
        messages: Sequence[tuple[str, Sendable]],
        duplicate_id: str | None = None,
        is_open: bool = False,
        keep: Callable[[Database, list[NewRow]], Awaitable[None]] | None = None,
    ) -> None:
        """Store the messages in their order, once all have proved valid. is_open says that db is in a transaction.

        keep gets the rows instead of the table, and must pass them to _insert before the commit.
        """
        require_cause()
        with contextlib.ExitStack() as span, contextlib.ExitStack() as undo:
            traced = []
            for address, message in messages:
                span.close()  # only the last message's span covers the insert
                traced.append((address, span.enter_context(self._tracing.sending(address, message))))
            database = adapt(db, self._awaited)
            if not is_open:
                await database.suit_pooler()
                await database.require_transaction()
            await self._table.check(database)
            self._claim.check()
            rows = [await _make_row(database, to, as_message(each), duplicate_id, undo) for to, each in traced]
            await (keep(database, rows) if keep else self._insert(database, rows, undo.pop_all))
            undo.pop_all()

    async def _insert(self, database: Database, rows: list[NewRow], when_stored: Callable[[], object] = bool) -> None:
        batches = await split(database, rows)
        if groups := {row.order for row in rows if row.message.group_id}:
            if not self._locks_checked:
                await check_locks(database, self._table, self._single_writer)
                self._locks_checked = True
            await lock_groups(database, self._table, groups)  # before an insert assigns seq
        for batch in batches:
            await insert(database, self._table, batch, self._notify)
            when_stored()  # some rows may be committed now


class Outbox(OutboxCore):
    """Stores messages in the SQL transaction of the change that they describe, until a relay sends them.

    Threads may share it.
    """

    _awaited = False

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
        block(self._add, db, [(address, message)], duplicate_id)

    def add_all(self, db: Any, messages: Iterable[tuple[str, Message | str | bytes]]) -> None:
        """Do add for each pair of an address and a message, in order, with few statements.

        If one is invalid, it stores none. It locks the groups in a fixed order, so that two calls do not deadlock.
        """
        block(self._add, db, pairs(messages))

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
        relay = Relay(self._table, self._claim, client._core, Connections(connect), poll)
        sigterm = StopOnSigterm(client.stop)
        try:
            sigterm.install()
            block(relay.run)
        finally:
            sigterm.remove()


class AsyncOutbox(OutboxCore):
    """oncemq.sql.Outbox for asynchronous connections, whose documentation applies. Tasks may share it."""

    _awaited = True

    async def create_table(self, db: Any) -> None:
        """Create or upgrade the table if necessary, and commit."""
        await self._table.set_up(adapt(db, awaited=True))

    async def add(
        self, db: Any, address: str, message: Message | str | bytes, *, duplicate_id: str | None = None
    ) -> None:
        """Arrange for the message to be sent if the open transaction of db commits."""
        await self._add(db, [(address, message)], duplicate_id)

    async def add_all(self, db: Any, messages: Iterable[tuple[str, Message | str | bytes]]) -> None:
        """Do add for each pair of an address and a message, in order, with few statements."""
        await self._add(db, pairs(messages))

    async def status(self, db: Any) -> OutboxStatus:
        """Report on the table."""
        return await read_status(adapt(db, awaited=True), self._table)

    async def relay(self, client: aio.Client, connect: Callable[[], Any], *, poll: float = 0.1) -> None:
        """Send the table's messages until client.stop, SIGTERM or a cancellation. It treats SIGTERM as consume does."""
        if not isinstance(client, aio.Client):
            raise TypeError("this relay needs a client from oncemq.aio.connect")
        relay = Relay(self._table, self._claim, client._core, Connections(connect, awaited=True), poll)
        with stop_on_sigterm(client.stop):
            await relay.run()


def pairs(messages: Iterable[tuple[str, _T]]) -> list[tuple[str, _T]]:
    """Return the argument of add_all or send_all as a list, or raise TypeError."""
    given = list(messages)
    if not all(isinstance(each, tuple | list) and len(each) == 2 for each in given):
        raise TypeError("each item must be a pair of an address and what to send there")
    return given


async def _make_row(
    database: Database, address: str, given: Message, duplicate_id: str | None, undo: contextlib.ExitStack
) -> NewRow:
    """Give a message its ID, and encode it. The caller must close undo unless the row is stored."""
    check_target(address)
    if given.ttl and given.delay and given.ttl <= given.delay:
        raise ValueError("the message would expire before it is due: make its ttl longer than its delay")
    message, part = for_outbox(address, given, duplicate_id, default_id)
    if part:
        undo.callback(part.forget)
    own_id = bool(part) or message.duplicate_id in (duplicate_id, given.duplicate_id)
    message = with_lineage(message, own_id)
    if not own_id:
        message = await identify_after_record(database.db, database, address, given) or message
        message._invented_id = message.duplicate_id  # with another ID, it is a copy already
    if cause := cause_in(database.db):
        message = replace(message) if message is given else message
        message._cause = cause
    sections = encode(address, message)
    if part:
        await replace_rivals(database, part)
    order = order_key(f"{address}\0{message.group_id or message.duplicate_id}")
    # Some drivers send bytes as text, and MySQL then warns that it is not UTF-8.
    return NewRow(order, sections.hex() if database.dialect is Dialect.MYSQL else sections, address, message)
