"""The locks that keep an outbox's groups in commit order, and make relays take turns. Go's oncesql takes the same."""

from .._errors import RetryLater
from ._classify import mysql_number
from ._database import Database, Dialect
from ._table import IN_MYSQL_SCHEMA, Table

# These keys are locked like groups. No order key is negative.
RELAY = -1
_ALL_GROUPS = -2  # taken shared with each group's lock, or exclusively to lock all groups
_ESCALATION = -3  # held by the one transaction that may wait for _ALL_GROUPS

_ESCALATE_AT = 500  # sends between checks of PostgreSQL's small lock table, which all transactions share
_NEEDS_PRIVILEGE = 1227

# It counts its calls in a setting that lasts as long as the locks do, and that is -1 once all groups are locked.
_LOCK_GROUP = """SELECT
    CASE WHEN n >= 0 THEN CAST(pg_advisory_xact_lock(?) AS text) END AS own,
    CASE WHEN n >= 0 THEN CAST(pg_advisory_xact_lock_shared(?) AS text) END AS shared,
    set_config('oncesql.{index}', CAST(CASE WHEN n >= 0 THEN n + 1 ELSE n END AS text), true) AS calls
FROM (SELECT CAST(COALESCE(NULLIF(current_setting('oncesql.{index}', true), ''), '0') AS int) AS n OFFSET 0) AS c"""

# It returns a row if the transaction has many locks, and more would fill half of the lock table. Two transactions that
# both wait for all groups deadlock, so the second waits only just before that table is full.
_MUST_ESCALATE = f"""SELECT 1 FROM (SELECT count(*) + {_ESCALATE_AT} AS needed,
        count(*) FILTER (WHERE pid = pg_backend_pid() AND locktype = 'advisory') AS own,
        CAST(current_setting('max_locks_per_transaction') AS bigint)
            * CAST(current_setting('max_connections') AS int) AS room
    FROM pg_locks WHERE NOT fastpath AND mode <> 'SIReadLock') AS locks
WHERE CASE WHEN own < {_ESCALATE_AT} OR needed * 2 <= room THEN false WHEN needed > room THEN true
    ELSE pg_try_advisory_xact_lock(?) END"""

# Each query returns a row if another process may write through a server that does not see this one's locks.
_HAZARDS = {
    Dialect.POSTGRES: {
        "SELECT 1 WHERE pg_is_in_recovery()": "the server is a standby",
        "SELECT 1 FROM pg_extension WHERE extname IN ('bdr', 'pgactive', 'spock')": "the database is multi-primary",
        "SELECT 1 FROM pg_subscription_rel WHERE srrelid = to_regclass('{table}') OR srrelid IN (SELECT refobjid "
        "FROM pg_depend JOIN pg_rewrite r ON r.oid = objid "
        "WHERE ev_class = to_regclass('{table}'))": "the table is a logical replica",
    },
    Dialect.MYSQL: {
        "SHOW GLOBAL VARIABLES WHERE Variable_name = 'wsrep_on' AND Value = 'ON'": "the server is a Galera node",
        "SELECT 1 FROM DUAL WHERE CAST(@@read_only AS CHAR) NOT IN ('0', 'OFF')": "the server is read-only",
        "SHOW GLOBAL STATUS WHERE Variable_name = 'Slaves_running' AND Value <> '0'": "the server is a replica",
        # MariaDB runs only the first comment, and MySQL only the second.
        "SHOW /*M! ALL SLAVES */ /*!80000 REPLICA */ STATUS": "the server is a running or stopped replica",
        "SHOW GLOBAL VARIABLES WHERE Variable_name = 'group_replication_single_primary_mode' AND Value = 'OFF'": (
            "the server's replication group is multi-primary"
        ),
    },
    Dialect.SQLITE: {},
}
_WITHOUT_TRANSACTIONS = (
    f"SELECT 1 FROM information_schema.tables WHERE {IN_MYSQL_SCHEMA} AND table_name = '{{base}}' "
    "AND engine IN (SELECT engine FROM information_schema.engines WHERE transactions <> 'YES')"
)


def order_key(text: str) -> int:
    """Return the upper 63 bits of the text's FNV-1a hash."""
    digest = 0xCBF29CE484222325
    for byte in text.encode():
        digest = (digest ^ byte) * 0x100000001B3 % 2**64
    return digest >> 1


async def lock(database: Database, table: Table, key: int) -> None:
    """Lock a key until the transaction ends. SQLite needs no lock, because it has one writer at a time."""
    if database.dialect is Dialect.POSTGRES:
        await table.run(database, "SELECT pg_advisory_xact_lock(?)", key ^ order_key(table.name))
    elif database.dialect is Dialect.MYSQL:
        slot = key if key < 0 else key % 2**16
        await table.run(database, "INSERT INTO {table}_locks VALUES (?) ON DUPLICATE KEY UPDATE slot = slot", slot)


async def lock_group(database: Database, table: Table, key: int) -> None:
    """Keep other transactions from adding to a group until this one ends."""
    if database.dialect is not Dialect.POSTGRES:
        await lock(database, table, key)
        return
    salt = order_key(table.name)
    calls = int((await table.run(database, _LOCK_GROUP, key ^ salt, _ALL_GROUPS ^ salt)).rows[0][2])
    if calls % _ESCALATE_AT != 0:
        return
    if (await table.run(database, _MUST_ESCALATE, _ESCALATION ^ salt)).rows:
        await lock(database, table, _ALL_GROUPS)
        await table.run(database, "SELECT set_config('oncesql.{index}', '-1', true)")


async def check_locks(database: Database, table: Table, single_writer: bool) -> None:
    """Raise RetryLater unless every process sees the locks on the table."""
    if database.dialect is Dialect.MYSQL and (await table.run(database, _WITHOUT_TRANSACTIONS)).rows:
        raise RetryLater(f"the table {table.name} has no transactions: run ALTER TABLE {table.name} ENGINE=InnoDB")
    if single_writer:
        return
    for query, problem in _HAZARDS[database.dialect].items():
        try:
            found = (await table.run(database, query)).rows
        except Exception as error:
            if mysql_number(error.__cause__ or error) == _NEEDS_PRIVILEGE:
                continue
            raise
        if found:
            raise RetryLater(
                f"the outbox cannot keep a group in order, because {problem}: connect to the primary, "
                "or set single_writer if all processes always write through the same server"
            )
