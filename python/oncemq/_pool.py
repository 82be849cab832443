"""The sessions of a client, and the jobs that the application queues for them.

A cancellation or a signal handler's exception can end an application's call between any two steps, but a commit must go
on to its outcome. Each session therefore has a routine of its own, which a Driver runs. The application only queues
jobs for it and waits. It takes no lock and changes shared state only in single steps, so it may be interrupted
anywhere.
"""

import contextlib
import logging
import math
import os
import sys
import time
import weakref
from collections import deque
from collections.abc import Awaitable, Callable
from typing import Any, TypeVar, cast

from ._deadline import POLL, Deadline
from ._driver import Driver, pause
from ._errors import FORCED, Error, TransactionEnded, without_frames
from ._handover import Line, Recipient
from ._session import Session
from ._settings import Settings
from ._waiting import Mailbox, Waiter

log = logging.getLogger("oncemq")

_T = TypeVar("_T")
_GRACE = 0.5  # seconds for which an interrupted call still waits for the broker, to keep its connection
_IDLE_CHECK = 1.0  # the most seconds until an idle session notices that its client is gone


class Job:
    """One action on its way to a session and back. The action gets it as its argument."""

    def __init__(
        self,
        session: Session,
        action: Callable[["Job"], Awaitable[Any]],
        obsolete: Callable[[], bool],
        events: Mailbox | None,
    ) -> None:
        self.session = session
        self.action = action
        self.obsolete = obsolete
        self.started = False
        self.returned = False
        self.interrupted_at = math.inf
        self.result: Any = None
        self.error: BaseException | None = None
        self.events = events
        """Log lines, and None at the end. The caller logs them, because it may hold the lock of a log handler."""

    def interrupted(self) -> bool:
        """Return whether an exception has ended the caller's wait."""
        return self.interrupted_at < math.inf

    def deadline(self, seconds: float | None, cancelled: Callable[[], bool] = bool) -> Deadline:
        """Return a deadline that also passes shortly after the caller is interrupted."""
        return Deadline(seconds, lambda: cancelled() or time.monotonic() > self.interrupted_at + _GRACE)


class Pool:
    """The sessions of one client. They close with close, or when the client is garbage."""

    def __init__(self, settings: Settings, client: object, waiter: Waiter) -> None:
        self.waiter = waiter
        self.settings = settings
        self.runners: list[_Runner] = []
        self.claims: dict[_Runner, _Claim | None] = {}
        """The runners in use, with None for one that is exiting. setdefault takes a free one in a single step."""
        self.line = Line(self._wake_free_sessions)
        self._client = weakref.ref(client)
        self._closed = False

    def closed(self) -> bool:
        """Return whether free sessions must close."""
        return self._closed or self._client() is None

    def check_open(self) -> None:
        """Raise Error if the pool is closed."""
        if self.closed():
            raise Error("the client is closed", FORCED)

    def close(self) -> list[Driver]:
        """Make the free sessions close, and return the drivers of those that still do. The others close when free."""
        self._closed = True
        closing = []
        for runner in self.runners.copy():
            if runner.alive() and not runner.borrowed():
                runner.driver.resume()
                if runner.driver.suits_caller():
                    closing.append(runner.driver)
        return closing

    def cut(self) -> None:
        """End all connections from any thread, so that their messages go back. The sessions connect again later."""
        for runner in self.runners.copy():
            if connection := runner.session.connection:
                connection.wire.cut()

    def _wake_free_sessions(self) -> None:
        for runner in self.runners.copy():
            if runner.session.node and runner not in self.claims:
                runner.driver.wake(None)


class BorrowedSession:
    """The sole use of a session, until end is called, a job makes finished return true, or this is garbage.

    The session then returns the messages that it holds. It keeps its connection for its next user if reuse is set.
    """

    def __init__(self, pool: Pool, finished: Callable[[], bool] = bool, reuse: bool = True) -> None:
        """Raises Error if the pool is closed."""
        pool.check_open()
        self.waiter = pool.waiter
        self.tracing = pool.settings.tracing
        self.taken = False
        """Whether it has a session. For asyncio, only its first job takes one."""
        self._pool = pool
        self._finished = finished
        self._reuse = reuse
        self._process = os.getpid()
        if pool.waiter.threads:  # they could race for the first job
            self._take()

    def _take(self) -> None:
        for runner in self._pool.runners.copy():
            free = runner not in self._pool.claims and runner.alive()
            if free and runner.driver.suits_caller() and self._try(runner):
                break
        else:
            self._try(_Runner(self._pool))
            self._runner.driver.start()
        self.taken = True

    def _try(self, runner: "_Runner") -> bool:
        self._runner = runner
        self._claim = _Claim(weakref.ref(self, runner.driver.wake), self._finished, self._reuse)
        return self._pool.claims.setdefault(runner, self._claim) is self._claim

    def inherited(self) -> bool:
        """Return whether this process is a fork of the one that borrowed the session."""
        return self._process != os.getpid()

    def check_process(self) -> None:
        """Raise TransactionEnded if the session is inherited."""
        if self.inherited():
            raise TransactionEnded(
                "the transaction or worker belongs to the parent process: start another after a fork"
            )

    async def run(self, action: Callable[[Job], Awaitable[_T]], obsolete: Callable[[], bool] = bool) -> _T:
        """Run the action as a job, after all earlier ones, and return its result or raise its exception.

        Raises TransactionEnded if its use has ended, or obsolete returns true, before the job starts. If the caller is
        interrupted, the job may still run, and can see that in its argument.
        """
        self.check_process()
        if obsolete():
            raise too_late()
        if not self.taken:
            self._take()
        claim = self._claim
        events = self.waiter.mailbox()
        job = Job(self._runner.session, action, lambda: claim.over() or obsolete(), events)
        try:
            self._check(job)
            self._runner.submit(job)
            # The wait has a limit, because a signal that the system hands to another thread does not wake this one.
            while (event := await events.get(POLL)) is not None:
                if event:
                    log.log(*event)
                self.check_process()
                self._check(job)
        except BaseException:
            job.interrupted_at = time.monotonic()
            raise
        if job.error is not None:
            raise job.error
        if not job.returned:
            raise TransactionEnded("an exception on the event loop has interrupted the connection", FORCED)
        return cast(_T, job.result)

    def post(self, action: Callable[[Job], Awaitable[None]]) -> None:
        """Queue a job that nobody waits for. run must have been called before. The next caller logs its lines."""
        self._runner.submit(Job(self._runner.session, action, self._claim.over, None))

    def post_from_routine(self, action: Callable[[Job], Awaitable[None]]) -> None:
        """Like post, for the session's own routine, which must not be resumed while it runs."""
        self._runner.jobs.append(Job(self._runner.session, action, self._claim.over, None))
        self._runner.driver.wake(None)

    def has_later_job(self) -> bool:
        """Tell a running job whether another waits behind it."""
        return len(self._runner.jobs) > 1

    def _check(self, job: Job) -> None:
        if job.obsolete() and not job.started:
            raise too_late()
        if not self._runner.alive() and job.events and job.events.empty():
            raise TransactionEnded("the connection has ended", FORCED)

    async def end(self) -> None:
        """Wait for earlier jobs, and give the session back. It may be called again."""
        if self.taken:
            with contextlib.suppress(TransactionEnded):
                await self.run(self._claim.end)


