"""Reporting the statements of asyncpg to a Watch. Its connections take no attributes, so the function gets a proxy."""

import functools
import inspect
from typing import Any

from .._database import Database
from .._watch import Watch
from .methods import Before, preceded, statement_text

_QUERIES = ("execute", "fetch", "copy_")  # how the names of the methods begin


def follow_asyncpg(watch: Watch, database: Database) -> object:
    """Return what the function gets in place of the connection."""

    async def report(statement: object = "", *_: object) -> None:
        await watch.before(database, statement_text(statement))

    return _Proxy(database.db, report)


class _Proxy:
    """Stands for a connection or a prepared statement, also in isinstance and as a key."""

    def __init__(self, wrapped: Any, report: Before) -> None:
        vars(self).update(__wrapped__=wrapped, _report=report)

    def __getattr__(self, name: str) -> Any:
        value = getattr(self.__wrapped__, name)
        is_query = name.startswith(_QUERIES) and inspect.iscoroutinefunction(inspect.unwrap(value))
        return preceded(value, self._report, awaited=True) if is_query else value

    def __setattr__(self, name: str, value: object) -> None:
        setattr(self.__wrapped__, name, value)

    def __eq__(self, other: object) -> bool:
        return bool(self.__wrapped__ == other)

    def __hash__(self) -> int:
        return hash(self.__wrapped__)

    @property  # type: ignore[misc]
    def __class__(self) -> Any:
        return self.__wrapped__.__class__

    async def prepare(self, query: str, **options: object) -> "_Proxy":
        await self._report()  # a later question would discard an unnamed statement
        return _Proxy(await self.__wrapped__.prepare(query, **options), functools.partial(self._report, query))
