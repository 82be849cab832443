"""The tables that this package shares with Go's oncesql. Their types, keys and locks must stay the same in both."""

import copy
import re
from collections.abc import Iterable

from ._classify import mysql_number
from ._database import Database, Dialect, Result
from ._durability import check_durable

# Keys compare byte by byte. MySQL's text types would treat "a", "A" and "a " as equal.
_WORDS = {
    Dialect.POSTGRES: {
        "key": 'TEXT COLLATE "C"',
        "bytes": "BYTEA",
        "bytes_value": "?",
        "serial": "BIGINT GENERATED ALWAYS AS IDENTITY PRIMARY KEY",
        "engine": "",
        "ignore": "",
        "if_new": "ON CONFLICT DO NOTHING",
    },
    Dialect.MYSQL: {
        "key": "VARBINARY(255)",
        "bytes": "LONGBLOB",
        "bytes_value": "UNHEX(?)",
        "serial": "BIGINT AUTO_INCREMENT PRIMARY KEY",
        "engine": "ENGINE=InnoDB",
        "ignore": "IGNORE",
        "if_new": "",
    },
    Dialect.SQLITE: {
        "key": "TEXT",
        "bytes": "BLOB",
        "bytes_value": "?",
        "serial": "INTEGER PRIMARY KEY AUTOINCREMENT",
        "engine": "",
        "ignore": "",
        "if_new": "ON CONFLICT DO NOTHING",
    },
}
_DUPLICATE_KEY = 1062
IN_MYSQL_SCHEMA = "table_schema = COALESCE(NULLIF('{schema}', ''), DATABASE())"
# It creates a table, moves it to a schema of its own, and leaves a view in its place. Its query of pg_type takes a new
# lock, without which to_regclass could miss what another process has just created.
_SHELTER = """DO $$ DECLARE home text := quote_ident('oncemq_' || current_schema()); BEGIN
PERFORM pg_advisory_xact_lock(hashtext('oncesql oncemq'));
IF EXISTS (SELECT FROM pg_type WHERE typrelid = to_regclass('{table}')) THEN RETURN; END IF;
IF to_regnamespace(home) IS NULL THEN BEGIN
EXECUTE 'CREATE SCHEMA ' || home;
EXCEPTION WHEN insufficient_privilege THEN RAISE insufficient_privilege USING MESSAGE = 'cannot create the schema ' ||
home || ', which keeps {table} out of generated migrations. Create it for this user, or name the table yourself';
END; END IF;
IF to_regclass(home || '.{table}') IS NULL THEN
{statements};
EXECUTE 'ALTER TABLE {table} SET SCHEMA ' || home;
END IF;
EXECUTE 'CREATE VIEW {table} AS TABLE ' || home || '.{table}';
END $$"""


class Table:
    """A table's name, which fills the fields of statement templates."""

    def __init__(self, name: str | None, default: str, accept_crash_loss: bool) -> None:
        """Raises ValueError for a name that would need quotes, or that leaves no space for a suffix."""
        self._is_named = name is not None
        self.accepts_crash_loss = accept_crash_loss
        self._is_checked = accept_crash_loss
        name = default if name is None else name
        if not re.fullmatch(r"([a-z_][a-z0-9_]*\.)?[a-z_][a-z0-9_]{0,49}", name):
            raise ValueError(
                f"the table is {name!r}: want up to 50 lower-case letters, digits and _, "
                "optionally after a schema and a dot"
            )
        self.name = name
        schema, dot, base = name.rpartition(".")
        index = name.replace(".", "_")
        self._names = {"table": name, "index": index, "schema": schema, "prefix": schema + dot, "base": base}

    def pinned_to(self, schema: str) -> "Table":
        """Return a table that MySQL looks for in that database, unless its name has one."""
        if "." in self.name or re.search("[`?%:]", schema):  # drivers would take these for placeholders or quotes
            return self
        pinned = copy.copy(self)
        pinned._names = self._names | {"table": f"`{schema}`.{self.name}"}
        return pinned

    def shelter(self, dialect: Dialect, templates: Iterable[str]) -> dict[str, str]:
        """Return a definition that keeps PostgreSQL's table out of generated migrations, or none if it was named."""
        if self._is_named or dialect is not Dialect.POSTGRES:
            return {}
        return {"{base}": _SHELTER.replace("{statements}", ";\n".join(templates))}

    async def check(self, database: Database) -> None:
        """Raise Fatal if a crash can undo the database's commits. It asks a server until that has passed once."""
        if not self._is_checked:
            await check_durable(database)
            self._is_checked = database.dialect is not Dialect.SQLITE  # there, each connection has its own setting

    async def check_server(self, database: Database) -> None:
        """Do check unless the database is SQLite, whose setting counts only on the connection that does the work."""
        if database.dialect is not Dialect.SQLITE:
            await self.check(database)

    def fill(self, dialect: Dialect, template: str) -> str:
        """Return the statement of a template."""
        return template.format(**self._names, **_WORDS[dialect]).rstrip()

    async def run(self, database: Database, template: str, *arguments: object) -> Result:
        """Run a template."""
        try:
            return await database.execute(self.fill(database.dialect, template), *arguments)
        except Exception as error:
            # With raise_on_warnings, MySQL's connector raises the error that the server has ignored.
            if "{ignore}" in template and mysql_number(error.__cause__ or error) == _DUPLICATE_KEY:
                return Result([], 0)
            raise

    async def create_missing(self, database: Database, definitions: dict[str, str]) -> None:
        """Create the tables and indexes that are missing. Their names and definitions are templates.

        It asks the catalogue first, because IF NOT EXISTS still needs a permission, and waits for a table lock.
        """
        await self.check_server(database)
        for name, definition in definitions.items():
            if database.dialect is Dialect.POSTGRES and not await self._exists(database, name):
                # PostgreSQL refuses the second of two concurrent CREATEs.
                await self.run(database, "SELECT pg_advisory_xact_lock(hashtext('oncesql {table}'))")
            if not await self._exists(database, name):
                await self.run(database, definition)

    async def _exists(self, database: Database, name: str) -> bool:
        if database.dialect is Dialect.POSTGRES:
            query = f"SELECT 1 FROM pg_class WHERE oid = to_regclass('{{prefix}}{name}') "
            query += "OR oid = to_regclass('{table}') AND relkind = 'v'"  # a view's table has its indexes
        elif database.dialect is Dialect.SQLITE:
            query = f"SELECT 1 FROM {{prefix}}sqlite_master WHERE name = '{name}'"
        elif name.startswith("{index}"):
            query = f"SELECT 1 FROM information_schema.statistics WHERE {IN_MYSQL_SCHEMA} "
            query += f"AND table_name = '{{base}}' AND index_name = '{name}'"
        else:
            query = f"SELECT 1 FROM information_schema.tables WHERE {IN_MYSQL_SCHEMA} AND table_name = '{name}'"
        return bool((await self.run(database, query)).rows)
