"""Giving up a database connection that has fallen silent, as after a failover.

A thread shuts down the connection's socket, so that the driver's call fails as for any lost connection, and its pool
replaces it. A limit does nothing with SQLite, or with a driver that hides its socket in C.
"""

import asyncio
import contextlib
import functools
import math
import os
import socket
import sys
import threading
import time
from collections.abc import Callable
from typing import Any, Self

from ._hooks.private import socket_of

SILENCE = 30
"""The seconds that a relay waits for the database, and the database for a relay that has the lock."""
_TICK = 0.25
_BYTES_RECEIVED = slice(128, 136)  # in Linux's struct tcp_info


class Limit:
    """Ends a driver's connection after some seconds, unless its with block has ended. Any thread may call it.

    first limits only the wait for the answer to BEGIN. A driver sends that with a statement which may wait for a lock.
    With a socket, only Linux tells whether anything has arrived, and only for TCP.
    """

    def __init__(self, driver: Any, seconds: float, first: float = math.inf) -> None:
        self.has_passed = False
        """Whether it has ended the connection."""
        self._driver = driver
        self._end = time.monotonic() + seconds
        self._first_end = time.monotonic() + first
        self._received_before: bytes | None = None
        self._socket: int | None = None  # a duplicate, because the number of a closed one may be used again
        self._terminate: Callable[[], object] | None = None

    def __enter__(self) -> Self:
        if close := _way_to_close(self._driver):
            self._terminate = functools.partial(asyncio.get_running_loop().call_soon_threadsafe, close)
        elif hasattr(line := socket_of(self._driver), "fileno"):
            with contextlib.suppress(Exception):  # it may be closed
                self._socket = socket.dup(line.fileno())
        if self._first_end < math.inf:
            self._received_before = self._received()
        if self.can_cut():
            watchdog.add(self)
        return self

    def __exit__(self, *_: object) -> None:
        self.cancel()

    def can_cut(self) -> bool:
        """Return whether it has a way to end the connection."""
        return bool(self._terminate) or self._socket is not None

    def renew(self, seconds: float) -> None:
        """Start again. The time for the first answer stays."""
        self._end = time.monotonic() + seconds

    def cancel(self) -> None:
        """Leave the connection alone from now on."""
        with watchdog.lock:
            watchdog.limits.discard(self)
            if self._socket is not None:
                socket.close(self._socket)
                self._socket = None

    def check(self) -> None:
        """End the connection if its time is up. The caller has the watchdog's lock."""
        now = time.monotonic()
        if self.has_passed or now < min(self._end, self._first_end):
            return
        self._first_end = math.inf
        with contextlib.suppress(Exception):  # the connection or its event loop may be closed
            if now >= self._end or self._lacks_first_answer():
                self.has_passed = True
                self.cut()

    def _lacks_first_answer(self) -> bool:
        if self._terminate:
            return hasattr(self._driver, "is_in_transaction") and not self._driver.is_in_transaction()
        return bool(self._received_before) and self._received() == self._received_before

    def _received(self) -> bytes | None:
        if self._socket is None or sys.platform != "linux":
            return None
        with contextlib.suppress(OSError), self._open_socket() as line:
            return line.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, _BYTES_RECEIVED.stop)[_BYTES_RECEIVED]
        return None

    def cut(self) -> None:
        """End the connection now."""
        if self._terminate:
            self._terminate()
        elif self._socket is not None:
            with self._open_socket() as line:
                line.shutdown(socket.SHUT_RDWR)

    def _open_socket(self) -> socket.socket:
        assert self._socket is not None
        return socket.socket(fileno=socket.dup(self._socket))


def _way_to_close(driver: Any) -> Callable[[], object] | None:
    """Return the method by which a driver for asyncio ends its connection without waiting."""
    if hasattr(driver, "is_in_transaction"):  # asyncpg
        return getattr(driver, "terminate", None)
    return driver.close if hasattr(driver, "ensure_closed") else None  # aiomysql and asyncmy


class _Watchdog:
    """Its thread runs while there are limits."""

    def __init__(self) -> None:
        self.reset()

    def reset(self) -> None:
        """A forked child has no thread, and must not end its parent's connections."""
        self.lock = threading.Lock()
        self.limits: set[Limit] = set()
        self._is_running = False

    def add(self, limit: Limit) -> None:
        with self.lock:
            if not self._is_running:
                threading.Thread(target=self._run, name="oncemq-sql-watchdog", daemon=True).start()
                self._is_running = True
            self.limits.add(limit)

    def _run(self) -> None:
        while True:
            time.sleep(_TICK)
            with self.lock:
                for limit in self.limits:
                    limit.check()
                if not self.limits:
                    self._is_running = False
                    return


watchdog = _Watchdog()
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=watchdog.reset)
