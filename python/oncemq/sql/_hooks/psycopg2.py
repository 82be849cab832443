"""The two hooks in classes of psycopg2, whose connections take no attributes and accept no proxy in their place.

Each wraps a documented method of a plain Python class, and changes nothing for connections outside this package.
"""

import contextlib
import functools
import importlib
import sys
import weakref
from collections.abc import Callable
from typing import Any

from .methods import Before, preceded

_pools: weakref.WeakValueDictionary[int, Any] = weakref.WeakValueDictionary()  # by id


@functools.cache
def wrap_extra_cursors(before: Before) -> None:
    """See the cursors of db.cursor(cursor_factory=...), for the scenario rollback-retry with psycopg2/dict-cursor."""
    extras = importlib.import_module("psycopg2.extras")
    for name in ("DictCursor", "RealDictCursor", "NamedTupleCursor"):
        if kind := getattr(extras, name, None):
            kind.execute = preceded(kind.execute, before)
            kind.executemany = preceded(kind.executemany, before)


def note_pools() -> None:
    """Learn of the pools that lend from now on. Otherwise failures would drain the one in "lambda: pool.getconn()"."""
    for name in ("SimpleConnectionPool", "ThreadedConnectionPool"):
        if kind := getattr(sys.modules.get("psycopg2.pool"), name, None):
            _wrap_getconn(kind)


@functools.cache
def _wrap_getconn(kind: Any) -> None:
    getconn: Callable[..., object] = kind.getconn

    @functools.wraps(getconn)
    def noting(pool: object, *arguments: object, **options: object) -> object:
        _pools[id(pool)] = pool
        return getconn(pool, *arguments, **options)

    kind.getconn = noting


def free_place(db: object) -> None:
    """Let its pool replace a closed connection. While that was open, connect may have kept it for reuse."""
    for reference in _pools.valuerefs():
        if pool := reference():
            with contextlib.suppress(Exception):  # it is from another pool
                pool.putconn(db)
