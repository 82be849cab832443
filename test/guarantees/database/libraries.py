"""Each way in which driver.py reaches a database. A pool has two connections, so a leak stops its workers.

For a failover, pools have their default settings instead.
"""

import contextlib
import functools
import os
import sqlite3
import uuid
from importlib import import_module
from urllib.parse import parse_qsl, urlsplit

LIBRARIES = {}


def library(*names):
    """Register a class. Each name is a library, and after a slash perhaps a variant."""

    def register(cls):
        LIBRARIES.update({name: functools.partial(cls, name.partition("/")[2]) for name in names})
        return cls

    return register


def open_library(name, database, dsn, failover=False, **limits):
    """The name may end with a tracer, which the process has installed already."""
    return LIBRARIES[name.partition("+")[0]](database, dsn, failover=failover, limits=limits)


def with_primary(connect, no_primary):
    """Return a function of the program, which adds a byte to the file no_primary and fails while that exists."""

    def own():
        with contextlib.suppress(FileNotFoundError), open(os.open(no_primary, os.O_WRONLY | os.O_APPEND), "w") as file:
            file.write(".")
            raise RuntimeError("no primary is elected yet")
        return connect()

    return own


def run_aside(database, dsn, statement):
    """Run a statement twice on a new connection. Roll back the first time, and commit the second."""
    plain = open_library("psycopg" if dsn.startswith("postgres") else "pymysql", database, dsn)
    with contextlib.closing(plain.connect()) as db:
        for end in (db.rollback, db.commit):
            plain.run(db, statement)
            end()


class Library:
    awaited = False

    def __init__(self, variant, database, dsn, failover, limits):
        self.limits = limits
        self.failover = failover
        self.variant = variant
        self.database = database
        self.dsn = dsn
        self.load()

    def load(self):
        """Import and prepare. It runs on the main thread, because concurrent imports can fail."""

    def small(self, **settings):
        """Return the settings of a pool."""
        return {} if self.failover else settings

    def connector(self):
        """Return a context manager, within which the attribute connect works."""
        return contextlib.nullcontext()

    def run(self, db, statement):
        return db.cursor().execute(statement)

    @contextlib.contextmanager
    def nested(self, db):
        self.run(db, "SAVEPOINT nested")
        try:
            yield
        except Exception:
            self.run(db, "ROLLBACK TO SAVEPOINT nested")
            raise


@library("sqlite3", "sqlite3/autocommit", "sqlite3/dict-row")
class SQLite(Library):
    def connect(self):
        db = sqlite3.connect(self.dsn, timeout=600, isolation_level=None if self.variant == "autocommit" else "")
        if self.variant == "dict-row":
            db.row_factory = lambda cursor, row: dict(sqlite3.Row(cursor, row))
        return db


@library("pymysql", "pymysql/autocommit", "pymysql/dict-row")
class PyMySQL(Library):
    def load(self):
        url = urlsplit(self.dsn)
        options = dict(parse_qsl(url.query), database=url.path[1:], autocommit=self.variant == "autocommit")
        if self.variant == "dict-row":
            options["cursorclass"] = import_module("pymysql.cursors").DictCursor
        if self.failover:  # as the manual says
            options["read_timeout"] = 20
        self.connect = functools.partial(import_module("pymysql").connect, **options | self.limits)


class OtherMariaDB(Library):
    def __init__(self, module, database, dsn, failover, limits, pooled=False):
        url = urlsplit(dsn)
        options = dict(parse_qsl(url.query), database=url.path[1:], user="root")
        if failover:  # its pool tests one connection after the other
            options["read_timeout"] = 5
        options |= limits
        if module == "mysql.connector":
            options["raise_on_warnings"] = True  # as in its manual's example
        self.connect = functools.partial(import_module(module).connect, **options)
        if pooled:  # it raises instead of waiting
            pool = import_module("mysql.connector.pooling").MySQLConnectionPool(pool_size=4, **options)
            self.connect = pool.get_connection

    def run(self, db, statement):
        with contextlib.closing(db.cursor()) as cursor:
            cursor.execute(statement)
            if cursor.description:
                cursor.fetchall()


for name, module in {"mysqlclient": "MySQLdb", "mysql-connector": "mysql.connector", "mariadb": "mariadb"}.items():
    LIBRARIES[name] = functools.partial(OtherMariaDB, module)
