"""A worker for the tests of this folder, which also runs with the last release.

worker.py book URL QUEUE DATABASE books the payments of a queue through an inbox.
worker.py pass-on URL QUEUE.first DATABASE adds each to an outbox for QUEUE, three times.
worker.py split URL QUEUE TO sends each message on as two parts.
"""

import sys
from dataclasses import replace
from typing import Any

import oncemq
import oncemq.sql
import psycopg

job, url, queue, target = sys.argv[1:]


def connect() -> Any:
    return psycopg.connect(target)


def book(db: Any, message: oncemq.Message) -> None:
    db.cursor().execute("INSERT INTO booked VALUES (%s)", [int(message.body)])


def pass_on(db: Any, message: oncemq.Message) -> None:
    for each in (message, oncemq.Message(message.body), oncemq.Message(message.body)):
        oncemq.sql.Outbox().add(db, queue.removesuffix(".first"), each)


def split(tx: oncemq.Transaction, message: oncemq.Message) -> None:
    tx.send(target, message)
    tx.send(target, replace(message, body=-message.body))


with oncemq.connect(url) as client:
    if job == "split":
        client.consume(queue, split)
    else:
        inbox = oncemq.sql.Inbox(job)
        inbox.create_table(connect())
        client.consume(queue, inbox.handler(connect, book if job == "book" else pass_on))
