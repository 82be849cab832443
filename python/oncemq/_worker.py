"""The loop of consume, for both interfaces."""

import contextlib
import logging
import time
from collections.abc import Awaitable, Callable
from typing import Any

from ._connection import Received
from ._deadline import Deadline, back_off
from ._driver import sleep
from ._errors import (
    ENVIRONMENTAL,
    FULL,
    UNAUTHORIZED,
    Error,
    Failure,
    IsTopic,
    OutcomeExpired,
    OutcomeUnknown,
    Refused,
    Reject,
    RetryAfter,
    Unavailable,
    is_blameless,
    refused_address,
    retry_of,
)
from ._handler import Fatal, check_result
from ._message import Message
from ._pool import BorrowedSession, Job, log
from ._retry import LONGEST_PAUSE, may_wait
from ._running import RECHECK, STILL_HANDLED, Call, Running
from ._session import Outcome, Session
from ._source import Source
from ._stalled import TEMPORARY_ID, StalledCallers
from ._transaction import TransactionCore
from ._transaction_state import TransactionState

Bind = Callable[[TransactionCore, Message], Callable[[], Any]]
"""Returns the application's handler with its arguments bound. For asyncio, that is a coroutine function."""
Stopping = Callable[[], bool]

_BYPASS_PAUSE = 0.1  # an exclusive queue sends the same request again
_LONGEST_AHEAD = 0.25  # seconds for which a message may wait behind a database's commit
_BARE_TOPIC = (
    "{!r} is a topic, not a queue, so a restart would miss messages: name a subscription, as in topic://TOPIC::NAME. "
    "Outside a service, subscription= does that too, and a single worker can accept the loss with durable=False"
)


