"""Does what identity.js does."""

import contextlib
import sys

import oncemq.sql
import psycopg

url, database, *sources = sys.argv[1:]
inbox = oncemq.sql.Inbox("shop", table="python")
with oncemq.connect(url, timeout=120) as client, psycopg.connect(database) as db:
    inbox.create_table(db)
    with contextlib.suppress(oncemq.RetryLater), client.transaction() as tx:
        for source in sources:
            while message := tx.receive(source, timeout=0):
                inbox.handle(db, message, lambda _, received: client.send("work-of-python", received))
                with client.transaction() as other:
                    other.send("parts-of-python", message)
                    other.send("parts-of-python", message)
        raise oncemq.RetryLater
