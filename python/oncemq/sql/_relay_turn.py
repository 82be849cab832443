"""The transaction in which one relay has its table to itself.

The server ends the session of a relay that is frozen or cut off, so that another can go on.
"""

import contextlib
import math
import time
from collections.abc import AsyncIterator

from .._errors import Error
from ._classify import ReadOnly, has_sqlstate
from ._database import Database, Dialect
from ._durability import WAIT_FOR_DISK
from ._locks import RELAY, lock_slots, order_key
from ._silence import SILENCE
from ._table import Table

_LOCK_WAIT = 20  # seconds; if the relay gave up first, the server would keep a waiting session for each attempt
_TRUST = 5  # seconds after the database's last answer for which a relay trusts its lock
_MARGIN = 15  # seconds that must be left of the server's patience when a wait for the broker ends

# The settings last as long as the transaction. Two of them rule out plans that read blocked rows. While the server
# sends a large batch, only tcp_user_timeout applies, which exists since PostgreSQL 12.
_LOCK = f"""SELECT current_setting('transaction_read_only') AS read_only,
    current_setting('synchronous_standby_names') <> '' AS has_standby, pg_advisory_xact_lock(?) FROM (SELECT
    {WAIT_FOR_DISK},
    set_config('lock_timeout', '{_LOCK_WAIT}s', true),
    set_config('idle_in_transaction_session_timeout', '{SILENCE}s', true),
    CASE WHEN position('linux' IN version()) > 0 AND current_setting('tcp_user_timeout', true) > ''
        THEN set_config('tcp_user_timeout', '{SILENCE}s', true) END,
    set_config('enable_seqscan', 'off', true), set_config('enable_bitmapscan', 'off', true) OFFSET 0) AS s"""
# MySQL has only settings of the session.
_SHORTEN = f"""SET @oncesql_wait = @@session.wait_timeout, @oncesql_lock_wait = @@session.innodb_lock_wait_timeout,
    SESSION wait_timeout = {SILENCE}, SESSION innodb_lock_wait_timeout = {_LOCK_WAIT}"""
_RESTORE = "SET SESSION wait_timeout = @oncesql_wait, SESSION innodb_lock_wait_timeout = @oncesql_lock_wait"
_SET_IDLE = {
    Dialect.POSTGRES: "SET LOCAL idle_in_transaction_session_timeout = '{}s'",
    Dialect.MYSQL: "SET SESSION wait_timeout = {}",
}


class Turn:
    """It renews the database's limit as the relay gets on."""

    def __init__(self, database: Database) -> None:
        self.database = database
        self.has_standby = False
        """Whether PostgreSQL has a synchronous standby. It is known once the table is locked."""
        self._asked_at = 0.0  # for the last answer, which may have waited for a frozen process
        self._idle = SILENCE

    @contextlib.asynccontextmanager
    async def locked(self, table: Table) -> AsyncIterator[None]:
        """Take the lock. On MySQL, the end of the block also ends the transaction."""
        self._asked_at = time.monotonic()
        if self.database.dialect is Dialect.MYSQL:
            async with self._short_timeouts():
                await lock_slots(self.database, table, [RELAY])
                yield
            return
        if self.database.dialect is Dialect.POSTGRES:
            await self._lock_on_postgres(table)
        yield

    async def _lock_on_postgres(self, table: Table) -> None:
        try:
            rows = (await self.database.execute(_LOCK, RELAY ^ order_key(table.name))).rows
        except Exception as error:
            if has_sqlstate(error, "55P03"):
                raise Error(f"another relay has kept the table's lock for {_LOCK_WAIT} s") from error
            raise
        self.database.limit.renew(SILENCE)
        self.has_standby = rows[0][1]
        if rows[0][0] == "on":  # it could send rows but not delete them, and a standby's lock keeps nobody out
            raise ReadOnly("the database is read-only")

    @contextlib.asynccontextmanager
    async def _short_timeouts(self) -> AsyncIterator[None]:
        """On MySQL, they must outlast the lock, and must not stay in a pool."""
        database = self.database
        await database.execute(_SHORTEN)
        try:
            yield
            await database.execute("COMMIT")
            await database.execute(_RESTORE)
        except BaseException:
            try:
                await database.execute("ROLLBACK")
                await database.execute(_RESTORE)
            except Exception:
                await database.discard()
            raise

    async def keep_for(self, seconds: float) -> None:
        """Make sure that the lock is still held, and that it outlasts a wait of that time for the broker."""
        now = time.monotonic()
        idle = max(SILENCE, math.ceil(_TRUST + seconds + _MARGIN))
        self.database.limit.renew(SILENCE)
        if self.database.dialect in _SET_IDLE and (now - self._asked_at > _TRUST or idle != self._idle):
            await self.database.execute(_SET_IDLE[self.database.dialect].format(idle))
            self._asked_at = now
            self._idle = idle
        self.database.limit.renew(seconds + SILENCE)


def transfer_time(size: int) -> float:
    """Return the seconds that a relay allows for moving that many bytes."""
    return size / 2**20
