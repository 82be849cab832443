"""What follows a rollback or a lost connection, in an inbox's function or in the program's own transaction."""

import asyncio
import contextlib
import dataclasses
from unittest import mock

import oncemq.sql.aio
import pytest
import sqlalchemy.orm
from oncemq import Message, Reject, RetryLater
from oncemq._sections import decode, encode
from oncemq.sql import NoTransaction
from oncemq.sql._watch import Watch
from sqlalchemy.ext.asyncio import async_scoped_session, async_sessionmaker, create_async_engine

ONE = Message(1, id="one")
KILL = "SELECT pg_terminate_backend(pg_backend_pid())"
INSERT = sqlalchemy.text("INSERT INTO done VALUES (1)")


def on(*ways):
    return pytest.mark.parametrize("site", ways, indirect=True)


def received(site, client):
    client.send(site.queue, "1", duplicate_id="d")
    return next(iter(client.browse(site.queue)))


@on("sqlite-session")
@pytest.mark.parametrize("commits", [False, True])
def test_removing_a_scoped_session_does_not_escape_the_inbox(site, commits):
    scoped = sqlalchemy.orm.scoped_session(site.connect)

    def work(db, message):
        if commits:
            scoped.commit()
        scoped.remove()
        scoped.execute(INSERT)
        scoped.commit()

    with contextlib.nullcontext() if commits else pytest.raises(NoTransaction):
        site.inbox.handler(scoped, work)(None, ONE)
    assert site.done() == [1] * commits
    assert not scoped.registry.has()


@on("postgres-session")
def test_nor_does_removing_an_async_one(site):
    async def main():
        engine = create_async_engine(site.engine.url)
        scoped = async_scoped_session(async_sessionmaker(engine), asyncio.current_task)

        async def work(db, message):
            await scoped.remove()
            await scoped.execute(INSERT)
            await scoped.commit()

        with pytest.raises(NoTransaction):
            await oncemq.sql.aio.Inbox("tests").handle(scoped, ONE, work)
        await engine.dispose()

    asyncio.run(main())
    assert site.done() == []


@on("postgres-session", "postgres-dbapi")
@pytest.mark.parametrize(("statement", "outcome"), [("TABLE missing", RetryLater), ("SELECT 1/0", NoTransaction)])
def test_read_after_a_rollback_counts_as_its_cause_does(site, statement, outcome):
    def work(db, message):
        try:
            site.run(db, statement)
        except Exception:
            db.rollback()
            site.run(db, "SELECT 1")

    with pytest.raises(outcome):
        site.inbox.handle(site.db, ONE, work)
    assert site.inbox.handle(site.db, ONE, site.insert)


@on("postgres-session")
@pytest.mark.parametrize("session", [False, True])
def test_sqlalchemy_does_not_escape_by_reconnecting(site, session):
    def work(db, message):
        with contextlib.suppress(Exception):
            site.run(db, KILL)
        db.rollback()
        site.insert(db, message)
        db.commit()

    with pytest.raises(RetryLater):
        site.inbox.handler(site.connect if session else site.engine.connect, work)(None, ONE)
    assert site.done() == []


@on("postgres-django")
def test_nor_does_django(site):
    def work(db, message):
        with contextlib.suppress(Exception):
            site.run(db, KILL)
        db.connect()
        site.insert(db, message)

    with pytest.raises(RetryLater):
        site.inbox.handler(site.connect, work)(None, ONE)
    assert site.done() == []


@on("sqlite-dbapi")
@pytest.mark.parametrize("commits", [False, True])
def test_recorded_message_may_go_back_and_is_never_skipped(site, client, commits):
    received(site, client)
    with client.transaction() as tx:
        message = tx.receive(site.queue, timeout=600)
        assert site.inbox.record(site.db, message)
        tx.send(site.queue, message)
        site.db.commit() if commits else site.db.rollback()
    (back,) = client.browse(site.queue)
    with pytest.raises(Reject, match="sent the message back") if commits else contextlib.nullcontext():
        assert site.inbox.handle(site.db, back, site.insert)
    assert not site.inbox.handle(site.db, message, site.insert)


@on("sqlite-dbapi")
@pytest.mark.parametrize("records", [False, True])
def test_dead_letter_worker_with_its_own_inbox_sends_a_message_back(site, client, records):
    received(site, client)
    with contextlib.suppress(Reject), client.transaction() as tx:
        assert tx.receive(site.queue, timeout=600)
        raise Reject("no")
    log = oncemq.sql.Inbox("log")
    with client.transaction() as tx:
        dead = tx.receive("DLQ." + site.queue, timeout=600)
        if records:
            assert log.record(site.db, dead)
            tx.send(site.queue, dead)
            site.db.commit()
        else:
            assert log.handle(site.db, dead, lambda db, message: tx.send(site.queue, message))
    (back,) = client.browse(site.queue)
    assert back.duplicate_id == "d"
    assert site.inbox.handle(site.db, back, site.insert)


@on("sqlite-dbapi")
def test_routed_message_that_goes_back_to_its_queue_stays_the_same(site, client):
    routed = decode(encode("placed", Message(1, duplicate_id="d")), site.queue, key=bytes(16))
    assert site.inbox.handle(site.db, routed, site.insert)
    client.send(site.queue, routed)
    assert not site.inbox.handle(site.db, *client.browse(site.queue), site.insert)


