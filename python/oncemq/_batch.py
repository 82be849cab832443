"""The worker of a service's batch handler."""

import contextlib
import math
import re
import time
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import NamedTuple

from ._connection import Connection, Received
from ._deadline import Deadline, back_off
from ._errors import Failure, Refused, Unavailable
from ._identity import ONWARD
from ._message import Message
from ._pool import BorrowedSession, Job
from ._received import inbox_id
from ._retry import holds_up_queue
from ._running import Call, Running
from ._session import Outcome, Session
from ._source import Source
from ._transaction import TransactionCore
from ._transaction_state import TransactionState, decode_arrival
from ._worker import Bind, Stopping, Worker

_REASON = re.compile(b"x-opt-oncemq-(?:retry-reason|last-error)")  # annotations of a message that went back
_MOST = 1000  # messages
_SLOW = 2.0  # seconds for which messages may wait behind a running part
_LONGEST_PAUSE = 2.0  # seconds between two batches that find the database unusable


@dataclass(frozen=True)
class Batching:
    """The options of Service.handle_batch. Raises ValueError for a bad one."""

    size: int
    max_bytes: int
    wait: float

    def __post_init__(self) -> None:
        if not isinstance(self.size, int) or not 1 <= self.size <= _MOST:
            raise ValueError(f"the size is {self.size!r}: want a whole number from 1 to {_MOST:,}")
        if not isinstance(self.max_bytes, int) or not 1 <= self.max_bytes < 2**31:
            raise ValueError(f"max_bytes is {self.max_bytes!r}: want a whole number from 1, below 2 GiB")
        if not isinstance(self.wait, int | float) or not 0 <= self.wait < math.inf:
            raise ValueError(f"the wait is {self.wait!r}: want a finite number of seconds from 0")


class _Held(NamedTuple):
    received: Received
    sections: bytes
    message: Message
    group: str | None  # a handler can change the message's
    is_suspect: bool


def _is_suspect(message: Message, sections: bytes) -> bool:
    """Return whether it has met a crash, an error or a time limit. A body with those words only costs speed."""
    return message.delivery_count > 0 or (message.redelivered and bool(_REASON.search(sections)))


