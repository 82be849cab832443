"""Sending a request and waiting for its reply, for both interfaces."""

from dataclasses import replace

from ._core import ClientCore, check_timeout
from ._deadline import Deadline
from ._errors import ConnectionLost, NoReply, Overdue, RolledBack
from ._message import Message, as_message, new_id
from ._pool import BorrowedSession, Job, log
from ._sections import MAX_TTL, decode
from ._transaction import TransactionCore
from ._transaction_state import TransactionState


async def request(client: ClientCore, address: str, message: Message | str | bytes, timeout: float | None) -> Message:
    """Do what Client.request describes."""
    deadline = Deadline(client.timeout if timeout is None else check_timeout(timeout))
    id = new_id()
    datetimes = client.pool.settings.datetimes
    borrowed = BorrowedSession(client.pool)
    try:
        reply_to = await _store(borrowed, address, replace(as_message(message), id=id, correlation_id=id), deadline)
        while True:
            sections = await borrowed.run(lambda job: _next_reply(job, address, reply_to, deadline))
            # Any other message answers an earlier request, whose caller has stopped waiting.
            if id.encode() in sections and (reply := decode(sections, reply_to, datetimes)).correlation_id == id:
                return reply
            log.info("dropping a reply that does not have the correlation ID of the request to %r", address)
    finally:
        await borrowed.end()


async def _store(borrowed: BorrowedSession, address: str, message: Message, deadline: Deadline) -> str:
    """Commit the request, and return its reply address. That dies with its connection, so a repeat gets another."""
    reply_to = await borrowed.run(lambda job: _open_replies(job, deadline))
    while True:
        tx = TransactionCore(borrowed, TransactionState(deadline.left()))
        tx.state.reply_address = reply_to
        ttl = min(max(deadline.left(), 0.001), MAX_TTL) if message.ttl is None else message.ttl
        tx.send(address, replace(message, reply_to=reply_to, ttl=ttl), None)
        try:
            await tx.commit(None)
            return reply_to
        except RolledBack:
            if deadline.passed():
                raise
            reply_to = await borrowed.run(lambda job: _open_replies(job, deadline))
            if reply_to == tx.state.reply_address:
                raise


async def _open_replies(job: Job, deadline: Deadline) -> str:
    limit = job.deadline(deadline.left())
    return await job.session.run(lambda connection: connection.open_replies(limit), limit)


async def _next_reply(job: Job, address: str, reply_to: str, deadline: Deadline) -> bytes:
    connection = job.session.connection
    try:
        if connection and connection.reply_address == reply_to:
            return await connection.next_reply(Deadline(deadline.left(), job.interrupted))
    except Overdue:
        raise NoReply(f"the request to {address!r} was stored, but no reply came in time") from None
    except ConnectionLost as error:
        job.session.drop(error)
    raise NoReply(f"the request to {address!r} was stored, but the connection for its reply was lost")
