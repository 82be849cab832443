"""The threads that own the connections.

A signal handler can raise an exception between any two steps of the application's main thread, and Proton survives
neither that nor a second thread. Each session therefore has a thread of its own, on which Python runs no signal
handlers. The application's threads only queue jobs for it and wait. They take no lock and change shared state only in
single steps, so they may be interrupted anywhere.
"""

import contextlib
import logging
import math
import os
import queue
import sys
import threading
import time
import weakref
from collections.abc import Callable
from typing import Any, TypeVar, cast

from ._deadline import POLL, Deadline
from ._errors import FORCED, Error, without_frames
from ._session import Session
from ._settings import Settings
from ._waiting import Mailbox, Waiter

log = logging.getLogger("oncemq")

_T = TypeVar("_T")
_GRACE = 0.5  # seconds for which an interrupted call still waits for the broker, to keep its connection
_IDLE_CHECK = 1.0  # the most seconds until an idle thread notices that its client is gone


class Skipped(Error):
    """A job did not run, because its transaction, lease or thread had ended."""


class Call:
    """One job on its way to a session's thread and back. The job gets it as its argument."""

    def __init__(
        self, session: Session, job: Callable[["Call"], Any], obsolete: Callable[[], bool], events: Mailbox
    ) -> None:
        self.session = session
        self.job = job
        self.obsolete = obsolete
        self.started = False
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
        self._client = weakref.ref(client)
        self._closed = False

    def closed(self) -> bool:
        """Return whether free sessions must close."""
        return self._closed or self._client() is None

    def check_open(self) -> None:
        """Raise Error if the pool is closed."""
        if self.closed():
            raise Error("the client is closed", FORCED)

    def close(self) -> list[threading.Thread]:
        """Make the free sessions close, and return the threads that still do so. The others close with their leases."""
        self._closed = True
        threads = []
        for runner in self.runners.copy():
            if runner.alive() and not runner.leased() and runner.thread is not threading.current_thread():
                runner.inbox.put(None)
                threads.append(runner.thread)
        return threads


class Lease:
    """The sole use of a session, until end is called, a job makes finished return true, or the lease is garbage.

    The session then returns the messages that it holds. It keeps its connection for the next lease if reuse is set.
    """

    def __init__(self, pool: Pool, finished: Callable[[], bool] = bool, reuse: bool = True) -> None:
        """Raises Error if the pool is closed."""
        pool.check_open()
        self.waiter = pool.waiter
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
            if runner not in self._pool.claims and runner.alive() and self._try(runner):
                break
        else:
            self._try(_Runner(self._pool))
            self._runner.thread.start()
        self.taken = True

    def _try(self, runner: "_Runner") -> bool:
        self._runner = runner
        self._claim = _Claim(weakref.ref(self, runner.inbox.put), self._finished, self._reuse)
        return self._pool.claims.setdefault(runner, self._claim) is self._claim

    def inherited(self) -> bool:
        """Return whether this process is a fork of the one that took the lease."""
        return self._process != os.getpid()

    def check_process(self) -> None:
        """Raise Skipped if the lease is inherited."""
        if self.inherited():
            raise Skipped("the transaction or worker belongs to the parent process: start another after a fork")

    async def run(self, job: Callable[[Call], _T], obsolete: Callable[[], bool] = bool) -> _T:
        """Run job on the session's thread, after all earlier jobs, and return its result or raise its exception.

        Raises Skipped if the lease has ended, or obsolete returns true, before the job starts. If the caller is
        interrupted, the job may still run, and can see that in its argument.
        """
        self.check_process()
        if obsolete():
            raise too_late()
        if not self.taken:
            self._take()
        claim = self._claim
        call = Call(self._runner.session, job, lambda: claim.over() or obsolete(), self.waiter.mailbox())
        try:
            self._check(call)
            self._runner.inbox.put(call)
            # The wait has a limit, because a signal that the system hands to another thread does not wake this one.
            while (event := await call.events.get(POLL)) is not None:
                if event:
                    log.log(*event)
                self.check_process()
                self._check(call)
        except BaseException:
            call.interrupted_at = time.monotonic()
            raise
        if call.error is not None:
            raise call.error
        return cast(_T, call.result)

    def _check(self, call: Call) -> None:
        if call.obsolete() and not call.started:
            raise too_late()
        if not self._runner.alive() and call.events.empty():
            raise Skipped("the connection's thread has ended", FORCED)

    async def end(self) -> None:
        """Wait for earlier jobs, and give the session back. It may be called again."""
        if self.taken:
            with contextlib.suppress(Skipped):
                await self.run(self._claim.end)


class _Claim:
    """What a session's thread knows of a lease, without keeping it from the garbage collector."""

    def __init__(self, lease: weakref.ref[Lease], finished: Callable[[], bool], reuse: bool) -> None:
        self.reuse = reuse
        self._lease: Callable[[], Lease | None] = lease
        self._finished = finished
        self._ended = False

    def end(self, call: Call) -> None:
        self._ended = True

    def release(self) -> None:
        """Drop the weak reference, whose callback would wake the thread for nothing."""
        self._lease = lambda: None

    def over(self) -> bool:
        return self._ended or self._finished() or self._lease() is None


class _Runner:
    """A session and its thread, which runs the jobs and sends heartbeats between them."""

    def __init__(self, pool: Pool) -> None:
        self.session = Session(pool.settings, self._log)
        self.inbox: queue.SimpleQueue[object] = queue.SimpleQueue()
        """The calls to run. Any other value only wakes the thread."""
        self.thread = threading.Thread(target=self._serve, name="oncemq-connection", daemon=True)
        self.process = os.getpid()
        self._pool = pool
        self._call: Call | None = None
        self._exited = False

    def alive(self) -> bool:
        return not self._exited and self.process == os.getpid() and not sys.is_finalizing()

    def leased(self) -> bool:
        claim = self._pool.claims.get(self)
        return claim is not None and not claim.over()

    def _serve(self) -> None:
        pool = self._pool
        pool.runners.append(self)
        try:
            while not pool.closed() or pool.claims.setdefault(self, None):
                self._step()
            self.session.close()
        finally:
            self._exited = True
            self.session.abandon()
            pool.runners.remove(self)

    def _step(self) -> None:
        try:
            item = self.inbox.get(timeout=min(self.session.keep_alive(), _IDLE_CHECK))
        except queue.Empty:
            item = None
        self._call = item if isinstance(item, Call) else None
        if self._call:
            self._run(self._call)
        # The session is free before the caller goes on, so that its next transaction needs no second connection.
        claim = self._pool.claims.get(self)
        if claim and claim.over():
            self._free(claim)
        if self._call:
            self._call.events.put(None)
        self._call = None

    def _run(self, call: Call) -> None:
        call.started = True
        try:
            if call.obsolete():
                raise too_late()
            call.result = call.job(call)
        except Error as error:
            call.error = without_frames(error)
        except BaseException as error:
            # After a MemoryError, say, Proton may hold half an operation, which must never reach the node.
            self.session.abandon()
            call.error = error

    def _free(self, claim: _Claim) -> None:
        if not claim.reuse or self._pool.closed():
            self.session.close()
        elif self.session.connection:
            self.session.connection.unsubscribe()
        claim.release()
        del self._pool.claims[self]

    def _log(self, level: int, text: str) -> None:
        if self._call:
            self._call.events.put((level, text))


def too_late() -> Skipped:
    """Return the error for an operation after the end of its transaction."""
    return Skipped("the transaction has ended: start another")
