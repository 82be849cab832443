"""The worker of consume with a prefetch above 1."""

import time
from collections import deque
from dataclasses import replace

from ._connection import Connection, Received
from ._driver import sleep
from ._errors import Error, Failure
from ._message import Message
from ._pool import BorrowedSession, Job, nothing
from ._running import Call, Running
from ._session import Outcome, Session
from ._source import Source
from ._transaction import TransactionCore
from ._transaction_state import TransactionState
from ._worker import Bind, Stopping, Worker

_GATHER = 0.01  # seconds for which a finished transaction waits for others
_SLOW = 0.1  # seconds from which a handler gains too little to keep messages from other workers
_GROWTH = 10  # the factor by which the window grows while all goes well


class PrefetchingWorker(Worker):
    """Receives ahead, and commits the transactions that only consume together, while the next handlers run.

    Transactions still take effect in order: a session runs its jobs in order, and the job that commits a finished
    transaction is queued before the next handler starts. Whenever a message goes back, so do all that were received
    after it, and the worker starts again with a window of one message.
    """

    def __init__(
        self,
        borrowed: BorrowedSession,
        source: Source,
        bind: Bind,
        timeout: float,
        stopping: Stopping,
        running: Running,
        prefetch: int,
    ) -> None:
        super().__init__(borrowed, replace(source, works_ahead=True), bind, timeout, stopping, running)
        self._prefetch = prefetch
        self._window = 1
        self._buffer: deque[tuple[Received, Message]] = deque()
        self._connection: Connection | None = None  # that of the buffer
        self._may_work_ahead = False  # on that connection
        self._restart = True  # whether the buffer must go back
        self._refilling = False  # whether the worker waits for more messages
        self._filled = time.monotonic()
        self._unread_for = 0.0  # the most seconds that the buffer's messages can have waited in the socket
        self._shared_at = 0.0  # when other tasks last had a turn
        self._current: TransactionState | None = None
        self._alone = True  # whether the current transaction needs a commit of its own
        self._finished: deque[TransactionState] = deque()
        self._commit_queued = False  # whether a job will still look at _finished
        self._failed: deque[TransactionState] = deque()  # joint commits that have not succeeded

    async def run(self) -> None:
        await super().run()
        await self._await_commits()

    async def _take(self) -> tuple[TransactionState, Message | None]:
        state = TransactionState(self._timeout, self._stopping)
        if self._current and self._current.result is not Outcome.COMMITTED:
            self._restart = True
        self._current = None
        if not self._buffer or self._stale():
            self._refilling = True
            await self._borrowed.run(self._refill)
        elif time.monotonic() > self._shared_at + _GATHER:
            await self._borrowed.waiter.let_others_run()
            self._shared_at = time.monotonic()
        # A message that may have caused a crash is handled alone, so that the broker can blame it for the next one.
        suspect = bool(self._buffer) and self._buffer[0][1].delivery_count > 0
        if self._failed or suspect:
            await self._await_commits()
        if not self._buffer or self._stale():
            return state, None
        received, message = self._buffer.popleft()
        received.arrived = time.monotonic()  # a settle-timeout runs only for the oldest delivery
        state.add_subject(received)
        state.before_receive = self._release  # or the handler would get a later message, or wait for a buffered one
        self._current = state
        self._alone = suspect or self._window == 1 or not self._may_work_ahead
        return state, message

    def _stale(self) -> bool:
        """Return whether the buffer, which has a message, must go back."""
        if self._restart:  # a job may be emptying it
            return True
        received = self._buffer[0][0]
        expired = self._window > 1 and time.monotonic() + self._unread_for > received.arrived + received.expires_in
        if expired or not self._connection or self._connection.wire.closed():
            self._restart = True
        return self._restart

    async def _refill(self, job: Job) -> None:
        self._refilling = False
        if self._restart:
            await self._release(job)
        if self._failed:
            return
        self._window = self._next_window()
        self._restart = False
        self._unread_for = time.monotonic() - self._filled
        await self._subscribe(job)
        batch = TransactionState(self._timeout, self._stopping)
        self._buffer.extend(await batch.receive_ahead(job, self._source, self._window))
        self._connection = job.session.connection
        self._may_work_ahead = bool(self._connection and self._connection.may_work_ahead(self._source))
        self._filled = time.monotonic()

    def _next_window(self) -> int:
        return 1 if self._restart else min(self._window * _GROWTH, self._prefetch)

    async def _release(self, job: Job) -> None:
        """Return all messages that no handler has seen."""
        self._restart = True
        await self._cancel_request(job)
        if job.session.connection:
            job.session.connection.give_back([received for received, _ in self._buffer], None)
        self._buffer.clear()

    def _watch(self, session: Session) -> None:
        """Also return the buffer of a slow handler, so that other workers need not wait for its end."""
        super()._watch(session)
        call = self._call
        if call and self._window > 1 and not self._restart and time.monotonic() > call.subject.arrived + _SLOW:
            self._restart = True  # from here on, only jobs touch the buffer, unless that handler has just ended
            self._borrowed.post_from_routine(lambda job: self._release_behind(call, job))

    async def _release_behind(self, call: Call, job: Job) -> None:
        if call is self._call:
            await self._release(job)

    async def _give_back(self, tx: TransactionCore, failure: Failure | None) -> None:
        if not self._stopping():  # a wait would then end the connection, and the failure would not count
            await self._borrowed.run(self._release)
        await super()._give_back(tx, failure)

    async def _sleep(self, seconds: float) -> None:
        await self._borrowed.run(self._release)
        await super()._sleep(seconds)

    async def _finish(self, tx: TransactionCore) -> None:
        state = tx.state
        assert state.subject
        state.ending = True  # from here on, no other thread can add a send
        if time.monotonic() > state.subject.arrived + _SLOW:
            self._restart = True
        if self._alone or self._restart or not state.only_consumes():
            return await super()._finish(tx)
        self._borrowed.check_process()
        self._current = None
        self._finished.append(state)
        if not self._commit_queued:
            self._commit_queued = True
            self._borrowed.post(self._commit_finished)

    async def _await_own_outcome(self, state: TransactionState) -> Error | None:
        return await self._await_outcome(state) if state is self._current else None

    async def _commit(self, job: Job, state: TransactionState) -> None:
        await state.commit(job, None)
        if not job.interrupted():
            state.reported()

    async def _commit_finished(self, job: Job) -> None:
        joint = TransactionState(self._timeout, self._stopping)
        try:
            await sleep(_GATHER, self._borrowed.has_later_job)
            self._commit_queued = False
            while self._finished:
                joint.absorb(job.session, self._finished.popleft())
            if self._refilling and not self._restart and job.session.connection:
                job.session.connection.ask_for(self._source, self._next_window())
            await self._commit(job, joint)
        finally:
            if joint.result is not Outcome.COMMITTED:
                self._commit_queued = False
                self._restart = True
                self._failed.append(joint)
        if self._failed:
            await job.session.close()  # so that no later message is committed before these come again

    async def _await_commits(self) -> None:
        """Wait for the joint commits, and report those that have failed."""
        await self._borrowed.run(nothing)
        while self._failed:
            if error := await self._await_outcome(self._failed.popleft()):
                self._report(error)