class BatchWorker(Worker):
    """Cuts the messages that it receives into parts, and calls the handler for one part after the other.

    A part of several that fails is cut in half, and the broker hears nothing of that. A part of one is settled like the
    message of any worker. Only the session's jobs change the parts that wait.
    """

    def __init__(
        self,
        borrowed: BorrowedSession,
        source: Source,
        bind: Bind,
        timeout: float,
        stopping: Stopping,
        running: Running,
        batching: Batching,
    ) -> None:
        # The broker lets groups take turns only for several handlers.
        source = replace(source, shared=True, handlers=max(source.handlers, 2))
        source = replace(source, works_ahead=True, max_bytes=batching.max_bytes)
        super().__init__(borrowed, source, bind, timeout, stopping, running)
        self._size = batching.size
        self._wait = batching.wait
        self._parts: deque[list[_Held]] = deque()  # those that wait
        self._part: list[_Held] = []  # the one that has begun last
        self._latest: Call | None = None  # its call
        self._outages = 0  # in a row
        self._old_at = math.inf  # when the batch and its wait may have used half of the queue's settle-timeout

    def _is_old(self) -> bool:
        return time.monotonic() > self._old_at

    async def _receive(self, job: Job) -> tuple[TransactionState, Message | None]:
        self._part, self._latest = [], None  # an idle worker keeps no messages in memory
        await self._subscribe(job, request=0)
        if self._parts and self._parts[0][0].is_suspect:  # a crash must not be blamed on a message that has gone back
            deadline = job.deadline(None, self._stopping)
            await job.session.run(lambda connection: connection.ping(deadline), deadline)
        await self._refill(job, None)
        return self._begin_part()

    async def _refill(self, job: Job, patience: float | None) -> None:
        """Receive a batch, unless parts are waiting. No request for messages is left afterwards."""
        session, source, deadline = job.session, self._source, job.deadline(None, self._stopping)
        first_by = Deadline(patience, lambda: self._stopping() or job.interrupted())

        async def refill(connection: Connection) -> None:
            if self._parts and self._is_old():
                self._release(session)
            if self._parts and connection.holds([self._parts[0][0].received]):
                return connection.check()
            self._parts.clear()
            await connection.subscribe(source, deadline, 0)
            await connection.await_batch(source, self._size, self._wait, first_by)
            arrivals = await connection.receive(source, self._size, Deadline(0), deadline, ahead=False)
            batch: list[_Held] = []
            for arrival in arrivals:
                if not (message := decode_arrival(session, connection, source, arrival)):
                    connection.give_back([each for each, _ in arrivals[len(batch) :]], None)  # its group is unknown
                    break
                batch.append(_Held(*arrival, message, message.group_id or None, _is_suspect(message, arrival[1])))
            if batch:
                self._old_at = batch[0].received.arrived + batch[0].received.settle_timeout / 4
            self._cut(batch)

        await session.run(refill, deadline)

    def _cut(self, batch: list[_Held]) -> None:
        """Begin a new part at a repeated ID, after max_bytes, and around each message that must run alone."""
        ids: set[str] = set()
        room = 0
        for held in batch:
            id = inbox_id(held.message).partition(ONWARD)[0]
            may_be_early = held.received.key in self._running.calls or self._retries.lists(held.received)
            is_alone = may_be_early or held.is_suspect
            if is_alone or id in ids or room <= 0:
                self._parts.append([])
                ids, room = set(), 0 if is_alone else self._source.max_bytes
            self._parts[-1].append(held)
            ids.add(id)
            room -= len(held.sections)

    def _begin_part(self) -> tuple[TransactionState, Message | None]:
        state = TransactionState(self._timeout, self._stopping)
        if not self._parts:
            return state, None
        self._part = self._parts.popleft()
        subject, message = self._part[0].received, self._part[0].message
        subject.arrived = time.monotonic()
        if len(self._part) > 1:  # with a key of its own, a call that hangs keeps none of its messages waiting
            subject = replace(subject, key=subject.tag)
        state.add_subject(subject, [each.received for each in self._part])
        return state, message

    def _begin_call(self, state: TransactionState) -> None:
        super()._begin_call(state)
        assert self._call
        self._call.batch = [(each.received, each.message) for each in self._part]
        self._latest = self._call

    def _ask_ahead(self) -> None:
        if not self._parts:
            super()._ask_ahead()

    def _watch(self, session: Session) -> None:
        """Also return the parts that wait behind a slow one."""
        if (call := self._call) and self._parts and time.monotonic() > min(call.subject.arrived + _SLOW, self._old_at):
            self._release(session)
        super()._watch(session)

    def _release(self, session: Session, must_go: Callable[[_Held], bool] = bool) -> None:
        if session.connection:
            leaving = [each.received for part in self._parts for each in part if must_go(each)]
            session.connection.give_back(leaving, None)
        rests = [[each for each in part if not must_go(each)] for part in self._parts]
        self._parts = deque(filter(None, rests))

    async def _abort(self, tx: TransactionCore, error: Exception) -> Exception | None:
        call = self._latest
        assert call
        if len(self._part) == 1 and not call.met_outage:
            return await super()._abort(tx, error)
        # The halves of an old part would be released, and the search would begin again, for ever.
        end = self._return_all if call.met_outage or call.has_timed_out or self._is_old() else self._halve
        await self._borrowed.run(lambda job: end(job, call, error))
        return error

    async def _return_all(self, job: Job, call: Call, error: Exception) -> None:
        """Count no failure. A message that gets the error comes alone next time. After an outage, only one does."""
        await self._cancel_request(job)
        self._release(job.session)
        if job.session.connection and (call.met_outage or self._stopping()):
            job.session.connection.give_back([received for received, _ in call.batch[1:]], None)
        await call.state.abort(job, Outcome.ROLLED_BACK, Failure(str(error), delay=0))

    async def _halve(self, job: Job, call: Call, error: Exception) -> None:
        """It decodes the messages again, because the handler and its sends have left their traces in them."""
        await self._cancel_request(job)
        connection = job.session.connection
        if not connection or not connection.holds([self._part[0].received]):
            return
        fresh = [decode_arrival(job.session, connection, self._source, each[:2]) for each in self._part]
        part = [each._replace(message=message) for each, message in zip(self._part, fresh, strict=True) if message]
        self._parts.extendleft([part[len(part) // 2 :], part[: len(part) // 2]])

    async def _take_away(self, job: Job, call: Call, error: Exception) -> None:
        if call is self._call:
            self._release(job.session)
            if len(call.batch) > 1:
                call.taken_for = error
                await self._return_all(job, call, error)
        await super()._take_away(job, call, error)

    async def _give_back(self, tx: TransactionCore, failure: Failure | None) -> None:
        """First return the messages that must not run before this one."""
        group, holds_up_all = self._part[0].group, holds_up_queue(self._part[0].received)

        async def release(job: Job) -> None:
            self._release(job.session, lambda each: holds_up_all or (group is not None and each.group == group))

        await self._borrowed.run(release)
        await super()._give_back(tx, failure)

    async def _finish(self, tx: TransactionCore) -> None:
        await tx.finish(lambda job: self._take_next_or_commit(job, tx.state))
        if tx.state is self._aside:
            self._borrowed.post(lambda job: self._commit_aside(job, tx.state))

    async def _take_next_or_commit(self, job: Job, state: TransactionState) -> None:
        """No commit is put off next to a suspect, so that the broker blames the right message for a crash."""
        connection = job.session.connection
        if connection and not self._stopping() and not self._part[0].is_suspect:
            with contextlib.suppress(Unavailable, Refused):  # the next receive meets the cause again, if it lasts
                if self._parts or (not self._wait and connection.has_arrived(self._source)):
                    await self._refill(job, 0)
                if self._parts and not self._parts[0][0].is_suspect:
                    self._aside, self._ahead = state, self._begin_part()
                    return
        await state.commit(job, None)
        if not job.interrupted():
            state.reported()

    async def _note_result(self, state: TransactionState, error: Exception | None) -> None:
        self._outages = self._outages + 1 if error and self._latest and self._latest.met_outage else 0
        if error and len(self._part) > 1:
            self._report(error)
        else:
            await super()._note_result(state, error)
        if self._outages:
            await self._pause(back_off(self._outages, _LONGEST_PAUSE))
