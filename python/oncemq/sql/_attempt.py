"""One attempt to do the work of some messages: claim their rows, call the function, and look at the marker."""

import contextlib
from collections.abc import Awaitable, Callable
from typing import Any

from .._errors import Reject, RetryLater
from .._handler import NOT_ASYNC, Fatal, check_result
from .._pool import log
from ._classify import excuse, has_sqlstate, is_forbidden, is_mysql_rollback, is_oversized, is_transient
from ._connections import is_closed, transaction
from ._database import Asyncpg, Database, Dialect, Django, NoTransaction, SQLAlchemy
from ._durability import make_durable
from ._hooks.asyncpg import follow_asyncpg
from ._hooks.drivers import follow_driver, postpone_close
from ._hooks.frameworks import follow_django, follow_sqlalchemy, keep_session
from ._hooks.methods import Hooks
from ._ledger import Entry, Ledger
from ._outbox_id import ids_for
from ._watch import Fate, Watch, is_idle, rolled_back, size_of

Borrow = Callable[[], contextlib.AbstractAsyncContextManager[Database]]
"""Lends a connection for one transaction."""
Function = Callable[[Any, "Attempt"], object]
"""Does the work for the attempt's todo in a connection or session."""


class Oversized(ValueError):
    """The work has lost its connection by its own fault, so this counts a failure."""


