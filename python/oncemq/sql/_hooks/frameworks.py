"""Reporting the statements of SQLAlchemy and Django to a Watch, through their events and wrappers."""

import contextlib
import functools
from collections.abc import Callable
from typing import Any

from ..._waiting import block
from .._connections import is_closed
from .._database import Database, Dialect, SQLAlchemy
from .._watch import Watch, is_idle
from .drivers import follow_driver
from .methods import Hooks, statement_text

_REMOVED = "oncemq.removed"  # in the info of a Session that an inbox holds, whether its removal was postponed


def follow_django(hooks: Hooks, watch: Watch, database: Database) -> None:
    """Hook Django's connection, also against close_old_connections, which closes one in a transaction."""
    db = database.db.cursor.__self__  # django.db.connection stands for those of all threads
    first = db.connection

    def report(execute: Callable[..., object], statement: object, *rest: object) -> object:
        if is_closed(first):
            watch.note_lost_connection()
        block(watch.before, database, statement_text(statement), rest[0])
        return execute(statement, *rest)

    def close() -> None:
        watch.wants_close = True

    db.execute_wrappers.append(report)  # execute_wrapper would remove one that the function adds for good
    hooks.callback(db.execute_wrappers.remove, report)
    hooks.replace(db, "close", close)


async def follow_sqlalchemy(hooks: Hooks, watch: Watch, database: SQLAlchemy) -> None:
    """Hook a Connection, or each Connection that a Session takes from the same engine."""
    db = database.blocking_db()
    first = await database.blocking_connection()
    pooled = first.connection

    def began(session: object, transaction: object, connection: Any) -> None:
        if connection is not first and connection.engine is first.engine:
            _follow_connection(hooks, watch, connection)

    # The function may use the driver's connection, until the end of the transaction returns that to its pool.
    direct = hooks.enter_context(Hooks())
    if pooled.driver_connection is pooled.dbapi_connection:
        follow_driver(direct, watch, await database.driver(), database.dialect)
    _follow_connection(hooks, watch, first, direct.close)
    if hasattr(db, "get_bind"):
        _listen(hooks, db, "after_begin", began)
        for end in ("commit", "rollback") if database.explicit else ():
            _listen(hooks, first, end, functools.partial(_end_explicitly, database.dialect, end))


def _follow_connection(hooks: Hooks, watch: Watch, connection: Any, at_end: Callable[[], object] = bool) -> None:
    database = SQLAlchemy(connection)

    def report(statement: str) -> None:
        if connection.invalidated:
            watch.note_lost_connection()
        else:
            block(watch.before, database, statement)

    def end(statement: str) -> None:
        at_end()
        report(statement)

    _listen(hooks, connection, "before_cursor_execute", lambda _, cursor, statement, *rest: report(statement))
    _listen(hooks, connection, "commit", lambda _: end("COMMIT"))
    _listen(hooks, connection, "rollback", lambda _: end("ROLLBACK"))


def _end_explicitly(dialect: Dialect, statement: str, connection: Any) -> None:
    """In autocommit mode, a Session would give its connection back to the pool with the transaction still open."""
    if connection.invalidated or is_idle(connection.connection.driver_connection):
        return
    with contextlib.closing(connection.connection.cursor()) as cursor:
        cursor.execute(statement)
        if dialect is Dialect.MYSQL:
            cursor.execute("SET autocommit = 1")


def _listen(hooks: Hooks, target: object, name: str, listener: Callable[..., object]) -> None:
    from sqlalchemy import event

    event.listen(target, name, listener)
    hooks.callback(event.remove, target, name, listener)


def keep_session(hooks: Hooks, database: Database) -> None:
    """Make remove of a scoped_session only close its current Session. The inbox would not see the work of another."""
    scoped: Any = database.db if hasattr(database.db, "registry") else database.source
    if not isinstance(database, SQLAlchemy) or not hasattr(scoped, "registry"):
        return
    info = scoped().info
    if _REMOVED in info:  # by an inbox around this one
        return
    info[_REMOVED] = False
    vars(scoped).setdefault("remove", functools.partial(_remove, scoped))  # it stays, because threads share scoped

    @hooks.callback
    def release() -> None:
        if info.pop(_REMOVED):
            scoped.registry.clear()


def _remove(scoped: Any) -> object:
    if not scoped.registry.has() or _REMOVED not in scoped().info:
        return type(scoped).remove(scoped)
    scoped().info[_REMOVED] = True
    return scoped().close()
