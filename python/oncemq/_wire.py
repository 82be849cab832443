"""A socket that carries AMQP frames and adds heartbeats."""

import contextlib
import math
import socket
import ssl
import threading
import time

from ._amqp.frames import HEARTBEAT
from ._dial import describe
from ._driver import pause
from ._errors import ConnectionLost

_CHUNK = 1 << 16  # more than a TLS record, so that a read leaves no decrypted bytes behind
_NOT_READY = (BlockingIOError, ssl.SSLWantReadError, ssl.SSLWantWriteError)


class Wire:
    """The bytes of one connection. A second thread may call cut, and write without frames."""

    def __init__(self, connected: socket.socket) -> None:
        self.heartbeat_interval = math.inf
        """The seconds without a frame after which write sends an empty one."""
        self._last_frame = time.monotonic()
        self._failure = ""
        self._lock = threading.RLock()
        self._socket = connected
        self._output = bytearray()  # always ends with a whole frame
        self._writing = False  # if an exception leaves it set, nobody knows how much of the output was sent

    def closed(self) -> bool:
        """Return whether close was called, or this process has only inherited the connection."""
        return self._socket.fileno() < 0

    def until_heartbeat(self) -> float:
        """Return the seconds until write must be called, to keep the connection."""
        return max(0, self._last_frame + self.heartbeat_interval - time.monotonic())

    def has_output(self) -> bool:
        """Return whether bytes wait for the next write."""
        return bool(self._output)

    def write(self, frames: bytes = b"") -> None:
        """Add whole frames, and write as much as the socket takes. The next read reports a failure."""
        if not frames and not self._output and self.until_heartbeat() or self.closed():
            return
        with self._lock:
            if self._writing:
                return
            self._writing = True
            self._output += frames if frames or self._output else HEARTBEAT
            self._last_frame = time.monotonic()
            self._send()
            self._writing = False

    def _send(self) -> None:
        try:
            while self._output and not self._failure:
                sent = self._socket.send(self._output[:_CHUNK])
                if not sent:  # gevent's TLS socket says in this way that it is full
                    return
                del self._output[:sent]
        except _NOT_READY:
            return
        except OSError as error:
            self._failure = describe(error)  # the node's last words may still be readable
        self._output.clear()

    async def ready(self, seconds: float) -> None:
        """Wait for at most that time, until read or write has something to do."""
        if not self._failure:
            await pause(seconds, self._socket, bool(self._output))

    def read(self) -> bytes:
        """Return some of what has arrived, or no bytes. Raises ConnectionLost."""
        try:
            with self._lock:
                received = self._socket.recv(_CHUNK)
            if received:
                return received
            self._failure = self._failure or "the node closed the connection"
        except _NOT_READY:
            pass
        except OSError as error:
            self._failure = self._failure or describe(error)
        if self._failure:
            raise ConnectionLost(self._failure)
        return b""

    def cut(self) -> None:
        """End the connection as if it was lost. The next read reports that."""
        with self._lock, contextlib.suppress(OSError):
            socket.socket.shutdown(self._socket, socket.SHUT_RDWR)  # a TLS socket's own method would turn TLS off

    def close(self) -> None:
        """Close the socket, and discard what has not been written."""
        self._failure = self._failure or "the connection is closed"
        if not self.closed():  # after a fork, the lock's owner may not exist
            with self._lock:
                self._socket.close()
