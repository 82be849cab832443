"""An outbox for the tests in relays_test.go: outbox_driver.py BROKER LIBRARY DATABASE TABLE.

It answers each line of its input with one line. It also runs with the package of v0.5.0.
"""

import asyncio
import contextlib
import dataclasses
import importlib
import json
import os
import sys
import threading
from urllib.parse import parse_qsl, urlsplit

import oncemq.sql
from libraries import with_primary
from oncemq import _channel

urls, library, where, table = sys.argv[1:]
_channel.SILENCE = 120  # a silent node is only slow
NO_PRIMARY = os.environ.get("ONCEMQ_TEST_NO_PRIMARY")  # it also asks for the default settings of a pool


def messages(group, first, count):
    numbers = range(int(first), int(first) + int(count))
    return [oncemq.Message(subject=str(n), group_id=group.strip("-").replace("*", str(n)) or None) for n in numbers]


def as_json(status):
    fields = dataclasses.asdict(status) | {"oldest_age": round(status.oldest_age * 1e9)}
    return json.dumps(fields).replace("_rows", "rows").replace("_age", "age").replace("_seq", "seq")


def connect():
    module = importlib.import_module(library.partition("/")[0])
    if library == "sqlite3":
        return module.connect(where, timeout=60)
    if library == "pymysql":
        url = urlsplit(where)
        options = {"read_timeout": 30, "ssl_disabled": True} if NO_PRIMARY else {}  # the test reads the answers
        return module.connect(database=url.path[1:], **dict(parse_qsl(url.query)), **options)
    return module.connect(where)


def for_relay(lend):
    return with_primary(lend, NO_PRIMARY) if NO_PRIMARY else lend


def blocking_pool():
    """Return the relay's function that lends a connection."""
    if library == "psycopg/connection":
        return importlib.import_module("psycopg_pool").ConnectionPool(where, open=True).connection
    if library == "psycopg/sqlalchemy":
        url = "postgresql+psycopg://" + where.partition("://")[2]
        engine = importlib.import_module("sqlalchemy").create_engine(url)
        return importlib.import_module("sqlalchemy.orm").sessionmaker(engine)
    return connect


def run_blocking():
    outbox = oncemq.sql.Outbox(table=table)
    for line in sys.stdin:
        answer = "done"
        with contextlib.closing(connect()) as db:
            match line.split():
                case ["create"]:
                    outbox.create_table(db)
                case ["add", address, *which]:
                    for message in messages(*which):
                        outbox.add(db, address, message)
                    db.commit()
                case ["relay"]:
                    arguments = [oncemq.connect(urls), for_relay(blocking_pool())]
                    threading.Thread(target=outbox.relay, args=arguments, daemon=True).start()
                case ["status"]:
                    answer = as_json(outbox.status(db))
        print(answer, flush=True)


async def open_pool():
    """Return a function that lends a connection, and one that begins a transaction on that."""
    if library == "asyncpg":
        pool = await importlib.import_module("asyncpg").create_pool(where, **({} if NO_PRIMARY else {"min_size": 1}))
        return pool.acquire, lambda db: db.transaction()
    if library == "psycopg_pool":
        options = {} if NO_PRIMARY else {"min_size": 2}
        pool = importlib.import_module("psycopg_pool").AsyncConnectionPool(where, open=False, **options)
        await pool.open()
        return pool.connection, lambda db: db.transaction()
    sqlalchemy = importlib.import_module("sqlalchemy.ext.asyncio")
    engine = sqlalchemy.create_async_engine("postgresql+psycopg://" + where.partition("://")[2])
    return sqlalchemy.async_sessionmaker(engine).begin, lambda db: contextlib.nullcontext()


async def run_async():
    outbox = importlib.import_module("oncemq.sql.aio").Outbox(table=table)
    lend, transaction = await open_pool()
    relays = []
    while line := await asyncio.to_thread(sys.stdin.readline):
        answer = "done"
        async with lend() as db:
            match line.split():
                case ["create"]:
                    await outbox.create_table(db)
                case ["add", address, *which]:
                    async with transaction(db):
                        for message in messages(*which):
                            await outbox.add(db, address, message)
                case ["relay"]:
                    relays.append(asyncio.create_task(outbox.relay(await oncemq.aio.connect(urls), for_relay(lend))))
                case ["status"]:
                    answer = as_json(await outbox.status(db))
        print(answer, flush=True)


if library in ("asyncpg", "psycopg_pool", "sqlalchemy"):
    asyncio.run(run_async())
else:
    run_blocking()
