"""A worker for the tests of this folder, which also runs with the last release.

worker.py book URL QUEUE DATABASE books the payments of a queue through an inbox.
worker.py pass-on URL QUEUE.first DATABASE adds each to an outbox for QUEUE, three times.
worker.py split URL QUEUE TO sends each message on as two parts.
worker.py put-off URL QUEUE DATABASE is putOffInGo in Python.
"""

import contextlib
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


def record_and_pass_on(tx: oncemq.Transaction, message: oncemq.Message) -> None:
    with kept.transaction():
        if inbox.record(kept, message):
            pass_on(kept, message)


def split(tx: oncemq.Transaction, message: oncemq.Message) -> None:
    tx.send(target, message)
    tx.send(target, replace(message, body=-message.body))


def next_round(message: oncemq.Message, way: str) -> tuple[str, oncemq.Message]:
    number = message.properties["round"] + 1
    later = oncemq.Message(message.body) if "rebuilt" in way else replace(message)
    later.properties = {"n": message.body, "way": way, "round": number}
    if "own" in way:
        later.duplicate_id = f"payment-{message.body}-{number}"
    home = queue.removesuffix(".redo")
    if "retry" in way:
        return home + ".retry", later
    return home, replace(later, delay=0.001 if number == 1 else None)


def roll_back_once(message: oncemq.Message, way: str) -> None:
    def conflict(db: Any, message: oncemq.Message) -> None:
        raise LookupError

    if "record" in way:
        with kept.transaction(force_rollback=True):
            inbox.record(kept, message)
    elif "reconnect" in way:
        with connect() as other, contextlib.suppress(LookupError):
            inbox.handle(other, message, conflict)
    else:
        with contextlib.suppress(LookupError):
            inbox.handle(kept, message, conflict)


def put_off(tx: oncemq.Transaction, message: oncemq.Message) -> None:
    with kept.transaction():
        (rounds,) = kept.execute("SELECT rounds FROM plan").fetchone()
    way, due = message.properties["way"], message.properties["round"] >= rounds

    def work(db: Any, message: oncemq.Message) -> None:
        if due:
            book(db, message)
            if "commits" in way:
                db.commit()
        elif "apart" in way:
            client.send(*next_round(message, way))
        elif "inside" in way:
            tx.send(*next_round(message, way))
        else:
            if "job" in way:
                book(db, message)
            oncemq.sql.Outbox().add(db, *next_round(message, way))

    if "twice" in way and not due:
        roll_back_once(message, way)
    if rounds < 0:
        raise oncemq.Reject("closed")
    if "before" in way and not due:
        tx.send(*next_round(message, way))
    elif "record" in way:
        with kept.transaction():
            if inbox.record(kept, message):
                work(kept, message)
    else:
        inbox.handle(kept, message, work)


with oncemq.connect(url) as client:
    if job == "split":
        client.consume(queue, split)
    else:
        inbox = oncemq.sql.Inbox(job)
        kept = connect()
        inbox.create_table(kept)
        handlers = {"book": inbox.handler(connect, book), "pass-on": inbox.handler(connect, pass_on)}
        if queue.startswith("recorded"):
            client.consume(queue, record_and_pass_on)
        else:
            client.consume(queue, handlers.get(job, put_off))
