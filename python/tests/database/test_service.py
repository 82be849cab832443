"""The service with each kind of database, on PostgreSQL.

The tests and their handlers are coroutines, which suspend only with asyncio. Each test has a database of its own.
"""

import asyncio
import contextlib
import dataclasses
import functools
import inspect
import itertools
import multiprocessing
import os
import signal
import socket
import threading
import time
import typing

import django.db.transaction
import nodes
import oncemq.sql.aio
import psycopg
import pytest
import sqlalchemy.ext.asyncio
import sqlalchemy.orm
from conftest import POSTGRES
from oncemq._waiting import block

if typing.TYPE_CHECKING:
    from sqlalchemy.orm import Session

NO_BROKER = "amqp://broker.invalid"  # for a service that never starts
PATIENCE = 600
LONG_WAYS = ["engine", "psycopg2", "asyncpg"]
numbers = itertools.count()


@dataclasses.dataclass
class Sale:
    n: int


async def done(result):
    return await result if inspect.isawaitable(result) else result


@contextlib.asynccontextmanager
async def entered(manager):
    async with contextlib.AsyncExitStack() as stack:
        is_async = hasattr(manager, "__aenter__")
        yield await stack.enter_async_context(manager) if is_async else stack.enter_context(manager)


class Shop:
    """A new database with the table done, which has no key, so that repeated work shows."""

    def __init__(self, way, cluster):
        self.way = way
        self.awaited = way in ("async-url", "asyncpg")
        self.cluster = cluster
        self.name = f"service_{os.getpid()}_{next(numbers)}"
        self.url = POSTGRES.set(drivername="postgres", database=self.name)
        self.text = self.url.render_as_string(hide_password=False)
        with psycopg.connect(os.environ["POSTGRES"], autocommit=True) as server:
            server.execute(f"CREATE DATABASE {self.name}")
        self.own = psycopg.connect(self.text, autocommit=True)
        self.own.execute("CREATE TABLE done (n INT)")
        self.errors = []
        self.ends = [self.own.close]

    def database(self, size):
        if self.way in ("url", "async-url"):
            return self.text
        if self.way == "django":
            url, connections = self.url, django.db.connections
            options = {"pool": {"min_size": 1, "max_size": size, "timeout": PATIENCE}}
            own = {"ENGINE": "django.db.backends.postgresql", "NAME": self.name, "OPTIONS": options}
            own |= {"HOST": url.host, "PORT": url.port, "USER": url.username, "PASSWORD": url.password}
            connections.settings[self.name] = connections.configure_settings({"default": own})["default"]
            self.ends.append(connections[self.name].close_pool)
            return connections[self.name]
        url = self.url.set(drivername="postgresql+" + self.way.replace("engine", "psycopg"), query={})
        create = sqlalchemy.ext.asyncio.create_async_engine if self.awaited else sqlalchemy.create_engine
        engine = create(url, pool_size=size, max_overflow=0, pool_timeout=PATIENCE)
        self.ends.append(engine.dispose)
        return sqlalchemy.orm.sessionmaker(engine) if self.way == "psycopg2" else engine

    def service(self, urls=None, size=20, **options):
        kind = oncemq.sql.aio.Service if self.awaited else oncemq.sql.Service
        options.setdefault("on_error", self.errors.append)
        service = kind(self.name, urls or self.cluster.urls, self.database(size), **options)
        self.ends.append(service.stop)
        return service

    def handle(self, service, address, **options):
        def add(function):
            plain = functools.wraps(function)(lambda db, value: block(function, db, value))
            service.handle(address, **options)(function if self.awaited else plain)

        return add

    def queue(self, name, *settings):
        address = f"{self.name}.{name}"
        self.cluster.run("queue", "create", address, f"dead-letter-address=DLQ.{address}", *settings)
        return address

    async def run(self, db, statement):
        if self.way == "django":
            db.cursor().execute(statement)
        else:
            await done(db.execute(sqlalchemy.text(statement)))

    async def place(self, service, address, n=1):
        async with entered(service.transaction()) as db:
            await done(service.send(db, address, Sale(n), group_id="customer"))

    def count(self, rows):
        return self.own.execute("SELECT count(*) FROM " + rows).fetchone()[0]

    def sessions_in_transaction(self):
        return self.count("pg_locks WHERE relation = 'oncemq.inbox'::regclass AND database = " + THIS_DATABASE)

    def reported(self, text):
        return any(text in str(each) for each in self.errors)

    async def until(self, holds):
        end = time.monotonic() + PATIENCE
        while not await done(holds()):
            assert time.monotonic() < end, self.errors
            await asyncio.sleep(0.02) if self.awaited else time.sleep(0.02)

    async def close(self):
        for end in reversed(self.ends):
            await done(end())


