"""The settings by which a database finds a table. Work that changes them, as for a tenant, can hide the inbox's."""

import contextlib
import re

from .._handler import Fatal
from ._database import Database, Dialect
from ._table import Table

Scope = tuple[str, ...]
"""The role, and PostgreSQL's search path or MariaDB's current database."""

CHANGES_SESSION = re.compile(
    r"(^|;|\*/)\s*(USE|SET\s+(SESSION\s+)?(ROLE|SCHEMA|search_path))\b|set_config\(\s*'(role|search_path)'.*false",
    re.IGNORECASE,
)

_SCOPE = {
    Dialect.POSTGRES: "SELECT current_setting('role') AS who, current_setting('search_path') AS schemas",
    Dialect.MARIADB: "SELECT COALESCE(CURRENT_ROLE(), '') AS who, COALESCE(DATABASE(), '') AS db",
}
_ENTER = "SELECT set_config('role', ?, true) AS who, set_config('search_path', ?, true) AS schemas"
_ENTER_DEFAULT = _ENTER.replace("?", "NULL")
_POSTGRES_ACCESS = """SELECT count(*) FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace,
    unnest(ARRAY['SELECT', 'INSERT', 'UPDATE']) AS wanted
    WHERE relname = '{base}' AND (nspname = '{schema}' OR '{schema}' = '' AND pg_table_is_visible(c.oid))
    AND has_schema_privilege(n.oid, 'USAGE') AND has_any_column_privilege(c.oid, wanted)"""
_MARIADB_ACCESS = """SELECT count(*) FROM information_schema.tables
    WHERE table_name = '{base}' AND table_schema = COALESCE(NULLIF('{schema}', ''), ?)"""
_FULL_ACCESS = {Dialect.POSTGRES: 3, Dialect.MARIADB: 1}


async def scope_of(database: Database) -> Scope:
    """Return the current scope, which is empty on SQLite."""
    query = _SCOPE.get(database.dialect)
    row = (await database.execute(query)).rows[0] if query else ()
    return tuple(value if isinstance(value, str) else bytes(value).decode() for value in row)


async def enter(database: Database, scope: Scope) -> None:
    """On PostgreSQL, set the scope until the end of the transaction."""
    if database.dialect is Dialect.POSTGRES:
        await database.execute(_ENTER, *scope)


class ScopeChanges:
    """What an inbox's work has changed. Other scopes are the caller's choice, and each may have a table of its own.

    No change is undone, because the program may rely on it to reach the right tenant.
    """

    def __init__(self, table: Table) -> None:
        self.lasting = False
        """Whether the work may have changed the scope of a session, and not only that of a transaction."""
        self._table = table
        self._origins: dict[Scope | None, Scope] = {}
        self._usable: set[Scope] = set()  # those that have found the table

    def note(self, before: Scope, after: Scope | None) -> None:
        """Record a change. None stands for an unknown result."""
        self._origins.setdefault(after, before)

    async def check(self, database: Database) -> Scope:
        """Return the scope of a new transaction. Raises Fatal if earlier work has left one that hides the table."""
        scope = await scope_of(database)
        origin = self._origins.get(scope) or self._origins.get(None, scope)
        if origin == scope:
            await self._check_inherited(database, scope)
            return scope
        if await self._access(database, scope) == _FULL_ACCESS[database.dialect]:
            # Another table of the same name lacks the rows of handled messages.
            if self.lasting and await self._locate(database, origin) != await self._locate(database, scope):
                raise self._hidden()
            return scope
        had = await self._access(database, origin)
        if await self._access(database, scope) < had:
            raise self._hidden()
        return scope

    async def _check_inherited(self, database: Database, scope: Scope) -> None:
        """Raise Fatal if only the login's own scope finds the table. A pooler passes on a SET of any process."""
        if database.dialect is not Dialect.POSTGRES or scope in self._usable:
            return
        if await self._access(database, scope):
            self._usable.add(scope)
            return
        await database.execute(_ENTER_DEFAULT)
        if await self._access(database, await scope_of(database)):
            raise self._hidden()
        await enter(database, scope)

    async def check_failed(self, database: Database, before: Scope) -> None:
        """After a failure, raise Fatal if MariaDB's scope hides the table. No rollback undoes SET ROLE or USE."""
        hidden = False
        if database.dialect is Dialect.MARIADB:
            with contextlib.suppress(Exception):  # the connection may be unusable
                role, schema = await scope_of(database)
                left_behind = schema != before[1] and "." not in self._table.pinned_to(before[1]).sql
                hidden = left_behind or role != before[0] and not await self._access(database, before)
        if hidden:
            raise self._hidden()

    def _hidden(self) -> Fatal:
        return Fatal(
            "a SET search_path, SET ROLE or USE has outlasted its transaction, and hides the table "
            f"{self._table.name}: use SET LOCAL, or on MariaDB put the database in the inbox's table name "
            "and grant the role access; then make any pooler reconnect"
        )

    async def _locate(self, database: Database, scope: Scope) -> object:
        """Enter the scope, and identify the table that it finds. A name with a schema always finds the same."""
        await enter(database, scope)
        if "." in self._table.name:
            return None
        if database.dialect is Dialect.MARIADB:
            return scope[1]
        return (await self._table.run(database, "SELECT CAST(to_regclass('{table}') AS oid)")).rows[0][0]

    async def _access(self, database: Database, scope: Scope) -> int:
        """Enter the scope. Return 0 if it does not find the table, or else a number that grows with its rights."""
        if database.dialect is Dialect.MARIADB:
            return int((await self._table.run(database, _MARIADB_ACCESS, scope[1])).rows[0][0])
        await enter(database, scope)
        return int((await self._table.run(database, _POSTGRES_ACCESS)).rows[0][0])
