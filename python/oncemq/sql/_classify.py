"""Which database errors are not the fault of the message being handled. testdata/sql-errors.json has examples."""

import re
import sys
import traceback

from .._errors import Error, RetryLater
from .._handler import Fatal
from ._database import Dialect, packages_of

# SQLSTATEs, and classes of them.
_POSTGRES = (
    *("08", "28", "3D", "3F"),  # connection, login, missing database or schema
    *("25006", "25P03", "25P04"),  # read-only; timeouts of the transaction
    *("26000", "42P05"),  # behind a pooler, a prepared statement is missing or belongs to another client
    *("40000", "40001", "40003", "40P01"),  # serialization failure, deadlock
    *("42501", "42P01", "42703"),  # permission, missing table or column
    *("53", "55", "57", "58", "72"),  # resources, locks, shutdown, I/O, snapshot too old
    *("XX001", "XX002"),  # corruption
)
# Error numbers, because not every driver gives the SQLSTATE.
_MYSQL_READ_ONLY = {1036, 1290, 1792, 1836}
_MYSQL = {
    *(1020, 1205, 1206, 1213, 1412, 1615, 3100, 3101, 3572),  # conflicts
    *_MYSQL_READ_ONLY,
    *(3, 1021, 1024, 1026, 1030, 1114, 1180, 1598, 1712, 1932),  # disk and storage engine
    *(1037, 1038, 1040, 1041, 1135, 1203, 1226, 1461, 1637),  # resources
    *(1044, 1045, 1142, 1143, 1227, 1370),  # permission
    *(1046, 1049, 1054, 1146),  # missing database, column or table
    *(1047, 1053, 1317, 1927, 1969, 3024),  # shutdown, killed statement, timeout
    *(0, 1152, *range(1154, 1162), 2002, 2003, 2006, 2013, 2026, 2055, 4031),  # connection
}
# Primary result codes for locks, permissions, memory, interruptions and files.
_SQLITE = {3, 5, 6, 7, 8, 9, 10, 11, 13, 14, 15, 23, 26}
_SQLITE_TEXTS = ("no such table", "no such column", "has no column named")

_MISTAKES = (
    *(TypeError, ValueError, KeyError, NameError, AttributeError),
    *(ImportError, AssertionError, NotImplementedError),
)
_LIBRARY_MISTAKES = {
    "ProgrammingError",  # DB-API, such as for a malformed connection string
    "PoolClosed",  # psycopg
    *("ArgumentError", "InvalidRequestError"),  # SQLAlchemy
    *("ImproperlyConfigured", "SynchronousOnlyOperation", "ConnectionDoesNotExist"),  # Django
}
# These can also be of a class above: a certificate's error, a server's translated text, or a failed session.
_CURABLE = {"OSError", "UnicodeError", "PendingRollbackError"}


class ReadOnly(Error):
    """A relay's connection leads to a server that takes no writes."""


def is_transient(error: BaseException) -> bool:
    """Return whether a conflict or the database's state has caused the error, unless it is one of this package's."""
    for cause in _causes(error):
        if isinstance(cause, Error):
            return False
        if getattr(cause, "connection_invalidated", False):  # SQLAlchemy
            return True
        if isinstance(cause, TimeoutError) and came_through(cause, "asyncpg."):  # its command_timeout
            return True
        if (number := mysql_number(cause)) is not None:
            # MySQL's connector has no number for a lost connection that it notices by itself.
            return number in _MYSQL or (number == -1 and type(cause).__name__ == "OperationalError")
        if code := getattr(cause, "sqlite_errorcode", 0):
            return code & 0xFF in _SQLITE or (code == 1 and any(text in str(cause) for text in _SQLITE_TEXTS))
        if state := _sqlstate(cause):
            return state.startswith(_POSTGRES)
        if "asyncpg" in packages_of(cause):  # its InterfaceError also stands for wrong arguments
            return "connection is closed" in str(cause) or "released back to the pool" in str(cause)
        if _is_from(cause, Dialect.POSTGRES):  # without a SQLSTATE, the server has not answered
            return not _class_names(cause).isdisjoint(("OperationalError", "InterfaceError"))
    # No cause has a code. DB-API's OperationalError then stands for a lost connection, of which SQLite has none.
    last = [cause for cause in _causes(error) if _is_dbapi(cause)][-1:]
    return any("OperationalError" in _class_names(each) and not _is_from(each, Dialect.SQLITE) for each in last)


def came_through(error: BaseException, prefix: str) -> bool:
    """Return whether such a module has passed the error on. Only that tells its time-out from one of the program."""
    modules = (frame.f_globals.get("__name__", "") for frame, _ in traceback.walk_tb(error.__traceback__))
    return any(module.startswith(prefix) for module in modules)


