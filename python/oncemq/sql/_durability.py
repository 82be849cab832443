"""The broker deletes a message once the database has confirmed its work, so no crash may undo a confirmed commit."""

from .._handler import Fatal
from ._database import Database, Dialect, text_of

WAIT_FOR_DISK = (
    "CASE WHEN current_setting('synchronous_commit') = 'off' THEN set_config('synchronous_commit', 'on', true) END"
    " AS to_disk"
)
"""A column that makes PostgreSQL's commit wait for the disk. A rollback to a savepoint undoes that."""

# Where a transaction cannot ask for that, these return the setting that the database lacks. MariaDB's value 3 does not
# rely on the binary log.
_LACKING = {
    Dialect.MYSQL: """SELECT 'innodb_flush_log_at_trx_commit = 1' FROM DUAL
        WHERE @@innodb_flush_log_at_trx_commit IN (0, 2) UNION SELECT 'sync_binlog = 1' FROM DUAL
        WHERE @@log_bin AND @@sync_binlog <> 1 AND @@innodb_flush_log_at_trx_commit <> 3""",
    Dialect.SQLITE: """SELECT 'PRAGMA synchronous = FULL' FROM pragma_synchronous, pragma_journal_mode
        WHERE journal_mode <> 'memory' AND (synchronous = 0 OR synchronous = 1 AND journal_mode = 'wal')""",
}


async def check_durable(database: Database) -> None:
    """Raise Fatal if the database confirms commits before they are on its disk."""
    if database.dialect in _LACKING and (rows := (await database.execute(_LACKING[database.dialect])).rows):
        raise Fatal(
            "a crash of the database's host can undo its commits, and so lose messages: "
            f"give it {text_of(rows[0][0])}, or pass accept_crash_loss=True"
        )
