"""The inbox and the outbox."""

import asyncio
import contextlib
import sqlite3
from datetime import UTC, datetime, timedelta
from unittest import mock

import django.db
import nodes
import oncemq.sql
import pytest
import sqlalchemy.orm
from oncemq import Error, Message, Reject, RetryLater
from oncemq.sql import Inbox, NoTransaction, Outbox
from oncemq.sql._relay_rows import settle
from sqlalchemy.ext.asyncio import AsyncSession, create_async_engine

WAIT = 60
ONE = Message(1, id="one")


def on(kinds="postgres mariadb mysql mysql8 sqlite", apis="dbapi"):
    ways = [f"{kind}-{api}" for kind in kinds.split() for api in apis.split()]
    return pytest.mark.parametrize("site", ways, indirect=True)


def take(client, queue, count):
    with client.transaction() as tx:
        return [tx.receive(queue, timeout=WAIT) for _ in range(count)]


def bodies(messages):
    return [message.body for message in messages]


@on("sqlite")
def test_skipping_a_first_delivery_is_a_warning(site, caplog):
    again = Message(1, id="one")
    again.redelivered = True
    site.inbox.handle(site.db, ONE, site.insert)
    site.inbox.handle(site.db, again, site.insert)
    assert caplog.messages == []
    site.inbox.handle(site.db, ONE, site.insert)
    with site.transaction() as db:
        site.inbox.record(db, ONE)
    assert caplog.text.count("sent twice") == 2


@on(apis="dbapi session")
def test_similar_ids_differ_until_they_are_cleaned(site):
    ids = ["a", "A", "a ", "a\0", "ü%s?:p0", "x" * 300, "x" * 300 + "y", b"a", 0]
    with site.transaction() as db:
        assert [site.inbox.record(db, Message(id=id)) for id in ids * 2] == [True] * 9 + [False] * 9
        assert Inbox("other").record(db, Message(id="a"))
    assert site.inbox.clean(site.db, datetime.now(UTC) - timedelta(days=1)) == 0
    assert site.inbox.clean(site.db, datetime.now(UTC) + timedelta(days=1)) == 9


@on("postgres mariadb mysql")
def test_workers_may_create_a_table_of_a_schema_at_the_same_time(site, pool):
    def create(worker):
        with site.engine.begin() as connection:
            inbox.create_table(connection)

    inbox = Inbox("c", table=("public" if site.kind == "postgres" else site.engine.url.database) + ".other")
    list(pool.map(create, range(4)))
    assert inbox.handle(site.db, ONE, site.insert)


@on("postgres", "session")
def test_async_session_commits_its_objects_through_run_sync(site):
    class Done(sqlalchemy.orm.declarative_base()):
        __tablename__ = "done"
        n = sqlalchemy.Column(sqlalchemy.Integer, primary_key=True)

    async def main():
        async with AsyncSession(create_async_engine(site.engine.url, poolclass=sqlalchemy.NullPool)) as session:
            with pytest.raises(TypeError, match="run_sync"):
                site.outbox.add(session, site.queue, "x")
            for _ in range(2):
                await session.run_sync(site.inbox.handle, ONE, lambda db, message: db.add(Done(n=message.body)))

    asyncio.run(main())
    assert site.done() == [1]


@on("sqlite")
def test_mistakes_are_named(site):
    async def lazy(db, message):
        pass

    for kind, text, call in [
        (Reject, "neither", lambda: site.inbox.handle(site.db, Message(1), site.insert)),
        (RetryLater, "no such table", lambda: Inbox("c", table="missing").handle(site.db, ONE, site.insert)),
        (TypeError, "async", lambda: site.inbox.handler(site.connect, lazy)),
        (TypeError, "async", lambda: site.inbox.handle(site.db, ONE, lazy)),
        (TypeError, "a function that returns", lambda: site.inbox.handler(site.db, site.insert)),
        (TypeError, "Engine", lambda: site.outbox.add(site.engine, "q", "x")),
        (ValueError, "before it is due", lambda: site.outbox.add(site.db, "q", Message("x", ttl=1, delay=2))),
        (ValueError, "lower-case", lambda: Outbox(table="a b")),
    ]:
        with pytest.raises(kind, match=text):
            call()
    assert site.ask("SELECT id FROM oncemq_inbox") == []


@on("postgres", "django")
def test_inbox_refuses_an_atomic_block_whose_commit_would_come_later(site):
    with site.transaction() as db, pytest.raises(TypeError, match="atomic block"):
        site.inbox.handle(db, ONE, site.insert)


@on(apis="autocommit")
def test_inbox_commits_a_transaction_that_the_driver_does_not_know(site):
    site.run(site.db, "BEGIN")
    site.inbox.handle(site.db, ONE, site.insert)
    assert site.done() == [1]


@on(apis="autocommit django")
def test_outside_a_transaction_nothing_is_stored(site):
    site.inbox.handle(site.db, Message(2, id="two"), site.insert)  # must leave the mode as it was
    with pytest.raises(NoTransaction):
        site.outbox.add(site.db, site.queue, "x")
    with pytest.raises(NoTransaction):
        site.inbox.record(site.db, ONE)


