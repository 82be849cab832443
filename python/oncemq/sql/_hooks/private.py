"""The only uses of other libraries' private attributes. Without the attribute, each function does nothing."""

import contextlib
from typing import Any


def pool_of(db: object) -> Any:
    """Return the pool of psycopg or asyncpg that has lent db, or None. A connect function may hide that pool."""
    return getattr(getattr(db, "_holder", db), "_pool", None)


def behind_pool_proxy(db: object) -> Any:
    """Return the connection that a pool of asyncpg or of MySQL's connector lends each time in a new proxy."""
    name = {"PoolConnectionProxy": "_con", "PooledMySQLConnection": "_cnx"}.get(type(db).__name__)
    return getattr(db, name, db) if name else db


def socket_of(driver: object) -> Any:
    """Return the socket of pg8000 or PyMySQL, without which nothing can end their wait, or else the driver."""
    return getattr(driver, "_usock", None) or getattr(driver, "_sock", driver)


def stop_asyncpg_cache(connection: Any) -> None:
    """Have the effect of statement_cache_size=0, for the scenario race with asyncpg behind PgBouncer."""
    with contextlib.suppress(AttributeError):
        connection._stmt_cache.set_max_size(0)
        connection._stmt_cache_enabled = False