@on("postgres-dbapi", "sqlite-dbapi")
def test_outbox_tells_a_repeated_transaction_from_a_further_part(site, client):
    whole = received(site, client)

    def add(body):
        site.outbox.add(site.db, "parts", dataclasses.replace(whole, body=body))

    add("a")
    site.db.rollback()
    if site.kind == "sqlite":
        with pytest.raises(Reject):
            add("b")
        return
    add("b")
    site.db.commit()
    site.ask("DELETE FROM oncemq_outbox")
    with pytest.raises(Reject):
        add("c")


@on("sqlite-dbapi")
def test_rows_of_executemany_are_not_examined_one_by_one(site):
    def work(db, message):
        db.executemany("INSERT INTO done VALUES (?)", [[1]] * 100)

    with mock.patch.object(Watch, "before", autospec=True, side_effect=Watch.before) as before:
        assert site.inbox.handle(site.db, ONE, work)
    assert (before.call_count, len(site.done())) == (0, 100)


@on("sqlite-dbapi")
def test_work_past_all_hooks_is_not_repeated_after_a_rollback(site):
    seen = []

    def work(db, message):
        db.set_trace_callback(seen.append)
        db.rollback()
        site.insert(db, message)
        db.commit()

    for _ in range(2):
        with pytest.raises(Reject, match="may be committed"):
            site.inbox.handle(site.db, ONE, work)
    site.db.execute("SELECT 7")
    assert (seen[-1], site.done()) == ("SELECT 7", [1])


@on("postgres-dbapi", "postgres-session")
def test_nor_is_work_that_follows_a_rollback_in_the_same_text(site):
    def work(db, message):
        site.run(db, f"SELECT 1; ROLLBACK; {INSERT}; COMMIT")
        raise RetryLater("not now")

    for _ in range(2):
        with pytest.raises(Reject, match="may be committed"):
            site.inbox.handle(site.db, ONE, work)
    assert site.done() == [1]


@on("postgres-dbapi", "postgres-psycopg2")
def test_transaction_after_a_commit_may_have_its_own_settings(site):
    def work(db, message):
        site.insert(db, message)
        db.commit()
        site.run(db, "SET TRANSACTION ISOLATION LEVEL SERIALIZABLE")
        site.run(db, "SET LOCAL ROLE pg_monitor")
        site.run(db, "SELECT 1")

    assert [site.inbox.handle(site.db, ONE, work) for _ in range(2)] == [True, False]


@on("sqlite-dbapi")
def test_connection_behind_a_pools_proxy_is_refused_after_a_rollback(site):
    def work(db, message):
        db.rollback()
        site.insert(db, message)
        db.commit()

    class Proxy:
        def __getattr__(self, name):
            return getattr(site.db, name)

    with pytest.raises(NoTransaction):
        site.inbox.handle(Proxy(), ONE, work)
    assert site.done() == []


@on("postgres-dbapi")
@pytest.mark.parametrize(
    "comment", ["-- Abort; it stays\n", "/* rollback_it */", "-- End it\n", "/* /* */ ROLLBACK; */", " " * 100]
)
def test_comment_ends_no_transaction(site, comment):
    def work(db, message):
        site.run(db, f"{comment} SELECT 'a;b'; SAVEPOINT a")
        with pytest.raises(Exception, match="division by zero"):
            site.run(db, f"{comment} SELECT 1/0")
        site.run(db, f"ROLLBACK {comment} TO a; {INSERT}")

    assert site.inbox.handle(site.db, ONE, work)
    assert site.done() == [1]


@on("postgres-psycopg2")
def test_nor_does_the_name_of_a_routine(site):
    def work(db, message):
        site.run(db, "SAVEPOINT a")
        with pytest.raises(Exception, match="does not exist"):
            db.cursor().callproc("abort")
        site.run(db, "ROLLBACK TO a")

    assert site.inbox.handle(site.db, ONE, work)


@on("postgres-dbapi")
def test_comment_hides_no_rollback(site):
    with pytest.raises(NoTransaction):
        site.inbox.handle(site.db, ONE, lambda db, _: site.run(db, f"-- undo\nROLLBACK /* to */; {INSERT}; COMMIT"))
    assert site.done() == []


@on("mariadb-dbapi", "mysql-dbapi", "mysql-session")
def test_deadlock_after_a_routine_with_a_temporary_table_is_retried(site, pool):
    table = site.queue
    site.ask(f"CREATE TABLE {table} (id INT PRIMARY KEY)")
    site.ask(f"CREATE PROCEDURE {table}() BEGIN CREATE TEMPORARY TABLE t (n INT); DROP TEMPORARY TABLE t; END")

    def work(db, message):
        site.run(db, f"CALL {table}()")
        site.run(db, f"INSERT INTO {table} VALUES (0)")
        with site.transaction() as rival:  # it writes more, so it wins
            site.run(rival, f"INSERT INTO {table} VALUES " + ", ".join(f"({n})" for n in range(1, 100)))
            waiting = pool.submit(site.run, rival, f"INSERT INTO {table} VALUES (0)")
            try:
                site.run(db, f"INSERT INTO {table} VALUES (1)")
            finally:
                waiting.result()

    with pytest.raises(RetryLater, match="Deadlock"):
        site.inbox.handle(site.db, ONE, work)
    assert site.inbox.handle(site.db, ONE, site.insert)
