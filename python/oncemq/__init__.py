"""A blocking client for OncemQ that fails over by itself and reports the true outcome of every commit.

    with oncemq.connect("amqps://mq1,mq2,mq3", user="shop", password=secret) as client:
        def handle(tx, order):
            tx.send("receipts", f"paid: {order.body}")
        client.consume("orders", handle)

Failovers and the errors that consume recovers from go to the logger "oncemq".
"""

from ._client import Client, connect
from ._errors import Error, OutcomeExpired, OutcomeUnknown, Refused, Reject, RetryLater, RolledBack, Unavailable
from ._message import Message
from ._session import Outcome
from ._transaction import Transaction

__all__ = [
    "Client",
    "Error",
    "Message",
    "Outcome",
    "OutcomeExpired",
    "OutcomeUnknown",
    "Refused",
    "Reject",
    "RetryLater",
    "RolledBack",
    "Transaction",
    "Unavailable",
    "connect",
]