class Worker:
    """Handles one message after the other.

    A message whose error counts no failure waits in the broker. If it must keep its place, it returns to the head of
    its queue at once instead, and the worker that gets it too soon holds it. If workers paused without it, each in turn
    would take that message and pause, and none would reach the others.
    """

    def __init__(
        self,
        borrowed: BorrowedSession,
        source: Source,
        bind: Bind,
        timeout: float,
        stopping: Stopping,
        running: Running,
    ) -> None:
        self._borrowed = borrowed
        self._source = source
        self._bind = bind
        self._timeout = timeout
        self._size = 1  # the number of messages that it asks for ahead
        self._interrupted = False
        self._told_to_stop = stopping
        self._passing = {FULL}  # the refusals to wait out
        self._retries = running.retries
        self._callers = StalledCallers()
        self._last_bypassed = ""
        self._refusals = 0  # in a row
        self._running = running
        self._call: Call | None = None  # set while its handler runs
        self._has_asked = False  # for the next message, while the last handler ran
        self._ahead: tuple[TransactionState, Message | None] | None = None  # what the last commit's job has received
        self._aside: TransactionState | None = None  # the last transaction whose commit ran beside the next handler

    async def subscribe(self) -> bool:
        """Subscribe ahead of run, and take no message. Return False if the worker stops first. Raises as run does."""
        while not self._stopping():
            if await self._attempt(lambda: self._borrowed.run(lambda job: self._subscribe(job, request=0))):
                return True
        return False

    async def run(self) -> None:
        """Work until stopping returns true. Raises Refused if trying again cannot help.

        The caller must end the borrowed session, which returns a message that an exception has left there.
        """
        while not self._stopping():
            await self._attempt(self._next)

    async def _attempt(self, step: Callable[[], Awaitable[None]]) -> bool:
        """Return whether the step has succeeded. Raises Refused if trying again cannot help."""
        try:
            await step()
        except Unavailable:
            return False
        except IsTopic:
            raise Refused(_BARE_TOPIC.format(self._source.address), "amqp:not-allowed") from None
        except Refused as error:
            if error.condition not in self._passing:
                raise
            self._report(error)
            self._refusals += 1
            await self._pause(back_off(self._refusals, LONGEST_PAUSE))
            return False
        self._refusals = 0
        return True

    def _stopping(self) -> bool:
        return self._interrupted or self._told_to_stop()

    async def _take(self) -> tuple[TransactionState, Message | None]:
        """Return the next transaction, with its message if there is one."""
        taken = await self._borrowed.run(self._receive) if self._ahead is None else self._ahead
        self._ahead = None
        return taken

    async def _next(self) -> None:
        state, message = await self._take()
        tx = TransactionCore(self._borrowed, state)
        if not message or not state.subject or self._stopping():
            return
        if state.subject.reply_to and await self._leave_if_stalled(tx, state.subject, state.subject.reply_to):
            return
        if await self._leave_if_early(tx, state.subject):
            return
        try:
            error = await self._handle(tx, message)
        except BaseException:
            self._interrupted = True
            await tx.abort(None)
            raise
        error = await self._await_own_outcome(state) or error
        await self._note_result(state, error)

    async def _note_result(self, state: TransactionState, error: Exception | None) -> None:
        assert state.subject
        if state.subject.reply_to and state.subject.is_served:
            self._callers.note(state.subject.reply_to, state.result is Outcome.COMMITTED, error)
        if error is not None:
            self._report(error)
        if error is None or not is_blameless(error) or refused_address(error) == state.subject.reply_to:
            self._retries.note_progress(state.subject)
        elif brake := self._retries.plan(state.subject, error):
            await self._pause(brake)

    async def _leave_if_early(self, tx: TransactionCore, subject: Received) -> bool:
        """Return a message that is not due, or whose earlier handler still runs. Return whether it did."""
        earlier = self._running.calls.get(subject.key)
        if earlier and earlier.takes_blame():
            await self._give_back(tx, Failure(STILL_HANDLED))
            log.warning("consuming %r: %s", self._source.address, STILL_HANDLED)
            return True
        wait, reason = (RECHECK, STILL_HANDLED) if earlier else self._retries.remaining(subject)
        if wait <= 0:
            return False
        if may_wait(subject):
            await self._give_back(tx, Failure(reason, delay=wait))
        else:
            await self._sleep(min(wait, subject.settle_timeout / 4))
            await self._give_back(tx, None)  # the broker checks whether it has expired meanwhile
        return True

    async def _leave_if_stalled(self, tx: TransactionCore, request: Received, reply_to: str) -> bool:
        """Reject or bypass a request whose reply address stays full. Return whether it did."""
        is_temporary = bool(TEMPORARY_ID.search(reply_to))
        request.is_served = is_temporary or self._source.shared
        if not self._callers.has(reply_to):
            return False
        why = f"the caller reads no replies: {reply_to} stays full"
        if is_temporary:
            log.warning("a request in %r is rejected: %s", self._source.address, why)
        else:
            pause = _BYPASS_PAUSE if reply_to == self._last_bypassed else 0
            self._last_bypassed = reply_to
            await self._sleep(min(pause, request.settle_timeout / 4))
        await tx.abort(Failure(why, final=is_temporary, bypass=not is_temporary))
        return True

    async def _subscribe(self, job: Job, request: int = 1) -> None:
        await job.session.subscribe(self._source, job.deadline(None, self._stopping), request)
        job.session.when_idle = self._watch
        self._passing = ENVIRONMENTAL - {UNAUTHORIZED}  # a missing queue is no longer a typo, and may come back

    def _watch(self, session: Session) -> None:
        if call := self._call:
            self._running.watch(call, session)
            if not call.taken_for and (error := call.overrun()):
                self._borrowed.post_from_routine(lambda job: self._take_away(job, call, error))

    async def _take_away(self, job: Job, call: Call, error: Exception) -> None:
        """Return the message of a running handler. Its consumer leaves too, because it may own a group or the queue."""
        if call is not self._call:  # it has just returned
            return
        call.taken_for = error
        call.time_up = time.monotonic()
        await call.state.abort(job, Outcome.ROLLED_BACK, call.state.failure_for(error))
        await job.session.close()
        self._running.report(error)

    async def _receive(self, job: Job) -> tuple[TransactionState, Message | None]:
        await self._subscribe(job)
        return await self._receive_next(job)

    async def _receive_next(self, job: Job) -> tuple[TransactionState, Message | None]:
        state = TransactionState(self._timeout, self._stopping)
        return state, await state.receive_subject(job, self._source)

    async def _handle(self, tx: TransactionCore, message: Message) -> Exception | None:
        """Run the handler and end its transaction. Return the handler's error if the message is not to blame."""
        awaited = not self._borrowed.waiter.threads
        tx.consumes(message)
        handler = self._bind(tx, message)
        self._begin_call(tx.state)
        try:  # nothing else belongs here, or a signal's exception in it would count as the handler's
            result = await handler() if awaited else handler()
        except Exception as error:
            self._end_call()
            if isinstance(error, Fatal) or self._borrowed.inherited():
                raise
            return await self._abort(tx, error)
        self._end_call()
        try:
            await tx.check_answered()
        except Reject as error:  # any other exception is an interruption, and not the handler's
            return await self._abort(tx, error)
        check_result(result, awaited)
        if not tx.state.decided():
            await self._finish(tx)
        return None

    def _begin_call(self, state: TransactionState) -> None:
        assert state.subject
        self._call = Call(state, state.subject, self._ask_ahead)
        self._has_asked = False
        self._running.calls[state.subject.key] = self._call

    def _ask_ahead(self) -> None:
        """Let the next message travel during the database's commit. A single worker keeps the queue's order instead."""
        if self._source.shared and not self._stopping():
            self._has_asked = True
            self._borrowed.post(self._ask_briefly)

    async def _ask_briefly(self, job: Job) -> None:
        if connection := job.session.connection:
            connection.ask_now(self._source, self._size)
        await sleep(_LONGEST_AHEAD, self._borrowed.has_later_job)
        if not self._borrowed.has_later_job():  # another worker could take that message sooner
            await self._cancel_request(job)

    async def _cancel_request(self, job: Job) -> None:
        await job.session.cancel_request(self._source, job.deadline(None, self._stopping))

    def _end_call(self) -> None:
        assert self._call
        self._running.calls.pop(self._call.subject.key, None)
        self._call = None

    async def _abort(self, tx: TransactionCore, error: Exception) -> Exception | None:
        """End the transaction of a handler that has failed. Return its error if the message is not to blame."""
        await self._give_back(tx, tx.state.failure_for(error))
        if is_blameless(error):
            return error
        if isinstance(error, Reject):
            log.warning("the handler of %r rejected a message: %s", self._source.address, error)
        else:
            log.error("the handler of %r failed", self._source.address, exc_info=error)
        return None

    async def _give_back(self, tx: TransactionCore, failure: Failure | None) -> None:
        """Return later messages first, so that they cannot overtake this one."""
        if self._has_asked:
            await self._borrowed.run(self._cancel_request)
        await tx.abort(failure)

    async def _finish(self, tx: TransactionCore) -> None:
        """Commit the transaction of a handler that has returned."""
        state = tx.state
        commit = self._take_next_or_commit if self._has_asked and state.only_consumes() else self._commit
        await tx.finish(lambda job: commit(job, state))
        if state is self._aside:
            self._borrowed.post(lambda job: self._commit_aside(job, state))

    async def _take_next_or_commit(self, job: Job, state: TransactionState) -> None:
        """Put the commit off if the next message has arrived, so that its handler can start first."""
        connection = job.session.connection
        if self._stopping() or not connection or not connection.has_arrived(self._source):
            await self._commit(job, state)
            return
        self._aside = state
        following = TransactionState(self._timeout, self._stopping)
        with contextlib.suppress(Unavailable, Refused):  # as in _commit
            if message := await following.receive_subject(job, self._source, patience=0):
                self._ahead = following, message

    async def _commit_aside(self, job: Job, state: TransactionState) -> None:
        """Nobody needs the outcome, because the inbox skips a message that comes again."""
        await state.commit(job, None)
        state.reported()
        if isinstance(state.result, Error):
            job.session.log(logging.WARNING, f"consuming {self._source.address!r}: {state.result}")

    async def _commit(self, job: Job, state: TransactionState) -> None:
        """Commit, and receive the next message in the same job, which saves two switches between threads."""
        # Only this commit asks for the next message, so that none waits behind a handler that commits by itself.
        await state.commit(job, None, None if self._stopping() else lambda each: each.ask_for(self._source, 1))
        if job.interrupted():  # the broker must keep the outcome, because the application may ask for it
            return
        state.reported()  # now, because the next receive closes the session if the worker stops
        if state.result is Outcome.COMMITTED and not self._stopping():
            # An exception here would stop the worker. The next receive meets the cause again, if it lasts.
            with contextlib.suppress(Unavailable, Refused):
                self._ahead = await self._receive_next(job)

    async def _await_own_outcome(self, state: TransactionState) -> Error | None:
        """Return the error of a handler's transaction, if the next handler has to wait for that."""
        return None if state is self._aside else await self._await_outcome(state)

    async def _await_outcome(self, state: TransactionState) -> Error | None:
        """Ask until the outcome is known or has expired, or the worker stops. Return the commit's error."""
        while isinstance(result := state.result, OutcomeUnknown):
            if isinstance(result, OutcomeExpired) or self._stopping():
                break
            self._report(result)
            await self._sleep(1)
            await self._borrowed.run(lambda job: state.commit(job, None))
        return result if isinstance(result, Error) else None

    async def _pause(self, seconds: float) -> None:
        await self._borrowed.run(self._cancel_request)
        await self._sleep(seconds)

    async def _sleep(self, seconds: float) -> None:
        await self._borrowed.waiter.sleep(seconds, Deadline(None, self._stopping))

    def _report(self, error: Exception) -> None:
        level = logging.DEBUG if isinstance(retry_of(error), RetryAfter) else logging.WARNING
        log.log(level, "consuming %r: %s", self._source.address, error)
