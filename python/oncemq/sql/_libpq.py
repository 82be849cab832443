"""Saving round trips with psycopg, whose cursors wait for a BEGIN of their own. psycopg.pq is its public low level."""

import asyncio
import contextlib
import inspect
import selectors
from collections.abc import Callable, Iterator
from typing import Any

from .._waiting import blocking
from ._database import IDLE, resolved
from ._hooks.methods import Hooks

_IN_TRANSACTION, _IN_ERROR = 2, 3  # libpq's PQTRANS_INTRANS and PQTRANS_INERROR


def is_free(driver: Any) -> bool:
    """Return whether it is a connection of psycopg that is in neither a transaction nor a pipeline."""
    pgconn = getattr(driver, "pgconn", None)
    return pgconn is not None and pgconn.transaction_status == IDLE and not pgconn.pipeline_status


async def begin_with(driver: Any, script: str) -> None:
    """Begin a free connection's transaction as psycopg would, and run the script in the same round trip."""
    level = driver.isolation_level and "ISOLATION LEVEL " + driver.isolation_level.name.replace("_", " ")
    access = {True: "READ ONLY", False: "READ WRITE"}.get(driver.read_only)
    deferral = {True: "DEFERRABLE", False: "NOT DEFERRABLE"}.get(driver.deferrable)
    await run(driver, " ".join(filter(None, ["BEGIN", level, access, deferral])) + "; " + script)


async def run(driver: Any, script: str) -> tuple[bytes, ...]:
    """Send a free connection nothing but the script. Return its last statement's first row, or raise psycopg.Error."""
    import psycopg

    pgconn, result = driver.pgconn, None
    try:
        pgconn.send_query(script.encode())
        while pgconn.flush():
            pass
        while True:
            while pgconn.is_busy():
                await _readable(pgconn.socket, _is_awaited(driver))
                pgconn.consume_input()
            if (next_result := pgconn.get_result()) is None:
                break
            result = next_result
    except BaseException:
        pgconn.finish()  # its next user would get the answer
        raise
    assert result is not None
    if result.status == psycopg.pq.ExecStatus.FATAL_ERROR:
        error = psycopg.OperationalError(result.error_message.decode(errors="replace").strip())
        error.sqlstate = (result.error_field(psycopg.pq.DiagnosticField.SQLSTATE) or b"").decode()
        raise error
    return tuple(result.get_value(0, column) for column in range(result.nfields if result.ntuples else 0))


async def _readable(socket: int, awaited: bool) -> None:
    if not awaited:
        with selectors.DefaultSelector() as selector:  # unlike a wait in libpq, it lets signals and greenlets run
            selector.register(socket, selectors.EVENT_READ)
            selector.select()
        return
    loop, ready = asyncio.get_running_loop(), asyncio.Event()
    loop.add_reader(socket, ready.set)
    try:
        await ready.wait()
    finally:
        loop.remove_reader(socket)


def can_commit(driver: Any) -> bool:
    """Return whether it is a connection of psycopg whose transaction has not failed, nor is known to be lost."""
    if not hasattr(driver, "pgconn") or driver.autocommit or driver.pgconn.pipeline_status:
        return False
    with contextlib.suppress(Exception):
        driver.pgconn.consume_input()  # a server's last words
        driver.pgconn.consume_input()  # and the end of its stream
    return bool(driver.pgconn.transaction_status == _IN_TRANSACTION)


@contextlib.contextmanager
def committing_with(driver: Any, script: str, note: Callable[[bool], None]) -> Iterator[None]:
    """Send the script with the block's commit. note gets whether COMMIT may have run, which it does not on an error."""

    # The pool gets the connection back after either of these, and its next user must not meet them.
    async def commit() -> None:
        hooks.close()
        note(True)
        try:
            await resolved(driver.execute(script + "; COMMIT", prepare=False))
        except Exception:
            if driver.pgconn.transaction_status == _IN_ERROR:
                note(False)
                await resolved(driver.rollback())  # SQLAlchemy takes a failed commit for the end of a transaction
            raise

    async def rollback() -> None:
        hooks.close()
        await resolved(driver.rollback())

    with Hooks() as hooks:
        for method in commit, rollback:
            hooks.replace(driver, method.__name__, method if _is_awaited(driver) else blocking(method))
        yield


def _is_awaited(driver: Any) -> bool:
    return inspect.iscoroutinefunction(driver.execute)
