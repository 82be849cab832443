"""Service, and its inbox and outbox, make a database change happen once for each message, and the other way round.

They use the same tables as Go's oncesql, on PostgreSQL, MySQL, MariaDB or SQLite. Each argument db is a DB-API
connection, a SQLAlchemy Session or Connection, or a Django connection. oncemq.sql.aio has the same for asyncio.
"""

from ._batch_sends import BATCH
from ._database import NoTransaction
from ._inbox import Inbox
from ._outbox import Outbox
from ._outbox_status import Blockage, OutboxStatus
from ._service import Service
from ._service_deliver import Delivered
from ._service_health import Health
from ._service_work import Attempt, CommitUnknown

__all__ = [
    "BATCH",
    "Attempt",
    "Blockage",
    "CommitUnknown",
    "Delivered",
    "Health",
    "Inbox",
    "NoTransaction",
    "Outbox",
    "OutboxStatus",
    "Service",
]
