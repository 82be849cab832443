"""The inbox's own calls. The table in test/guarantees/database has what handlers do."""

import ast
import asyncio
import contextlib
import dataclasses
import os
import pickle
import sqlite3
from datetime import UTC, datetime, timedelta
from unittest import mock

import asyncpg
import oncemq.sql.aio
import psycopg.rows
import psycopg2.extras
import pytest
import sqlalchemy.orm
from oncemq import Message, Reject, RetryAfter, RetryLater
from oncemq._sections import decode, encode
from oncemq.sql import NoTransaction
from oncemq.sql._watch import Watch
from sqlalchemy.ext.asyncio import AsyncSession, create_async_engine

ONE = Message(1, id="one")
URL = os.environ["POSTGRES"]
on_postgres = pytest.mark.parametrize("site", ["postgres-dbapi"], indirect=True)


@on_postgres
def test_mistake_in_connect_ends_the_worker_with_its_cause_and_counts_no_failure(site, client):
    client.send(site.queue, "1")
    for connect, cause in [
        (lambda: os.environ["NO_SUCH_URL"], KeyError),
        (lambda: psycopg.connect("nonsense"), psycopg.ProgrammingError),
        (lambda: site.engine, TypeError),
        (lambda: asyncpg.connect(URL), TypeError),
    ]:
        with pytest.raises(TypeError) as caught:
            client.consume(site.queue, site.inbox.handler(connect, site.insert))
        assert isinstance(caught.value.__cause__, cause)
    assert [message.delivery_count for message in client.browse(site.queue)] == [0]


@on_postgres
def test_retry_after_passes_through(site):
    def work(db, message):
        raise RetryAfter(60) from psycopg.OperationalError()

    with pytest.raises(RetryAfter):
        site.inbox.handle(site.db, ONE, work)


@on_postgres
def test_database_that_is_down_is_no_mistake(site, tmp_path):
    with pytest.raises(RetryLater, match="cannot connect"):
        site.inbox.handler(lambda: psycopg.connect(host=tmp_path), site.insert)(None, ONE)


@on_postgres
def test_with_block_closes_the_callers_connection_only_after_the_inbox_has_finished(site):
    def work(db, message):
        with db:
            site.insert(db, message)

    db = site.connect()
    assert site.inbox.handle(db, ONE, work)
    assert db.closed
    with pytest.raises(TypeError, match="was closed"):
        site.inbox.handle(db, ONE, work)
    assert not site.inbox.handle(site.db, ONE, work)


@pytest.mark.parametrize("site", ["sqlite-session"], indirect=True)
def test_scoped_session_is_a_session(site):
    db = sqlalchemy.orm.scoped_session(site.connect)
    assert [site.inbox.handle(db, ONE, site.insert) for _ in range(2)] == [True, False]
    assert site.done() == [1]


@on_postgres
def test_record_keeps_queues_apart_until_its_rows_are_cleaned(site, client):
    for queue in (site.queue, site.queue + ".other"):
        client.send(queue, "1", duplicate_id="d")
        with site.transaction() as db:
            assert [site.inbox.record(db, *client.browse(queue)) for _ in range(2)] == [True, False]
    assert site.inbox.clean(site.db, datetime.now(UTC) + timedelta(days=1)) == 1
    assert site.ask("SELECT id FROM oncemq_inbox") == []


@on_postgres
@pytest.mark.parametrize("library", ["psycopg", "asyncpg", "sqlalchemy"])
def test_async_inbox_has_all_calls(site, library):
    async def connect():
        if library == "sqlalchemy":
            return AsyncSession(create_async_engine(site.engine.url))
        return await (psycopg.AsyncConnection if library == "psycopg" else asyncpg).connect(URL)

    async def work(db, message):
        pass

    async def main():
        inbox = oncemq.sql.aio.Inbox("c", table="async_" + library)
        db = await connect()
        await inbox.create_table(db)
        assert [await inbox.handle(db, ONE, work) for _ in range(2)] == [True, False]
        async with db.begin() if library == "sqlalchemy" else db.transaction():
            assert [await inbox.record(db, Message(id=id)) for id in ("one", "two")] == [False, True]
        assert await inbox.clean(db, datetime.now(UTC) + timedelta(days=1)) == 2
        with pytest.raises(TypeError, match="nothing to await"):
            await inbox.handle(db, ONE, lambda db, message: None)
        with pytest.raises(TypeError, match="would block"):
            await inbox.handle(site.db, ONE, work)
        await db.close()

    asyncio.run(main())


