"""The outbox for asyncio."""

from collections.abc import Callable
from typing import Any

from .._message import Message
from .._sigterm_tasks import stop_on_sigterm
from ..aio import Client
from ._connections import Connections
from ._database import adapt
from ._outbox import OutboxCore
from ._outbox_status import OutboxStatus, read_status
from ._relay import Relay


class Outbox(OutboxCore):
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

    async def relay(self, client: Client, connect: Callable[[], Any], *, poll: float = 0.1) -> None:
        """Send the table's messages until client.stop, SIGTERM or a cancellation. It treats SIGTERM as consume does."""
        if not isinstance(client, Client):
            raise TypeError("this relay needs a client from oncemq.aio.connect")
        relay = Relay(self._table, client._core, Connections(connect, awaited=True), poll)
        with stop_on_sigterm(client.stop):
            await relay.run()
