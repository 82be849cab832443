"""Prints a service's messages a second, divided by those of the separate calls: service_bench.py BROKER DATABASE.

Both book each message and send it on, with four workers and a relay. The clock is that of the wall, and of this
process's CPU, which other programs disturb less.
"""

import contextlib
import itertools
import statistics
import sys
import threading
import time

import oncemq.sql
from sqlalchemy import create_engine, text
from sqlalchemy.orm import sessionmaker

MESSAGES, WARM_UP, PAIRS = 600, 100, 5
BOOK = text("INSERT INTO done VALUES (:n)")
urls = sys.argv[1]
engine = create_engine(sys.argv[2].replace("postgres:", "postgresql+psycopg:"), pool_size=10)


@contextlib.contextmanager
def with_service(queue, handled):
    service = oncemq.sql.Service("shop", urls, sys.argv[2])

    @service.handle(queue)
    def book(db, sale):
        db.execute(BOOK, sale)
        service.send(db, "out", sale)
        handled()

    with service:
        yield


@contextlib.contextmanager
def with_separate_calls(queue, handled):
    inbox, outbox = oncemq.sql.Inbox("shop", table="oncemq.inbox"), oncemq.sql.Outbox(table="oncemq.outbox")
    sessions = sessionmaker(engine)

    def book(db, message):
        sale = message.read_json()
        db.execute(BOOK, sale)
        outbox.add(db, "out", oncemq.json_message(sale))
        handled()

    with oncemq.connect(urls) as client:
        threads = [
            threading.Thread(target=outbox.relay, args=[client, sessions]),
            threading.Thread(target=lambda: client.consume(queue, inbox.handler(sessions, book), concurrency=4)),
        ]
        for each in threads:
            each.start()
        yield
        client.stop()
        for each in threads:
            each.join()


def rates(program, queue):
    with oncemq.connect(urls) as client, client.transaction() as tx:
        for n in range(MESSAGES):
            tx.send(queue, oncemq.json_message({"n": n}))
    numbers, marks, finished = itertools.count(1), [], threading.Event()

    def handled():
        number = next(numbers)
        if number in (WARM_UP, MESSAGES):
            marks.append((time.monotonic(), time.process_time()))
        if number == MESSAGES:
            finished.set()

    with program(queue, handled):
        finished.wait()
    return [(MESSAGES - WARM_UP) / (end - start) for start, end in zip(*marks, strict=True)]


results = {with_service: [], with_separate_calls: []}
for pair in range(PAIRS):
    for program in list(results)[:: -1 if pair % 2 else 1]:
        results[program].append(rates(program, f"{program.__name__}.{pair}"))
for clock, name in enumerate(["wall", "CPU"]):
    ratios = [own[clock] / other[clock] for own, other in zip(*results.values(), strict=True)]
    separate = statistics.median(each[clock] for each in results[with_separate_calls])
    print(f"{name}: {statistics.median(ratios):.2f} of {separate:.0f} messages/s;", *(f"{x:.2f}" for x in ratios))
