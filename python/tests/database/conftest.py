"""Each way to reach each database.

test/guarantees/database starts the servers, and sets $POSTGRES to its URL. The long form also sets $MARIADB, $MYSQL
and $MYSQL8.
"""

import contextlib
import itertools
import os
import sqlite3
import tempfile
from concurrent.futures import ThreadPoolExecutor
from functools import partial

import django.conf
import django.db
import nodes
import oncemq.sql
import psycopg.rows
import psycopg2
import pymysql
import pytest
import sqlalchemy.orm
from oncemq import _channel
from oncemq.testing import Cluster

_channel.SILENCE = 120  # a silent node is only slow, and a failover would end a test's transaction
directory = tempfile.TemporaryDirectory()
SQLITE = directory.name + "/db"
POSTGRES = sqlalchemy.make_url(os.environ["POSTGRES"]).set(drivername="postgresql+psycopg")
MYSQLS = {
    kind: sqlalchemy.make_url(os.environ.get(kind.upper(), "mysql+pymysql:///absent"))
    for kind in ("mariadb", "mysql", "mysql8")
}
ENGINES = {
    "postgres": sqlalchemy.create_engine(POSTGRES),
    **{kind: sqlalchemy.create_engine(url) for kind, url in MYSQLS.items()},
    "sqlite": sqlalchemy.create_engine("sqlite:///" + SQLITE, connect_args={"timeout": 60}),
}
pymysql.install_as_MySQLdb()
django.conf.settings.configure(
    DATABASES={
        "default": {},
        "sqlite": {"ENGINE": "django.db.backends.sqlite3", "NAME": SQLITE, "OPTIONS": {"timeout": 60}},
        **{
            kind: {"ENGINE": "django.db.backends.mysql", "NAME": url.database, "OPTIONS": dict(url.query)}
            for kind, url in MYSQLS.items()
        },
        "postgres": {
            "ENGINE": "django.db.backends.postgresql",
            "NAME": POSTGRES.database,
            "OPTIONS": {"conninfo": os.environ["POSTGRES"]},
        },
    }
)
django.setup()


def with_psycopg2(autocommit):
    connection = psycopg2.connect(os.environ["POSTGRES"])
    connection.autocommit = autocommit
    return connection


def with_pymysql(kind, **options):
    return pymysql.connect(database=MYSQLS[kind].database, **MYSQLS[kind].query, **options)


WAYS = {
    "postgres-dbapi": lambda: psycopg.connect(os.environ["POSTGRES"], row_factory=psycopg.rows.dict_row),
    "postgres-psycopg2": lambda: with_psycopg2(False),
    "postgres-autocommit": lambda: with_psycopg2(True),
    **{f"{kind}-dbapi": partial(with_pymysql, kind, cursorclass=pymysql.cursors.DictCursor) for kind in MYSQLS},
    **{f"{kind}-autocommit": partial(with_pymysql, kind, autocommit=True) for kind in MYSQLS},
    "sqlite-dbapi": lambda: sqlite3.connect(SQLITE, timeout=60),
    "sqlite-autocommit": lambda: sqlite3.connect(SQLITE, timeout=60, isolation_level=None),
    **{f"{kind}-session": sqlalchemy.orm.sessionmaker(engine) for kind, engine in ENGINES.items()},
    **{f"{kind}-django": lambda kind=kind: django.db.connections[kind] for kind in ENGINES},
}
# The fast form has each kind of interface once. A test that names its own ways gets those.
FAST_WAYS = ["postgres-dbapi", "postgres-django", "sqlite-session"]
numbers = itertools.count()


class Site:
    """An inbox, an outbox and the table done, all empty. That table has no key, so repeated work shows."""

    def __init__(self, way):
        self.kind, self.api = way.split("-")
        self.connect = WAYS[way]
        self.engine = ENGINES[self.kind]
        self.queue = f"q{next(numbers)}"
        self.db = self.connect()
        self.inbox = oncemq.sql.Inbox("tests")
        self.outbox = oncemq.sql.Outbox()
        self.inbox.create_table(self.db)
        self.outbox.create_table(self.db)
        for table in ("done", "oncemq_inbox", "oncemq_outbox"):
            self.ask(f"DELETE FROM {table}")

    def ask(self, statement):
        """Commit a statement on another connection, and return its first column."""
        with self.engine.begin() as connection:
            result = connection.exec_driver_sql(statement)
            return result.scalars().all() if result.returns_rows else None

    def run(self, db, statement):
        if self.api == "session":
            db.execute(sqlalchemy.text(statement))
        else:
            db.cursor().execute(statement)

    def insert(self, db, message):
        self.run(db, f"INSERT INTO done VALUES ({message.body})")

    def done(self):
        return self.ask("SELECT n FROM done ORDER BY n")

    @contextlib.contextmanager
    def transaction(self):
        """A transaction as an application would write it."""
        if self.api == "django":
            with django.db.transaction.atomic(self.kind):
                yield self.db
            return
        with contextlib.closing(self.connect()) as db:
            if self.api == "autocommit":
                self.run(db, "BEGIN")
            yield db
            self.run(db, "COMMIT") if self.api == "autocommit" else db.commit()


@pytest.fixture(scope="session")
def cluster():
    with contextlib.closing(sqlite3.connect(SQLITE)) as db, Cluster(1) as started:
        db.executescript("PRAGMA journal_mode = wal; CREATE TABLE done (n INT)")
        yield started


@pytest.fixture(params=WAYS if nodes.LONG else FAST_WAYS)
def site(request, cluster):
    kind = request.param.partition("-")[0]
    if kind in MYSQLS and kind.upper() not in os.environ:
        pytest.skip("only the long form starts MariaDB and MySQL")
    site = Site(request.param)
    yield site
    site.db.close()


@pytest.fixture
def pool():
    with ThreadPoolExecutor() as pool:
        yield pool


@pytest.fixture
def client(cluster, pool):
    """It closes before the pool, and so stops what runs there."""
    with oncemq.connect(cluster.urls) as client:
        yield client
