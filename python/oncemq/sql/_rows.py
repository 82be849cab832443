"""The statements on an inbox's table. On PostgreSQL, new messages take one round trip to claim, and one to finish.

Neither of these reads the table, because at SERIALIZABLE a read would conflict with the inserts of other messages.
"""

import enum
import itertools
import json
import secrets
import time
from collections.abc import Collection, Iterable
from typing import Any

from .._handler import Fatal
from ._classify import has_sqlstate
from ._database import Database, Dialect, Statement, text_of
from ._durability import WAIT_FOR_DISK
from ._replica import has_replica
from ._table import Table

UNFINISHED = 1 << 62  # the lowest marker

Key = tuple[str, str]
"""The columns consumer and id."""
Claims = dict[Key, dict[Key, int]]
"""The ID row of each message, with the further rows that it needs if it is new."""

_FEW = 8  # rows, up to which plain statements cost less than those for many
_AT_ONCE = 300  # rows; an old SQLite takes 999 arguments

_ROW = " WHERE consumer = ? AND id = ?"
_INSERT = "INSERT {ignore} INTO {table} (consumer, id, handled_at) "
_UPDATE = "UPDATE {table} SET handled_at = ?" + _ROW
_UPSERT = "INSERT INTO {table} (consumer, id, handled_at) {rows} "
_OR_UPDATE = {
    Dialect.MYSQL: "ON DUPLICATE KEY UPDATE handled_at = VALUES(handled_at)",
    Dialect.SQLITE: "ON CONFLICT (consumer, id) DO UPDATE SET handled_at = excluded.handled_at",
}
_VALUES = "CAST(? AS text), CAST(? AS text), CAST(? AS bigint)"
_SESSION = "current_setting('role') AS who, current_setting('search_path') AS path, txid_current() AS txid"
# The work may have set a tenant's role or search path, which hides the table. Its deferred triggers need both again.
_ENTER = """SELECT set_config('oncesql.role', current_setting('role'), true) AS old_role,
    set_config('oncesql.path', current_setting('search_path'), true) AS old_path,
    set_config('role', ?, true) AS who, set_config('search_path', ?, true) AS path"""
_HAS_USUAL_KEY = """EXISTS (SELECT FROM pg_constraint
    WHERE conrelid = to_regclass('{table}') AND pg_get_constraintdef(oid) = 'PRIMARY KEY (consumer, id)')
    OR EXISTS (SELECT FROM pg_class WHERE oid = to_regclass('{table}') AND relkind = 'v' AND relname = 'oncemq_inbox')
    AS usual"""
# Many rows travel as JSON, because psycopg is slow with arrays. It is an object of objects, whose values are times.
_GIVEN = """SELECT whose.key AS whose, item.key AS id, CAST(item.value AS bigint) AS at
    FROM json_each(CAST(CAST(? AS text) AS json)) AS whose, json_each_text(whose.value) AS item"""
# The order keeps two claims from deadlocking.
_CLAIM_MANY = f"""WITH ids AS ({_INSERT}SELECT CAST(? AS text), id, CAST(? AS bigint)
        FROM json_array_elements_text(CAST(CAST(? AS text) AS json)) AS id {{if_new}} RETURNING id),
    further AS ({_INSERT}SELECT CAST(? AS text), id, at FROM ({_GIVEN}) AS given
        WHERE whose COLLATE "C" IN (TABLE ids) ORDER BY id COLLATE "C" {{if_new}} RETURNING id)
SELECT (SELECT CAST(json_agg(id) AS text) FROM ids) AS ids, (SELECT CAST(json_agg(id) AS text) FROM further) AS more"""
_UPSERT_MARKED = """WITH done AS (INSERT INTO {table} AS t (consumer, id, handled_at) {rows}
    ON CONFLICT (consumer, id) DO UPDATE SET handled_at = ? WHERE t.handled_at = ? RETURNING id, handled_at)"""
# The same for a table whose key may have further columns, which ON CONFLICT would have to name.
_UPDATE_MARKED = """WITH given (consumer, id, handled_at) AS ({rows}),
    times (finished, marker) AS (VALUES (CAST(? AS bigint), CAST(? AS bigint))),
    unmarked AS (UPDATE {table} SET handled_at = (SELECT finished FROM times)
        WHERE (consumer, id, handled_at) IN (TABLE given) RETURNING id, handled_at),
    added AS (INSERT INTO {table} (consumer, id, handled_at) SELECT given.* FROM given, times
        WHERE handled_at <> marker ON CONFLICT DO NOTHING RETURNING id, handled_at),
    done AS (TABLE unmarked UNION ALL TABLE added)"""
