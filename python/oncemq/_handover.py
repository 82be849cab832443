"""Taking turns on a client's connections when its user may open no more.

A session that the cluster has refused waits in line, and a free session hands its connection to the first. Each
change is a single step, so the sessions' routines need no lock.
"""

import os
import uuid
from collections import deque
from collections.abc import Callable
from typing import NamedTuple

from ._connection import Connection
from ._transaction_token import TransactionToken


class Handover(NamedTuple):
    """A connection, with what its next session needs to replace it and to close it."""

    connection: Connection
    identity: uuid.UUID
    attempts: int
    token: TransactionToken | None


class Recipient:
    """What other sessions may touch of one that waits."""

    def __init__(self, wake: Callable[[object], None]) -> None:
        self.wake = wake
        self.handovers: deque[Handover] = deque()


class Line:
    """The sessions of one client that wait for a connection, oldest first."""

    def __init__(self, wake_free_sessions: Callable[[], None]) -> None:
        self._wake_free_sessions = wake_free_sessions
        self._waiting: dict[Recipient, int] = {}  # with their process IDs

    def is_empty(self) -> bool:
        """Return whether no session waits."""
        return not self._waiting

    def join(self, recipient: Recipient) -> None:
        """Add a session, unless it has a place."""
        self._waiting.setdefault(recipient, os.getpid())
        self._wake_free_sessions()

    def leave(self, recipient: Recipient) -> None:
        """Remove a session if it waits. A connection may still be on its way to it."""
        self._waiting.pop(recipient, None)

    def take_first(self) -> Recipient | None:
        """Remove and return the session that has waited longest. The caller must hand it a connection."""
        for recipient in self._waiting.copy():
            if self._waiting.pop(recipient, None) == os.getpid():
                return recipient
        return None