def test_committed_messages_arrive_in_order_and_once_although_the_relay_repeats_them(site, client, cluster, pool):
    async def delete_at_the_second_attempt(*arguments):
        await attempts.pop()(*arguments)
        client.stop()

    with pytest.raises(KeyError), site.transaction() as db:
        site.outbox.add(db, site.queue, "never")
        raise KeyError
    sent = [bytes(range(256)) * n for n in (1, 2, 30)]
    with site.transaction() as db:
        for body in sent:
            site.outbox.add(db, site.queue, Message(body, group_id="g"))
    if site.api == "session":
        cluster.run("policy", "set", site.queue, "on-duplicate=reject")
    attempts = [settle, mock.Mock(side_effect=OSError("lost"))]
    with mock.patch("oncemq.sql._relay.settle", delete_at_the_second_attempt):
        pool.submit(site.outbox.relay, client, site.connect).result(WAIT)
    assert bodies(client.browse(site.queue)) == sent
    assert site.ask("SELECT seq FROM oncemq_outbox") == []


@on("sqlite")
def test_mistake_in_connect_ends_the_relay(site, client):
    with pytest.raises(TypeError, match="KeyError"):
        site.outbox.relay(client, lambda: {}["url"])


@on()
def test_printed_ddl_makes_tables_that_work(site, client, pool):
    inbox, outbox = Inbox("c", table="printed_in"), Outbox(table="printed_out")
    database = {"postgres": "postgresql", "mysql8": "mysql"}.get(site.kind, site.kind)
    for statement in inbox.ddl(database) + outbox.ddl(database):
        site.ask(statement)
    assert inbox.handle(site.db, ONE, lambda db, _: outbox.add(db, site.queue, Message("x", group_id="g")))
    with site.transaction() as db:
        assert outbox.status(db).rows == 1
    pool.submit(outbox.relay, client, site.connect)
    assert bodies(take(client, site.queue, 1)) == ["x"]


@pytest.mark.parametrize("accept_crash_loss, level", [(False, 3), (True, 0)])
@pytest.mark.parametrize("way", ["inbox", "service", "service with a listener that begins", "django"])
def test_own_transaction_on_sqlite_waits_for_the_disk(way, accept_crash_loss, level, tmp_path):
    engine, options = sqlalchemy.create_engine(f"sqlite:///{tmp_path}/db"), {"accept_crash_loss": accept_crash_loss}
    sqlalchemy.event.listen(engine, "connect", lambda driver, _: driver.execute("PRAGMA synchronous = OFF"))
    if way.endswith("begins"):
        sqlalchemy.event.listen(engine, "begin", lambda db: db.exec_driver_sql("BEGIN"))
    levels = []
    if way == "inbox":
        with engine.connect() as db:
            inbox = Inbox("c", **options)
            inbox.create_table(db)
            inbox.handle(db, ONE, lambda db, _: levels.append(db.exec_driver_sql("PRAGMA synchronous").scalar()))
    elif way == "django":
        with contextlib.closing(django.db.connections["sqlite"]) as connection:
            connection.cursor().execute("PRAGMA synchronous = OFF")
            with oncemq.sql.Service("shop", "amqp://broker.invalid", connection, **options).transaction() as db:
                levels += db.cursor().execute("PRAGMA synchronous").fetchone()
    else:
        with oncemq.sql.Service("shop", "amqp://broker.invalid", engine, **options).transaction() as db:
            levels.append(db.scalar(sqlalchemy.text("PRAGMA synchronous")))
    assert levels == [level]


def test_callers_transaction_on_sqlite_is_checked_on_each_connection(tmp_path):
    safe, unsafe = sqlite3.connect(tmp_path / "db"), sqlite3.connect(tmp_path / "db")
    unsafe.execute("PRAGMA synchronous = OFF")
    inbox, outbox = Inbox("c"), Outbox()
    for each in inbox, outbox:
        each.create_table(unsafe)
    for call in lambda db: outbox.add(db, "receipts", "paid"), lambda db: inbox.record(db, ONE):
        with safe:
            call(safe)
        with pytest.raises(TypeError, match="PRAGMA synchronous = EXTRA.*accept_crash_loss"):
            call(unsafe)
    Outbox(accept_crash_loss=True).add(unsafe, "receipts", "paid")
    assert outbox.status(unsafe).rows == 2


def test_check_of_sqlite_takes_no_lock_and_allows_a_database_in_memory(tmp_path):
    class Overtaken(sqlite3.Cursor):
        def execute(self, statement, *arguments):
            if statement.startswith("INSERT"):
                other.execute("CREATE TABLE later (n)")
            return super().execute(statement, *arguments)

    class Connection(sqlite3.Connection):
        def cursor(self):
            return super().cursor(Overtaken)

    other = sqlite3.connect(tmp_path / "db", timeout=0)
    Outbox().create_table(other)
    db = sqlite3.connect(tmp_path / "db", factory=Connection)
    db.execute("BEGIN")
    Outbox().add(db, "receipts", "paid")
    db.commit()
    assert Outbox().status(other).rows == 1

    in_memory = sqlite3.connect(":memory:")
    in_memory.execute("PRAGMA synchronous = OFF")
    Outbox().create_table(in_memory)