THIS_DATABASE = "(SELECT oid FROM pg_database WHERE datname = current_database())"


def on(fast, long=()):
    """Run a test in some ways. The long form has further ones, by default all."""
    ways = fast.split()
    if nodes.LONG:
        ways = dict.fromkeys([*ways, *(long or ["url", "async-url", "django", *LONG_WAYS])])

    def decorate(test):
        @pytest.mark.parametrize("way", ways)
        def run(way, cluster):
            shop = Shop(way, cluster)

            async def play():
                try:
                    await test(shop)
                finally:
                    await shop.close()

            asyncio.run(play()) if shop.awaited else block(play)

        return run

    return decorate


@on("url async-url django")
async def test_rows_and_sends_commit_together_once(shop):
    service, topic, receipts = shop.service(), shop.name, shop.queue("receipts")
    failures = [RuntimeError("the first attempt fails")]

    @shop.handle(service, "topic://" + topic, concurrency=1)
    async def book(db: "Session", sale: "Sale"):
        await shop.run(db, f"INSERT INTO done VALUES ({sale.n})")
        await done(service.send(db, receipts, sale))
        if failures:
            raise failures.pop()

    async def is_attached():
        return (await done(service.health())).broker

    async with entered(service):
        await shop.until(is_attached)
        await shop.place(service, "topic://" + topic)
        with oncemq.connect(shop.cluster.urls) as client:
            for id, body in ("2", '{"n": 2}'), ("2", '{"n": 2}'), ("3", '{"n": "three"}'):
                client.send("topic://" + topic, oncemq.Message(body, id=id))
        await shop.until(lambda: shop.cluster.depth(receipts) >= 2 and not shop.cluster.depth(f"{topic}::{topic}"))
        await shop.until(lambda: not shop.count("oncemq.outbox"))
    assert (shop.count("done"), shop.cluster.depth(receipts), shop.cluster.depth("DLQ." + topic)) == (2, 2, 1)
    assert shop.count("pg_tables WHERE schemaname = 'public'") == 1
    assert shop.reported("the first attempt fails") and shop.reported("does not fit Sale")
    assert shop.reported("tcp_user_timeout") == (shop.way in ("django", "engine", "psycopg2"))


@on("url", long=["async-url"])
async def test_a_splitter_keeps_its_parts(shop):
    service, orders, lines = shop.service(), shop.queue("orders"), shop.queue("lines")

    @shop.handle(service, orders)
    async def split(db, order: oncemq.Message[str]):
        for n in range(3):
            await done(service.send(db, lines, Sale(n % 2)))  # two of them are equal

    @shop.handle(service, lines)
    async def book(db, line):
        await shop.run(db, f"INSERT INTO done VALUES ({line['n']})")

    for n in range(20):
        await shop.place(service, orders, n)
    async with entered(service):
        await shop.until(lambda: shop.count("done") == 60)


