"""The settings with which the server ends a transaction that the service has given up, and so frees its locks."""

import contextlib
import math
from collections.abc import AsyncIterator
from typing import Any

from ._database import Database, Dialect, SQLAlchemy, Statement

_MARGIN = 5  # seconds after the time limit
_LONGEST = 2**31 - 1  # ms
_LONGEST_WAIT = 365 * 24 * 3600  # seconds, in MySQL
# The server notices a closed socket during a statement only with the last setting, which only Linux is sure to have.
_READ = """SELECT CAST(name AS text), CAST(setting AS BIGINT) FROM pg_settings
WHERE name IN ('idle_in_transaction_session_timeout', 'statement_timeout')
    OR name = 'client_connection_check_interval' AND position('linux' IN version()) > 0"""
# MySQL has only settings of the session.
_SHORTEN = "SET @oncemq_wait = @@session.wait_timeout, SESSION wait_timeout = LEAST(@@session.wait_timeout, {})"
_RESTORE = "SET SESSION wait_timeout = CAST(COALESCE(@oncemq_wait, @@session.wait_timeout) AS UNSIGNED)"
_IS_SHORTENED = "oncemq.is_shortened"  # in the info of a pooled connection


async def read_limits(database: Database) -> dict[str, int]:
    """Return PostgreSQL's own limits in ms, with 0 for none."""
    return dict((await database.execute(_READ)).rows) if database.dialect is Dialect.POSTGRES else {}


def limits_to_set(server: dict[str, int], seconds: float) -> dict[str, int]:
    """Return those that a transaction with that time limit must lower."""
    ms = int(min((seconds + _MARGIN) * 1000, _LONGEST))
    wanted = {name: 250 if name == "client_connection_check_interval" else ms for name in server}
    return {name: value for name, value in wanted.items() if not 0 < server[name] <= value}


@contextlib.asynccontextmanager
async def limiting(database: Database, server: dict[str, int], seconds: float) -> AsyncIterator[None]:
    """Add the limits to the opening of the block's transaction. server is the result of read_limits."""
    texts = [f"SET LOCAL {name} = {value}" for name, value in limits_to_set(server, seconds).items()]
    if database.dialect is Dialect.MYSQL:
        texts = [_SHORTEN.format(math.ceil(min(seconds + _MARGIN, _LONGEST_WAIT)))]
    database.opening = [*(Statement(each, []) for each in texts), *database.opening]
    async with contextlib.AsyncExitStack() as stack:
        if database.dialect is Dialect.MYSQL and isinstance(database, SQLAlchemy):
            (await database.blocking_connection()).info[_IS_SHORTENED] = True
        elif database.dialect is Dialect.MYSQL:
            stack.push_async_callback(_restore_in_django, database, await database.driver())
        yield


async def _restore_in_django(database: Database, driver: object) -> None:
    if await database.driver() is driver:
        with contextlib.suppress(Exception):  # the connection may be lost
            await database.execute(_RESTORE)


def restore_at_reset(connection: Any, record: Any, state: Any) -> None:
    """Listen to a pool's event reset. A Session gives its connection back with the commit, before limiting ends."""
    if record and record.info.pop(_IS_SHORTENED, False) and not state.terminate_only:
        with contextlib.closing(connection.cursor()) as cursor:
            cursor.execute(_RESTORE)
