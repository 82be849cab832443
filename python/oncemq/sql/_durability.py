"""The broker deletes a message once the database has confirmed its work, so no crash may undo a confirmed commit."""

from .._handler import Fatal
from ._database import Database, Dialect, text_of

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
            return ["PRAGMA synchronous = FULL"]
    return []
