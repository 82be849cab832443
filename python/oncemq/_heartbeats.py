"""Heartbeats for the connections of an event loop that a handler blocks.

A node takes a silent client for dead, and counts a failure for its message. A handler that always blocks for that long
would turn each message into a dead letter. Only a thread can tell the node otherwise.
"""

import os
import threading
import time
import weakref

from ._wire import Wire

_CHECK = 0.25  # seconds; a node's shortest idle-timeout is 1 s


class Heartbeats:
    """One thread, which runs while any of its connections is open."""

    def __init__(self) -> None:
        self._reset()
        if hasattr(os, "register_at_fork"):
            os.register_at_fork(after_in_child=self._reset)

    def _reset(self) -> None:
        self._lock = threading.RLock()
        self._wires: weakref.WeakSet[Wire] = weakref.WeakSet()
        self._thread: threading.Thread | None = None

    def add(self, wire: Wire) -> None:
        """Send the wire's heartbeats whenever they are due, until it is closed or garbage."""
        with self._lock:
            self._wires.add(wire)
            if not self._thread or not self._thread.is_alive():
                self._thread = threading.Thread(target=self._run, name="oncemq-heartbeats", daemon=True)
                self._thread.start()

    def _run(self) -> None:
        while self._beat():
            time.sleep(_CHECK)

    def _beat(self) -> bool:
        with self._lock:
            wires = [wire for wire in self._wires if not wire.closed()]
            if not wires:
                self._thread = None
        for wire in wires:
            wire.write()
        return bool(wires)


heartbeats = Heartbeats()
