"""The engine that a service opens for a URL."""

import asyncio
import contextlib
import math
import re
import time
from collections.abc import Callable
from functools import partial
from typing import Any, NamedTuple
from urllib.parse import parse_qsl, quote, urlencode

import sqlalchemy

from ._database import is_behind_pooler, resolved
from ._silence import SILENCE, Limit

_SIZE = 20
_IDLE = 10  # seconds after which it closes an unused connection
_LONGEST_WAIT = 365 * 24 * 3600  # that drivers accept, in seconds
_TCP = {"connect_timeout": 10, "tcp_user_timeout": 30_000, "keepalives_idle": 10, "keepalives_interval": 5}
# A pooler may run each transaction on another server connection, which lacks the statements that have names.
_UNNAMED = {"statement_cache_size": 0, "prepared_statement_cache_size": 0, "prepared_statement_name_func": str}
_LIBPQ_URL = re.compile(r"postgres(?:ql)?(?:\+psycopg)?(://(?:[^@/]*@)?[^@?]*)(?:\?(.*))?")
_SCHEME = re.compile(r"(postgres|postgresql|mysql|mariadb|sqlite)(\+\w+)?://")
# After a raw @ in a password, the one that ends the password would be in the path or in an option's name.
_STRAY_AT = re.compile(r"\w[\w+]*://[^:/]*:[^@]*@([^?=]*@.*[/:]|[^?]*\?[^=]*@)")
_INVALID = (
    "the database's URL is invalid: percent-encode special characters in its user and password, "
    "such as %40 for @, %2F for / and %23 for #"
)


class _Idle(NamedTuple):
    since: float
    record: Any  # its place in the pool
    driver: Any


class OwnEngine:
    """Opens engines for one URL, and closes their idle connections. They wait for a free one for some seconds."""

    def __init__(self, text: str, awaited: bool, seconds: float, spawn: Callable[[Any], Any]) -> None:
        text = text.strip()
        _check(text)
        url, self._ports = _parse_as_libpq(text) or (_parse(text), {})
        self._options = {"max_overflow": 0, "pool_use_lifo": True, "pool_timeout": min(seconds, _LONGEST_WAIT)}
        self._size = int(url.normalized_query.get("pool_size", ["0"])[0])
        self._url = url.difference_update_query(["pool_size"])
        self._awaited = awaited
        self._spawn = spawn
        self._idle: dict[object, _Idle] = {}  # by DB-API connection; whoever pops an entry owns that connection
        self._closer: Any = None

    def open(self, needed: int, seconds: float) -> Any:
        """Return an engine for work of some seconds. It has the needed connections, unless the URL has a size."""
        limits = _limits(self._url.get_driver_name(), math.ceil(min(max(seconds, SILENCE) + 5, _LONGEST_WAIT)))
        limits = {name: value for name, value in limits.items() if name not in self._url.query}
        size = self._size or max(needed, _SIZE)
        create: Any = sqlalchemy.create_engine
        if self._awaited:
            from sqlalchemy.ext.asyncio import create_async_engine as create
        engine = create(self._url, connect_args=limits | self._ports, pool_size=size, **self._options)
        listen = partial(sqlalchemy.event.listen, getattr(engine, "sync_engine", engine))
        listen("connect", self._note_idle)
        listen("checkin", self._note_idle)
        listen("checkout", self._take)
        if engine.driver == "asyncpg":
            listen("do_connect", _connect_asyncpg)
        return engine

    def _note_idle(self, connection: object, record: Any) -> None:
        if connection is None:
            return
        self._idle[connection] = _Idle(time.monotonic(), record, record.driver_connection)
        if not self._closer or self._closer.done():
            with contextlib.suppress(RuntimeError):  # the event loop or the interpreter has ended
                self._closer = self._spawn(self._keep_closing)

    def _take(self, connection: object, record: Any, proxy: Any) -> None:
        if not self._idle.pop(connection, None):
            record.dbapi_connection = proxy.dbapi_connection = None
            raise sqlalchemy.exc.DisconnectionError("the connection was idle, and is being closed")

    async def _keep_closing(self) -> None:
        while self._idle:
            await resolved((asyncio.sleep if self._awaited else time.sleep)(1))
            await self.close_idle(_IDLE)

    async def close_idle(self, seconds: float) -> None:
        """Close the connections that nobody has used for that long."""
        for connection in self._idle.copy():
            idle = self._idle.get(connection)
            if not idle or time.monotonic() - idle.since < seconds or not self._idle.pop(connection, None):
                continue
            if idle.record.dbapi_connection is connection:
                idle.record.dbapi_connection = None  # the pool then connects again
            with contextlib.suppress(Exception), Limit(idle.driver, 1):
                await resolved(getattr(idle.driver, "ensure_closed", idle.driver.close)())

    def forget(self) -> None:
        """Leave the present connections alone, as a forked child must."""
        if self._closer and self._awaited:
            with contextlib.suppress(RuntimeError):  # its event loop is closed
                self._closer.cancel()
        self._idle = {}
        self._closer = None