@on_postgres
def test_cancelled_work_is_tried_again(site):
    async def work(db, message):
        await db.execute("INSERT INTO done VALUES (1)")
        asyncio.current_task().cancel()
        await asyncio.Event().wait()

    async def main():
        await oncemq.sql.aio.Inbox("tests").handler(lambda: psycopg.AsyncConnection.connect(URL), work)(None, ONE)

    with pytest.raises(asyncio.CancelledError):
        asyncio.run(main())
    assert site.inbox.handle(site.db, ONE, site.insert)
    assert site.done() == [1]


@pytest.mark.parametrize("site", ["postgres-dbapi", "postgres-psycopg2", "sqlite-dbapi"], indirect=True)
def test_connection_can_write_again_after_a_refusal(site):
    def work(db, message):
        db.rollback()
        site.insert(db, message)

    with pytest.raises(NoTransaction, match="after a rollback"):
        site.inbox.handle(site.db, ONE, work)
    site.insert(site.db, Message(2))
    site.db.commit()
    assert site.done() == [2]


@pytest.mark.parametrize("site", ["sqlite-dbapi"], indirect=True)
def test_trace_callback_of_the_application_stays(site):
    seen = []
    site.db.set_trace_callback(seen.append)
    site.inbox.handle(site.db, ONE, site.insert)
    site.db.execute("SELECT 7")
    assert {"INSERT INTO done VALUES (1)", "SELECT 7"} <= set(seen)


@on_postgres
def test_time_out_of_asyncpg_counts_no_failure_but_the_programs_own_does(site):
    async def with_drivers_limit(db, message):
        await db.execute("SELECT pg_sleep(2)", timeout=0.05)

    async def with_own_limit(db, message):
        await asyncio.wait_for(asyncio.Event().wait(), 0)

    for work, error in ((with_drivers_limit, RetryLater), (with_own_limit, TimeoutError)):
        with pytest.raises(error):
            asyncio.run(oncemq.sql.aio.Inbox("tests").handler(lambda: asyncpg.connect(URL), work)(None, ONE))


@on_postgres
def test_prepared_statement_of_asyncpg_is_refused_after_a_rollback(site):
    async def work(db, message):
        insert = await db.prepare("INSERT INTO done VALUES (1)")
        await db.execute("ROLLBACK")
        await insert.fetch()

    with pytest.raises(NoTransaction):
        asyncio.run(oncemq.sql.aio.Inbox("tests").handler(lambda: asyncpg.connect(URL), work)(None, ONE))
    assert site.done() == []


@pytest.mark.parametrize("site", ["sqlite-dbapi"], indirect=True)
def test_further_part_in_an_outbox_is_refused_without_an_inbox(site, client):
    client.send(site.queue, "1", duplicate_id="d")
    (whole,) = client.browse(site.queue)
    site.outbox.add(site.db, "parts", whole)
    with pytest.raises(Reject, match="duplicate_id of its own"):
        site.outbox.add(site.db, "parts", dataclasses.replace(whole, body="2"))


