"""A relay sends every row of its table, so an outbox can serve only one cluster.

The first relay claims it with a row in the inbox's table beside it, which needs no further table or grant.
"""

from collections.abc import Callable, Sequence
from contextlib import AbstractAsyncContextManager
from typing import Any

from .._errors import RetryLater
from ._classify import rules_out_claim
from ._connections import transaction
from ._database import Database
from ._outbox_schema import OutboxTable
from ._table import Table

_WHERE = " FROM {table} WHERE consumer = '#outbox' AND id = '{id}'"
_INSERT = "INSERT {ignore} INTO {table} (consumer, id, handled_at) VALUES ('#outbox', '{id}', ?) {if_new}"

Borrow = Callable[[], AbstractAsyncContextManager[Database]]
"""Lends a connection for one transaction."""


class Claim:
    """The claim on one outbox. A cluster's number is 0 if it is unknown, and negative for a development cluster."""

    def __init__(self, outbox: OutboxTable) -> None:
        self._outbox = outbox.name
        self._id = outbox.name.rpartition(".")[2]
        has_inbox = outbox.name.endswith("outbox")
        self._inbox = Table(outbox.name.removesuffix("outbox") + "inbox", "", True) if has_inbox else None
        self._is_refused = False

    async def claimant(self, borrow: Borrow, candidate: int = 0) -> int:
        """Return the cluster that the outbox serves. A candidate claims one that is free."""
        rows = await self._run(borrow, "SELECT handled_at" + _WHERE)
        if candidate and not rows:
            await self._run(borrow, _INSERT, candidate)
            return await self.claimant(borrow)
        return int(rows[0][0]) if rows else 0

    async def release(self, borrow: Borrow) -> None:
        """Let any cluster claim the outbox."""
        await self._run(borrow, "DELETE" + _WHERE)

    async def _run(self, borrow: Borrow, template: str, *arguments: object) -> Sequence[Any]:
        """Return the rows of a statement, or none if the inbox's table cannot hold a claim."""
        if self._inbox:
            async with borrow() as database:
                try:
                    async with transaction(database):
                        return (await self._inbox.run(database, template.replace("{id}", self._id), *arguments)).rows
                except Exception as error:
                    if not rules_out_claim(error):
                        raise
        return []

    def compare(self, claimant: int, cluster: int) -> None:
        """Note whether the outbox serves another cluster, and then check."""
        self._is_refused = bool(claimant and cluster and claimant != cluster)
        self.check()

    def check(self) -> None:
        """Raise RetryLater if the outbox is known to serve another cluster."""
        if self._is_refused and self._inbox:
            raise RetryLater(
                f"the outbox {self._outbox} serves another cluster: give this program its own, with table or "
                "outbox_table. If that cluster is gone for good, run: DELETE"
                + _WHERE.format(table=self._inbox.name, id=self._id)
            )
