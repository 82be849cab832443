"""Calling a service's handler in a unit test."""

import copy
from dataclasses import dataclass
from functools import partial
from typing import Any, Literal

from .._errors import Failure, is_blameless
from .._handler import Fatal
from .._message import Message
from .._sections import decode, encode
from ._database import Database
from ._outbox_insert import stored
from ._service_work import Handler

_DELETE = "DELETE FROM {table} WHERE order_key = ? AND message = {bytes_value}"


@dataclass(frozen=True)
class Delivered:
    """The result of Service.deliver."""

    outcome: Literal["committed", "failed", "retry", "rejected"]
    """With "retry", the message would come again without a counted failure."""
    error: Exception | None
    sent: list[Message[Any]]
    """The messages that were committed, in order. Each has its address."""


async def deliver(handler: Handler, address: str, message: Message) -> Delivered:
    """Do what Service.deliver describes."""
    received = decode(encode(address.partition("::")[0], message))
    rows: list[Any] = []
    sent: list[Message] = []

    async def withdraw(database: Database) -> None:
        await database.flush()  # a listener of the ORM may send
        for table, (order, value, target, each) in rows:
            if (await table.run(database, _DELETE, order, value)).changed:  # or a savepoint has undone it
                sent.append(copy.copy(each))
                sent[-1].address = target

    token = stored.set(lambda table, added: rows.extend((table, row) for row in added))
    try:
        await handler.handle(partial(handler.pool.lend, handler.timeout), [(received, 1)], after=withdraw)
    except Fatal:
        raise
    except Exception as error:
        failure = None if is_blameless(error) else Failure.of(error)
        return Delivered("retry" if not failure else "rejected" if failure.final else "failed", error, [])
    finally:
        stored.reset(token)
    return Delivered("committed", None, sent)
