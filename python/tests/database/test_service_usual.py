"""What a service does with the usual features of Python's libraries. The matrix of test/guarantees has the rest."""

import asyncio
import contextlib
import socket
import sqlite3

import django.db.transaction
import oncemq.sql
import psycopg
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


@pytest.mark.parametrize(
    "text, wanted",
    [
        ("/db?host=a,b&port=7", "host=a,b port=7 dbname=db"),
        ("u:p%40%2C@a:1,b:2/db?application_name=me@x", "user=u password=p@, host=a,b port=1,2 application_name=me@x"),
        ("a:1/db?user=me@x", "host=a port=1 dbname=db user=me@x"),
        ("[::1]:1,[::2],c/db", "host=::1,::2,c port=1,,"),
        ("a,b/db?port=7&ssl=true", "host=a,b port=7 sslmode=require"),
        ("u:p#q@a/db\n", "user=u password=p#q host=a dbname=db"),
        ("u:p@a/d@b", "password=p host=a dbname=d@b"),
        ("u@a:1/db?application_name=me@x&options=you@y", "user=u host=a application_name=me@x options=you@y"),
        ("a:1/db?host=b,c", "host=b,c port=1"),
        ("%2Frun%2Fpg:7/a%20b", "host=/run/pg port=7 dbname='a b'"),
        ("/db?hostaddr=::1,::2&port=1,2&pool_size=3", "hostaddr=::1,::2 port=1,2"),
        # These are SQLAlchemy's.
        ("/db?host=a:1&host=b:2", "host=a,b port=1,2"),
        ("/db?host=a:1", "host=a port=1"),
        ("me@x:5/0%?@a/db", "user=me@x password=5/0%? host=a"),
        ("u:p/q?r@a/db", "user=u password=p/q?r host=a"),
        ("a/db?options=-c+search_path%3Dx", "options='-c search_path=x'"),
    ],
)
def test_the_driver_gets_what_a_url_says(text, wanted, monkeypatch):
    given = {}

    def connect(*_, **options):
        given.update({name: str(value) for name, value in options.items()})
        raise ConnectionRefusedError

    monkeypatch.setattr(psycopg, "connect", connect)
    with pytest.raises(ConnectionRefusedError):
        oncemq.sql.Service("shop", NO_BROKER, "postgres://" + text).start()
    wanted = psycopg.conninfo.conninfo_to_dict(wanted)
    assert {name: given.get(name) for name in wanted} == wanted and "pool_size" not in given


@pytest.mark.parametrize(
    "text, wanted",
    [
        ("jdbc:postgresql://a/db?password=hidden", 'not "jdbc:postgresql:"'),
        ("'postgres://u:hidden@a/db'", "not \"'postgres:\""),
        ("redis://u:hidden@a", 'not "redis:"'),
        ("u:hidden@a/db", "must begin with postgres://"),
        *((f"postgres://u:hidden@{tail}@a/db", "percent-encode") for tail in ("hidden", "x:hidden", "hidden/x", "x?y")),
        ("mysql+pymysql://u:x@hidden@a:3306/db", "percent-encode"),
    ],
)
def test_a_url_is_refused_without_showing_its_password(text, wanted):
    with pytest.raises(ValueError, match=wanted) as caught:
        oncemq.sql.Service("shop", NO_BROKER, text)
    assert "hidden" not in str(caught.value) and caught.value.__context__ is None


@pytest.mark.parametrize("journal", ["wal", "delete"])
def test_health_knows_whether_sqlite_may_write_without_waiting_for_its_writer(journal, tmp_path):
    file = tmp_path / "db"
    with contextlib.closing(sqlite3.connect(file)) as other:
        other.execute("PRAGMA journal_mode = " + journal)
        service, reader = (
            oncemq.sql.Service("shop", NO_BROKER, f"sqlite:///file:{file}?mode={mode}&uri=true&timeout=60")
            for mode in ("rw", "ro")
        )
        assert service.health().database
        version = other.execute("PRAGMA data_version").fetchone()
        assert (service.health().database, reader.health().database) == (True, False)
        assert other.execute("PRAGMA data_version").fetchone() == version
        other.execute("BEGIN IMMEDIATE")
        assert (service.health().database, reader.health().database) == (True, False)
    with service.transaction() as db:
        assert db.scalar(sqlalchemy.text("PRAGMA busy_timeout")) == 60_000
    service.stop()
    reader.stop()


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
