"""What a service does with the usual features of Python's libraries. The matrix of test/guarantees has the rest."""

import asyncio
import socket

import django.db.transaction
import oncemq.sql
import pytest
import sqlalchemy
from test_service import NO_BROKER, Sale, done, entered, on

NOTE_LEVEL = "INSERT INTO done SELECT 1 WHERE current_setting('transaction_isolation') = 'serializable'"


@on("url django")
async def test_the_librarys_own_way_sets_the_isolation_level_or_raises(shop):
    service = shop.service(NO_BROKER)

    async def choose(db):
        if shop.way == "django":
            await shop.run(db, "SET TRANSACTION ISOLATION LEVEL SERIALIZABLE")
        else:
            await done(db.connection(execution_options={"isolation_level": "SERIALIZABLE"}))
        await shop.run(db, NOTE_LEVEL)

    @shop.handle(service, "sales")
    async def book(db, sale):
        await choose(db)

    async with entered(service.transaction()) as db:
        await choose(db)
    assert "before any query" in str((await done(service.deliver("sales", 1))).error)
    assert shop.count("done") == 1


@on("engine", long=["engine"])
async def test_it_starts_if_the_pool_begins_each_transaction_with_a_query(shop):
    shop.own.execute(f"ALTER DATABASE {shop.name} SET default_transaction_isolation = serializable")
    sessions = sqlalchemy.orm.sessionmaker(shop.database(5))
    sqlalchemy.event.listen(sessions, "after_begin", lambda *given: given[2].exec_driver_sql("SELECT 1"))
    await shop.place(oncemq.sql.Service("shop", NO_BROKER, sessions), "sales")
    assert shop.count("oncemq.outbox") == 1


@on("url", long=["async-url"])
async def test_its_url_can_have_several_hosts_and_a_size(shop):
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        shop.text = shop.text.replace("@", f"@127.0.0.1:{closed.getsockname()[1]},")
        shop.text += ("&" if "?" in shop.text else "?") + "target_session_attrs=read-write&pool_size=2"
        service = shop.service(NO_BROKER)
        await shop.place(service, "sales")
    assert shop.count("oncemq.outbox") == 1
    shop.handle(service, "sales", concurrency=2)(asyncio.sleep)
    with pytest.raises(ValueError, match="has 2 connections"):
        await done(service.start())


@on("url async-url django")
async def test_a_unit_test_gets_the_messages_of_a_handler_that_streams(shop):
    service = shop.service(NO_BROKER)
    query = "SELECT generate_series(1, 3)"

    async def stream(db):
        if shop.way == "django":
            with db.chunked_cursor() as cursor:
                cursor.execute(query)
                return [n for (n,) in cursor]
        if shop.awaited:
            return [n async for n in await db.stream_scalars(sqlalchemy.text(query))]
        return list(db.scalars(sqlalchemy.text(query).execution_options(yield_per=1)))

    @shop.handle(service, "topic://sales")
    async def book(db, sale: Sale):
        total = sale.n + sum(await stream(db))
        await done(service.send(db, "totals", Sale(total), group_id=service.attempt.message.group_id, delay=60))

    (sent,) = (await done(service.deliver("topic://sales", Sale(4), group_id="ann"))).sent
    assert (sent.address, sent.read_json(Sale), sent.group_id, sent.delay) == ("totals", Sale(10), "ann", 60)
    for _ in range(2):
        assert len((await done(service.deliver("topic://sales", Sale(4), id="same"))).sent) == 1
    assert (await done(service.deliver("topic://sales", {"n": "four"}))).outcome == "rejected"
    with pytest.raises(ValueError, match="no handler for 'sales'"):
        await done(service.deliver("sales", 1))
    with pytest.raises(oncemq.Error, match="only a handler"):
        print(service.attempt)


@pytest.mark.parametrize("alias", ["sqlite", "postgres"])
def test_a_unit_test_can_run_in_djangos_test_case(alias, cluster):
    import django.test

    db = django.db.connections[alias]
    service = oncemq.sql.Service("shop", NO_BROKER, db, inbox_table="case_inbox", outbox_table="case_outbox")

    @service.handle("sales", isolation="SERIALIZABLE")
    def book(db, n: int):
        db.cursor().execute("INSERT INTO done VALUES (77)")
        service.send(db, "shares", 1 / n)

    results = []

    class Case(django.test.TestCase):
        databases = frozenset([alias])

        def runTest(self):
            results.extend(service.deliver("sales", n).outcome for n in (0, 1))
            results.append(db.cursor().execute("SELECT count(*) FROM done WHERE n = 77").fetchone())

    Case.setUpClass()
    try:
        Case().debug()
    finally:
        Case.tearDownClass()
        Case.doClassCleanups()
    assert results == ["failed", "committed", (1,)]


@on("django", long=["django"])
async def test_djangos_other_databases_are_renewed_between_messages(shop):
    service, queue, sessions = shop.service(), shop.queue("sales"), []

    @shop.handle(service, queue, concurrency=1)
    async def book(db, sale):
        sessions.append(django.db.connections["postgres"].cursor().execute("SELECT pg_backend_pid()").fetchone())
        shop.own.execute("SELECT pg_terminate_backend(%s, 60000)", sessions[-1])

    for _ in range(2):
        await shop.place(service, queue)
    with service:
        await shop.until(lambda: len(sessions) == 2 or shop.reported("connection is closed"))
    assert len(set(sessions)) == 2
