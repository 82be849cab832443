"""Checks a text and a binary message, and copies them to another queue: relay.py URLS FROM TO"""

import sys

import oncemq

urls, source, target = sys.argv[1:]
with oncemq.connect(urls) as client, client.transaction() as tx:
    for body in ("zwölf €", b"\0\1\xff"):
        message = tx.receive(source, timeout=60)
        assert type(message.body) is type(body) and message.body == body, message
        assert message.properties == {"text": "ü", "small": 7, "large": 1 << 40, "x": 1.5, "yes": True}, message
        tx.send(target, oncemq.Message(body, properties=message.properties, correlation_id=message.correlation_id))