@on("postgres mariadb sqlite")
def test_workers_may_upgrade_an_outbox_at_the_same_time(site, pool):
    def upgrade(worker):
        with site.engine.begin() as connection:
            outbox.create_table(connection)

    name = {"postgres": "public", "sqlite": "main"}.get(site.kind, site.engine.url.database) + ".old"
    site.ask(f"CREATE TABLE {name} (seq BIGINT PRIMARY KEY, order_key BIGINT, message TEXT)")
    site.ask(f"INSERT INTO {name} VALUES (1, 1, '')")
    outbox = Outbox(table=name)
    with pytest.raises(Error, match="create_table"), site.transaction() as db:
        outbox.status(db)
    list(pool.map(upgrade, range(4)))
    with site.transaction() as db:
        assert outbox.status(db).rows == 1

@on("sqlite")
def test_message_that_goes_back_through_the_outbox_is_handled_again(site, client, pool):
    client.send(site.queue, "1", duplicate_id="d")
    pool.submit(site.outbox.relay, client, site.connect)
    site.inbox.handle(site.db, *take(client, site.queue, 1), lambda db, m: site.outbox.add(db, site.queue, m))
    assert site.inbox.handle(site.db, *take(client, site.queue, 1), site.insert)


@on("postgres")
def test_many_groups_take_a_bounded_number_of_locks(site):
    with site.transaction() as db:
        for number in range(3100):
            site.outbox.add(db, site.queue, Message(group_id=str(number)))
        own = f"locktype = 'advisory' AND pid = {db.info.backend_pid}"
        assert 500 < site.ask(f"SELECT count(*) FROM pg_locks WHERE {own}")[0] <= 3003  # others may use the table too


@on("postgres")
def test_many_sends_check_the_lock_table_as_often_as_single_ones(site):
    with site.transaction() as db, mock.patch("oncemq.sql._locks._MUST_ESCALATE", "SELECT CAST(? AS bigint)"):
        for start, end in (0, 499), (499, 2000), (2000, 2001):
            site.outbox.add_all(db, [(site.queue, Message(group_id=str(n))) for n in range(start, end)])
        own = f"locktype = 'advisory' AND pid = {db.info.backend_pid}"
        assert site.ask(f"SELECT count(*) FROM pg_locks WHERE {own}") == [500 + 2]  # that for all groups has two modes


@on(apis="dbapi session django" if nodes.LONG else "dbapi")
def test_many_sends_are_stored_in_order_or_not_at_all(site, client, pool):
    sent = [Message(str(n), group_id=f"g{n % 700}" if n % 3 else None) for n in range(1100)]
    sent[500:500] = [Message(bytes([n]) * (3 << 20)) for n in range(3)]
    with site.transaction() as db:
        for last, error in ((site.queue, Message(priority=10)), ValueError), ("ab", TypeError):
            with pytest.raises(error):
                site.outbox.add_all(db, [*((site.queue, each) for each in sent[:3]), last])
        site.outbox.add_all(db, [])
        site.outbox.add_all(db, ((site.queue, each) for each in sent))
    assert site.ask("SELECT count(*) FROM oncemq_outbox") == [len(sent)]
    pool.submit(site.outbox.relay, client, site.connect)
    received = []
    with client.transaction() as tx:
        while len(received) < len(sent):
            received += tx.receive_batch(site.queue, len(sent), timeout=WAIT) or pytest.fail("a message is missing")
    assert bodies(received) == bodies(sent)


@on("postgres")
def test_many_sends_to_the_same_groups_do_not_deadlock(site, pool):
    def send(groups):
        with site.transaction() as db:
            site.outbox.add_all(db, [(site.queue, Message(group_id=each)) for each in groups])

    waiting = "SELECT 1 FROM pg_stat_activity WHERE datname = current_database() AND wait_event = 'advisory'"
    with site.transaction() as db:
        site.outbox.add(db, site.queue, Message(group_id="b"))
        jobs = [pool.submit(send, groups) for groups in ("abc", "cba")]
        while len(site.ask(waiting)) < 2:
            assert not any(each.done() for each in jobs)
    assert [each.result(WAIT) for each in jobs] == [None, None]


@on("mariadb")
def test_mariadb_refuses_a_large_message_and_a_table_without_transactions(site):
    site.ask("CREATE TABLE weak (n INT) ENGINE=MyISAM")
    with site.transaction() as db:
        with pytest.raises(ValueError, match="max_allowed_packet"):
            site.outbox.add(db, site.queue, bytes(8 << 20))
        with pytest.raises(RetryLater, match="InnoDB"):
            Outbox(table="weak").add(db, site.queue, Message(group_id="g"))
        site.outbox.add(db, site.queue, bytes((8 << 20) - 1024))
    assert len(site.ask("SELECT seq FROM oncemq_outbox")) == 1
