"""Replacing a connection of Django's pool that a hanging thread keeps.

Only that thread may give it back or close it, and psycopg's pool cannot detach one. So the pool grows by one place, and
never gets that connection back. Its sizes then count the lost connections too, and the live ones keep their limit.
"""

import weakref
from typing import Any

_lost: weakref.WeakKeyDictionary[Any, weakref.WeakSet[Any]] = weakref.WeakKeyDictionary()  # by pool


def write_off(pool: Any, driver: Any) -> None:
    """Let a pool open another connection in place of one that is being cut. Only one thread may call it."""
    if pool not in _lost:
        lost = _lost[pool] = weakref.WeakSet()
        put_back = pool.putconn

        def putconn(conn: Any) -> None:
            if conn in lost:
                conn.pgconn.finish()  # close could call this again
            else:
                put_back(conn)

        pool.putconn = putconn
    _lost[pool].add(driver)
    pool.resize(pool.min_size + 1, pool.max_size + 1)