@on("url async-url")
async def test_the_banks_time_counts_but_not_the_databases(shop):
    service, attempts = shop.service(), []
    slow, refused, second, stalled = (shop.queue(each, "max-failures=1") for each in "abcd")

    @shop.handle(service, slow, concurrency=1, timeout=0.2)
    async def wait_for_the_bank(db, sale):
        await asyncio.Event().wait() if shop.awaited else time.sleep(0.3)

    @shop.handle(service, refused, concurrency=1)
    async def call_a_closed_port(db, sale):
        with socket.socket() as closed:
            closed.bind(("127.0.0.1", 0))
            socket.create_connection(closed.getsockname())

    @shop.handle(service, second, concurrency=1)
    async def begin_another(db, sale):
        await shop.place(service, "never")

    @shop.handle(service, stalled, concurrency=1, timeout=1)
    async def wait_for_the_database(db, sale):
        attempts.append(sale)
        await shop.run(db, "SELECT pg_sleep(3)")

    for queue in slow, refused, second, stalled:
        await shop.place(service, queue)
    async with entered(service):
        await shop.until(lambda: all(shop.cluster.depth("DLQ." + each) for each in (slow, refused, second)))
        await shop.until(lambda: len(attempts) > 1 or shop.cluster.depth("DLQ." + stalled))
    assert not shop.cluster.depth("DLQ." + stalled)
    assert shop.reported("cannot begin inside a handler") and shop.reported("took over 0.2 s")


@on("url", long=["async-url", "django"])
async def test_a_statement_that_is_given_up_does_not_stay_at_the_server(shop):
    service = shop.service(timeout=0.5)
    with pytest.raises(TimeoutError):
        async with entered(service.transaction()) as db:
            await shop.run(db, "SELECT pg_sleep(3600)")
    sleeping = "pg_stat_activity WHERE datname = current_database() AND wait_event = 'PgSleep'"
    await shop.until(lambda: not shop.count(sleeping))


async def hang(shop, service, queue, **options):
    """Start a handler that hangs. The result waits for the end of its transaction, and then lets it try to write."""
    began, go_on, late_errors = threading.Event(), threading.Event(), []

    @shop.handle(service, queue, concurrency=1, **options)
    async def book(db, sale):
        if began.is_set():
            return
        began.set()
        while not go_on.is_set():
            with contextlib.suppress(asyncio.CancelledError):
                await shop.until(go_on.is_set)
        for _ in range(2):
            try:
                await shop.run(db, "INSERT INTO done VALUES (2)")
            except Exception as error:
                late_errors.append(error)
                with contextlib.suppress(Exception):
                    await done(db.rollback())

    async def release():
        await shop.until(lambda: not shop.sessions_in_transaction())
        go_on.set()
        await shop.until(lambda: len(late_errors) == 2)

    await shop.place(service, queue)
    await done(service.start())
    await shop.until(began.is_set)
    return release


@on("django")
async def test_the_time_limit_ends_the_transaction_of_a_handler_that_hangs(shop):
    queue = shop.queue("sales", "max-failures=1")
    release = await hang(shop, shop.service(), queue, timeout=0.2)
    await release()
    await shop.until(lambda: shop.cluster.depth("DLQ." + queue))
    assert not shop.count("done")


@on("", long=["url", "asyncpg", "django"])
async def test_the_work_of_a_lost_message_commits_once(shop):
    service, queue, calls = shop.service(), shop.queue("sales", "settle-timeout=1s", "max-failures=3"), []

    @shop.handle(service, queue, concurrency=2, timeout=PATIENCE)
    async def book(db, sale):
        calls.append(sale)
        await shop.run(db, "INSERT INTO done SELECT 1 FROM pg_sleep(6)")

    await shop.place(service, queue)
    async with entered(service):
        await shop.until(lambda: calls and not shop.cluster.depth(queue))
    assert (len(calls), shop.count("done"), shop.cluster.depth("DLQ." + queue)) == (1, 1, 0)


@on("", long=["url", "async-url"])
async def test_stop_ends_the_transaction_of_a_handler_that_hangs(shop):
    service, queue = shop.service(), shop.queue("sales", "max-failures=1")
    release = await hang(shop, service, queue, timeout=2 * PATIENCE)
    await done(service.stop())
    await release()
    assert (shop.count("done"), shop.cluster.depth(queue)) == (0, 1)


