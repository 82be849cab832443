"""A logged-in AMQP connection and its session: the engine joined to a socket."""

import contextlib
import ipaddress
import math
import re
import time
import uuid
from collections.abc import Callable

from ._amqp.engine import Engine, open_frame
from ._amqp.frames import CLOSE, Condition, frame
from ._amqp.links import Link
from ._amqp.sasl import Login, LoginFailed
from ._amqp.scram import HASHES
from ._deadline import POLL, Deadline
from ._dial import dial
from ._driver import call_blocking
from ._errors import FULL, UNAUTHORIZED, ConnectionLost, Misconfigured, Overdue, Refused, TooManyConnections
from ._settings import Node, Settings
from ._wire import Wire
from .types import uint

SILENCE = 3.0
"""Seconds after which a node that sends nothing is left, unless the settings say otherwise."""
_LONGEST_NAME = 255  # a node keeps no more
_OLD_RELEASE = re.compile(r"v0\.[1-8]\.")  # a build from source has "devel" or v0.0.0, whatever its age


class Channel:
    """The part of a connection that knows no messages. Only one routine may use it, and must call log_in first.

    A method that waits raises ConnectionLost if its deadline passes, or if the connection or one of its links ends.
    The connection must then be closed. After an exception that is not this package's, it must be abandoned.
    """

    def __init__(self, node: Node, settings: Settings) -> None:
        self.node = node
        self.password = settings.password or ""
        """The password or access token of the login."""
        self._settings = settings
        self._links: list[Link] = []  # the connection is lost if one of these ends
        self._failure = ""  # why nothing more can be read

    async def log_in(self, identity: uuid.UUID, attempt: int, deadline: Deadline) -> None:
        """Connect, and end any connection with the same identity and a lower attempt.

        Raises Refused and ConnectionLost. After any exception, there is nothing to close.
        """
        settings = self._settings
        user = settings.tokens.user_name() if settings.tokens else settings.user or ""
        if settings.tokens:
            self.password = await call_blocking(settings.tokens.get)
        hello = {"product": "oncemq-python", "oncemq:nonce": identity, "oncemq:attempt": uint(attempt)}
        hello["oncemq:reconnects"] = len(settings.nodes) > 1
        hello["oncemq:tag-flags"] = True
        if settings.name:
            hello["oncemq:name"] = settings.name[:_LONGEST_NAME]
        opening = open_frame(f"oncemq-python-{identity}", self.node.host, SILENCE / 3, "oncemq:client-1", hello)
        connected, peer = await dial(self.node, settings.tls, lambda: Deadline(self._step_limit(), deadline.passed))
        self.wire = Wire(connected)
        private = bool(settings.tls) or ipaddress.ip_address(peer).is_loopback
        login = Login(self._mechanisms(private) if user else ["EXTERNAL", "ANONYMOUS"], user, self.password)
        self._engine = Engine(login, opening)
        try:
            await self._wait(lambda: self._engine.begun, deadline)
            product, version = (self._engine.properties.get(key) for key in ("product", "version"))
            if product == "OncemQ" and _OLD_RELEASE.match(str(version)):
                raise Misconfigured(f"it runs OncemQ {version}: upgrade the nodes to v0.9.0 or later")
        except BaseException as error:
            self.abandon(cleanly=login.done)
            if isinstance(error, LoginFailed):
                raise self._explain(login, user, private) from None
            raise
        settings.learn(self._engine.properties.get("failover-server-list"))
        self.wire.heartbeat_interval = min(self._engine.idle_timeout / 2 or 10, settings.heartbeat or math.inf)

    def _step_limit(self) -> float:
        """Return the seconds that a step of a login or a rollback may take. A short silence does not lower them."""
        return max(SILENCE, self._settings.silence or 0)

    def _silence_limit(self) -> float:
        """Return the seconds for which the node may send nothing now. It sends no heartbeats during a login."""
        if not self._engine.begun:
            return self._step_limit()
        return self._settings.silence or SILENCE

    def _mechanisms(self, private: bool) -> list[str]:
        plain = ["PLAIN"] if private or self._settings.allow_cleartext else []
        if self._settings.plain is None:  # it may be a directory account, for which SCRAM counts as a wrong password
            return [*plain, *HASHES]
        return plain if self._settings.plain else [*HASHES, *plain]

    def _explain(self, login: Login, user: str, private: bool) -> Refused:
        if login.mechanism and self._settings.tokens:
            why = "the access token is not valid, or gives no role"
        elif login.mechanism:
            why = f"the user {user!r} or its password is wrong" if user else "the certificate names no user"
        elif not user:
            why = "the node needs a user and password"
        elif not private and not self._settings.allow_cleartext:
            why = "a password is sent to another machine only over amqps://, or with allow_cleartext"
            why += "; a throwaway node needs no user or password"
        elif not private:
            why = "the node takes a password without TLS only from the addresses in its setting cleartext-networks"
        else:
            why = "the node does not offer SASL PLAIN, and SCRAM cannot be used; set sasl-plain on the nodes"
        return Refused(f"cannot log in to {self.node}: {why}", UNAUTHORIZED)

    def check(self) -> None:
        """Raise ConnectionLost if the connection is known to have ended."""
        self._read_all()
        self._check_state()

    def keep_alive(self) -> float:
        """Write a heartbeat that is due or frames that are left, and return the seconds until the next call."""
        if self.wire.has_output() or self.wire.until_heartbeat() < self.wire.heartbeat_interval / 2:
            self._read_all()  # the node's heartbeats would fill the socket
            self._flush()
        return POLL if self.wire.has_output() else self.wire.until_heartbeat()

    async def _wait(self, ready: Callable[[], object], deadline: Deadline) -> None:
        """Exchange frames until ready returns something true."""
        heard = time.monotonic()
        late = False
        while not ready():
            self._check_state()
            if late:
                raise Overdue(f"{self.node} did not answer in time")
            late = deadline.passed()
            self._flush()
            if late:
                self._read_all()
                continue
            await self.wire.ready(min(POLL, deadline.left()))
            silent = time.monotonic() - heard  # before the read, because another thread may hold this one up after it
            if self._read():
                heard = time.monotonic()
            elif silent > self._silence_limit() and not self._failure:
                raise ConnectionLost(f"the node was silent for {self._silence_limit():g} s")

    def _flush(self) -> None:
        """Write what the engine has queued. The next wait reports a failure."""
        self.wire.write(self._engine.output())

    def _read(self) -> bool:
        """Give the engine some bytes, and return whether there were any. Answers before a failure still count."""
        try:
            if not self._failure and (received := self.wire.read()):
                self._engine.feed(received)
                return True
        except Misconfigured:
            raise
        except ConnectionLost as error:
            self._failure = str(error)
        return False

    def _read_all(self) -> None:
        while self._read():
            pass

    def _check_state(self) -> None:
        if error := self._engine.ended:
            if not self._links and error.name == UNAUTHORIZED:
                raise refused(error)
            if not self._links and error.name == FULL:
                raise TooManyConnections(error.description)
            raise ConnectionLost(error.description)
        for link in self._links:
            if link.ended:
                raise ConnectionLost(link.ended.description)
        if self._failure:
            raise ConnectionLost(self._failure)

    async def close(self, wait: float) -> None:
        """Close, and wait some seconds for the node's answer. A clean close counts no failure for held messages."""
        self._engine.close()
        with contextlib.suppress(ConnectionLost, Refused):
            await self._wait(lambda: self._engine.ended, Deadline(wait))
        self.leave()

    def leave(self) -> None:
        """Close cleanly, without waiting."""
        self._engine.close()
        self._flush()
        self._read_all()  # unread bytes would make the system reset the connection
        self.wire.close()

    def abandon(self, cleanly: bool = False) -> None:
        """Close the socket without writing what the engine has queued. cleanly adds a close frame if that is safe."""
        if cleanly and not self.wire.has_output():
            self.wire.write(frame(CLOSE))
        self.wire.close()


def refused(error: Condition) -> Refused:
    """Return the exception for a node's refusal."""
    refusal = Refused(f"{error.description} ({error.name})", error.name)
    refusal._full_address = error.full_address
    return refusal
