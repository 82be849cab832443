"""Sending a request and waiting for its reply, for both interfaces."""

from dataclasses import replace

from ._core import ClientCore, check_timeout
from ._deadline import Deadline
from ._errors import ConnectionLost, NoReply, Overdue, RolledBack
from ._message import Message, as_message, new_id
from ._pool import Call, Lease, log
from ._sections import MAX_TTL, decode
from ._transaction import TransactionCore
from ._work import Work


async def request(client: ClientCore, address: str, message: Message | str | bytes, timeout: float | None) -> Message:
    """Do what Client.request describes."""
    deadline = Deadline(client.timeout if timeout is None else check_timeout(timeout))
    id = new_id()
    datetimes = client.pool.settings.datetimes
    lease = Lease(client.pool)
    try:
        reply_to = await _store(lease, address, replace(as_message(message), id=id, correlation_id=id), deadline)
        while True:
            sections = await lease.run(lambda call: _next_reply(call, address, reply_to, deadline))
            # Any other message answers an earlier request, whose caller has stopped waiting.
            if id.encode() in sections and (reply := decode(sections, reply_to, datetimes)).correlation_id == id:
                return reply
            log.info("dropping a reply that does not have the correlation ID of the request to %r", address)
    finally:
        await lease.end()


async def _store(lease: Lease, address: str, message: Message, deadline: Deadline) -> str:
    """Commit the request, and return its reply address. That dies with its connection, so a repeat gets another."""
    reply_to = await lease.run(lambda call: _open_replies(call, deadline))
    while True:
        tx = TransactionCore(lease, Work(deadline.left()))
        tx.work.reply_address = reply_to
        ttl = min(max(deadline.left(), 0.001), MAX_TTL) if message.ttl is None else message.ttl
        tx.send(address, replace(message, reply_to=reply_to, ttl=ttl), None)
        try:
            await tx.commit(None)
            return reply_to
        except RolledBack:
            if deadline.passed():
                raise
            reply_to = await lease.run(lambda call: _open_replies(call, deadline))
            if reply_to == tx.work.reply_address:
                raise


def _open_replies(call: Call, deadline: Deadline) -> str:
    limit = call.deadline(deadline.left())
    return call.session.run(lambda connection: connection.open_replies(limit), limit)


def _next_reply(call: Call, address: str, reply_to: str, deadline: Deadline) -> bytes:
    connection = call.session.connection
    try:
        if connection and connection.reply_address == reply_to:
            return connection.next_reply(Deadline(deadline.left(), call.interrupted))
    except Overdue:
        raise NoReply(f"the request to {address!r} was stored, but no reply came in time") from None
    except ConnectionLost as error:
        call.session.drop(error)
    raise NoReply(f"the request to {address!r} was stored, but the connection for its reply was lost")
