"""oncemq.sql for asyncio, on the same tables.

Each argument db is an AsyncConnection of psycopg, a connection of asyncpg, or an AsyncSession or AsyncConnection of
SQLAlchemy.

    await client.consume("payments", inbox.handler(pool.acquire, book), concurrency=8)
"""

from ._batch_sends import BATCH
from ._database import NoTransaction
from ._inbox import AsyncInbox as Inbox
from ._outbox import AsyncOutbox as Outbox
from ._service import AsyncService as Service

__all__ = ["BATCH", "Inbox", "NoTransaction", "Outbox", "Service"]
