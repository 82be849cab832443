"""Semi-synchronous replication.

After a restart, MySQL and MariaDB show commits that their replica lacks. A later commit waits until the replica has
them all, but only if it adds to the binary log, which an undone write does not.
"""

import contextlib
from collections.abc import AsyncIterator

from .._errors import RetryLater
from ._database import Database, Dialect, Django, SQLAlchemy

# A plug-in may define the variable, so a SELECT could fail.
_ENABLED = """SHOW GLOBAL VARIABLES
WHERE Value = 'ON' AND Variable_name IN ('rpl_semi_sync_master_enabled', 'rpl_semi_sync_source_enabled')"""


async def has_replica(database: Database) -> bool:
    """Return whether the server is MySQL or MariaDB, and its commits wait for a replica."""
    return database.dialect is Dialect.MYSQL and bool((await database.execute(_ENABLED)).rows)


@contextlib.asynccontextmanager
async def answer_after_commit(database: Database) -> AsyncIterator[None]:
    """Raise unless MySQL answers once more after the commit in the block.

    When it shuts down, it reports success for the commits that wait for its replica, and then closes their connections.
    """
    if database.dialect is not Dialect.MYSQL or database.explicit or isinstance(database, Django):
        yield  # in the last two cases, the commit is followed by a statement that turns autocommit on
    elif isinstance(database, SQLAlchemy):
        async with _ping_after_commit(database):
            yield
    else:
        yield
        await database.execute("DO 0")


@contextlib.asynccontextmanager
async def _ping_after_commit(database: SQLAlchemy) -> AsyncIterator[None]:
    """A statement would begin another transaction, which SQLAlchemy's begin blocks forbid."""
    from sqlalchemy import event

    connection = await database.blocking_connection()
    driver = connection.connection.dbapi_connection
    owner = database.blocking_db()
    failures: list[Exception] = []

    def ping(_: object) -> None:
        try:
            connection.dialect.do_ping(driver)
        except Exception as error:  # it must not keep the application's own listeners from running
            failures.append(error)

    if owner is not connection:  # a Session gives its connection back as the commit's last step
        event.listen(owner, "after_commit", ping)
        try:
            yield
        finally:
            event.remove(owner, "after_commit", ping)
    else:
        yield
        if database.db is connection:
            ping(connection)
        else:
            await database.db.run_sync(ping)
    if failures:
        raise RetryLater("the connection was lost right after the commit, so a failover may undo it") from failures[0]
