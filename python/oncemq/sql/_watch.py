"""Refusing the statements of an inbox's function that could commit work without the inbox's row.

The function may commit, because that also commits the marker, which keeps the message from being tried again. Once the
transaction has ended in any other way, nothing more reaches the database. So not even a crash can repeat work. Go's
oncesql has the same rule in its guard.
"""

import contextlib
import inspect
from collections.abc import AsyncIterator, Callable, Iterator
from typing import Any

from .._handler import Fatal
from .._waiting import block
from ._classify import transient_in_hand
from ._connections import is_closed
from ._database import Database, Dialect, NoTransaction, SQLAlchemy, packages_of, resolved
from ._effect import Effect, effect_of
from ._hooks import Ask, Hooks, is_idle
from ._ledger import Entry
from ._routine import MAY_COMMIT, MAY_ROLL_BACK, count_commits, has_committed, with_callees
from ._scope import CHANGES_SESSION
from ._scoped import keep_scoped


class Watch:
    """What one call of a function has done to its connection."""

    def __init__(self, entry: Entry) -> None:
        self.refused = False
        """Whether a statement was refused."""
        self.outage = ""
        """Why the transaction has ended, if the message is not to blame."""
        self.strayed = False
        """Whether a stored routine may have committed work without the marker."""
        self.flagged = False
        """Whether Flag.ROUTINE is set."""
        self.needs_flag = False
        """Whether a risky routine was refused for lack of it."""
        self.ended = False
        """Whether it left no transaction open. A lost connection does not count."""
        self.changed_session = False
        """Whether it ran USE, or a plain SET of the role or the search path."""
        self.wants_close = False
        """Whether it called close, which was put off."""
        self.release: Callable[[], None] = lambda: None
        """Must be called when the attempt is over."""
        self._entry = entry
        self._dialect = Dialect.POSTGRES
        self._doubtful = False  # the transaction may have ended, even if another is open now
        self._checked = False  # it was doubtful before
        self._last = ""  # the previous statement
        self._rolled_back = False  # the function has asked for that
        self._routine: Ask | None = None  # set if the last statement has called a risky one
        self._called = False  # a statement has called a routine
        self._counted = False  # count_commits has run
        self._has_committed = False  # on MariaDB, the marker is committed
        self._resting = False  # the marker is committed, the statement is the Watch's own, or the function has ended

    @contextlib.asynccontextmanager
    async def over(self, database: Database) -> AsyncIterator[None]:
        """Watch during the block, in which a transaction is open at first."""
        driver = await database.driver()
        self._dialect = database.dialect
        with self._new_hooks() as hooks:
            if isinstance(database, SQLAlchemy):
                connection = await database.blocking_connection()
                self._follow_sqlalchemy(hooks, database.blocking_db(), connection)
                if database.explicit and hasattr(database.db, "get_bind"):
                    self._end_with_session(hooks, connection, driver)
            else:
                hooks.add_driver(driver)
                self._put_off_close(hooks, database, driver)
                if hasattr(database.db, "in_atomic_block"):
                    self._follow_django(hooks, database.db.cursor.__self__)
            try:
                yield
            finally:
                await self._check_routine()
                self._resting = True
                # A Session that has ended its transaction has also given up its connection.
                released = isinstance(database, SQLAlchemy) and not database.blocking_db().in_transaction()
                self.ended = released or is_idle(driver)

    def doubt(self) -> None:
        """Note that the transaction may have ended."""
        self._doubtful = True
        self._find_outage()

    def may_have_committed(self) -> bool:
        """Return False if the function has certainly stayed in the inbox's transaction."""
        return self.ended or self._doubtful or self._checked

    def _new_hooks(self) -> Hooks:
        return Hooks(self._before, self.doubt, lambda: self._resting or not (self._doubtful or self.refused))

    def _find_outage(self) -> None:
        """Programs mostly roll back while they handle the cause. After a refusal, errors may be due to that."""
        if not self.refused and (error := transient_in_hand()):
            self.outage = repr(error)

    def _lose_connection(self) -> None:
        self.outage = "the connection was lost"

    async def _before(self, driver: Any, statement: str, ask: Ask) -> None:
        """Raise NoTransaction if the statement must not run."""
        self.changed_session |= bool(CHANGES_SESSION.search(statement))
        # pg8000's commit runs a statement of its own. A second check would fail in a tenant's scope.
        echo = self._last == "COMMIT" and statement == "commit" and "pg8000" in packages_of(driver)
        self._last = statement
        if self._resting or echo and not self.refused:
            return
        idle = is_idle(driver)
        self._doubtful |= idle
        effect = effect_of(self._dialect, statement)
        if effect is Effect.ROLLS_BACK:
            await self._check_routine()
            self.doubt()
            self._rolled_back = True
            return
        if effect is Effect.BEGINS:
            return
        # On MariaDB a deadlock ends the transaction, and not every driver shows that.
        may_commit = self._dialect is Dialect.MARIADB and effect is not Effect.STAYS_INSIDE
        if effect is Effect.GOES_ON:
            self._rolled_back = True
            self._refuse()
        elif not self.refused and (self._doubtful or may_commit):
            # After a read, SQLite fails a write at once if another connection has written meanwhile.
            joins = not idle or getattr(driver, "isolation_level", "") is None  # a write would begin no transaction
            await self._check(ask, writes=self._dialect is Dialect.SQLITE and joins)
            self._resting = idle and not self.refused
        if effect is Effect.CALLS_ROUTINE and not self.refused and not self._resting:
            with self._own_statements():
                await self._admit_routine(statement, ask)
        if self.refused:
            raise NoTransaction("a statement is refused if it may follow a rollback of the inbox's transaction")
        self._doubtful = effect is not Effect.STAYS_INSIDE
        self._has_committed |= effect is Effect.COMMITS and "autocommit" not in statement.lower()

    @contextlib.contextmanager
    def _own_statements(self) -> Iterator[None]:
        self._resting = True
        try:
            yield
        finally:
            self._resting = False

    async def _admit_routine(self, statement: str, ask: Ask) -> None:
        """Prepare for a statement that calls a routine, or refuse it. The marker has just been found."""
        self._called = True
        code = await with_callees(ask, statement, "", set())
        if not MAY_COMMIT.search(code):
            return
        risky = MAY_ROLL_BACK.search(code)
        if self._has_committed or self._counted and await has_committed(ask):
            self._has_committed = True
        elif risky and not self.flagged:
            self.needs_flag = self.refused = True
        else:
            await count_commits(ask)
            self._counted = True
            self._routine = ask if risky else None
            self.strayed = bool(risky)  # until a check shows otherwise

    async def _check(self, ask: Ask, writes: bool = False) -> None:
        """Refuse all further statements, unless the transaction is still the same or has committed its marker."""
        self._checked = True
        with self._own_statements():
            found = await ask(*self._entry.marker_query(self._dialect, writes))
            if not found:
                self._refuse()
            if self._routine:
                self.strayed = not found and await has_committed(ask)
        self._routine = None

    async def _check_routine(self) -> None:
        if self._routine:
            with contextlib.suppress(Exception):  # strayed stays set
                await self._check(self._routine)
            self._routine = None  # after a rollback, a check would prove nothing

    def _refuse(self) -> None:
        self._find_outage()
        if self._dialect is Dialect.MARIADB and not (self._rolled_back or self._called or self.refused):
            self.outage = self.outage or "probably a deadlock"
        self.refused = True

    def _follow_django(self, hooks: Hooks, db: Any) -> None:
        driver = db.connection

        def reconnected() -> None:
            nonlocal driver
            if is_closed(driver):
                self._lose_connection()
            driver = db.connection
            self.doubt()
            hooks.add_driver(driver)

        hooks.follow(db, "connect", reconnected)

    def _follow_sqlalchemy(self, hooks: Hooks, db: Any, first: Any) -> None:
        def began(session: Any, transaction: Any, connection: Any) -> None:
            if connection is not first and connection.engine is first.engine:
                self.doubt()
                self._add_sqlalchemy(hooks, connection)

        self._add_sqlalchemy(hooks, first)
        if hasattr(db, "get_bind"):
            hooks.listen(db, "after_begin", began)
            self.release = keep_scoped(db)

    def _add_sqlalchemy(self, outer: Hooks, connection: Any) -> None:
        def invalidate(error: object = None, **options: object) -> None:
            if error or options.get("exception"):
                self._lose_connection()

        def reconnected() -> None:
            self.doubt()
            hooks.close()
            self._add_connection(hooks, connection)

        hooks = outer.enter_context(self._new_hooks())
        outer.precede(connection, "close", lambda *_, **__: hooks.close())  # the driver's goes back to its pool
        outer.precede(connection, "invalidate", invalidate)
        if not hasattr(connection, "_revalidate_connection"):
            raise Fatal("this release of SQLAlchemy is not supported: upgrade the package oncemq")
        outer.follow(connection, "_revalidate_connection", reconnected)  # no event tells of that
        self._add_connection(hooks, connection, outer)

    def _add_connection(self, hooks: Hooks, connection: Any, lasting: Hooks | None = None) -> None:
        """Hook the driver's connection. If that is unknown, lasting gets listeners, which also see its successors."""
        driver = connection.connection.driver_connection
        if Hooks.knows(driver):  # the function may use it directly
            hooks.add_driver(driver)
            return

        async def ask(query: str, arguments: tuple[object, ...]) -> Any:
            result = await SQLAlchemy(connection).execute(query, *arguments)
            return result.rows or result.changed > 0

        def before(statement: str) -> None:
            if not connection.invalidated:
                block(self._before, connection.connection.driver_connection, statement, ask)

        if lasting:
            lasting.listen(connection, "before_cursor_execute", lambda _, cursor, statement, *rest: before(statement))
            lasting.listen(connection, "rollback", lambda _: before("ROLLBACK"))
            lasting.listen(connection, "commit", lambda _: before("COMMIT"))
            lasting.hide_driver(connection)

    def _end_with_session(self, hooks: Hooks, connection: Any, driver: Any) -> None:
        """In autocommit mode, a Session would give its connection back to the pool with the transaction still open."""
        pooled = connection.connection

        def run(statement: str) -> None:
            with contextlib.closing(pooled.cursor()) as cursor:
                cursor.execute(statement)

        def commit(_: object) -> None:
            if not is_idle(driver):
                run("COMMIT")

        def reset() -> None:
            with contextlib.suppress(Exception), self._own_statements():  # the connection may be lost
                run("ROLLBACK")
                if self._dialect is Dialect.MARIADB:
                    run("SET autocommit = 1")

        hooks.listen(connection, "commit", commit)
        hooks.precede(connection, "close", reset)

    def _put_off_close(self, hooks: Hooks, database: Database, driver: Any) -> None:
        """The inbox has yet to finish its row. "with db:" closes some drivers' connections."""

        def note() -> None:
            self.wants_close = True

        async def close() -> None:
            note()
            if not database.explicit:  # the function counts on close to discard what it has not committed
                with contextlib.suppress(Exception):  # the connection may be lost
                    await resolved(driver.rollback())

        if hasattr(database.db, "in_atomic_block"):  # Django, whose close_old_connections closes one in a transaction
            hooks.replace(database.db.cursor.__self__, "close", note)
        elif hasattr(driver, "__dict__") and {"sqlite3", "psycopg2", "asyncpg"}.isdisjoint(packages_of(driver)):
            hooks.replace(driver, "close", close if inspect.iscoroutinefunction(driver.close) else lambda: block(close))
