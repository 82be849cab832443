"""A relay sends every row of its table, so an outbox can serve only one cluster.

The first relay claims it with a row in the inbox's table beside it, which needs no further table or grant. A second row
has the place: a number for the database and its server's run. Where that differs, the database may be a copy.
"""

import socket
import zlib
from collections.abc import Callable
from contextlib import AbstractAsyncContextManager
from typing import Any, NamedTuple

from .._deadline import Deadline
from .._errors import RetryLater
from .._waiting import Waiter
from . import _libpq
from ._classify import rules_out_claim
from ._connections import transaction
from ._database import Database, Dialect
from ._outbox_schema import OutboxTable
from ._table import Table

CHECK_EVERY = 1  # seconds between a relay's checks
BROKER_WAIT = 2  # seconds for which a service's start waits for the broker
OWNER_WAIT = 3  # seconds in which a running relay of the claimant renews the place

HERE = {
    Dialect.POSTGRES: "CAST(extract(epoch FROM pg_postmaster_start_time()) * 1000 AS BIGINT) "
    "+ hashtext(current_database())",
    Dialect.MYSQL: "CAST((UUID_SHORT() >> 24) "
    "+ CRC32(CONCAT(@@hostname, COALESCE(NULLIF('{schema}', ''), DATABASE()))) AS SIGNED)",
}
_READ = """SELECT COALESCE(MAX(c.handled_at), 0) AS claimant, COALESCE(MAX(p.handled_at), 0) AS place, {here} AS here
FROM {table} AS c LEFT JOIN {table} AS p ON p.consumer = c.consumer AND p.id = {place_id}
WHERE c.consumer = '#outbox' AND c.id = '{id}'"""
_COUNT = "SELECT count(*) FROM (SELECT 1 AS one FROM {outbox} LIMIT 1) AS sample"
_INSERT = "INSERT {ignore} INTO {table} (consumer, id, handled_at) VALUES ('#outbox', '{id}%s', %d) {if_new}"
_NEEDS_KEY = (
    "INSERT INTO {table} (consumer, id, handled_at) SELECT '', '', 0 WHERE false ON CONFLICT (consumer, id) DO NOTHING"
)
"""It fails while PostgreSQL is restoring the table, whose key comes last. A claim from before would prevent that."""
_MOVE = "UPDATE {table} SET handled_at = %d WHERE consumer = '#outbox' AND id = '{id}@%d'"
_TOUCH = "UPDATE {table} SET handled_at = handled_at WHERE consumer = '#outbox' AND id = '{id}@%d'"
_FREE = "DELETE FROM {table} WHERE consumer = '#outbox' AND (id = '{id}' AND handled_at = %d OR id = '{id}@%d')"
_CURE = "DELETE FROM {table} WHERE consumer = '#outbox' AND id = '{id}'"
_OTHER = (
    "the outbox {outbox} serves another cluster: give this program its own, with table or outbox_table. "
    "If that cluster is gone for good, run: " + _CURE
)
_COPY = (
    "the outbox {outbox} has unsent messages of another cluster. This database may be a copy, but it may also be the "
    "original after a restart or a failover: then change nothing, and give this program its own outbox.\n"
    "To drop the messages of a copy, run: DELETE FROM {outbox}\n"
    "To send them to this program's cluster, run: " + _CURE
)

Borrow = Callable[[], AbstractAsyncContextManager[Database]]
"""Lends a connection for one transaction."""


class OtherCluster(RetryLater):
    """The outbox serves another cluster."""


class _Home(NamedTuple):
    """Where the rows of a claim can be."""

    inbox: Table
    id: str


class State(NamedTuple):
    """The values of both rows, or 0, and the place that the database has now."""

    claimant: int = 0
    place: int = 0
    here: int = 0


