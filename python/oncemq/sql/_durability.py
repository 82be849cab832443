"""The broker deletes a message once the database has confirmed its work, so no crash may undo a confirmed commit."""

import contextlib
from typing import Any

from .._handler import Fatal
from ._database import Database, Dialect, resolved, text_of

WAIT_FOR_DISK = (
    "CASE WHEN current_setting('synchronous_commit') = 'off' THEN set_config('synchronous_commit', 'on', true) END"
    " AS to_disk"
)
"""A column that makes PostgreSQL's commit wait for the disk. A rollback to a savepoint undoes that."""

# It returns the settings that the server lacks. MariaDB's value 3 does not rely on the binary log.
_LACKING_IN_MYSQL = """SELECT 'innodb_flush_log_at_trx_commit = 1' FROM DUAL
    WHERE @@innodb_flush_log_at_trx_commit IN (0, 2) UNION SELECT 'sync_binlog = 1' FROM DUAL
    WHERE @@log_bin AND @@sync_binlog <> 1 AND @@innodb_flush_log_at_trx_commit <> 3"""
_OFF, _NORMAL = 0, 1  # SQLite's values of synchronous
# With SQLite's default journal, a commit deletes that file, and only this level syncs its directory.
_EXTRA = "PRAGMA synchronous = EXTRA"


async def make_durable(database: Database) -> None:
    """Make SQLite's commits on this connection survive a power loss. An open transaction cannot change that."""
    if database.dialect is Dialect.SQLITE and not (driver := await database.connected_driver()).in_transaction:
        await resolved(driver.execute(_EXTRA))


def make_durable_at_checkout(connection: Any, record: Any, _: object) -> None:
    """Do that for a pool's event checkout, which comes before the program's listener may begin a transaction."""
    if not record.driver_connection.in_transaction:
        with contextlib.closing(connection.cursor()) as cursor:
            cursor.execute(_EXTRA)


async def check_durable(database: Database) -> None:
    """Raise Fatal if the database confirms commits before they are on its disk, whatever a transaction asks."""
    if lacking := await _lacking(database):
        raise Fatal(
            "a crash of the database's host can undo its commits, and so lose messages: "
            f"give it {lacking[0]}, or pass accept_crash_loss=True"
        )


async def _lacking(database: Database) -> list[str]:
    if database.dialect is Dialect.MYSQL:
        return [text_of(setting) for (setting,) in (await database.execute(_LACKING_IN_MYSQL)).rows]
    if database.dialect is Dialect.SQLITE:  # after a SELECT, the caller's transaction could fail to write
        pragmas = ("synchronous", "journal_mode", "database_list")
        level, journal, file = [(await database.execute("PRAGMA " + name)).rows[0][-1] for name in pragmas]
        if file and (level == _OFF or (level, journal) == (_NORMAL, "wal")):
            return [_EXTRA]
    return []