@on("url", long=["async-url", "django"])
async def test_it_takes_transactions_while_the_broker_is_down(shop):
    with oncemq.testing.Cluster(1) as cluster:
        cluster.nodes[0].kill()
        service = shop.service(cluster.urls, clean_after=0.001)

        @shop.handle(service, "sales", concurrency=1)
        async def book(db, sale):
            await shop.run(db, "INSERT INTO done VALUES (1)")

        async with entered(service):
            await shop.place(service, "sales")
            health = await done(service.health())
            assert (health.database, health.broker, health.outbox.rows) == (True, False, 1)
            cluster.nodes[0].start()
            await shop.until(lambda: shop.count("done") and not shop.count("oncemq.inbox WHERE consumer <> '#outbox'"))


@on("url async-url django")
async def test_a_transaction_is_checked_before_its_commit(shop):
    shop.own.execute("ALTER TABLE done ADD UNIQUE (n) DEFERRABLE INITIALLY DEFERRED")
    service = shop.service(NO_BROKER)

    async def run(statement):
        async with entered(service.transaction()) as db:
            await shop.run(db, "INSERT INTO done VALUES (1)")
            await done(service.send(db, "sales", 1))
            with contextlib.suppress(Exception):
                await shop.run(db, statement)

    for statement in "SELECT 1/0", "ROLLBACK", "ROLLBACK AND CHAIN":
        with pytest.raises(oncemq.sql.NoTransaction):
            await run(statement)
    with pytest.raises((sqlalchemy.exc.IntegrityError, django.db.IntegrityError)):
        await run("INSERT INTO done VALUES (1)")
    with pytest.raises(TimeoutError):
        async with entered(shop.service(NO_BROKER, timeout=0.1).transaction()) as db:
            await shop.run(db, f"SELECT pg_sleep({PATIENCE})")
    assert shop.count("done") + shop.count("oncemq.outbox") == 0
    await run("SELECT 1")
    assert shop.count("done") + shop.count("oncemq.outbox") == 2


@on("url async-url", long=LONG_WAYS)
async def test_usual_mistakes_with_a_session_are_errors(shop):
    service = shop.service(NO_BROKER)
    with pytest.raises(oncemq.Error, match="call flush instead"):
        async with entered(service.transaction()) as db:
            async with entered(db.begin_nested()):
                await shop.run(db, "INSERT INTO done VALUES (1)")
            await done(db.commit())
    with pytest.raises(sqlalchemy.exc.InvalidRequestError):
        await done(service.send(db, "sales", "after the block"))
    if shop.awaited:
        with pytest.raises(oncemq.Error, match="not awaited"):
            async with service.transaction() as db:
                await shop.run(db, "INSERT INTO done VALUES (1)")
                service.send(db, "sales", 1).close()
    assert shop.count("done") + shop.count("oncemq.outbox") == 0


@on("django", long=["django"])
async def test_send_works_in_the_transaction_of_a_request(shop):
    service, db = shop.service(NO_BROKER), django.db.connections[shop.name]
    with contextlib.suppress(KeyError), django.db.transaction.atomic(shop.name):
        service.send(db, "sales", 1)  # the tables that it creates outlast the rollback
        raise KeyError
    with django.db.transaction.atomic(shop.name):
        with pytest.raises(TypeError, match="atomic block"), service.transaction():
            pass
        service.send(db, "sales", 2)
    assert shop.count("oncemq.outbox") == 1


@on("url", long=["django", "asyncpg"])
async def test_it_never_begins_empty_beside_released_tables(shop):
    async def use(**options):
        await shop.place(shop.service(NO_BROKER, **options), "sales")

    shop.own.execute("CREATE SCHEMA shop")
    oncemq.sql.Inbox("shop", table="shop.seen").create_table(shop.own)
    oncemq.sql.Outbox().create_table(shop.own)
    with pytest.raises(oncemq.Error, match="shop.seen"):
        await use()
    with pytest.raises(oncemq.Error, match="oncemq_outbox"):
        await use(inbox_table="shop.seen")
    await use(inbox_table="shop.seen", outbox_table="oncemq_outbox")
    assert (shop.count("oncemq_outbox"), shop.count("pg_namespace WHERE nspname = 'oncemq'")) == (1, 0)
    await use(inbox_table="oncemq.inbox", outbox_table="oncemq.outbox")
    await use()  # its own tables are in use now


