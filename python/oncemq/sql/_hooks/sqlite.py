"""Reporting the statements of a sqlite3 connection to a Watch, through its trace callback."""

import gc
from collections.abc import Callable
from typing import Any

from ..._waiting import block
from .._connections import is_closed
from .._database import Database
from .._watch import Watch
from .methods import Hooks

_Trace = Callable[[str], object] | None


def follow_sqlite(hooks: Hooks, watch: Watch, database: Database) -> None:
    """Hook a connection. A callback cannot refuse a statement, so it makes the connection read-only instead."""
    driver = database.db
    refusing = False

    def trace(statement: str) -> None:
        nonlocal refusing
        if own:
            own(statement)
        watch.has_seen_statements = True
        # SQLite calls this for each row of an executemany.
        if refusing or (driver.in_transaction and not watch.may_have_ended):
            return
        try:
            block(watch.before, database, statement)
        except Exception:
            refusing = True
            driver.execute("PRAGMA query_only = 1")

    own = _swap_trace(driver, trace)

    @hooks.callback
    def restore() -> None:
        if is_closed(driver):
            return
        last = _swap_trace(driver, None)
        driver.set_trace_callback(own if last is trace else last)
        watch.has_seen_statements &= last is trace  # or the function has replaced it
        if refusing:
            driver.execute("PRAGMA query_only = 0")


def _swap_trace(driver: Any, callback: _Trace) -> _Trace:
    """Set the callback, and return the previous one. sqlite3 has no getter, so this looks for the lost reference."""
    before = [each for each in gc.get_referents(driver) if callable(each)]
    driver.set_trace_callback(callback)
    kept = {id(each) for each in gc.get_referents(driver)}
    return next((each for each in before if id(each) not in kept), None)
