"""What an inbox knows of its transaction while the function runs.

The function may commit, because that also commits the marker, which keeps the message from being tried again. After a
rollback it could commit work without the marker, so its further statements are refused. Only the database can say which
of the two has happened. It is asked only if the driver, or a statement's first word, shows that there is a question.
"""

import contextlib
import enum
import re
from collections.abc import Awaitable, Callable

from ._classify import has_sqlstate, transient_in_hand
from ._connections import is_closed
from ._database import IDLE, Database, Dialect, NoTransaction

# Space or a comment. The databases disagree on where a nested comment ends, so no word after one is read.
_GAP = r"(?:\s|(?:--|#)[^\r\n]*+(?:\r?\n|\Z)|/\*(?:(?!/\*|\*/).)*+\*/)"
_VERB = re.compile(rf"{_GAP}*+(\w*)", re.DOTALL)
# Only the whole statement counts, because ROLLBACK TO and the name of a routine can start in the same way.
_ROLLBACK = re.compile(
    rf"(?:ROLLBACK|ABORT)(?:{_GAP}++(?:WORK|TRANSACTION|AND|NO|CHAIN|RELEASE))*{_GAP}*+(?:;|\Z)",
    re.DOTALL | re.IGNORECASE,
)
_IN_FAILED_TRANSACTION = "25P02"
# MySQL's drivers do not show that a deadlock has ended a transaction. These would commit what has followed it.
_MYSQL_ROUTINES = {"CALL", "EXECUTE", "BEGIN"}
_MYSQL_COMMITS = {"COMMIT", "START", "LOCK", "ALTER", "CREATE", "DROP", "RENAME", "TRUNCATE", *_MYSQL_ROUTINES}
_COUNT_COMMITS = """SHOW SESSION STATUS WHERE Variable_name NOT RLIKE 'temporary'
    AND Variable_name RLIKE '^Com_(commit|begin|lock|alter|create|drop|rename|truncate)'"""


class Fate(enum.Enum):
    """What has become of the inbox's transaction."""

    OPEN = enum.auto()
    """It is not known to have ended."""
    COMMITTED = enum.auto()
    ROLLED_BACK = enum.auto()
    ESCAPED = enum.auto()
    """It was rolled back by a text or routine that may then have committed other work."""