@pytest.mark.parametrize("site", ["sqlite-dbapi"], indirect=True)
def test_parts_with_only_a_message_id_are_all_stored_and_none_is_skipped(site, client):
    client.send(site.queue, Message(0, id="whole"))
    (whole,) = client.browse(site.queue)
    parts = site.queue + ".parts"
    with client.transaction() as tx:
        for body in (1, 2):
            tx.send(parts, dataclasses.replace(whole, body=body))
    client.send(parts, whole)
    *together, loose = client.browse(parts)
    assert [site.inbox.handle(site.db, part, site.insert) for part in together] == [True, True]
    with pytest.raises(Reject, match="shares its ID"):
        site.inbox.handle(site.db, loose, site.insert)


@pytest.mark.parametrize("site", ["sqlite-dbapi"], indirect=True)
def test_bare_id_does_not_stand_for_a_subscription_named_like_its_topic(site):
    site.inbox.handle(site.db, ONE, site.insert)
    message = decode(encode("news", ONE), "news::news", key=bytes(16))
    with pytest.raises(Reject, match="earlier release"):
        site.inbox.handle(site.db, message, site.insert)


@pytest.mark.parametrize("site", ["postgres-psycopg2"], indirect=True)
def test_cursor_from_before_the_work_is_refused_after_a_rollback(site):
    cursor = site.db.cursor(cursor_factory=psycopg2.extras.DictCursor)
    cursor.execute("SELECT 1")

    def work(db, message):
        db.rollback()
        cursor.execute("INSERT INTO done VALUES (1)")
        db.commit()

    with pytest.raises(NoTransaction):
        site.inbox.handle(site.db, ONE, work)
    assert site.done() == []


@pytest.mark.parametrize("site", ["postgres-session", "sqlite-session", "mariadb-session"], indirect=True)
def test_drivers_connection_inside_a_session_is_refused_after_a_rollback(site):
    def work(db, message):
        raw = db.connection().connection
        raw.rollback()
        raw.cursor().execute("INSERT INTO done VALUES (1)")
        raw.commit()

    with pytest.raises(NoTransaction):
        site.inbox.handle(site.db, ONE, work)
    assert site.done() == []


@pytest.mark.parametrize("site", ["sqlite-dbapi", "sqlite-autocommit"], indirect=True)
def test_write_after_a_commit_does_not_lose_against_another_writer(site):
    rival = sqlite3.connect(site.engine.url.database, timeout=0, isolation_level=None)
    check = Watch._ask

    async def check_and_write(*arguments, **options):
        await check(*arguments, **options)
        with contextlib.suppress(sqlite3.OperationalError):  # the database is locked
            rival.execute("INSERT INTO done VALUES (0)")

    def work(db, message):
        db.commit()
        site.insert(db, message)

    with contextlib.closing(rival), mock.patch.object(Watch, "_ask", check_and_write):
        assert site.inbox.handle(site.db, ONE, work)
    assert 1 in site.done()


@on_postgres
def test_pipeline_may_follow_a_commit(site):
    def work(db, message):
        db.commit()
        db.cursor().executemany("INSERT INTO done VALUES (%s)", [[1], [2]])

    assert site.inbox.handle(site.db, ONE, work)
    assert site.done() == [1, 2]


@on_postgres
@pytest.mark.parametrize("factory", [psycopg.rows.scalar_row, psycopg.rows.class_row(Message)])
def test_row_factory_applies_only_to_the_programs_statements(site, factory):
    site.db.row_factory = factory
    assert [site.inbox.handle(site.db, ONE, site.insert) for _ in range(2)] == [True, False]
    assert site.db.row_factory is factory


@pytest.mark.parametrize("site", ["postgres-dbapi", "postgres-psycopg2", "postgres-session"], indirect=True)
def test_id_and_name_may_have_any_characters(site):
    text = "ü😀 '\\ %s ? :p0 $1 {table}; --\n"
    inbox = oncemq.sql.Inbox(text)
    assert [inbox.handle(site.db, Message(1, id=text), site.insert) for _ in range(2)] == [True, False]
    assert site.ask("SELECT consumer || id FROM oncemq_inbox") == [text * 2]