class _Claim:
    """What a runner knows of a BorrowedSession, without keeping it from the garbage collector."""

    def __init__(self, user: weakref.ref[BorrowedSession], finished: Callable[[], bool], reuse: bool) -> None:
        self.reuse = reuse
        self._user: Callable[[], BorrowedSession | None] = user
        self._finished = finished
        self._ended = False

    async def end(self, job: Job) -> None:
        self._ended = True

    def release(self) -> None:
        """Drop the weak reference, whose callback would wake the runner for nothing."""
        self._user = lambda: None

    def over(self) -> bool:
        return self._ended or self._finished() or self._user() is None


class _Runner:
    """A session and its routine, which runs the jobs and sends heartbeats between them."""

    def __init__(self, pool: Pool) -> None:
        self.jobs: deque[Job] = deque()
        """A job stays at the head until its caller has been told, so a routine that starts again loses none."""
        self.driver = pool.waiter.driver(self._serve, "oncemq-connection")
        self.session = Session(pool.settings, self._log, pool.line, Recipient(self.driver.wake))
        self._process = os.getpid()
        self._pool = pool
        self._lines: deque[tuple[int, str]] = deque()  # for the log of the next job that has a caller

    def alive(self) -> bool:
        return not self.driver.done and self._process == os.getpid() and not sys.is_finalizing()

    def borrowed(self) -> bool:
        claim = self._pool.claims.get(self)
        return claim is not None and not claim.over()

    def submit(self, job: Job) -> None:
        self.jobs.append(job)
        self.driver.resume()

    async def _serve(self) -> None:
        pool = self._pool
        try:
            if self not in pool.runners:
                pool.runners.append(self)
            while True:
                await self._free_if_over()
                if self.jobs:
                    await self._run_next()
                elif pool.closed() and not pool.claims.setdefault(self, None):
                    break
                else:
                    await pause(min(self.session.keep_alive(), _IDLE_CHECK))
            await self.session.close()
            pool.runners.remove(self)
        except BaseException as error:
            self.session.abandon(error)
            raise

    async def _run_next(self) -> None:
        job = self.jobs[0]
        self._pass_lines_on()
        if not job.started:
            await self._run(job)
        # The session is free before the caller goes on, so that its next transaction needs no second connection.
        await self._free_if_over()
        if job.events:
            job.events.put(None)
        self.jobs.popleft()

    async def _run(self, job: Job) -> None:
        job.started = True
        try:
            if job.obsolete():
                raise too_late()
            job.result = await job.action(job)
            job.returned = True
        except Error as error:
            job.error = without_frames(error)
        except BaseException as error:
            unheard = job.interrupted() or not job.events
            if isinstance(error, GeneratorExit) or unheard and self.driver.on_loop:  # it may be Ctrl-C
                raise
            self.session.abandon(error)
            job.error = error
            if not job.events:
                self._log(logging.ERROR, f"giving up a connection after {error!r}")

    async def _free_if_over(self) -> None:
        claim = self._pool.claims.get(self)
        if not claim:
            self.session.hand_over()
        if not claim or not claim.over():
            return
        self.session.when_idle = None
        if not claim.reuse or self._pool.closed():
            await self.session.close()
        elif self.session.connection:
            self.session.connection.unsubscribe()
        self.session.hand_over()  # now, or a busy caller would keep the connection from those that wait
        claim.release()
        del self._pool.claims[self]

    def _log(self, level: int, text: str) -> None:
        self._lines.append((level, text))
        self._pass_lines_on()

    def _pass_lines_on(self) -> None:
        if self._lines and (events := next((job.events for job in self.jobs.copy() if job.events), None)):
            while self._lines:
                events.put(self._lines.popleft())


async def nothing(argument: object) -> None:
    """An action for a caller that only wants to wait for what precedes it."""


def too_late() -> TransactionEnded:
    """Return the error for an operation after the end of its transaction."""
    return TransactionEnded("the transaction has ended: start another")