def is_read_only(error: BaseException) -> bool:
    """Return whether the server has refused to write."""
    numbers = map(mysql_number, _causes(error))
    return isinstance(error, ReadOnly) or has_sqlstate(error, "25006") or not _MYSQL_READ_ONLY.isdisjoint(numbers)


def is_oversized(error: BaseException, size: int, max_packet: int) -> bool:
    """Return whether MySQL has closed the connection because a statement of about that size was too large.

    The driver may still be writing, and then sees only a lost connection. Its escapes can double the size.
    """
    numbers = set(map(mysql_number, _causes(error)))
    return 1153 in numbers or (0 < max_packet < 2 * size and not numbers.isdisjoint((2006, 2013, 2055)))


def transient_in_hand() -> BaseException | None:
    """Return a transient error that the caller is handling, also if that has led to another."""
    seen: list[BaseException] = []
    error = sys.exception()
    while error is not None and error not in seen:
        if is_transient(error):
            return error
        seen.append(error)
        error = error.__context__
    return None


def is_forbidden(error: BaseException) -> bool:
    """Return whether the database has refused a statement for lack of a right."""
    return has_sqlstate(error, "42501") or any(mysql_number(cause) in (1142, 1143) for cause in _causes(error))


def rules_out_claim(error: BaseException) -> bool:
    """Return whether the inbox's table is missing, is forbidden, or has other columns."""
    if has_sqlstate(error, "42P10"):  # it lacks its key, as during a restore
        return False
    return has_sqlstate(error, "22", "23", "42") or any(
        mysql_number(cause) in (1054, 1142, 1143, 1146) or getattr(cause, "sqlite_errorcode", 0) == 1
        for cause in _causes(error)
    )


def is_mysql_rollback(error: BaseException) -> bool:
    """Return whether the error is one with which MySQL or MariaDB rolls back a transaction, such as a deadlock."""
    return any(mysql_number(cause) in (1020, 1205, 1206, 1213, 3101) for cause in _causes(error))


def may_concern_one_row(error: BaseException) -> bool:
    """Return whether a statement has failed for a value, a conflict or a lock, and so may succeed for other rows."""
    return has_sqlstate(error, "22", "23", "40", "54", "55P03", "57014") or is_mysql_rollback(error)


def has_sqlstate(error: BaseException, *states: str) -> bool:
    """Return whether PostgreSQL has caused the error with one of those codes, or classes of them."""
    return any(_sqlstate(cause).startswith(states) for cause in _causes(error))


def _sqlstate(error: BaseException) -> str:
    first = next(iter(error.args), None) if _is_dbapi(error) else None
    if isinstance(first, dict):  # the fields of PostgreSQL's answer, as in pg8000
        return str(first.get("C"))
    if isinstance(first, str) and len(error.args) > 1 and re.fullmatch("[0-9A-Z]{5}", first):  # as in ODBC
        return first
    return str(getattr(error, "sqlstate", None) or getattr(error, "pgcode", None) or "")


def excuse(error: Exception, problem: str, has_worked: bool = False) -> Fatal | RetryLater:
    """Return what to raise for an error that no message can have caused: Fatal unless waiting may cure it.

    If the same call has worked before, it is no mistake in the program, whatever its exception.
    """
    if isinstance(error, Fatal):
        return Fatal(f"{problem}: {error}")
    names = _class_names(error)
    mistake = isinstance(error, _MISTAKES) or names & _LIBRARY_MISTAKES
    if type(error) is RuntimeError and not (error.__cause__ or error.__context__):  # as for Flask's missing context
        mistake = True
    if mistake and not has_worked and not names & _CURABLE and not is_transient(error):
        return Fatal(f"{problem}: {type(error).__name__}: {error}")
    return RetryLater(f"{problem}: {error}")


def mysql_number(error: BaseException) -> int | None:
    """Return the number of an error from a driver of MySQL or MariaDB. The other databases have no numbers."""
    if not _is_from(error, Dialect.MYSQL) and not _is_dbapi(error):
        return None
    number = getattr(error, "errno", None) or next(iter(error.args), None)
    return number if isinstance(number, int) else None


def _is_dbapi(error: BaseException) -> bool:
    """Return whether the error has one of the classes that every driver must have."""
    names = _class_names(error)
    return "Error" in names and not names.isdisjoint(("DatabaseError", "InterfaceError"))


def _class_names(error: BaseException) -> set[str]:
    return {base.__name__ for base in type(error).__mro__}


def _is_from(error: BaseException, dialect: Dialect) -> bool:
    return not set(packages_of(error)).isdisjoint(dialect.value)


def _causes(error: BaseException) -> list[BaseException]:
    chain = [error]
    while (cause := chain[-1].__cause__) is not None and cause not in chain:
        chain.append(cause)
    return chain
