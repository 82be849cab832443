"""The locks that keep an outbox's groups in commit order, and make relays take turns. Go's oncesql takes the same."""

from .._errors import RetryLater
from ._classify import mysql_number
from ._database import Database, Dialect
from ._table import IN_MYSQL_SCHEMA, Table

# These keys are locked like groups. No order key is negative.
RELAY = -1
_ALL_GROUPS = -2  # taken shared with each group's lock, or exclusively to lock all groups
_ESCALATION = -3  # held by the one transaction that may wait for _ALL_GROUPS

_ESCALATE_AT = 500  # groups between checks of PostgreSQL's small lock table, which all transactions share
_SLOTS_AT_ONCE = 1000
_NEEDS_PRIVILEGE = 1227

# It counts its keys in a setting that lasts as long as the locks do, and that is -1 once all groups are locked. It
# takes only the keys up to the next check.
_LOCK_GROUPS = f"""SELECT n,
    CASE WHEN n >= 0 THEN (SELECT count(CAST(pg_advisory_xact_lock(k) AS text)) FROM unnest(keys) AS k) END AS own,
    CASE WHEN n >= 0 THEN CAST(pg_advisory_xact_lock_shared(?) AS text) END AS shared,
    set_config('oncesql.{{index}}', CAST(CASE WHEN n >= 0 THEN n + cardinality(keys) ELSE n END AS text), true) AS total
FROM (SELECT n, (CAST(CAST(? AS text) AS bigint[]))[1 : {_ESCALATE_AT} - mod(n, {_ESCALATE_AT})] AS keys
    FROM (SELECT CAST(COALESCE(NULLIF(current_setting('oncesql.{{index}}', true), ''), '0') AS int) AS n OFFSET 0) AS c
    OFFSET 0) AS c"""

# It returns a row if the transaction has many locks, and more would fill half of the lock table. Two transactions that
# both wait for all groups deadlock, so the second waits only just before that table is full.
_MUST_ESCALATE = f"""SELECT 1 FROM (SELECT count(*) + {_ESCALATE_AT} AS needed,
        count(*) FILTER (WHERE pid = pg_backend_pid() AND locktype = 'advisory') AS own,
        CAST(current_setting('max_locks_per_transaction') AS bigint)
            * CAST(current_setting('max_connections') AS int) AS room
    FROM pg_locks WHERE NOT fastpath AND mode <> 'SIReadLock') AS locks
WHERE CASE WHEN own < {_ESCALATE_AT} OR needed * 2 <= room THEN false WHEN needed > room THEN true
    ELSE pg_try_advisory_xact_lock(?) END"""
_LOCK_ALL_GROUPS = "SELECT pg_advisory_xact_lock(?), set_config('oncesql.{index}', '-1', true)"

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
        digest = (digest ^ byte) * 0x100000001B3 & 0xFFFFFFFFFFFFFFFF
    return digest >> 1


async def lock_slots(database: Database, table: Table, slots: list[int]) -> None:
    """Lock rows of MySQL's table of locks in their order, until the transaction ends."""
    for start in range(0, len(slots), _SLOTS_AT_ONCE):
        rows = ", ".join(f"({slot:d})" for slot in slots[start : start + _SLOTS_AT_ONCE])
        await table.run(database, f"INSERT INTO {{table}}_locks VALUES {rows} ON DUPLICATE KEY UPDATE slot = slot")


async def lock_groups(database: Database, table: Table, keys: set[int]) -> None:
    """Keep other transactions from adding to the groups until this one ends. SQLite has one writer at a time.

    It sorts the locks, so that two calls cannot deadlock.
    """
    if database.dialect is Dialect.MYSQL:
        await lock_slots(database, table, sorted({key % 2**16 for key in keys}))
    salt = order_key(table.name)
    left = sorted(keys) if database.dialect is Dialect.POSTGRES else []
    while left:
        array = "{" + ",".join(str(key ^ salt) for key in left[:_ESCALATE_AT]) + "}"
        before, taken, *_ = (await table.run(database, _LOCK_GROUPS, _ALL_GROUPS ^ salt, array)).rows[0]
        if before < 0:
            return
        del left[:taken]
        is_check_due = (before + taken) % _ESCALATE_AT == 0
        if is_check_due and (await table.run(database, _MUST_ESCALATE, _ESCALATION ^ salt)).rows:
            await table.run(database, _LOCK_ALL_GROUPS, _ALL_GROUPS ^ salt)
            return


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
