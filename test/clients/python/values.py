"""Sends Python's own types in requests to Go and JMS, and in a reply to Go: values.py URLS"""

import sys
from datetime import UTC, datetime
from decimal import Decimal
from uuid import UUID

import oncemq

values = {"time": datetime.fromtimestamp(1_000_000.5, UTC), "price": Decimal("12.50"), "uuid": UUID(int=1)}
with oncemq.connect(sys.argv[1], timeout=120, datetimes=True) as client:
    request = oncemq.Message(values, properties=values)
    reply = client.request("go", request)
    assert reply.body == reply.properties == values | {"price": "12.50"}, reply
    reply = client.request("jms", request)
    assert reply.body == "1000000500 12.50 00000000-0000-0000-0000-000000000001", reply
    with client.transaction() as tx:
        tx.reply(tx.receive("python"), oncemq.Message(values))
