"""Python's probe for matrix_test.go. Its way is [async-]POOL-DRIVER, where POOL says what the service gets."""

import asyncio
import contextlib
import inspect
import json
import os
import sys
import threading
import time

import oncemq.sql.aio
import sqlalchemy.ext.asyncio
import sqlalchemy.orm
from oncemq._waiting import block

config = json.loads(sys.argv[1])
awaited = config["way"].startswith("async-")
pool, driver = config["way"].removeprefix("async-").split("-")
released = threading.Event()
printing = threading.Lock()


def django_connection(url):
    import django.conf
    import django.db

    if driver == "pymysql":
        __import__("pymysql").install_as_MySQLdb()
    engine = {"postgres": "postgresql", "sqlite": "sqlite3"}.get(url.drivername, "mysql")
    settings = {"ENGINE": "django.db.backends." + engine, "NAME": url.database, "HOST": url.host, "PORT": url.port}
    settings |= {"USER": url.username, "PASSWORD": url.password or ""}
    if pool == "djangopool":
        settings["OPTIONS"] = {"pool": {"min_size": 1, "max_size": config["poolSize"] or 10}}
    django.conf.settings.configure(DATABASES={"default": settings})
    django.setup()
    return django.db.connection


def open_database():
    """Return what the service gets, and a function that begins the program's own transaction."""
    url = sqlalchemy.make_url(config["database"]).set(query={})
    if pool.startswith("django"):
        from django.db import transaction

        connection = django_connection(url)
        return connection, contextlib.contextmanager(lambda: _atomic(transaction, connection))
    if (pool, driver) == ("url", "psycopg"):
        return config["database"], None
    url = url.set(drivername=f"{url.drivername.replace('postgres', 'postgresql')}+{driver}")
    if pool == "url":
        return url.render_as_string(hide_password=False), None
    create = sqlalchemy.ext.asyncio.create_async_engine if awaited else sqlalchemy.create_engine
    engine = create(url, pool_size=config["poolSize"] or 10, max_overflow=0)
    sessions = (sqlalchemy.ext.asyncio.async_sessionmaker if awaited else sqlalchemy.orm.sessionmaker)(engine)
    return sessions if pool == "sessionmaker" else engine, sessions.begin


def _atomic(transaction, connection):
    with transaction.atomic():
        yield connection


database, own_transaction = open_database()
times = {"timeout": config["timeout"], "stop_grace": config["grace"], "clean_after": config["cleanAfter"]}
service = (oncemq.sql.aio if awaited else oncemq.sql).Service(
    "matrix",
    config["broker"],
    database,
    relay=not config["noRelay"],
    create_tables=not config["noCreateTables"],
    silence=120,
    **{name: seconds for name, seconds in times.items() if seconds},
)


def say(**line):
    with printing:
        print(json.dumps(line), flush=True)


async def done(result):
    return await result if inspect.isawaitable(result) else result


async def run_sql(db, statement):
    if pool.startswith("django"):
        with db.cursor() as cursor:
            cursor.execute(statement)
    else:
        await done(db.execute(sqlalchemy.text(statement)))


async def await_signal():
    with contextlib.suppress(asyncio.CancelledError):
        await asyncio.Event().wait() if awaited else service.attempt.signal.wait()
    if service.attempt.signal.is_set():
        say(event="signalled")
    raise RuntimeError("the handler heeds its signal")


async def play(db, steps, cause=None):
    for step in steps:
        verb, _, rest = step.partition(" ")
        address, _, word = rest.partition(" ")
        match verb:
            case "sql":
                await run_sql(db, rest)
            case "repeat":
                while True:
                    await run_sql(db, rest)
            case "send" | "fan":
                for group in [word] if verb == "send" else (f"g{n}" for n in range(int(word))):
                    await done(service.send(db, address, {}, group_id=group, cause=cause))
            case "send-batch" | "send-bare":
                whole = oncemq.sql.BATCH if verb == "send-batch" else None
                await done(service.send(db, address, {}, group_id=word, cause=whole))
            case "later":
                raise oncemq.RetryAfter(3600)
            case "say":
                say(event=rest)
            case "hang":
                while not released.is_set():
                    with contextlib.suppress(asyncio.CancelledError):
                        await done((asyncio.sleep if awaited else time.sleep)(0.02))
            case "signal":
                await await_signal()
            case _:
                raise {"fail": RuntimeError, "reject": oncemq.Reject}[verb]("the script says so")


async def handle(db, script, cause=None):
    attempt = service.attempt if cause is None else service.attempts[cause]
    say(event="began", attempt=attempt.number, message=str(attempt.message.id))
    try:
        await play(db, script.get("later" if attempt.number > 1 else "steps", script["steps"]), cause)
    finally:
        say(event="ended")


async def handle_batch(db, scripts):
    say(event="batch", size=len(scripts))
    for index, script in enumerate(scripts):
        await handle(db, script, index)


options = {"concurrency": config["concurrency"] or None, "isolation": config["isolation"] or None}
register, handler = service.handle, handle
if config["batch"]:
    register, handler = service.handle_batch, handle_batch
    options |= {"size": config["batch"], "max_bytes": config["batchBytes"] or 4 << 20, "wait": config["batchWait"]}
register(config["queue"], **options)(handler if awaited else lambda db, value: block(handler, db, value))


async def obey(do, steps, isolation=None):
    match do:
        case "start" | "stop":
            await done(getattr(service, do)())
        case "health":
            health = await done(service.health())
            return {"database": health.database, "broker": health.broker, "handlersHang": health.handlers_hang}
        case "transaction" | "own":
            manager = own_transaction() if do == "own" else service.transaction(isolation=isolation)
            async with contextlib.AsyncExitStack() as stack:
                await play(await done((stack.enter_async_context if awaited else stack.enter_context)(manager)), steps)
        case "deliver":
            result = await done(service.deliver(config["queue"], {"steps": steps}))
            return {"outcome": result.outcome, "sent": [each.address for each in result.sent]}
        case "release":
            released.set()
    return {}


async def answer(line):
    command = json.loads(line)
    id = command.pop("id")
    try:
        result, error = await obey(**command), ""
    except Exception as caught:
        result, error = {}, f"{type(caught).__name__}: {caught}"
    if pool.startswith("django"):
        database.close()  # as after a request
    say(id=id, error=error, result=result)


loop = asyncio.new_event_loop()
threading.Thread(target=loop.run_forever).start()
for line in sys.stdin:
    if awaited:
        asyncio.run_coroutine_threadsafe(answer(line), loop)
    else:
        threading.Thread(target=block, args=[answer, line]).start()
os._exit(0)  # a handler may still hang
