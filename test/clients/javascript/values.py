"""Checks the three requests of values.js, and answers with the values that it has read. The argument is a URL."""

import sys
from datetime import UTC, datetime
from uuid import UUID

import oncemq

values = {"text": "ü", "n": 7, "large": 1 << 60, "x": 1.5, "yes": True, "int": 7, "real": 2.0, "uuid": UUID(int=1)}
values["time"] = datetime.fromtimestamp(1.5, UTC)
with oncemq.connect(sys.argv[1], timeout=120) as client:
    for body in ("zwölf €", b"\0\1\xff", values):
        with client.transaction() as tx:
            request = tx.receive("python", timeout=240)
            assert (request.body, request.properties) == (body, values), request
            tx.reply(request, oncemq.Message(body, properties=values))
