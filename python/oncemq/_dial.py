"""Opening a socket to a node, with TLS if that is wanted."""

import contextlib
import os
import socket
import ssl
import weakref
from collections.abc import Callable
from typing import Any

from ._deadline import POLL, Deadline
from ._driver import call_blocking, is_ready, pause
from ._errors import ConnectionLost, Misconfigured
from ._settings import Node

_TLS_MISTAKES = ("VERIFY_FAILED", "HANDSHAKE_FAILURE", "UNKNOWN_CA", "BAD_CERTIFICATE")

Patience = Callable[[], Deadline]
"""Returns the deadline of one step."""

_sockets: weakref.WeakSet[socket.socket] = weakref.WeakSet()


async def dial(node: Node, tls: ssl.SSLContext | None, patience: Patience) -> tuple[socket.socket, str]:
    """Return a non-blocking socket and its peer's IP address, or raise ConnectionLost.

    Each of the host's addresses, and each round trip of TLS, is a step.
    """
    try:
        *others, last = await _look_up(node)
        for address in others:
            with contextlib.suppress(OSError, ConnectionLost):
                plain, peer = await _connect(address, patience)
                break
        else:
            plain, peer = await _connect(last, patience)
        return await _secure(plain, tls, node.host, patience) if tls else plain, peer
    except OSError as error:
        if isinstance(error, ssl.SSLError) and str(error.reason).endswith(_TLS_MISTAKES):
            raise Misconfigured(str(error)) from None
        raise ConnectionLost(describe(error)) from None


def describe(error: OSError) -> str:
    """Return the text of a socket's error. Raise a TimeoutError again that a signal handler has made."""
    if isinstance(error, TimeoutError) and error.errno is None:
        raise error
    return str(error)


async def _look_up(node: Node) -> list[Any]:
    with contextlib.suppress(socket.gaierror):
        return socket.getaddrinfo(*node, type=socket.SOCK_STREAM, flags=socket.AI_NUMERICHOST)
    return await call_blocking(lambda: socket.getaddrinfo(*node, type=socket.SOCK_STREAM))


async def _connect(address: Any, patience: Patience) -> tuple[socket.socket, str]:
    family, kind, protocol, _, peer = address
    plain = socket.socket(family, kind, protocol)
    try:
        _sockets.add(plain)
        plain.setblocking(False)
        plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        with contextlib.suppress(BlockingIOError, InterruptedError):
            plain.connect(peer)
        await _await_ready(plain, True, patience)
        if code := plain.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR):
            raise OSError(code, os.strerror(code))
        return plain, plain.getpeername()[0]
    except BaseException:
        plain.close()
        raise


async def _secure(plain: socket.socket, tls: ssl.SSLContext, host: str, patience: Patience) -> ssl.SSLSocket:
    with plain:
        secure = tls.wrap_socket(plain, server_hostname=host, do_handshake_on_connect=False)
    try:
        _sockets.add(secure)
        while True:
            try:
                secure.do_handshake()
                return secure
            except (ssl.SSLWantReadError, ssl.SSLWantWriteError) as wanted:
                await _await_ready(secure, isinstance(wanted, ssl.SSLWantWriteError), patience)
    except BaseException:
        secure.close()
        raise


async def _await_ready(on: socket.socket, writing: bool, patience: Patience) -> None:
    deadline = patience()
    while not is_ready(on, writing):
        if deadline.passed():
            raise ConnectionLost("timed out")
        await pause(min(deadline.left(), POLL), on, writing)


def _close_inherited() -> None:
    """Close a child's copies of the sockets. They would hide the parent's death, and keep its messages from others."""
    for inherited in _sockets:
        inherited.close()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_close_inherited)