# Without the marker, this divides by zero. Only an error undoes the inserts if the work has left no transaction open.
# The work may have begun another transaction, whose commit must wait for the disk too.
_FINISH = f"""
SELECT 1 / count(*) AS marker_was_there, set_config('role', NULLIF(current_setting('oncesql.role'), ''), true) AS who,
    set_config('search_path', current_setting('oncesql.path'), true) AS path, {WAIT_FOR_DISK}
FROM done WHERE id = ? AND handled_at <> ?"""
_DIVISION_BY_ZERO = "22012"
_WRITE_AND_UNDO = f"""DO $$ BEGIN PERFORM {WAIT_FOR_DISK};
    BEGIN {_INSERT}VALUES (?, 'repeat.' || txid_current(), 0); RAISE SQLSTATE 'UNDO0';
    EXCEPTION WHEN SQLSTATE 'UNDO0' THEN END; END $$"""


class Lock(enum.Enum):
    """How a query locks its rows, on PostgreSQL and on MySQL."""

    LATEST = ("", " LOCK IN SHARE MODE")
    """MySQL needs a lock to read what was committed after its snapshot."""
    SHARED = (" FOR SHARE", " LOCK IN SHARE MODE")
    EXCLUSIVE = (" FOR UPDATE", " FOR UPDATE")

    def clause(self, dialect: Dialect) -> str:
        """Return the end of the query."""
        postgres, mysql = self.value
        return {Dialect.POSTGRES: postgres, Dialect.MYSQL: mysql}.get(dialect, "")


def now() -> int:
    """Return the ms since 1970."""
    return time.time_ns() // 1_000_000