class Claim:
    """The claim on one outbox. A cluster's number is 0 if it is unknown. A development node's is negative, and void."""

    def __init__(self, outbox: OutboxTable, own_inbox: Table | None = None) -> None:
        """own_inbox is a service's. It holds the claim if there is no usable table beside the outbox."""
        self.is_possible = True
        """Whether the latest take could run all its statements."""
        self._outbox = outbox
        self._homes = [_Home(own_inbox, "table:" + outbox.name)] if own_inbox else []
        if outbox.name.endswith("outbox"):
            beside = Table(outbox.name.removesuffix("outbox") + "inbox", "", True)
            self._homes.insert(0, _Home(beside, outbox.name.rpartition(".")[2]))
        self._original = 0  # the claimant that this very database is known to serve, even after a restart
        self._empty_copy = State()  # the state of another cluster's claim in which the outbox was found empty
        self._refusal = ""

    def check(self) -> None:
        """Raise OtherCluster if the outbox is known to serve another cluster."""
        if self._refusal:
            raise OtherCluster(self._refusal)

    async def take(self, borrow: Borrow, cluster: int, waiter: Waiter) -> None:
        """Claim the outbox if it is free or an empty copy, renew the place, and check. It may wait for OWNER_WAIT."""
        self.is_possible = True
        refusal = await self._judge(borrow, cluster, waiter) if cluster else ""
        self._refusal = refusal and refusal.format(table=self._homes[0].inbox.name, **self._names(self._homes[0]))
        self.check()

    async def _judge(self, borrow: Borrow, cluster: int, waiter: Waiter) -> str:
        state = await self.read(borrow)
        if 0 < state.claimant != cluster:
            if refusal := await self.inspect_copy(borrow, state):
                return refusal
            await waiter.sleep(OWNER_WAIT, Deadline(None))
            await self._write(borrow, _TOUCH % state.claimant)  # it waits for a renewal whose commit has begun
            if (await self.read(borrow))[:2] == state[:2]:
                await self._write(borrow, _FREE % (state.claimant, state.claimant))
                self._empty_copy = State()  # the same dump may be restored again
            state = await self.read(borrow)
        if cluster > 0 and state.claimant <= 0 and state.here:
            await self._write(borrow, _NEEDS_KEY)
            if state.claimant < 0:
                await self._write(borrow, _FREE % (state.claimant, state.claimant))
            await self._write(borrow, _INSERT % ("", cluster))
            state = await self.read(borrow)
        if 0 < state.claimant != cluster:
            return _OTHER
        if state.claimant > 0 and state.place != state.here:
            renew = _MOVE % (state.here, cluster) if state.place else _INSERT % (f"@{cluster}", state.here)
            await self._write(borrow, renew)
        return ""

    async def inspect_copy(self, borrow: Borrow, state: State) -> str:
        """Return a refusal, unless this may be a copy whose outbox is empty, or was so at the first look."""
        if state.place in (0, state.here):
            self._original = state.claimant
        if self._original == state.claimant:
            return _OTHER
        if state != self._empty_copy:
            await self._write(borrow, _NEEDS_KEY)
            count = await self._run(borrow, self._homes[0], _COUNT)
            if not count or int(count[0]):  # an outbox that it may not read may have rows too
                return _COPY if count else _OTHER
            self._empty_copy = state
        return ""

    async def read(self, borrow: Borrow) -> State:
        """Return the state, which is empty if no table can hold a claim."""
        for home in self._homes:
            if row := await self._run(borrow, home, _READ):
                self._homes = [home]
                return State(*map(int, row))
        self.is_possible = False
        return State()

    async def _write(self, borrow: Borrow, template: str) -> None:
        if await self._run(borrow, self._homes[0], template) is None:
            self.is_possible = False

    async def _run(self, borrow: Borrow, home: _Home, template: str) -> tuple[Any, ...] | None:
        """Return a statement's row, if it has one. Return None if the table is missing, forbidden or different."""
        async with borrow() as database:
            if template is _NEEDS_KEY and database.dialect is not Dialect.POSTGRES:
                return ()
            try:
                words = self._names(home) | (await self._words_of_read(database) if template is _READ else {})
                for name, value in words.items():
                    template = template.replace(f"{{{name}}}", value)
                if template.startswith("SELECT") and _libpq.is_free(driver := await database.driver()):
                    return await _libpq.run(driver, home.inbox.fill(database.dialect, template))  # one round trip
                async with transaction(database):
                    return next(iter((await home.inbox.run(database, template)).rows), ())
            except Exception as error:
                if not rules_out_claim(error):
                    raise
        return None

    def _names(self, home: _Home) -> dict[str, str]:
        return {"id": home.id, "outbox": self._outbox.name}

    async def _words_of_read(self, database: Database) -> dict[str, str]:
        if database.dialect is not Dialect.SQLITE:
            here = self._outbox.fill(database.dialect, HERE[database.dialect])
            return {"here": here, "place_id": "CONCAT(c.id, '@', c.handled_at)"}
        file = (await database.execute("PRAGMA database_list")).rows[0][-1]
        here = str(zlib.crc32(f"{socket.gethostname()} {file}".encode()))
        return {"here": here, "place_id": "c.id || '@' || c.handled_at"}