LIBRARIES["mysql-connector/pool"] = functools.partial(OtherMariaDB, "mysql.connector", pooled=True)


@library("pg8000")
class PG8000(Library):
    def load(self):
        url = urlsplit(self.dsn)
        options = {"host": url.hostname, "port": url.port, "password": url.password, "database": url.path[1:]}
        options |= self.limits
        self.connect = functools.partial(import_module("pg8000").connect, url.username, ssl_context=False, **options)


@library("psycopg2", "psycopg2/getconn", "psycopg2/dict-cursor", "psycopg2/dict-row")
class Psycopg2(Library):
    def load(self):
        self.extras = import_module("psycopg2.extras")
        self.pools = import_module("psycopg2.pool")
        options = {"connection_factory": self.extras.RealDictConnection} if self.variant == "dict-row" else {}
        self.connect = functools.partial(import_module("psycopg2").connect, self.dsn, **options)

    @contextlib.contextmanager
    def connector(self):
        with contextlib.ExitStack() as stack:
            if self.variant == "getconn":
                pool = self.pools.ThreadedConnectionPool(1, 4, self.dsn, **self.limits)  # it raises instead of waiting
                stack.callback(pool.closeall)
                # with_primary hides the pool. The inbox then finds it only if getconn is looked up at each call.
                self.connect = (lambda: pool.getconn()) if self.failover else pool.getconn
            yield

    def run(self, db, statement):
        options = {"cursor_factory": self.extras.RealDictCursor} if self.variant == "dict-cursor" else {}
        db.cursor(**options).execute(statement)


@library("psycopg", "psycopg/autocommit", "psycopg/connection", "psycopg/getconn", "psycopg/dict-row")
class Psycopg(Library):
    classes = ("Connection", "ConnectionPool")

    def load(self):
        connect = getattr(import_module("psycopg"), self.classes[0]).connect
        options = {"row_factory": import_module("psycopg.rows").dict_row} if self.variant == "dict-row" else {}
        options |= self.limits
        self.connect = functools.partial(connect, self.dsn, autocommit=self.variant == "autocommit", **options)
        self.new_pool = getattr(import_module("psycopg_pool"), self.classes[1])

    def connector(self):
        if self.variant not in ("connection", "getconn"):
            return super().connector()
        settings = self.small(min_size=1, max_size=2, num_workers=1, timeout=600)
        pool = self.new_pool(self.dsn, open=False, kwargs=self.limits, **settings)
        self.connect = getattr(pool, self.variant)
        return pool

    def run(self, db, statement):
        return db.execute(statement)

    def nested(self, db):
        return db.transaction()


@library("psycopg/queue-pool")
class QueuePool(Library):
    """SQLAlchemy's pool, whose proxies are used as plain connections."""

    def load(self):
        plain = open_library("psycopg", self.database, self.dsn, **self.limits)
        settings = self.small(pool_size=4, max_overflow=0, timeout=600)
        self.pool = import_module("sqlalchemy.pool").QueuePool(plain.connect, **settings)
        self.connect = self.pool.connect

    @contextlib.contextmanager
    def connector(self):
        yield
        self.pool.dispose()


@library("psycopg-async", "psycopg-async/connection", "psycopg-async/getconn")
class AsyncPsycopg(Psycopg):
    awaited = True
    classes = ("AsyncConnection", "AsyncConnectionPool")


@library("asyncpg", "asyncpg/acquire")
class Asyncpg(Library):
    awaited = True

    def load(self):
        self.asyncpg = import_module("asyncpg")
        self.connect = functools.partial(self.asyncpg.connect, self.dsn, **self.limits)

    def connector(self):
        if not self.variant:
            return super().connector()
        pool = self.asyncpg.create_pool(self.dsn, **self.limits, **self.small(min_size=1, max_size=2))
        self.connect = pool.acquire
        return pool

    def run(self, db, statement):
        return db.execute(statement) if ";" in statement else db.fetch(statement)  # fetch prepares the statement

    def nested(self, db):
        return db.transaction()