class Watch:
    """Follows one call of a function. has_marker asks whether the transaction is still open or was committed."""

    def __init__(self, has_marker: Callable[[Database], Awaitable[bool]]) -> None:
        self.fate = Fate.OPEN
        self.may_have_ended = False
        """Whether the function may have ended the transaction. A lost connection does not count."""
        self.has_seen_statements = False
        self.may_have_savepoint = False
        self.sees_rollbacks = True
        """Whether the hooks report the driver's method rollback."""
        self.wants_close = False
        """Whether the function has called close, which was postponed."""
        self.outage = ""
        """Why the transaction has ended, if the message is not to blame."""
        self.refused = False
        """Whether check has raised."""
        self.resting = False
        """Whether statements pass unseen, because they are its own or the function has ended."""
        self.largest = 0
        """On MySQL, about the bytes of the largest statement."""
        self._has_marker = has_marker
        self._must_ask = False
        self._in_script = False  # the last text may have had several statements
        self._commits: object = None  # MySQL's counters, if a routine has run since they were read

    async def before(self, database: Database, statement: str, parameters: object = None) -> None:
        """Raise NoTransaction if the statement, which is about to run on the database, must not."""
        if database.dialect is Dialect.MYSQL:
            self.largest = max(self.largest, size_of([statement, parameters]))
        if self.resting or self.fate is Fate.COMMITTED:
            return
        self.has_seen_statements = True
        verb, is_script, rolls_back = _read(statement)
        self.may_have_savepoint |= is_script or verb in ("SAVEPOINT", "")
        if rolls_back and not is_script:
            await self.settle(database)
            self.note_end()
            return
        if is_idle(await database.driver()):
            self.note_end()
        if database.dialect is Dialect.MYSQL:
            await self._before_on_mysql(database, verb)
        elif verb in ("BEGIN", "START", "SET") and not (is_script or self._in_script):
            return  # it writes nothing, and may have to be the first of its transaction
        elif self._must_ask:
            await self._ask_unless_failed(database)
        if rolls_back and self.fate is Fate.OPEN:  # the rest of the text would follow the rollback
            self.note_end()
            self.fate = Fate.ROLLED_BACK
        self.check()
        self._in_script = is_script and self.sees_rollbacks and database.dialect is Dialect.POSTGRES
        if verb in ("COMMIT", "END"):
            self.note_end()

    async def _before_on_mysql(self, database: Database, verb: str) -> None:
        # Locked tables or unread results make a question fail, but not always the function's own statement.
        with contextlib.suppress(Exception):
            if self._must_ask or verb in _MYSQL_COMMITS:
                await self._ask(database)
                self.may_have_ended |= self.fate is Fate.OPEN
            if verb in _MYSQL_ROUTINES:
                self._commits = (await database.execute(_COUNT_COMMITS)).rows

    def check(self) -> None:
        """Raise NoTransaction if the transaction is known to be rolled back."""
        if self.fate in (Fate.ROLLED_BACK, Fate.ESCAPED):
            self._find_outage()
            self.refused = True
            raise rolled_back()

    def note_end(self) -> None:
        """Note that the transaction may end."""
        self.may_have_ended = True
        self._must_ask = True
        self._find_outage()

    def _find_outage(self) -> None:
        """Programs mostly roll back while they handle the cause. After a refusal, errors may be due to that."""
        if not self.refused and (error := transient_in_hand()):
            self.outage = repr(error)

    def note_lost_connection(self) -> None:
        """Note that the next statement may run on another connection."""
        if self.fate is Fate.OPEN and not self.may_have_ended:  # the server may not have noticed yet
            self.fate = Fate.ROLLED_BACK
        self._must_ask = True
        self._in_script = False
        self._commits = None
        self.outage = "the connection was lost"

    async def settle(self, database: Database) -> None:
        """Find out what the last script or routine has done. After a rollback, nobody could tell."""
        with contextlib.suppress(Exception):  # the connection may be lost
            ended_in_script = self._in_script and (self._must_ask or is_idle(await database.driver()))
            if self._commits or ended_in_script:
                await self._ask(database)
        self._in_script = False
        self._commits = None

    async def _ask_unless_failed(self, database: Database) -> None:
        """After an error, PostgreSQL answers no question. The function must still be able to return to a savepoint."""
        try:
            await self._ask(database)
        except Exception as error:
            if not has_sqlstate(error, _IN_FAILED_TRANSACTION):
                raise

    async def _ask(self, database: Database) -> None:
        if self.fate is not Fate.OPEN:
            return
        self.resting = True
        try:
            self.fate = await self._find_fate(database)
        finally:
            self.resting = False
        self._must_ask = False
        self._commits = None

    async def _find_fate(self, database: Database) -> Fate:
        idle = is_idle(await database.driver())
        if await self._has_marker(database):
            return Fate.COMMITTED if idle else Fate.OPEN
        if database.dialect is not Dialect.MYSQL:
            return Fate.ESCAPED if self._in_script else Fate.ROLLED_BACK
        await database.execute("ROLLBACK")  # SQLAlchemy does not, after a refused commit
        if self._commits and self._commits != (await database.execute(_COUNT_COMMITS)).rows:
            return Fate.ESCAPED
        return Fate.ROLLED_BACK


def _read(text: str) -> tuple[str, bool, bool]:
    """Return a text's first word, whether it may have several statements, and whether the first is a full rollback."""
    verb = _VERB.match(text)
    assert verb  # it matches an empty text too
    statements = text[verb.start(1) :].rstrip("; \r\n\t")
    return verb[1].upper(), ";" in statements, bool(_ROLLBACK.match(statements))


def size_of(value: object) -> int:
    """Return the bytes of the texts and binaries in a statement's parameters."""
    if isinstance(value, dict):
        value = list(value.values())
    if isinstance(value, list | tuple):
        return sum(map(size_of, value))
    if isinstance(value, str):
        return len(value.encode(errors="replace"))
    return len(value) if isinstance(value, bytes | bytearray | memoryview) else 0


def rolled_back() -> NoTransaction:
    """Return the error for a function that has lost the inbox's transaction."""
    return NoTransaction(
        "the inbox's transaction was rolled back, and work must not go on after a rollback: "
        "let its errors propagate, or use a savepoint"
    )


def is_idle(driver: object) -> bool:
    """Return whether a driver's connection is known to be outside a transaction, and was not lost."""
    if hasattr(driver.__class__, "total_changes"):  # any driver of SQLite
        return is_closed(driver) or not getattr(driver, "in_transaction", True)
    if is_closed(driver):
        return hasattr(driver, "set_session") and getattr(driver, "closed", 0) == 1  # for psycopg2, 2 means lost
    if hasattr(driver, "is_in_transaction"):  # asyncpg
        return not driver.is_in_transaction()
    return bool(getattr(getattr(driver, "info", None), "transaction_status", None) == IDLE)
