"""One attempt to do a message's work in an inbox's transaction, for both interfaces."""

import contextlib
from collections.abc import Awaitable, Callable
from typing import Any

from .._errors import Reject, RetryLater
from .._handler import NOT_ASYNC, Fatal, check_result
from .._identity import work_has_sent, working
from .._message import Message
from .._pool import log
from ._classify import excuse, is_transient
from ._connections import is_closed
from ._database import Database, Dialect, NoTransaction
from ._ledger import Entry, Flag
from ._outbox_id import ids_for
from ._scope import Scope, ScopeChanges, enter, scope_of
from ._watch import Watch

Borrow = Callable[[], contextlib.AbstractAsyncContextManager[Database]]
"""Lends a connection for one transaction."""


class Attempt:
    """Runs the work, and decides what its end means for the message."""

    def __init__(
        self, entry: Entry, message: Message, work: Callable[[Any, Message], object], awaited: bool, seen: ScopeChanges
    ) -> None:
        self.watch = Watch(entry)
        self._entry = entry
        self._message = message
        self._work = work
        self._awaited = awaited
        self._changes = seen
        self._scope: Scope = ()  # as it was before the work
        self._claimed = False
        self._returned = False
        self._finished = False  # the marker is replaced, so the commit decides
        self._lost = False  # the connection was lost
        self._keeps_flag = False  # only Flag.ROUTINE keeps the message from being tried again

    async def run_flagged(self, borrow: Borrow) -> bool:
        """Do what run does, for work that may call risky routines."""
        try:
            async with borrow() as database, database.transaction():
                await self._changes.check(database)
                self._keeps_flag = await self._entry.set_flag(database, Flag.ROUTINE)
        except (RetryLater, Fatal):
            raise
        except Exception as error:
            raise excuse(error, "cannot use the inbox") from error
        self.watch.flagged = True
        try:
            return await self.run(borrow)
        finally:
            if not self._keeps_flag:
                # If this fails, the flag makes a dead letter of the next attempt, unless the message is handled.
                with contextlib.suppress(Exception):
                    async with borrow() as database, database.transaction():
                        await self._entry.clear_flag(database, Flag.ROUTINE)

    async def run(self, borrow: Borrow) -> bool:
        """Return whether the message was new. Raises Reject, RetryLater, Fatal, or the error of the work."""
        try:
            async with borrow() as database:
                return await self._transact(database)
        except BaseException as error:
            if self.watch.changed_session:
                self._changes.note(self._scope, None)
            if isinstance(error, Exception) and await self._finish_later(borrow, error):
                return True
            if self.watch.strayed and not self._finished:
                await self._block(borrow)
                if isinstance(error, Exception) and not isinstance(error, Fatal):
                    raise self._entry.in_part() from error
            elif isinstance(error, Exception) and (excused := self._excuse(error)):
                raise excused from error
            raise
        finally:
            self.watch.release()

    async def _transact(self, database: Database) -> bool:
        async with database.transaction():
            self._scope = await self._changes.check(database)
            if not await self._entry.claim(database):
                await self._check_sends(database)
                return False
            if self._keeps_flag:  # a crash has interrupted an earlier attempt
                self.watch.strayed = True
                raise _rolled_back()
            if database.dialect is Dialect.MARIADB:
                self._entry.pin(self._scope[1])
            self._claimed = True
            driver = await database.driver()
            try:
                if not self._entry.obsolete:
                    await self._call(database)
                if self.watch.refused:  # the work has ignored it
                    raise _rolled_back()
                await database.flush()
                self._returned = True
                self._finished = await self._finish(database)
            except Exception:
                self._lost = is_closed(driver) and not self.watch.ended
                if self.watch.changed_session:
                    await self._changes.check_failed(database, self._scope)
                raise
            finally:
                self._changes.lasting |= self.watch.changed_session
            if not self._finished:
                raise _rolled_back()
        return not self._entry.obsolete

    async def _check_sends(self, database: Database) -> None:
        if not work_has_sent(self._message) and await self._entry.has_flag(database, Flag.SENT):
            raise Reject(
                f"the work for the ID {self._entry.id!r} is committed, but its sends were rolled back with the "
                "broker's transaction: send them by hand, and make the function use an outbox"
            )

    async def _finish(self, database: Database) -> bool:
        scope = await scope_of(database)
        if self.watch.changed_session and self.watch.ended:  # this may be another connection than the work's
            self._changes.note(self._scope, None)
        if scope != self._scope:
            self._changes.note(self._scope, scope)
            await enter(database, self._scope)
        finished = await self._entry.finish(database)
        if finished:
            await self._entry.close_work(database, self.watch.may_have_committed())
        if finished and work_has_sent(self._message):
            await self._entry.set_flag(database, Flag.SENT)
        if scope != self._scope:
            await enter(database, scope)  # for deferred triggers
        return finished

    async def _call(self, database: Database) -> None:
        entry = self._entry
        with working(self._message, entry.note(), entry.work), ids_for(entry.work_name, entry.work):
            async with self.watch.over(database):
                result = self._work(database.db, self._message)
                if self._awaited:
                    result = await result if isinstance(result, Awaitable) else NOT_ASYNC
        try:
            check_result(result, self._awaited)
        except TypeError as error:
            raise Fatal(str(error)) from None

    async def _finish_later(self, borrow: Borrow, error: Exception) -> bool:
        """Finish on another connection if the work has committed, and has left its own unusable."""
        if not self._returned or not self.watch.ended or self._finished or isinstance(error, NoTransaction):
            return False
        try:
            async with borrow() as database, database.transaction():
                return await self._finish(database)
        except Exception as second:
            log.warning("cannot record that the message %r is handled: %s", self._entry.id, second)
            return False

    async def _block(self, borrow: Borrow) -> None:
        """Keep the message from being tried again even if it comes back, as from a retry queue."""
        self._keeps_flag = True
        try:
            async with borrow() as database, database.transaction():
                await self._entry.block(database)
            self._keeps_flag = False
        except Exception as error:
            log.error("cannot record that the message %r must not be tried again: %s", self._entry.id, error)

    def _excuse(self, error: Exception) -> Exception | None:
        """Return the error to raise instead, if any."""
        if self.watch.needs_flag:  # whatever the work has made of the refusal
            return RetryLater("the routine could commit after a rollback, so the inbox must first record the attempt")
        if isinstance(error, Reject | RetryLater | Fatal):
            return None
        if self.watch.outage and (self.watch.refused or isinstance(error, NoTransaction)):
            return RetryLater(f"the database transaction was rolled back, and cannot go on now: {self.watch.outage}")
        if self.watch.refused:  # error may look transient, as SQLite's refusal does
            return NoTransaction("the work went on after a rollback, so none of it is committed: use a savepoint")
        if not self._claimed:
            return excuse(error, "cannot use the inbox")
        if self._returned and self.watch.ended and not self._finished:  # it may have closed its connection too
            return None if isinstance(error, NoTransaction) else _rolled_back()
        if self._lost or is_transient(error):
            return RetryLater(f"the database cannot do the work now: {error}")
        return None


def _rolled_back() -> NoTransaction:
    return NoTransaction("the database transaction was rolled back during the work: let its errors propagate")
