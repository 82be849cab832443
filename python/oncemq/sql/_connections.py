"""Database connections for loops that must outlast a restart of the database."""

import contextlib
import os
import threading
from collections.abc import Callable, Iterator
from typing import Any

from .._errors import RetryLater
from ._database import Database, adapt


class Connections:
    """Keeps one connection for each thread, until an error or the end of that thread."""

    def __init__(self, connect: Callable[[], Any]) -> None:
        if not callable(connect) or hasattr(connect, "cursor"):
            raise TypeError(f"connect must be a function that returns a connection, not a {type(connect).__name__}")
        self._connect = connect
        self._threads = threading.local()

    @contextlib.contextmanager
    def use(self) -> Iterator[Database]:
        """Lend this thread's connection. Raises RetryLater if there is none to be had."""
        # A forked child must neither use nor close its parent's connection.
        slots: dict[str, _Slot] = vars(self._threads)
        slot = slots.setdefault(str(os.getpid()), _Slot())
        try:
            database = slot.open(self._connect)
            yield database
        except BaseException:
            slot.close()
            raise
        if database.pooled:
            slot.close()


class _Slot:
    def __init__(self) -> None:
        self._db: Any = None
        self._owner = (os.getpid(), threading.get_ident())

    def open(self, connect: Callable[[], Any]) -> Database:
        try:
            if self._db is None:
                self._db = connect()
            return adapt(self._db)
        except Exception as error:
            raise RetryLater(f"cannot connect to the database: {error}") from error

    def close(self) -> None:
        db = self._db
        self._db = None
        if db is not None:
            with contextlib.suppress(Exception):  # it may be broken already
                db.close()

    def __del__(self) -> None:
        # Django's connection is the thread's own, and may be in use by other code.
        if self._owner == (os.getpid(), threading.get_ident()) and not hasattr(self._db, "in_atomic_block"):
            self.close()
