"""Reporting the statements of a DB-API connection to a Watch."""

import contextlib
import functools
import inspect
import sys
from typing import Any

from ..._waiting import block
from .._database import Database, Dialect, packages_of, resolved
from .._watch import Watch
from .methods import Before, Hooks, preceded, statement_text
from .private import behind_pool_proxy
from .psycopg2 import wrap_extra_cursors
from .sqlite import follow_sqlite

# The methods of a connection through which the cursors of PyMySQL, mysqlclient, MySQL's connector and pg8000 work.
_QUERIES = ("query", "cmd_query", "cmd_query_iter", "execute_simple", "execute_unnamed")
_ENDS = {"commit": "COMMIT", "rollback": "ROLLBACK", "begin": "START"}
_RESETS = ("ping", "connect", "reconnect", "reset", "change_user", "cmd_change_user", "cmd_reset_connection")
_CURSOR_QUERIES = ("execute", "executemany", "callproc", "copy_from", "copy_expert")

_reports: dict[int, Before] = {}
"""By the id of a connection, what its cursors call with each statement."""


def follow_driver(hooks: Hooks, watch: Watch, driver: Any, dialect: Dialect) -> None:
    """Hook a driver's connection."""
    driver = behind_pool_proxy(driver)
    if set(dialect.value).isdisjoint(packages_of(driver)):  # another pool's proxy
        driver = getattr(driver.cursor(), "connection", driver)
    database = Database(driver, dialect)
    packages = packages_of(driver)

    async def report(statement: object = "", *_: object) -> None:
        await watch.before(database, statement_text(statement))

    async def reset(*_: object) -> None:
        watch.note_end()

    if "sqlite3" in packages:
        follow_sqlite(hooks, watch, database)
        return
    for name in _QUERIES:
        hooks.precede(driver, name, report)
    for name, statement in _ENDS.items():
        hooks.precede(driver, name, functools.partial(report, statement))
    for name in _RESETS if dialect is Dialect.MYSQL else ():
        hooks.precede(driver, name, reset)
    if _reports.setdefault(id(driver), report) is not report:  # an inbox around this one has the cursors
        return
    hooks.callback(_reports.pop, id(driver))
    if "mariadb" in packages:
        _set_cursor_class(hooks, driver)
    if "psycopg" in packages or "psycopg2" in packages:
        _set_cursor_factory(hooks, driver)
    if "psycopg2" in packages:
        watch.sees_rollbacks = False
        wrap_extra_cursors(_report_from_cursor)


def postpone_close(hooks: Hooks, watch: Watch, database: Database, driver: Any) -> None:
    """Keep the connection open until the inbox has finished its row. "with db:" closes that of some drivers."""

    async def close() -> None:
        watch.wants_close = True
        if not database.explicit:  # the function counts on close to discard what it has not committed
            with contextlib.suppress(Exception):  # the connection may be lost
                await resolved(driver.rollback())

    if {"sqlite3", "psycopg2"}.isdisjoint(packages_of(driver)):
        hooks.replace(driver, "close", close if inspect.iscoroutinefunction(driver.close) else lambda: block(close))


def _set_cursor_class(hooks: Hooks, driver: Any) -> None:
    make = driver.cursor

    def cursor(cursorclass: type = sys.modules["mariadb"].Cursor, **options: object) -> object:
        return make(_reporting(cursorclass), **options)

    hooks.replace(driver, "cursor", cursor)


def _set_cursor_factory(hooks: Hooks, driver: Any) -> None:
    own = driver.cursor_factory
    base = own or driver.cursor().__class__
    if not isinstance(base, type):
        return
    reporting = driver.cursor_factory = _reporting(base)

    @hooks.callback
    def restore() -> None:
        if driver.cursor_factory is reporting:
            driver.cursor_factory = own


@functools.lru_cache
def _reporting(base: type) -> type:
    """Return a subclass of a cursor class that reports its statements."""
    names = [name for name in _CURSOR_QUERIES if hasattr(base, name)]
    awaited = hasattr(base, "__aenter__")
    return type(base.__name__, (base,), {n: preceded(getattr(base, n), _report_from_cursor, awaited) for n in names})


async def _report_from_cursor(cursor: Any, statement: object = "", *_: object) -> None:
    if report := _reports.get(id(cursor.connection)):
        await report(statement)
