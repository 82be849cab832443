"""The health check of a service."""

from collections.abc import Awaitable, Callable, Coroutine
from dataclasses import dataclass
from typing import Any

from ._outbox_status import OutboxStatus, read_status
from ._service_guard import guarded
from ._service_pool import Pool
from ._service_tables import Tables


@dataclass(frozen=True)
class Health:
    """The state of a service."""

    database: bool
    """Whether a transaction that sends would commit."""
    broker: bool
    """Whether the broker answers, and all handlers have attached."""
    outbox: OutboxStatus | None
    """It is None unless database is true and the user may read the table."""
    handlers_hang: bool = False
    """Whether all handlers of some address have outlived their time limit. If that lasts, only a restart helps."""


async def check_health(
    pool: Pool,
    tables: Tables,
    prepare: Callable[[], Awaitable[None]],
    ask_broker: Callable[[], Coroutine[Any, Any, bool]],
) -> Health:
    """Ask the database and the broker at the same time, for less than 5 s."""
    is_writable = False  # even if the status takes too long, or the user may not read it

    async def ask_database() -> OutboxStatus:
        nonlocal is_writable
        await prepare()
        async with guarded(pool, 4) as guard:
            await tables.check_writable(guard.database)
        is_writable = True
        async with guarded(pool, 4) as guard:  # the first has SQLite's lock
            return await read_status(guard.database, tables.outbox._table)

    database, broker = map(pool.spawn, [ask_database, ask_broker])
    done = await pool.wait([database, broker], 4.5)
    answers = {each: each.result() for each in done if not each.exception()}
    return Health(is_writable, answers.get(broker, False), answers.get(database))
