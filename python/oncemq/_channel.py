"""A logged-in AMQP connection and its session, as blocking calls on Proton's protocol engine."""

import contextlib
import re
import threading
import time
import uuid
from collections.abc import Callable
from typing import Any

import proton
from proton import Condition, Endpoint, Link

from . import _engine as engine
from ._deadline import POLL, Deadline
from ._errors import FORCED, UNAUTHORIZED, ConnectionLost, Misconfigured, Overdue, Refused
from ._settings import Node, Settings
from ._wire import SILENCE, Wire


class Channel:
    """The part of a connection that knows no messages. Its Proton objects never leave it or its thread.

    A method that waits raises ConnectionLost if its deadline passes, or if the connection or one of its links ends.
    The connection must then be closed. After an exception that is not this package's, it must be abandoned.
    """

    def __init__(self, node: Node, settings: Settings) -> None:
        """Open the socket, or raise ConnectionLost."""
        self.node, self._settings = node, settings
        self._user = settings.tokens.user_name() if settings.tokens else settings.user
        self.password = settings.tokens.get() if settings.tokens else settings.password or ""
        self.closed = threading.Event()
        self._wire = Wire(node, settings.tls)
        self._amqp, self._transport = proton.Connection(), proton.Transport()
        self._session = self._amqp.session()
        self._links: list[Link] = []  # the connection is lost if one of these ends
        self._greeting = b""  # the node's first bytes, which name its SASL mechanisms

    def log_in(self, identity: uuid.UUID, attempt: int, deadline: Deadline) -> None:
        """Log in, and end any connection with the same identity and a lower attempt. Raises Refused."""
        amqp, sasl = self._amqp, self._transport.sasl()
        amqp.container, amqp.hostname = f"oncemq-python-{identity}", self.node.host
        amqp.desired_capabilities = symbols("oncemq:client-1")
        hello: Any = {"product": "oncemq-python", "oncemq:nonce": identity, "oncemq:attempt": proton.uint(attempt)}
        hello["oncemq:reconnects"] = len(self._settings.nodes) > 1
        amqp.properties = hello
        if self._user:
            amqp.user, amqp.password = self._user, self.password
            sasl.allowed_mechs("PLAIN" if self._settings.plain else "SCRAM-SHA-512 SCRAM-SHA-256 PLAIN")
        else:
            sasl.allowed_mechs("EXTERNAL ANONYMOUS")
        sasl.allow_insecure_mechs = self._wire.private or self._settings.allow_cleartext
        self._transport.idle_timeout = 2 * SILENCE / 3  # Proton announces half of it
        self._transport.bind(amqp)
        amqp.open()
        self._session.open()
        self._wait(lambda: self._session.state & Endpoint.REMOTE_ACTIVE, deadline)
        self._wire.heartbeat_interval = self._transport.remote_idle_timeout / 2 or 10

    def check(self) -> None:
        """Raise ConnectionLost if the connection is known to have ended."""
        while self._pump(0):
            pass
        self._check_state()

    def keep_alive(self) -> float:
        """Send a heartbeat if one is due, and return the seconds until the next."""
        if not self._wire.until_heartbeat():
            self._flush()
        return self._wire.until_heartbeat()

    def _wait(self, ready: Callable[[], Any], deadline: Deadline) -> Any:
        """Return the first true result of ready."""
        heard = time.monotonic()
        late = False
        while not (result := ready()):
            self._check_state()
            if late:
                raise Overdue(f"{self.node} did not answer in time")
            late = deadline.passed()
            if self._pump(0 if late else POLL):
                heard = time.monotonic()
            elif time.monotonic() - heard > SILENCE:
                raise ConnectionLost(f"the node was silent for {SILENCE:g} s")
        return result

    def _collect(self) -> None:
        """Fix the order of what the engine has queued so far, without a system call."""
        self._wire.queue(engine.output(self._transport))

    def _flush(self) -> None:
        """Write what the engine has queued. The next wait reports a failure."""
        with contextlib.suppress(ConnectionLost):
            self._pump(0)

    def _pump(self, wait: float) -> bool:
        """Move bytes between the engine and the socket. Return whether any arrived."""
        self._collect()
        received = self._wire.exchange(wait)
        if received:
            if not self._links:
                self._greeting = (self._greeting + received)[:512]
            engine.feed(self._transport, received)
        return bool(received)

    def _check_state(self) -> None:
        if not self._links or not engine.intact(self._amqp, self._transport, self._session):
            self._check_connection()
        if error := ended(*self._links):
            raise ConnectionLost(error.description)

    def _check_connection(self) -> None:
        if self._amqp.state & Endpoint.REMOTE_CLOSED:
            error = self._amqp.remote_condition or Condition(FORCED, "the node closed the connection")
            if not self._links and error.name == UNAUTHORIZED:
                raise refused(error)
            raise ConnectionLost(error.description)
        if not self._links:
            self._check_login()
        if failure := self._transport.condition:
            raise ConnectionLost(failure.description)
        if self._session.state & Endpoint.REMOTE_CLOSED:
            error = self._session.remote_condition or Condition(FORCED, "the node ended the session")
            raise ConnectionLost(error.description)

    def _check_login(self) -> None:
        sasl, user = self._transport.sasl(), self._user
        if sasl.outcome in (None, proton.SASL.OK):
            return
        if wrong := re.search(rb"WRONG-PORT-([A-Z-]+)", self._greeting):
            kind = wrong[1].decode().lower()
            why = "this port needs amqps://" if kind == "needs-tls" else f"this is the node's {kind} port"
            raise Misconfigured(why)
        if sasl.outcome == proton.SASL.TEMP:
            raise ConnectionLost("the node cannot check logins now")
        if sasl.mech and self._settings.tokens:
            why = "the access token is not valid, or gives no role"
        elif sasl.mech:
            why = f"the user {user!r} or its password is wrong" if user else "the certificate names no user"
        elif not user:
            why = "the node needs a user and password"
        elif not sasl.allow_insecure_mechs:
            why = "a password is sent to another machine only over amqps://, or with allow_cleartext"
        elif not self._wire.private:
            why = "the node takes a password without TLS only from the addresses in its setting cleartext-networks"
        else:
            why = "the node does not offer SASL PLAIN, and SCRAM cannot be used; set sasl-plain on the nodes"
        raise Refused(f"cannot log in to {self.node}: {why}", UNAUTHORIZED)

    def close(self, wait: float) -> None:
        """Close, and wait some seconds for the node's answer. A clean close counts no failure for held messages."""
        self._amqp.close()
        self._flush()
        with contextlib.suppress(ConnectionLost, Refused):
            self._wait(lambda: not wait or self._amqp.state & Endpoint.REMOTE_CLOSED, Deadline(wait))
        self.abandon()

    def abandon(self) -> None:
        """Close the socket without writing what Proton has queued."""
        self.closed.set()
        self._wire.close()
        self._transport.unbind()


def symbols(*names: str) -> proton.Array:
    """Return an array of symbols. Proton 0.37 does not convert a list."""
    undescribed: Any = proton.UNDESCRIBED
    return proton.Array(undescribed, proton.Data.SYMBOL, *map(proton.symbol, names))


def ended(*links: Link) -> Condition | None:
    """Return why the node has ended one of the links, or None if it has not."""
    link = engine.first_ended(links)
    return None if link is None else link.remote_condition or Condition(FORCED, "the node closed a link")


def refused(error: Condition) -> Refused:
    """Return the exception for a node's refusal."""
    return Refused(f"{error.description} ({error.name})", error.name)
