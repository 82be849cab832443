"""A socket that sends AMQP heartbeats while the application is busy."""

import contextlib
import ipaddress
import selectors
import socket
import ssl
import threading

from ._errors import ConnectionLost
from ._settings import Node

SILENCE = 3.0
"""Seconds after which a node that sends nothing is left."""

_EMPTY_FRAME = b"\0\0\0\x08\x02\0\0\0"
_CHUNK = 1 << 18
_NOT_READY = (BlockingIOError, ssl.SSLWantReadError, ssl.SSLWantWriteError)


class Wire:
    """The bytes of one connection.

    Proton is not thread-safe, so the heartbeat thread works below it and writes empty frames itself. TLS is therefore
    Python's. It also verifies IP addresses and explains its failures, and works with a Proton built without TLS.
    """

    def __init__(self, node: Node, tls: ssl.SSLContext | None) -> None:
        """Connect, or raise OSError."""
        with socket.create_connection(node, SILENCE) as plain:
            plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            self.private = bool(tls) or ipaddress.ip_address(plain.getpeername()[0]).is_loopback
            """Whether a password may be sent."""
            self._socket = tls.wrap_socket(plain, server_hostname=node.host) if tls else plain.dup()
        self._socket.setblocking(False)
        self._selector = selectors.DefaultSelector()
        self._selector.register(self._socket, selectors.EVENT_READ)
        self._closed = threading.Event()
        self._heart: threading.Thread | None = None
        self._lock = threading.Lock()  # guards the socket and the fields below
        self._output = bytearray()  # always ends with a whole frame
        self._input = bytearray()
        self._failure = ""

    def start_heartbeats(self, interval: float) -> None:
        """Send an empty frame every interval seconds, until close."""
        self._heart = threading.Thread(target=self._beat, args=(interval,), name="oncemq-heartbeat", daemon=True)
        self._heart.start()

    def _beat(self, interval: float) -> None:
        while not self._closed.wait(interval):
            with self._lock:
                self._output += _EMPTY_FRAME
                self._transfer()
                if self._failure or len(self._input) > 64 * _CHUNK:  # unused for weeks: let the node close it
                    return

    def exchange(self, frames: bytes, wait: float) -> bytes:
        """Queue whole frames, and return what has arrived, after at most wait seconds. Raises ConnectionLost."""
        with self._lock:
            self._output += frames
            self._transfer()
            if wait and not self._input and not self._failure:
                self._selector.modify(self._socket, selectors.EVENT_READ | selectors.EVENT_WRITE * bool(self._output))
                self._selector.select(wait)
                self._transfer()
            if self._failure and not self._input:
                raise ConnectionLost(self._failure)
            received, self._input = self._input, bytearray()
            return bytes(received)

    def _transfer(self) -> None:
        """Write and read as much as is possible without blocking."""
        try:
            with contextlib.suppress(*_NOT_READY):
                while self._output:
                    del self._output[: self._socket.send(self._output[:_CHUNK])]
        except OSError as error:
            self._failure = self._failure or str(error)  # the node's last words may still be readable
        try:
            with contextlib.suppress(*_NOT_READY):
                while received := self._socket.recv(_CHUNK):
                    self._input += received
                self._failure = self._failure or "the node closed the connection"
        except OSError as error:
            self._failure = self._failure or str(error)

    def close(self) -> None:
        """Stop the heartbeats and close the socket."""
        self._closed.set()
        if self._heart:
            self._heart.join()
        self._selector.close()
        self._socket.close()