@on_postgres
def test_connection_may_prepare_every_statement(site):
    site.db.prepare_threshold = 0
    assert [site.inbox.handle(site.db, ONE, site.insert) for _ in range(2)] == [True, False]


@pytest.mark.parametrize("site", ["sqlite-dbapi"], indirect=True)
def test_message_stays_plain_data_during_an_attempt(site, client):
    def work(db, message):
        tx.send(site.queue + ".out", message)
        assert pickle.dumps(message) == before
        assert Message(**ast.literal_eval(repr(vars(message)))) == message

    client.send(site.queue, "1", duplicate_id="d")
    with client.transaction() as tx:
        message = tx.receive(site.queue, timeout=600)
        before = pickle.dumps(message)
        assert site.inbox.handle(site.db, message, work)


@pytest.mark.parametrize("site", ["sqlite-dbapi"], indirect=True)
@pytest.mark.parametrize("answers", [False, True])
def test_lost_send_makes_a_dead_letter_unless_the_handler_answers_the_repeat(site, client, answers):
    def handle(tx, message):
        if site.inbox.handle(site.db, message, lambda *_: tx.send(out, "booked")):
            raise RetryLater("the commit fails")
        client.stop()
        if answers:
            tx.send(out, "booked earlier")

    out = site.queue + ".out"
    client.send(site.queue, "1")
    client.consume(site.queue, handle)
    with client.transaction() as tx:
        message = tx.receive(out if answers else "DLQ." + site.queue, timeout=60)
    assert message.body == ("booked earlier" if answers else "1")


@on_postgres
def test_send_that_may_depend_on_the_result_is_warned_of_once(site, client, caplog):
    with contextlib.closing(site.connect()) as db:
        for number, (late, warnings) in enumerate([(False, 0), (True, 1), (True, 1)]):
            client.send(site.queue, Message(number))
            with client.transaction() as tx:
                message = tx.receive(site.queue)
                tx.send(site.queue + ".out", "early")
                if site.inbox.handle(db, message, site.insert) and late:
                    tx.send(site.queue + ".out", "late")
            assert caplog.text.count("it must also send") == warnings


@on_postgres
def test_cursors_may_default_to_binary_results(site):
    class Binary(psycopg.Cursor):
        def __init__(self, *arguments, **options):
            super().__init__(*arguments, **options)
            self.format = psycopg.pq.Format.BINARY

    site.db.cursor_factory = Binary
    assert [site.inbox.handle(site.db, ONE, site.insert) for _ in range(2)] == [True, False]


@on_postgres
@pytest.mark.parametrize("prepare_threshold", [0, None])
def test_key_may_have_a_tenant_column(site, client, prepare_threshold):
    inbox = oncemq.sql.Inbox("tests", table=site.queue)
    inbox.create_table(site.db)
    assert inbox.handle(site.db, ONE, site.insert)  # the same inbox may also meet the usual key
    site.ask(f"DROP TABLE {site.queue}")
    site.ask(f"""CREATE TABLE {site.queue} (
        tenant text DEFAULT current_user, LIKE oncemq_inbox, PRIMARY KEY (tenant, consumer, id))""")
    site.db.prepare_threshold = prepare_threshold
    client.send(site.queue, "1")
    with client.transaction() as tx:
        message = tx.receive(site.queue, timeout=600)
        with pytest.raises(NoTransaction):
            inbox.handle(site.db, message, lambda db, message: db.rollback())
        assert [inbox.handle(site.db, message, lambda *_: tx.send("ship", "it")) for _ in range(2)] == [True, False]
    assert site.ask(f"SELECT count(*) FROM {site.queue} WHERE starts_with(id, 'sent.')") == [2]


@on_postgres
def test_queues_that_share_an_inbox_do_not_share_their_ids(site, client):
    for queue in [site.queue, site.queue + ".other"]:
        client.send(queue, "1", duplicate_id=site.queue)
        with client.transaction() as tx:
            assert site.inbox.handle(site.db, tx.receive(queue, timeout=600), lambda *_: None) is True
