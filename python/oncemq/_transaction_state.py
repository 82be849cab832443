"""The part of a transaction that runs in its session's jobs."""

import logging
import time
from collections.abc import Awaitable, Callable, Iterable

from ._connection import Arrival, Connection, FollowUp, Received, Send
from ._deadline import Deadline
from ._delivery import TransactionSends
from ._errors import (
    FORCED,
    ConnectionLost,
    Error,
    Failure,
    OutcomeUnknown,
    Refused,
    RolledBack,
    Unavailable,
    without_frames,
)
from ._message import Message
from ._pool import Job
from ._retry import broker_delay
from ._sections import decode, expires_in
from ._session import Outcome, Session
from ._source import Source
from ._transaction_token import TransactionToken
from ._values import MALFORMED

_GRACE = 3.0  # seconds that a commit may still wait once its worker is stopping
_DELIVERIES_LOST = "the connection was lost, and the received messages went back to their queues"


class TransactionState:
    """The operations and the result of one transaction.

    Other threads may read id, result and lost, set ending, and call add, withdraw, claim and reported. The caller
    names each operation with a ticket, which is any unique object. With it, an interrupted caller can undo the
    operation without knowing how far it got.
    """

    def __init__(self, timeout: float, stopping: Callable[[], bool] = bool) -> None:
        self.id: str | None = None
        self.result: Outcome | Error | None = None
        """None while the transaction is open, and OutcomeUnknown from before its commit is sent until the answer."""
        self.ending = False
        """Whether a commit or rollback has been asked for, so that a receive stops waiting and a send is refused."""
        self.subject: Received | None = None
        """The message that a worker's handler was called for."""
        self.lost = False
        """Whether the subject has gone back to its queue while its handler runs."""
        self.reply_address = ""
        """If set, the transaction commits only on the connection that has this queue for replies."""
        self.before_receive: Callable[[Job], Awaitable[None]] | None = None
        self.topic_readers: dict[Source, bool] = {}
        """The sources that keep no messages through a failover, and whether each has been subscribed."""
        self.seen_sends = TransactionSends()
        self._timeout = timeout
        self._members: list[TransactionState] = []  # the absorbed transactions, which share its ID and result
        self._stopping = stopping
        self._sends: dict[object, Send] = {}
        self._taken = False  # whether a commit has begun to take the sends
        self._received: dict[Received, object] = {}  # with their tickets
        self._unclaimed: dict[object, bool] = {}  # the tickets of receives whose callers do not have the messages yet
        self._token: TransactionToken | None = None  # that of id
        self._ticket = object()  # stands for this transaction in its token

    def ended(self) -> bool:
        """Return whether it is too late for more operations."""
        return self.result is not None

    def decided(self) -> bool:
        """Return whether the result is final."""
        result = self.result
        return result is not None and not isinstance(result, OutcomeUnknown)

    def reported(self) -> None:
        """Note that nobody waits for the result any more. If it is final, the broker may then forget it."""
        if self._token and self.decided():
            self._token.reported(self._ticket)

    def add(self, ticket: object, send: Send) -> bool:
        """Add a message, unless it is too late. It saves a switch to the session's thread, and takes no lock."""
        if self.ending:
            return False
        self._sends[ticket] = send
        # If a commit has begun meanwhile, both threads pop the ticket, and the one that gets it decides.
        return not (self.ending and self.withdraw(ticket))

    def withdraw(self, ticket: object) -> Send | None:
        """Remove and return a message that was added, unless a commit has taken it."""
        return self._sends.pop(ticket, None)

    def claim(self, ticket: object) -> bool:
        """Return whether the caller may have the messages of its receive. If not, a commit has returned them."""
        return self._unclaimed.pop(ticket, False)

    def add_subject(self, received: Received, batch: Iterable[Received] = ()) -> None:
        """Add the message for a worker's handler, or the batch that it stands for, before any job has seen them."""
        self.subject = received
        self._received = dict.fromkeys(batch or [received])

    def only_consumes(self) -> bool:
        """Return whether it is open, and its only operation is to consume its subject."""
        return self.result is None and not self._sends and len(self._received) == 1

    def absorb(self, session: Session, other: "TransactionState") -> None:
        """Take over a transaction that only consumes, unless it has ended."""
        if not other.ended():
            other._taken = True
            other._return_unclaimed(session)
            self._members.append(other)
            self._received.update(other._received)

    async def receive_ahead(self, job: Job, source: Source, limit: int) -> list[tuple[Received, Message]]:
        """Return up to limit messages for add_subject of other transactions, or none if the worker is stopping."""
        messages = await self.receive(job, None, source, limit, Deadline(None, self._stopping), ahead=True)
        return list(zip(self._received, messages, strict=True))

    async def receive_subject(self, job: Job, source: Source, patience: float | None = None) -> Message | None:
        """Return the message for a worker's handler, or None after patience seconds or if the worker is stopping."""
        messages = await self.receive(job, None, source, 1, Deadline(patience, self._stopping))
        self.subject = next(iter(self._received), None)
        return messages[0] if messages else None

    async def receive(
        self, job: Job, ticket: object, source: Source, limit: int, deadline: Deadline, ahead: bool = False
    ) -> list[Message]:
        """Add and return up to limit messages, or none at the deadline. Raises Refused, Unavailable and RolledBack.

        Unless the ticket is None, a commit consumes them only after claim.
        """
        session = job.session
        if ticket:
            self._unclaimed[ticket] = True
        if self.before_receive:
            await self.before_receive(job)
        patience = Deadline(None, lambda: deadline.passed() or job.interrupted() or self.ending)
        while True:
            connection = session.connection
            if not connection or not connection.reads(source):
                connection = await self._subscribe(job, source, 0 if self._received else limit)
            if not connection.holds(self._received):
                await self._end(session, rolled_back(_DELIVERIES_LOST))
                raise rolled_back(_DELIVERIES_LOST)
            try:
                answer_by = job.deadline(None, deadline.cancelled)
                arrivals = await connection.receive(source, limit, patience, answer_by, ahead)
            except ConnectionLost as error:
                if deadline.cancelled():  # the worker is stopping, and waits for no answer
                    await session.close()
                    return []
                session.drop(error)
                if job.interrupted():
                    return []
                continue
            messages = []
            for arrival in arrivals:
                if message := decode_arrival(session, connection, source, arrival):
                    self._received[arrival[0]] = ticket
                    if message.reply_to:
                        arrival[0].reply_to = str(message.reply_to)  # a sender can give it any type
                    messages.append(message)
                    if ahead:
                        arrival[0].expires_in = expires_in(arrival[1])
            if messages or not arrivals:
                return messages

    async def _subscribe(self, job: Job, source: Source, request: int) -> Connection:
        if self.topic_readers.get(source):
            why = f"the connection was lost, so messages of {source.address!r} may have been missed"
            await self._end(job.session, rolled_back(why))
            raise rolled_back(why)
        connection = await job.session.subscribe(source, job.deadline(self._timeout, self._stopping), request)
        if source in self.topic_readers:
            self.topic_readers[source] = True
        return connection

    async def undo_receive(self, job: Job, ticket: object) -> None:
        """Take back a receive, if it happened."""
        self._unclaimed.pop(ticket, None)
        self._return(job.session, ticket)

    def _return(self, session: Session, ticket: object) -> None:
        for received in [each for each, owner in self._received.items() if owner is ticket]:
            del self._received[received]
            if session.connection:
                session.connection.give_back([received], None)

    def _return_unclaimed(self, session: Session) -> None:
        for ticket in self._unclaimed.copy():
            if self.claim(ticket):
                self._return(session, ticket)

    async def commit(self, job: Job, timeout: float | None, then: FollowUp | None = None) -> None:
        """Commit, or ask for the outcome of an earlier commit, and set the result."""
        if self.decided():  # by a thread that shares the transaction
            return
        began = time.monotonic()
        deadline = job.deadline(
            self._timeout if timeout is None else timeout,
            lambda: self._stopping() and time.monotonic() > began + _GRACE,
        )
        result = await self._resolve(job, deadline) if self.ended() else await self._commit(job, deadline, then)
        await self._end(job.session, result, self.failure_for(result) if isinstance(result, Error) else None)

    def failure_for(self, error: Exception) -> Failure | None:
        """Return Failure.of(error). For a running worker, an error that counts for no message asks for a pause."""
        failure = Failure.of(error)
        if not self.subject or self._stopping() or failure and not failure.only_requests:
            return failure
        if failure and any(each.reply_to == failure.refused for each in self._received.copy()):
            return failure
        return Failure(str(error), delay=0)

    async def _commit(self, job: Job, deadline: Deadline, then: FollowUp | None) -> Outcome | Error:
        session = job.session
        self.ending = True
        if self._taken:  # an exception ended an earlier attempt, which had the sends
            return rolled_back("its commit was interrupted")
        self._taken = True
        self._return_unclaimed(session)
        sends = [send for ticket in self._sends.copy() if (send := self.withdraw(ticket))]

        async def stage(connection: Connection) -> tuple[Connection, str, bytes]:
            if not connection.holds(self._received):
                raise rolled_back(_DELIVERIES_LOST)
            if self.reply_address and self.reply_address != connection.reply_address:
                raise rolled_back("the connection was lost")
            connection.check()
            self._token = await session.token(connection, deadline)
            id = self._token.next_id(self._ticket)
            return connection, id, await connection.stage(id, sends, self._received, deadline)

        if not sends and not self._received:
            return Outcome.COMMITTED
        while not job.interrupted():
            try:
                connection, id, handle = await session.run(stage, deadline)
            except RolledBack as error:
                return error
            except (Refused, Unavailable) as error:
                refusal = rolled_back(error, error.condition)
                refusal._address = error._address
                refusal._full_address = error._full_address
                return refusal
            unknown = OutcomeUnknown(f"the commit of transaction {id} was interrupted", id)
            self._publish(id, unknown)
            try:
                if job.interrupted():  # checked after id is set, so a caller that sees no ID knows the outcome
                    await connection.roll_back(handle)
                    break
                await connection.commit(handle, deadline, then)
                return Outcome.COMMITTED
            except RolledBack as error:
                if error.condition != "oncemq:transaction:decided":
                    return error
                session.retire_token()  # the broker does not know it, as after a restore or "leftover rm"
                result: Outcome | Error = error
            except ConnectionLost as error:
                session.drop(error)
                result = unknown if job.interrupted() else await self._resolve(job, deadline)
            # Sends alone can be repeated, under a new ID.
            if not isinstance(result, RolledBack) or self._received or deadline.passed():
                return result
        return rolled_back("its commit was interrupted")

    async def _resolve(self, job: Job, deadline: Deadline) -> Outcome | Error:
        assert self.id
        try:
            outcome = await job.session.resolve(self.id, deadline)
        except OutcomeUnknown as error:
            return error
        except Refused as error:
            return OutcomeUnknown(f"the outcome of transaction {self.id} is unknown: {error}", self.id)
        return outcome if outcome is Outcome.COMMITTED else rolled_back("the connection was lost")

    async def abort(self, job: Job, result: Outcome | RolledBack, failure: Failure | None) -> None:
        """Roll back with the given result, unless the transaction has ended."""
        if not self.ended():
            await self._end(job.session, result, failure)

    async def _end(self, session: Session, result: Outcome | Error, failure: Failure | None = None) -> None:
        self.ending = True
        if isinstance(result, OutcomeUnknown):
            session.retire_token()
            await session.close()  # the application may never come back to this transaction
        if session.connection and result is not Outcome.COMMITTED:
            self._return_unclaimed(session)
            self._give_back(session.connection, failure)
        self._publish(self.id, without_frames(result) if isinstance(result, Error) else result)
        self._sends.clear()
        self._received.clear()

    def _give_back(self, connection: Connection, failure: Failure | None) -> None:
        if failure and failure.delay is not None:
            for each in self._received:
                if delay := broker_delay(each, failure.delay):
                    each.waits_in_broker = connection.holds([each])
                    connection.give_back([each], failure._replace(delay=delay))
            failure = failure._replace(delay=0)
        if failure and failure.refused:
            requests = [each for each in self._received if each.reply_to == failure.refused]
            connection.give_back(requests, failure)
            if requests or failure.only_requests:
                failure = None
        if failure and failure.final and len(self._received) > 1:  # a Reject does not say which message is bad
            connection.give_back([self.subject] if self.subject else [], failure)
            failure = Failure(failure.text)
        connection.give_back(self._received, failure)

    def _publish(self, id: str | None, result: Outcome | Error) -> None:
        for each in (self, *self._members):
            each.id = id
            each.result = result
            each.seen_sends.ended = True


def decode_arrival(session: Session, connection: Connection, source: Source, arrival: Arrival) -> Message | None:
    """Return a received message, or make it a dead letter if Python cannot hold it."""
    received, sections = arrival
    try:
        name = f"{source.address}::{source.subscription}" if source.subscription else source.address
        return decode(sections, name, session.settings.datetimes, received.key)
    except MALFORMED as error:
        why = f"the Python client cannot decode it: {error}"
    session.log(logging.ERROR, f"a message of {source.address!r} becomes a dead letter: {why}")
    connection.give_back([received], Failure(why, final=True))
    return None


def rolled_back(why: object, condition: str = "") -> RolledBack:
    """Return the error for a rollback that the client decided. Without a condition, no message is to blame."""
    return RolledBack(f"the transaction is rolled back: {why}", condition or FORCED)