class Attempt:
    """Runs the work, and decides what its end means for the messages."""

    def __init__(self, ledger: Ledger, work: Function, awaited: bool) -> None:
        self.ledger = ledger
        self.watch = Watch(ledger.has_marker)
        self.todo: list[Entry] = []
        """The entries of the messages that are new."""
        self.lost_sends: set[str] | None = None
        """For a repeat, the result of Entry.lost_sends."""
        self._work = work
        self._awaited = awaited
        self._claimed = False
        self._returned = False
        self._ended = False  # the function has left no transaction open
        self._finished = False  # the marker is replaced, so the commit decides
        self._lost = False  # the connection was lost

    async def run(self, borrow: Borrow) -> None:
        """Raises Reject, RetryLater, Fatal, or the error of the work."""
        with Hooks() as lasting:
            try:
                async with borrow() as database:
                    if not self.ledger.rows.table.accepts_crash_loss:
                        await make_durable(database)
                    async with transaction(database):
                        keep_session(lasting, database)
                        return await self._transact(database)
            except Exception as error:
                # MySQL's counters take a temporary table for a commit, so its own word counts for more.
                if self.watch.fate is Fate.ESCAPED and not is_mysql_rollback(error):
                    await self._block(borrow)
                    raise self.ledger.claimed[0].in_part() from error
                if await self._finish_later(borrow):
                    return
                if excused := self._excuse(error):
                    raise excused from error
                raise

    async def _transact(self, database: Database) -> None:
        ledger, watch = self.ledger, self.watch
        await ledger.claim(database)
        for repeat in set(ledger.entries).difference(ledger.claimed):
            self.lost_sends = await repeat.lost_sends(database)
            if self.lost_sends is not None and len(ledger.entries) > 1:
                raise Reject(f"the sends for the ID {repeat.id!r} were lost")
        if not ledger.claimed:
            return
        self._claimed = True
        self.todo = [each for each in ledger.claimed if not each.obsolete]
        driver = await database.driver()
        try:
            if self.todo:
                await self._call(database, driver)
            watch.check()  # the work may have ignored a refusal
            await database.flush()
            self._returned = True
            await self._finish(database)
        except Exception as error:
            size = max(watch.largest, size_of(getattr(error, "params", None)))  # the hooks do not see a Session's flush
            if is_oversized(error, size, database.max_packet):
                raise Oversized(f"a statement is too large for max_allowed_packet, {database.max_packet:,}") from error
            self._lost = is_closed(driver) and not self._ended
            if database.dialect is Dialect.MYSQL and not watch.may_have_ended:
                watch.outage = watch.outage or "probably a deadlock"
            raise

    async def _call(self, database: Database, driver: object) -> None:
        first = self.todo[0]
        database.limit.cancel()  # the work may end the transaction, which would look as if it had not begun
        with Hooks() as hooks, ids_for(first.work_name, first.work):
            for entry in self.todo:
                if entry.delivery:
                    hooks.enter_context(entry.delivery.in_function(entry.note(), entry.work))
            db = await self._follow(hooks, database, driver)
            try:
                result = self._work(db, self)
                if self._awaited:
                    result = await result if isinstance(result, Awaitable) else NOT_ASYNC
            finally:
                await self.watch.settle(database)
                self.watch.resting = True
                # A Session that has ended its transaction has also given up its connection.
                released = isinstance(database, SQLAlchemy) and not database.blocking_db().in_transaction()
                self._ended = released or is_idle(driver)
                self.watch.may_have_ended |= self._ended
        try:
            check_result(result, self._awaited)
        except TypeError as error:
            raise Fatal(str(error)) from None

    async def _follow(self, hooks: Hooks, database: Database, driver: object) -> object:
        """Let the watch see the function's statements, and return what the function gets as db."""
        if isinstance(database, Asyncpg):
            return follow_asyncpg(self.watch, database)
        if isinstance(database, SQLAlchemy):
            await follow_sqlalchemy(hooks, self.watch, database)
        elif isinstance(database, Django):
            follow_django(hooks, self.watch, database)
        else:
            follow_driver(hooks, self.watch, driver, database.dialect)
            postpone_close(hooks, self.watch, database, driver)
        return database.db

    async def _finish(self, database: Database) -> None:
        self._finished = await self.ledger.finish(database, self.watch.may_have_ended)
        if not self._finished:
            # If the function has worked past all hooks, nobody knows what has followed the rollback.
            self.watch.fate = Fate.ROLLED_BACK if self.watch.has_seen_statements else Fate.ESCAPED
            self.watch.check()

    async def _finish_later(self, borrow: Borrow) -> bool:
        """Finish on another connection if the work has committed, and has left its own unusable."""
        if not self._has_left_its_transaction() or self.watch.refused:
            return False
        try:
            async with borrow() as database, transaction(database):
                await self._finish(database)
        except Exception as error:
            log.warning("cannot record that the message %r is handled: %s", self.ledger.claimed[0].id, error)
            return False
        return True

    def _has_left_its_transaction(self) -> bool:
        return self._returned and self._ended and not self._finished

    async def _block(self, borrow: Borrow) -> None:
        """Keep the message from being tried again even if it comes back, as from a retry queue."""
        try:
            async with borrow() as database, database.transaction():
                await self.ledger.block(database)
        except Exception as error:
            log.error("cannot record that the message %r must not be tried again: %s", self.ledger.claimed[0].id, error)

    def _excuse(self, error: Exception) -> Exception | None:
        """Return the error to raise instead, if any."""
        watch = self.watch
        if isinstance(error, Reject | RetryLater | Fatal | Oversized):
            return None
        if not self._claimed:
            hidden = is_forbidden(error) or has_sqlstate(error, "42P01")
            hint = " (if a SET of the role or search path hides its table, use SET LOCAL)" if hidden else ""
            return excuse(error, "cannot use the inbox" + hint)
        if watch.refused and watch.outage:
            return RetryLater(f"the database transaction was rolled back, and cannot go on now: {watch.outage}")
        if watch.refused or self._has_left_its_transaction():
            return None if isinstance(error, NoTransaction) else rolled_back()  # SQLite's refusal looks transient
        if self._finished and isinstance(error, TimeoutError):  # asyncpg's command_timeout
            return RetryLater("the database has not confirmed the commit in time")
        if self._lost or is_transient(error):
            return RetryLater(f"the database cannot do the work now: {str(error) or type(error).__name__}")
        return None
