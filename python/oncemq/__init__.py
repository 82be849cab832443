"""A blocking client for OncemQ that fails over by itself and reports the true outcome of every commit.

    with oncemq.connect("amqps://mq1,mq2,mq3", user="shop", password=secret) as client:
        def handle(tx, order):
            tx.send("receipts", f"paid: {order.body}")
        client.consume("orders", handle)

oncemq.aio has the same calls for asyncio, oncemq.sql a service with a database, and oncemq.testing nodes for tests.
Failovers and the errors that consume recovers from go to the logger "oncemq".
"""

from ._client import Client, Transaction, connect
from ._errors import (
    Error,
    NoReply,
    OutcomeExpired,
    OutcomeUnknown,
    Refused,
    Reject,
    RetryAfter,
    RetryLater,
    RolledBack,
    TransactionEnded,
    Unavailable,
)
from ._message import DeadLetter, Message, json_message
from ._session import Outcome

__all__ = [
    "Client",
    "DeadLetter",
    "Error",
    "Message",
    "NoReply",
    "Outcome",
    "OutcomeExpired",
    "OutcomeUnknown",
    "Refused",
    "Reject",
    "RetryAfter",
    "RetryLater",
    "RolledBack",
    "Transaction",
    "TransactionEnded",
    "Unavailable",
    "connect",
    "json_message",
]
