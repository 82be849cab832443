"""A socket that carries AMQP frames and adds heartbeats."""

import ipaddress
import math
import os
import selectors
import socket
import ssl
import time
import weakref

from ._errors import ConnectionLost, Misconfigured
from ._settings import Node

SILENCE = 3.0
"""Seconds after which a node that sends nothing is left."""

_EMPTY_FRAME = b"\0\0\0\x08\x02\0\0\0"
_CHUNK = 1 << 16  # more than a TLS record, so that a read leaves no decrypted bytes behind
_NOT_READY = (BlockingIOError, ssl.SSLWantReadError, ssl.SSLWantWriteError)
_TLS_MISTAKES = ("VERIFY_FAILED", "HANDSHAKE_FAILURE", "UNKNOWN_CA", "BAD_CERTIFICATE")

_sockets: weakref.WeakSet[socket.socket] = weakref.WeakSet()


class Wire:
    """The bytes of one connection.

    TLS is Python's, which verifies IP addresses, explains its failures, and works with a Proton built without TLS.
    """

    def __init__(self, node: Node, tls: ssl.SSLContext | None) -> None:
        """Connect, or raise ConnectionLost."""
        try:
            with socket.create_connection(node, SILENCE) as plain:
                plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                self.private = bool(tls) or ipaddress.ip_address(plain.getpeername()[0]).is_loopback
                """Whether a password may be sent."""
                self._socket = tls.wrap_socket(plain, server_hostname=node.host) if tls else plain.dup()
            _sockets.add(self._socket)
            self._socket.setblocking(False)
            self._selector = selectors.DefaultSelector()
            self._selector.register(self._socket, selectors.EVENT_READ)
        except OSError as error:
            if isinstance(error, ssl.SSLError) and str(error.reason).endswith(_TLS_MISTAKES):
                raise Misconfigured(str(error)) from None
            raise ConnectionLost(str(error)) from None
        self.heartbeat_interval = math.inf
        """The seconds without a frame after which exchange sends an empty one."""
        self._last_frame = time.monotonic()
        self._output = bytearray()  # always ends with a whole frame
        self._events = selectors.EVENT_READ
        self._failure = ""

    def until_heartbeat(self) -> float:
        """Return the seconds until exchange must be called, to keep the connection."""
        return max(0, self._last_frame + self.heartbeat_interval - time.monotonic())

    def queue(self, frames: bytes) -> None:
        """Keep whole frames for the next exchange."""
        self._output += frames

    def exchange(self, wait: float) -> bytes:
        """Write the queued frames, and return what has arrived, after at most wait seconds. Raises ConnectionLost."""
        if not self._output and not self.until_heartbeat():
            self._output += _EMPTY_FRAME
        if self._output:
            self._write()
        if wait and not self._failure:
            events = selectors.EVENT_READ | selectors.EVENT_WRITE * bool(self._output)
            if events != self._events:
                self._selector.modify(self._socket, events)
                self._events = events
            self._selector.select(wait)
            received = self._read()
        else:
            received = b"".join(iter(self._read, b""))
        if self._failure and not received:
            raise ConnectionLost(self._failure)
        return received

    def _write(self) -> None:
        self._last_frame = time.monotonic()
        try:
            while self._output and not self._failure:
                del self._output[: self._socket.send(self._output[:_CHUNK])]
        except _NOT_READY:
            return
        except OSError as error:
            self._failure = str(error)  # the node's last words may still be readable
        self._output.clear()

    def _read(self) -> bytes:
        try:
            if received := self._socket.recv(_CHUNK):
                return received
            self._failure = self._failure or "the node closed the connection"
        except _NOT_READY:
            pass
        except OSError as error:
            self._failure = self._failure or str(error)
        return b""

    def close(self) -> None:
        """Close the socket, and discard what has not been written."""
        self._socket.close()
        self._selector.close()


def _close_inherited() -> None:
    """Close a child's copies of the sockets. They would hide the parent's death, and keep its messages from others."""
    for inherited in _sockets:
        inherited.close()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_close_inherited)
