"""What a service's time limit does with a handler that heeds no signal, and with a commit."""

import asyncio
import contextlib
import json
import threading
import time

from test_service import PATIENCE, done, entered, on

SLOW_COMMIT = """
CREATE FUNCTION dawdle() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(3); RETURN NULL; END';
CREATE CONSTRAINT TRIGGER dawdle AFTER INSERT ON done INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION dawdle()
"""


def add_hanging_handler(shop, service, queue, concurrency):
    """Return a list of its calls, and an event that lets them return."""
    calls, go_on = [], threading.Event()

    @shop.handle(service, queue, concurrency=concurrency, timeout=0.2)
    async def hang(db, sale):
        calls.append(sale)
        while not go_on.is_set():
            with contextlib.suppress(asyncio.CancelledError):
                await shop.until(go_on.is_set)

    shop.ends.append(go_on.set)
    return calls, go_on


@on("url async-url")
async def test_an_instance_whose_handlers_all_hang_says_so_and_leaves_the_queue_to_another(shop):
    stuck, healthy, queue = shop.service(), shop.service(), shop.queue("sales", "exclusive=true")
    calls, go_on = add_hanging_handler(shop, stuck, queue, concurrency=1)

    @shop.handle(healthy, queue, concurrency=1)
    async def book(db, sale):
        await shop.run(db, f"INSERT INTO done VALUES ({sale['n']})")

    async def hangs():
        return (await done(stuck.health())).handlers_hang

    async def has_recovered():
        return not await hangs()

    await done(stuck.start())
    assert not await hangs()
    for n in 1, 2:
        await shop.place(stuck, queue, n)
    await shop.until(lambda: calls)
    await done(healthy.start())
    await shop.until(lambda: shop.count("done") == 2 and shop.reported("all handlers hang"))
    assert await hangs() and shop.reported("took over 0.2 s")
    assert shop.own.execute("TABLE done").fetchall() == [(1,), (2,)]
    await done(healthy.stop())
    go_on.set()
    await shop.until(has_recovered)
    await shop.place(stuck, queue, 3)
    await shop.until(lambda: calls[-1] == {"n": 3})


@on("url", long=["async-url", "django"])
async def test_the_message_of_a_handler_that_hangs_counts_failures_and_gets_no_second_handler(shop):
    service, queue = shop.service(), shop.queue("sales", "max-failures=3")
    calls, _ = add_hanging_handler(shop, service, queue, concurrency=2)
    await shop.place(service, queue)
    await done(service.start())
    await shop.until(lambda: shop.cluster.depth("DLQ." + queue))
    assert (len(calls), shop.sessions_in_transaction()) == (1, 0)
    assert not (await done(service.health())).handlers_hang


@on("url", long=["async-url"])
async def test_a_handler_that_hangs_after_a_wait_for_the_database_counts_no_failure(shop):
    service, queue, go_on = shop.service(), shop.queue("sales", "max-failures=1"), threading.Event()
    shop.ends.append(go_on.set)

    @shop.handle(service, queue, concurrency=2, timeout=1)
    async def book(db, sale):
        with contextlib.suppress(Exception, asyncio.CancelledError):
            await shop.run(db, f"SELECT pg_sleep({0 if go_on.is_set() else PATIENCE})")
        await shop.until(go_on.is_set)

    def redeliveries():
        return json.loads(shop.cluster.run("queue", "info", queue, "-o", "json"))["redelivered"]

    await shop.place(service, queue)
    await done(service.start())
    await shop.until(lambda: shop.cluster.depth("DLQ." + queue) or redeliveries() > 7)  # they are 0.5 s apart
    assert not shop.cluster.depth("DLQ." + queue)


@on("async-url", long=["asyncpg"])
async def test_a_handler_that_blocks_the_event_loop_loses_its_message(shop):
    service, queue, dead = shop.service(), shop.queue("sales", "max-failures=1"), []

    @shop.handle(service, queue, timeout=0.2)
    async def block_the_loop(db, sale):
        await shop.run(db, "INSERT INTO done VALUES (1)")
        end = time.monotonic() + PATIENCE
        while not (shop.cluster.depth("DLQ." + queue) and shop.reported("is blocked")) and time.monotonic() < end:
            time.sleep(0.1)
        dead.append(shop.cluster.depth("DLQ." + queue))

    await shop.place(service, queue)
    async with entered(service):
        await shop.until(lambda: dead)
    assert (dead, shop.count("done")) == ([1], 0)


@on("url", long=["async-url", "django"])
async def test_the_limit_does_not_end_a_commit(shop):
    service, queue, calls = shop.service(), shop.queue("sales"), []
    shop.own.execute(SLOW_COMMIT)

    @shop.handle(service, queue, concurrency=1, timeout=2)
    async def book(db, sale):
        calls.append(sale)
        await shop.run(db, "INSERT INTO done VALUES (1)")

    await shop.place(service, queue)
    async with entered(service):
        await shop.until(lambda: shop.count("done") or shop.reported("waited for the database"))
    assert shop.count("done") == 1 and not shop.reported("waited for the database")


@on("url django", long=["async-url"])
async def test_a_transaction_lowers_only_the_servers_longer_limits(shop):
    shop.own.execute(f"""ALTER DATABASE {shop.name} SET idle_in_transaction_session_timeout = '1d';
        ALTER DATABASE {shop.name} SET statement_timeout = '5min'""")
    async with entered(shop.service(timeout=PATIENCE).transaction()) as db:
        await shop.run(db, "INSERT INTO done SELECT CAST(setting AS int) FROM pg_settings WHERE name IN "
                       "('idle_in_transaction_session_timeout', 'statement_timeout') ORDER BY name")
    assert shop.own.execute("TABLE done").fetchall() == [(605_000,), (300_000,)]
