"""Which trouble is the database's, and what a relay leaves behind. test/guarantees/database has the failovers."""

import contextlib

import oncemq.sql
import pytest
import sqlalchemy.orm
import sqlalchemy.pool
from oncemq import Message, RetryLater

ONE = Message(1, id="one")
MYSQLS = ("mariadb-dbapi", "mysql-dbapi", "mysql8-dbapi")


def on(*ways):
    return pytest.mark.parametrize("site", ways, indirect=True)


@on("sqlite-dbapi")
@pytest.mark.parametrize("kind", [RuntimeError, KeyError])
def test_exception_of_connect_is_a_mistake_only_until_it_has_worked(site, kind):
    results = iter([kind(), contextlib.closing(site.connect()), kind()])

    def connect():
        if isinstance(result := next(results), Exception):
            raise result
        return result

    handler = site.inbox.handler(connect, site.insert)
    with pytest.raises(TypeError, match=kind.__name__):
        handler(None, ONE)
    handler(None, ONE)
    with pytest.raises(RetryLater):
        handler(None, ONE)


@on("mariadb-dbapi", "mariadb-session", "mariadb-django", "mysql-dbapi")
@pytest.mark.parametrize("excess", [1, 20 << 20])  # the driver reads the server's error, or is still writing
def test_statement_above_max_allowed_packet_counts_a_failure(site, excess):
    value = "x" * (site.ask("SELECT @@max_allowed_packet")[0] + excess)

    def work(db, message):
        if site.api == "session":
            db.execute(sqlalchemy.text("DO :value"), {"value": value})
        else:
            db.cursor().execute("DO %s", [value])

    with pytest.raises(ValueError, match="max_allowed_packet"):
        site.inbox.handler(site.connect, work)(None, ONE)


def relay_one(site, client, pool, connect, rows=1):
    """Run a relay until it has sent and deleted some rows."""
    with site.transaction() as db:
        for _ in range(rows):
            site.outbox.add(db, site.queue, "plums")
    relay = pool.submit(site.outbox.relay, client, connect)
    client.consume(site.queue, lambda tx, message: client.stop())
    relay.result()
    assert site.ask("SELECT count(*) FROM oncemq_outbox") == [0]


@on("sqlite-dbapi")
def test_relay_waits_for_an_engine_that_cannot_connect_at_first(site, client, pool):
    failures = [RuntimeError("no primary is elected yet")]

    def create():
        if failures:
            raise failures.pop()
        return site.connect()

    engine = sqlalchemy.create_engine("sqlite://", creator=create, poolclass=sqlalchemy.pool.NullPool)
    relay_one(site, client, pool, sqlalchemy.orm.sessionmaker(engine))


@on("postgres-dbapi")
@pytest.mark.parametrize("size", [1, 2])
def test_relay_warns_if_it_keeps_the_only_connection_of_a_pool(site, client, pool, caplog, size):
    connections = sqlalchemy.pool.QueuePool(site.connect, pool_size=size, max_overflow=0)
    relay_one(site, client, pool, connections.connect)
    assert caplog.text.count("keeps a pool's connection") == (size == 1)


@on("postgres-session", "mariadb-session", "mysql-session")
def test_relay_leaves_no_setting_on_a_pooled_connection(site, client, pool):
    engine = sqlalchemy.create_engine(site.engine.url, pool_size=1, max_overflow=0)
    query = "SELECT @@wait_timeout, @@innodb_lock_wait_timeout"
    if site.kind == "postgres":
        query = "SELECT name, setting FROM pg_settings ORDER BY name"

    def settings():
        with engine.connect() as connection:
            return connection.exec_driver_sql(query).all()

    before = settings()
    relay_one(site, client, pool, engine.begin)
    assert settings() == before
    engine.dispose()


@on("mariadb-session", "mysql-session", "mariadb-django", "mysql-django")
@pytest.mark.parametrize("fails", [False, True])
def test_service_shortens_the_wait_timeout_only_for_its_transaction(site, fails):
    engine = sqlalchemy.create_engine(site.engine.url, pool_size=1, max_overflow=0)
    service = oncemq.sql.Service("shop", "amqp://broker.invalid", site.db if site.api == "django" else engine)
    note = "INSERT INTO done VALUES (@@wait_timeout)"
    with service.transaction() as db:
        site.run(db, note)
    with contextlib.suppress(KeyError), service.transaction():
        if fails:
            raise KeyError
    with site.transaction() if site.api == "django" else engine.begin() as db:
        site.run(db, note)
    assert site.done() == [35, *site.ask("SELECT @@global.wait_timeout")]
    engine.dispose()


@on(*MYSQLS)
@pytest.mark.parametrize("safe_updates", [False, True])
def test_relay_deletes_a_batch_at_once_and_past_an_uncommitted_row(site, client, pool, safe_updates):
    db = site.connect()
    db.cursor().execute(f"SET sql_safe_updates = {safe_updates:d}")
    with site.transaction() as late:
        site.outbox.add(late, "late", "pears")
        relay_one(site, client, pool, lambda: contextlib.nullcontext(db), rows=200)
    with db, db.cursor() as cursor:
        cursor.execute("SHOW SESSION STATUS LIKE 'Com_delete%'")
        assert safe_updates or sum(int(row["Value"]) for row in cursor) == 1


@on("mariadb-dbapi")
def test_index_on_the_age_is_no_rival_of_the_primary_key_for_the_marker(site, monkeypatch):
    rows = ", ".join(f"('tests', 'old {n}', {n})" for n in range(3000))
    site.ask(f"INSERT INTO oncemq_inbox VALUES {rows}")
    site.ask("ANALYZE TABLE oncemq_inbox")
    query, estimates = site.db.query, []

    def explain(statement, *rest):
        if statement.startswith("UPDATE"):
            forced = statement.replace(" SET ", " FORCE INDEX (oncemq_inbox_age) SET ")
            with site.db.cursor() as cursor:
                cursor.execute("EXPLAIN FORMAT=TRADITIONAL " + forced)
                estimates.append(int(cursor.fetchone()["rows"]))
        return query(statement, *rest)

    monkeypatch.setattr(site.db, "query", explain)
    assert site.inbox.handle(site.db, ONE, site.insert)
    assert min(estimates) > 1000