@library("sqlalchemy", "sqlalchemy/sessionmaker.begin", "sqlalchemy/engine.begin", "sqlalchemy/engine.connect")
class SQLAlchemy(Library):
    def load(self):
        self.sqlalchemy = import_module("sqlalchemy")
        self.engine, sessions = self.create()
        owner, _, method = self.variant.partition(".")
        self.connect = getattr(self.engine if owner == "engine" else sessions, method) if method else sessions

    def create(self):
        url = self.dsn.replace("postgres:", "postgresql+psycopg:")
        options = self.small(pool_size=2, max_overflow=0, pool_timeout=600)
        if self.failover and url.startswith("mysql"):
            options["connect_args"] = {"read_timeout": 20}
        if self.limits:
            options["connect_args"] = self.limits
        if self.database == "sqlite":
            url = f"sqlite:///{url}?timeout=600"
        engine = self.sqlalchemy.create_engine(url, **options)
        return engine, import_module("sqlalchemy.orm").sessionmaker(engine)

    @contextlib.asynccontextmanager
    async def connector(self):
        yield
        if (disposal := self.engine.dispose()) is not None:
            await disposal

    def run(self, db, statement):
        return db.execute(self.sqlalchemy.text(statement))

    def nested(self, db):
        return db.begin_nested()


@library("sqlalchemy-async", "sqlalchemy-async/sessionmaker.begin", "sqlalchemy-async/engine.begin")
class AsyncSQLAlchemy(SQLAlchemy):
    """The plain variant uses asyncpg, and the others psycopg."""

    awaited = True

    def create(self):
        module = import_module("sqlalchemy.ext.asyncio")
        url = self.dsn.replace("postgres:", "postgresql+psycopg:")
        arguments = self.limits
        if not self.variant:
            url = self.dsn.replace("postgres:", "postgresql+asyncpg:").partition("?")[0]
        if self.database == "sqlite":  # the inbox has no hooks for this driver
            url = f"sqlite+aiosqlite:///{self.dsn}?timeout=600"
        if self.database == "pgbouncer" and not self.variant:  # as SQLAlchemy's manual asks
            arguments = {"prepared_statement_cache_size": 0, "prepared_statement_name_func": lambda: uuid.uuid4().hex}
        options = self.small(pool_size=2, max_overflow=0, pool_timeout=600)
        engine = module.create_async_engine(url, connect_args=arguments, **options)
        return engine, module.async_sessionmaker(engine)


@library("sqlalchemy/service", "sqlalchemy/service-engine")
class SQLAlchemyService(SQLAlchemy):
    """The service gets the URL, or an engine."""

    def for_service(self):
        return self.engine if self.variant == "service-engine" else self.dsn

    def small(self, **settings):
        return {}


@library("sqlalchemy-async/service", "sqlalchemy-async/service-engine")
class AsyncSQLAlchemyService(SQLAlchemyService, AsyncSQLAlchemy):
    """The URL uses psycopg, and the engine asyncpg."""

    def create(self):
        return AsyncSQLAlchemy("", self.database, self.dsn, True, self.limits).create()


@functools.cache
def set_up_django():
    import_module("django.conf").settings.configure(DATABASES={"default": {}})
    import_module("django").setup()


@library("django", "django/pool", "django/service")
class Django(Library):
    def load(self):
        set_up_django()
        self.alias = uuid.uuid4().hex if self.variant else self.dsn  # a pool belongs to its alias
        url = urlsplit(self.dsn)
        backend, name, options = "postgresql", url.path[1:], {"conninfo": self.dsn}
        if self.database == "sqlite":
            backend, name, options = "sqlite3", self.dsn, {"timeout": 600}
        if url.scheme.startswith("mysql"):
            backend, options = "mysql", dict(parse_qsl(url.query))
        if self.variant:
            options = {"host": url.hostname, "port": url.port, "user": url.username, "password": url.password}
            options["pool"] = self.small(min_size=1, max_size=4, num_workers=1, timeout=600) or True
        if self.variant == "service":  # the default pool has no space for four handlers
            options["pool"] = {"min_size": 1, "max_size": 6}
        own = {"ENGINE": "django.db.backends." + backend, "NAME": name, "OPTIONS": options | self.limits}
        import_module(own["ENGINE"] + ".base")
        self.connections = import_module("django.db").connections
        self.connections.settings[self.alias] = self.connections.configure_settings({"default": own})["default"]

    def connect(self):
        return self.connections[self.alias]

    for_service = connect

    @contextlib.contextmanager
    def connector(self):
        yield
        self.connect().close()
        if self.variant:
            self.connect().close_pool()

    def nested(self, db):
        return import_module("django.db.transaction").atomic(self.alias)