@on("url", long=["url"])
async def test_it_can_leave_its_tables_to_a_migration(shop):
    service = shop.service(NO_BROKER, create_tables=False)
    with pytest.raises(oncemq.Error, match="statements of ddl"):
        service.start()
    assert service.health() == oncemq.sql.Health(False, False, None)
    for statement in service.ddl("postgresql"):
        shop.own.execute(statement)
    await shop.place(service, "sales")
    assert "oncemq_inbox" in service.ddl("sqlite")[0]


@on("engine django", long=["asyncpg"])
async def test_handlers_leave_the_pools_last_connection(shop):
    size, queue = 4 if shop.way == "django" else 3, shop.queue("sales")
    began, go_on = [], threading.Event()

    async def book(db, sale):
        began.append(sale)
        await shop.until(go_on.is_set)

    greedy = shop.service(size=size)
    shop.handle(greedy, queue, concurrency=3)(book)
    with pytest.raises(ValueError, match=f"need {size + 1}"):
        await done(greedy.start())
    service = shop.service(size=size)
    shop.handle(service, queue, timeout=PATIENCE)(book)
    async with entered(service):
        for n in range(9):
            async with entered(service.transaction()) as db:
                await done(service.send(db, queue, n))
        await shop.until(lambda: len(began) >= 2 and shop.cluster.depth(queue) == 9)
        assert len(began) == 2
        go_on.set()


@pytest.mark.parametrize(
    "text, changes",
    {
        "needs a name": {"name": ""},
        "htp": {"urls": "htp://mq"},
        "must be a URL": {"database": sqlalchemy.orm.sessionmaker()},
        "lower-case": {"inbox_table": "Inbox"},
        "positive": {"timeout": -1},
        "finite": {"stop_grace": -1},
        "one of SERIALIZABLE": {"isolation": "AUTOCOMMIT"},
        "name a file": {"database": "sqlite://"},
        "pasword": {"pasword": "secret"},
    }.items(),
)
def test_bad_arguments_are_refused(text, changes):
    arguments = {"name": "shop", "urls": NO_BROKER, "database": "postgres://database.invalid/shop"}
    with pytest.raises((ValueError, TypeError), match=text):
        oncemq.sql.Service(**arguments | changes)


def test_an_address_has_one_handler():
    service = oncemq.sql.Service("shop", NO_BROKER, "postgres://database.invalid/shop")
    service.handle("topic://paid")(print)
    with pytest.raises(ValueError, match="has a handler"):
        service.handle("topic://paid::shop")(print)
    with pytest.raises(ValueError, match="name each"):
        service.handle("topic://refunded")(print)


@on("url", long=["engine"])
async def test_a_forked_child_has_connections_of_its_own(shop):
    service = shop.service(NO_BROKER)

    def note_connection():
        with service.transaction() as db:
            db.execute(sqlalchemy.text("INSERT INTO done VALUES (pg_backend_pid())"))

    note_connection()
    child = multiprocessing.get_context("fork").Process(target=note_connection)
    child.start()
    child.join()
    note_connection()
    assert (shop.count("done"), shop.count("(SELECT DISTINCT n FROM done) AS connections")) == (3, 2)


@on("url", long=["async-url"])
async def test_run_outlasts_a_missing_queue_and_ends_after_its_handler_at_sigterm(shop):
    queue = shop.name + ".sales"
    shop.cluster.run("policy", "set", queue, "auto-create=false")

    def create_the_queue(error):
        if isinstance(error, oncemq.Refused) and not shop.errors:
            shop.errors.append(error)
            shop.cluster.run("queue", "create", queue)

    service = shop.service(on_error=create_the_queue)

    @shop.handle(service, queue, concurrency=1)
    async def book(db, sale):
        os.kill(os.getpid(), signal.SIGTERM)
        await shop.run(db, "INSERT INTO done VALUES (1)")

    await shop.place(service, queue)
    await done(service.run())
    assert (shop.count("done"), len(shop.errors)) == (1, 1)
    assert signal.getsignal(signal.SIGTERM) is signal.SIG_DFL