def _check(text: str) -> None:
    """Raise ValueError, with no part of the text but its scheme."""
    if not _SCHEME.match(text):
        given = re.match(r"""["']?[A-Za-z][A-Za-z0-9+.:-]*:(?=//)""", text)
        wanted = "the database's URL must begin with postgres://, mysql://, mariadb:// or sqlite://"
        raise ValueError(f'{wanted}, not "{given[0]}"' if given else wanted)
    if _STRAY_AT.match(text):
        raise ValueError(_INVALID)


def _parse_as_libpq(text: str) -> tuple[sqlalchemy.URL, dict[str, Any]] | None:
    """Return the URL, and a list of ports apart from it. SQLAlchemy misreads several hosts, and an @ in the query."""
    if not (found := _LIBPQ_URL.fullmatch(text)):
        return None
    import psycopg.conninfo

    pairs = parse_qsl(found[2] or "")
    hosts = [value for name, value in pairs if name == "host"]
    query = urlencode([pair for pair in pairs if pair[0] != "pool_size"], quote_via=quote)
    try:
        given: dict[str, Any] = psycopg.conninfo.conninfo_to_dict(f"postgresql{found[1]}?{query}")
    except psycopg.ProgrammingError:
        return None
    ports = given.pop("port", "")
    if re.search(r"[^\d,]", ports) or hosts[1:] or (hosts and re.fullmatch(r"[\w.-]*:\d*", hosts[0])):
        return None  # only SQLAlchemy takes a / in the password, and host=a:1&host=b:2
    user, password, host, database = (given.pop(name, None) for name in ("user", "password", "host", "dbname"))
    given.update(pair for pair in pairs if pair[0] == "pool_size")
    port = int(ports) if ports.isdigit() else None
    url = sqlalchemy.URL.create("postgresql+psycopg", user, password, host, port, database, given)
    return url, {"port": ports} if "," in ports else {}


def _parse(text: str) -> sqlalchemy.URL:
    url = None
    with contextlib.suppress(ValueError, sqlalchemy.exc.ArgumentError):  # their texts may hold the password
        url = sqlalchemy.make_url(text)
    if url is None or "@" in (url.host or ""):
        raise ValueError(_INVALID)
    if url.get_backend_name() == "sqlite" and url.database in (None, "", ":memory:"):
        raise ValueError("each connection would have a database of its own: name a file, as in sqlite:///shop.db")
    return url.set(drivername="postgresql+psycopg") if url.drivername in ("postgres", "postgresql") else url


def _limits(driver: str, wait: int) -> dict[str, int]:
    """Return the driver's own time limits. Those that cut any statement must be longer than every handler's."""
    if driver in ("pymysql", "mysqldb", "mysqlconnector", "mariadbconnector"):
        return {"connect_timeout": 10, "read_timeout": wait, "write_timeout": wait}
    limits = {"psycopg": _TCP, "psycopg2": _TCP, "asyncpg": {"timeout": 10}, "pg8000": {"timeout": wait}}
    return {"connect_timeout": 10} if driver in ("aiomysql", "asyncmy") else limits.get(driver, {})


def _connect_asyncpg(dialect: Any, _: object, arguments: list[object], options: dict[str, object]) -> object:
    """Only a pooler makes it worth the further round trip that each statement takes without a cache."""
    connection = dialect.connect(*arguments, **options)
    if not connection.run_async(is_behind_pooler):
        return connection
    connection.close()
    return dialect.connect(*arguments, **options | _UNNAMED)
