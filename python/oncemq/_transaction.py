"""The application's side of a transaction, for both interfaces. oncemq.Transaction documents the calls."""

import contextlib
import copy
from collections.abc import Awaitable, Callable
from dataclasses import replace

from ._connection import Connection, Send
from ._deadline import Deadline
from ._delivery import delivery_of
from ._errors import Error, Failure, IsTopic, Reject, RolledBack, TransactionEnded
from ._lineage import Work, in_transaction
from ._message import Message, as_message
from ._onward import Parts, field_to, with_same_id
from ._pool import BorrowedSession, Job, too_late
from ._sections import check_target, encode, encode_body
from ._session import Outcome
from ._source import Source
from ._topics import Topics
from ._transaction_state import TransactionState, rolled_back

_MAX_OPERATIONS = 100_000  # the broker's limit


class TransactionCore:
    """Queues the jobs of a TransactionState. A signal's exception or a cancellation may interrupt any method."""

    def __init__(self, borrowed: BorrowedSession, state: TransactionState, topics: Topics | None = None) -> None:
        """A worker needs no topics, because it keeps its receivers."""
        self.borrowed = borrowed
        self.state = state
        self._topics = topics
        self._sources: dict[Source, Source] = {}  # what it reads in place of each topic
        self._reported = False  # whether commit or rollback has given the application a result
        self._parts = Parts()
        self._sends = state.seen_sends
        self._consumed: dict[str, Message] = {}  # by duplicate ID

    def consumes(self, message: Message) -> None:
        """Let an inbox see what the work for the message sends in this transaction."""
        if delivery := delivery_of(message):
            delivery.consumed = True
            delivery.tx_sends = self._sends
        if message.duplicate_id:
            self._consumed[message.duplicate_id] = message

    async def check_answered(self) -> None:
        """Roll back and raise Reject if an inbox has found that sends were lost, and one is still missing."""
        if self._sends.owed and not self.state.ending:
            error = Reject(self._sends.why_owed)
            await self.abort(Failure.of(error))
            raise error

    def send(self, address: str, message: Message | str | bytes, duplicate_id: str | None) -> None:
        """Encode and add a message."""
        with self.borrowed.tracing.sending(address, message) as traced:
            self.send_without_span(address, traced, duplicate_id)

    def send_without_span(self, address: str, message: Message | str | bytes, duplicate_id: str | None) -> None:
        """Do what send does, for a caller whose own span also covers the commit."""
        check_target(address)
        if duplicate_id is None and (type(message) is bytes or type(message) is str):
            return self.add(Send(address, encode_body(address, message)))
        message = as_message(message)
        id = duplicate_id or message.duplicate_id
        if message._uses is None and isinstance(id, str) and id in self._consumed:  # the program has rebuilt it
            message = replace(message, _inbox_notes=with_same_id(self._consumed[id], id)._inbox_notes)
        to = field_to(address, message) if duplicate_id in (None, message.duplicate_id) else address
        part = self._parts.add(address, message) if duplicate_id is None else with_same_id(message, duplicate_id)
        if Work.has_inboxes:
            part = in_transaction(self._sends, address, part, duplicate_id, bool(duplicate_id) or part is message)
        self.add(Send(address, encode(to, part, duplicate_id)))

    def reply(self, request: Message, message: Message | str | bytes) -> None:
        """Encode and add the reply to a request, if that wants one."""
        if request.reply_to:
            correlation_id = request.id if request.correlation_id is None else request.correlation_id
            reply = replace(as_message(message), correlation_id=correlation_id)
            with self.borrowed.tracing.sending(request.reply_to, reply) as traced:
                self.add(Send(request.reply_to, encode(request.reply_to, as_message(traced)), reply=True))

    def add(self, send: Send) -> None:
        """Add an encoded message, or raise and add nothing."""
        self.borrowed.check_process()
        self._sends.add(send.address)
        ticket = object()
        try:
            if not self.state.add(ticket, send):
                raise too_late()
        except BaseException:
            self.state.withdraw(ticket)
            raise

    async def receive(
        self, ticket: object, address: str, limit: int, timeout: float | None, selector: str | None
    ) -> list[Message]:
        """Return up to limit messages. Unless they reach the application, the caller must call undo_receive."""
        if not isinstance(limit, int) or not 1 <= limit <= _MAX_OPERATIONS:
            raise ValueError(f"max_messages is {limit!r}: want 1 to {_MAX_OPERATIONS:,}")
        state = self.state
        deadline = Deadline(timeout)

        def read(source: Source) -> Awaitable[list[Message]]:
            return self.borrowed.run(lambda job: state.receive(job, ticket, source, limit, deadline), state.ended)

        topics = self._topics
        source = Source(address, selector, queue_only=bool(topics))
        if source in self._sources or topics and topics.has(source):
            source = await self._subscription(source)
        try:
            messages = await read(source)
        except IsTopic:
            messages = await read(await self._subscription(source))
        if not state.claim(ticket):
            return []
        for message in messages:
            self.consumes(message)
        return messages

    async def _subscription(self, topic: Source) -> Source:
        assert self._topics
        if topic not in self._sources:
            source, gap = await self._topics.source_for(replace(topic, queue_only=False), self.state)
            if gap:
                await self.abort(None, gap)
                self._topics.forget_gap(topic)
                raise copy.copy(gap)
            self.state.topic_readers.setdefault(source, False)
            self._sources.setdefault(topic, source)
        return self._sources[topic]

    async def undo_receive(self, ticket: object) -> None:
        """Return the messages of a receive, however far it got."""
        state = self.state
        with contextlib.suppress(TransactionEnded):
            await self.borrowed.run(lambda job: state.undo_receive(job, ticket), state.ended)

    async def leave(self, error: BaseException | None) -> None:
        """End a with block."""
        try:
            if error is not None:
                await self.abort(Failure.of(error))
            elif not self._reported:
                await self.commit(None)
        except BaseException:
            await self.abort(None)
            raise

    async def commit(self, timeout: float | None) -> None:
        """Commit, or ask for the outcome again, and raise unless it is committed."""
        state = self.state
        try:
            await self.check_answered()
            await self._commit(timeout)
        except BaseException as error:
            await self.abort(None, rolled_back(f"its commit was interrupted by {type(error).__name__}"))
            raise
        result = state.result
        self._reported = True
        state.reported()
        self._undo_if_failed()
        if isinstance(result, Error):
            raise copy.copy(result)  # the original must not get a traceback, which would keep the session in use
        if result is not Outcome.COMMITTED:
            raise RolledBack("the transaction was rolled back by the application")

    async def _commit(self, timeout: float | None) -> None:
        state = self.state
        then = None if state.subject else Connection.unsubscribe  # only a worker keeps its receivers
        await self.finish(lambda job: state.commit(job, timeout, then))

    async def finish(self, action: Callable[[Job], Awaitable[None]]) -> None:
        """Run a job that commits, unless the result is final."""
        self.state.ending = True
        try:
            await self.borrowed.run(action, self.state.decided)
        except TransactionEnded:
            if not self.state.ended():
                raise

    async def rollback(self) -> None:
        """Roll back with a failure, and raise unless that is the outcome."""
        try:
            await self.abort(Failure("rolled back by the application"))
        except BaseException:
            await self.abort(None)
            raise
        with contextlib.suppress(RolledBack):
            await self.commit(None)  # only reports the result
            raise Error(f"transaction {self.state.id} is committed, and cannot be rolled back")

    async def abort(self, failure: Failure | None, result: Outcome | RolledBack = Outcome.ROLLED_BACK) -> None:
        """Wait for a commit that is in flight, and roll back if the transaction is still open."""
        state = self.state
        state.ending = True
        if not self.borrowed.taken and not self.borrowed.inherited():  # no job has seen the state
            state.result = state.result or result
        with contextlib.suppress(TransactionEnded):
            await self.borrowed.run(lambda job: state.abort(job, result, failure), state.decided)
        self._undo_if_failed()

    def _undo_if_failed(self) -> None:
        if self.state.result is not None and self.state.result is not Outcome.COMMITTED:
            self._parts.undo()