class Rows:
    """The table as one attempt sees it. places is the consumer of all rows but the ID row."""

    def __init__(self, table: Table, places: str, marks: bool) -> None:
        self.table = table
        self.places = places
        self.marks = marks
        self.marker = UNFINISHED + secrets.randbits(62) if marks else now()
        """What the attempt's own rows hold at first."""
        self.work_ends: dict[str, int] = {}
        """The times of the rows that complete other work, once they are read under its lock."""
        self._marked: list[Key] = []
        self._scope: list[str | int] = []  # PostgreSQL's role and search path before the work
        self._transaction_id = 0
        self._has_usual_key = True  # on PostgreSQL, the primary key is that of create_table

    async def claim(self, database: Database, claims: Claims) -> set[Key]:
        """Insert the ID rows, and the further rows of those that are new. Return the rows that it has added."""
        await self.table.check(database)
        if database.dialect is Dialect.POSTGRES:
            return await self._claim_at_once(database, claims)
        if database.dialect is Dialect.MYSQL and self.marks:  # the work may run USE
            session = await database.execute("SELECT COALESCE(DATABASE(), ''), @@max_allowed_packet")
            schema, database.max_packet = session.rows[0]
            self.table = self.table.pinned_to(text_of(schema))
        if len(claims) > 1 and await self._add_all_or_none(database, rows := self._all_rows(claims)):
            return self._note_added(rows, rows)
        added: set[Key] = set()
        for key in sorted(claims):
            if await self.add(database, {key: self.marker}):
                added |= {key} | await self.add(database, claims[key])
        return added

    def _all_rows(self, claims: Claims) -> dict[Key, int]:
        return dict.fromkeys(claims, self.marker) | {key: at for each in claims.values() for key, at in each.items()}

    async def _claim_at_once(self, database: Database, claims: Claims) -> set[Key]:
        rows, columns = self._all_rows(claims), (_SESSION, _HAS_USUAL_KEY, WAIT_FOR_DISK)
        if len(claims) == 1:
            added, values = await self._add_at_once(database, rows, *columns, if_first_is_new=True)
        else:
            consumer = next(iter(claims))[0]
            further = {key[1]: {id: at for (_, id), at in each.items()} for key, each in claims.items()}
            arguments = consumer, self.marker, _json(sorted(further)), self.places, _json(further)
            found = (await self.table.run(database, ", ".join([_CLAIM_MANY, *columns]), *arguments)).rows[0]
            ids, others = (json.loads(each or "[]") for each in found[:2])
            added = self._note_added(rows, [(consumer, id) for id in ids] + [(self.places, id) for id in others])
            values = found[2:]
        role, path, self._transaction_id, self._has_usual_key, _ = values
        self._scope = [text_of(role), text_of(path)]
        return added

    async def _add_all_or_none(self, database: Database, rows: dict[Key, int]) -> bool:
        """MySQL and SQLite tell only how many rows were new."""
        await database.execute("SAVEPOINT oncemq_claim")
        if await self._insert_many(database, rows, _INSERT + "{rows} {if_new}") == len(rows):
            return True
        await database.execute("ROLLBACK TO SAVEPOINT oncemq_claim")
        return False

    async def _insert_many(self, database: Database, rows: dict[Key, int], template: str) -> int:
        ordered, changed = sorted(rows.items()), 0
        for start in range(0, len(ordered), _AT_ONCE):
            some = dict(ordered[start : start + _AT_ONCE])
            statement = template.replace("{rows}", "VALUES " + ", ".join(["(?, ?, ?)"] * len(some)))
            changed += (await self.table.run(database, statement, *_flat(some))).changed
        return changed

    async def add(self, database: Database, rows: dict[Key, int]) -> set[Key]:
        """Insert those of the rows that are missing, in their order, and return them."""
        if database.dialect is Dialect.POSTGRES and len(rows) > 1:
            return (await self._add_at_once(database, rows, if_first_is_new=False))[0]
        return self._note_added(rows, [key for key, at in rows.items() if await self._insert(database, key, at)])

    async def _add_at_once(
        self, database: Database, rows: dict[Key, int], *columns: str, if_first_is_new: bool
    ) -> tuple[set[Key], tuple[Any, ...]]:
        """Also return the columns' values. Each row has its own INSERT, because RETURNING id needs a further right."""
        inserts, results = [], []
        for number in range(len(rows)):
            source = " FROM r0" if number and if_first_is_new else ""
            inserts.append(f"r{number} AS ({_INSERT}SELECT {_VALUES}{source} {{if_new}} RETURNING 1)")
            results.append(f"EXISTS (SELECT FROM r{number}) AS new{number}")
        statement = f"WITH {', '.join(inserts)} SELECT {', '.join([*results, *columns])}"
        found = (await self.table.run(database, statement, *_flat(rows))).rows
        if not found:  # as in psycopg's pipeline mode
            raise Fatal("the database connection does not report how many rows a statement has changed")
        return self._note_added(rows, list(itertools.compress(rows, found[0]))), found[0][len(rows) :]

    async def _insert(self, database: Database, key: Key, at: int) -> bool:
        changed = (await self.table.run(database, _INSERT + "VALUES (?, ?, ?) {if_new}", *key, at)).changed
        if changed not in (0, 1):
            raise Fatal("the database connection does not report how many rows a statement has changed")
        return changed == 1

    def _note_added(self, rows: dict[Key, int], added: Collection[Key]) -> set[Key]:
        self._marked += [key for key in added if rows[key] >= UNFINISHED]
        return set(added)

    async def update(self, database: Database, key: Key, at: int) -> None:
        """Set a row's time or marker, which locks it."""
        await self.table.run(database, _UPDATE, at, *key)
        if at >= UNFINISHED:
            self._marked.append(key)

    async def confirm_repeat(self, database: Database) -> None:
        """Make the commit wait for the disk and a standby, by an insert. A lock would need the right to update.

        The earlier work may show on the primary alone, after a cancelled commit or a restart. PostgreSQL's insert is
        undone, and MySQL's row stays until it is cleaned.
        """
        if await has_replica(database):
            await self._insert(database, (self.places, "repeat." + secrets.token_hex(16)), now())
        elif database.dialect is Dialect.POSTGRES:
            block = self.table.fill(database.dialect, _WRITE_AND_UNDO)
            await database.execute(Statement(block, [self.places]).inline())

    async def withdraw(self, database: Database, keys: Iterable[Key]) -> None:
        """Give rows that it has added a name that means nothing. Only clean has the right to delete."""
        rename = "UPDATE {table} SET consumer = ?, id = ?" + _ROW
        for key in keys:
            await self.table.run(database, rename, self.places, "ended." + secrets.token_hex(16), *key)

    async def add_witness(self, database: Database) -> Key:
        """Add a row that means nothing. It disappears with a rollback to an earlier savepoint."""
        key = self.places, "ended." + secrets.token_hex(16)
        await self._insert(database, key, now())
        return key

    async def take_witness(self, database: Database, key: Key) -> bool:
        """Delete such a row, and return whether it was still there."""
        return (await self.table.run(database, "DELETE FROM {table}" + _ROW, *key)).changed == 1

    async def has(self, database: Database, key: Key) -> bool:
        """Try to insert the row. A query would not wait for another insert, and on MySQL it would lock a gap."""
        await database.execute("SAVEPOINT oncemq_probe")
        is_new = await self._insert(database, key, now())
        await database.execute("ROLLBACK TO SAVEPOINT oncemq_probe")
        return not is_new

    async def read(self, database: Database, key: Key, lock: Lock = Lock.LATEST) -> int:
        """Return a row's time or marker, or 0 if it is missing."""
        return max((await self._select(database, _ROW, key, lock)).values(), default=0)

    async def below(self, database: Database, prefix: str) -> dict[str, int]:
        """Return the rows whose id starts with the prefix and a dot."""
        condition = " WHERE consumer = ? AND id > ? AND id < ?"
        return await self._select(database, condition, (self.places, prefix + ".", prefix + "/"))

    async def has_other_markers(self, database: Database) -> bool:
        """Return whether the function of another attempt has committed, and has not finished."""
        condition = " WHERE consumer = ? AND handled_at >= ? AND handled_at <> ? LIMIT 1"
        return bool(await self._select(database, condition, (self.places, UNFINISHED, self.marker)))

    async def _select(
        self, database: Database, condition: str, arguments: Iterable[object], lock: Lock = Lock.LATEST
    ) -> dict[str, int]:
        query = "SELECT id, handled_at FROM {table}" + condition + lock.clause(database.dialect)
        return {text_of(id): at for id, at in (await self.table.run(database, query, *arguments)).rows}

    async def has_marker(self, database: Database, key: Key) -> bool:
        """Return whether the transaction of the claim is still open, or was committed."""
        if database.dialect is Dialect.POSTGRES:  # this works with any role
            status = await database.execute("SELECT txid_status(?) <> 'aborted'", self._transaction_id)
            return bool(status.rows[0][0])
        if database.dialect is Dialect.SQLITE:
            driver = await database.driver()
            # A transaction that has only read fails to write if another has written meanwhile.
            if driver.in_transaction or await database.autocommits():
                return await self._replace_marker(database, key, self.marker)
        return await self.read(database, key) == self.marker

    async def finish(self, database: Database, key: Key, closing: dict[Key, int]) -> bool:
        """Replace the markers and add the closing rows, or return False if the row with that key has no marker."""
        if database.dialect is Dialect.POSTGRES:
            return await self._finish_at_once(database, key, dict.fromkeys(self._marked, self.marker) | closing)
        at = now()
        if not await self._replace_marker(database, key, at):
            return False
        others = {each: at for each in self._marked if each != key}
        if len(others) > 2:  # with a list of keys, MySQL may scan the rows of other transactions, and wait for them
            await self._insert_many(database, others, _UPSERT + _OR_UPDATE[database.dialect])
        else:
            for each in others:
                await self._replace_marker(database, each, at)
        await self.add(database, closing)
        return True

    async def _replace_marker(self, database: Database, key: Key, at: int) -> bool:
        # Without the sum, MariaDB may use the index on the age, where unrelated messages would wait for each other.
        update = _UPDATE + " AND handled_at + 0 = ?"
        return (await self.table.run(database, update, at, *key, self.marker)).changed == 1

    async def _finish_at_once(self, database: Database, key: Key, rows: dict[Key, int]) -> bool:
        write = _UPSERT_MARKED if self._has_usual_key else _UPDATE_MARKED
        source, arguments = _source(rows)
        text = self.table.fill(database.dialect, write.replace("{rows}", source) + _FINISH)
        finish = Statement(text, [*arguments, now(), self.marker, key[1], self.marker])
        try:
            await database.execute_together(Statement(_ENTER, self._scope), finish)
        except Exception as error:
            if not has_sqlstate(error, _DIVISION_BY_ZERO):
                raise
            return False
        return True


def _source(rows: dict[Key, int]) -> tuple[str, list[str | int]]:
    """Return PostgreSQL's query for the rows, and its arguments."""
    if len(rows) <= _FEW:
        return "VALUES " + ", ".join([f"({_VALUES})"] * len(rows)), _flat(rows)
    by_consumer: dict[str, dict[str, int]] = {}
    for (consumer, id), at in rows.items():
        by_consumer.setdefault(consumer, {})[id] = at
    return _GIVEN, [_json(by_consumer)]


def _json(value: object) -> str:
    return json.dumps(value, ensure_ascii=False, separators=(",", ":"))


def _flat(rows: dict[Key, int]) -> list[str | int]:
    return [value for key, at in rows.items() for value in (*key, at)]
